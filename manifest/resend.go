package manifest

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Resending tracks how far a change stream has come in sending the rows that a topic lacks. It is part of a Doubt of the
// kind DoubtBeginning, DoubtLostValue or DoubtReusedColumn, which a complete snapshot settles. A snapshot can span many commits,
// and its last row alone proves nothing, because the lost records may include its first rows.
type Resending struct {
	// NotBefore is the publish time before which records may have been lost. Partitions expire one by one, so an
	// older snapshot can have its first and its last row, and still lack others. It is 0 if the order of the
	// records is proof enough.
	NotBefore segments.Millis `json:"not_before,omitzero"`

	// IsReady is set once an event has shown that the next snapshot to end was read from its first row.
	IsReady bool `json:"ready,omitzero"`

	// Rows are the keys whose rows lack a value. Unless there are more than these, the doubt also ends when each has
	// been written whole or deleted. As in an Erasure, a digest does not reveal its key.
	Rows        []segments.Digest `json:"rows,omitempty"`
	HasMoreRows bool              `json:"more_rows,omitzero"`
}

// maxLostRows bounds Resending.Rows, which each version repeats.
const maxLostRows = 100

// SnapshotStep is what some consecutive events of an Append say about the snapshots of their stream.
type SnapshotStep struct {
	// IsEnd is set for the last row of a snapshot. Otherwise the events are outside of snapshots, or begin one.
	IsEnd bool

	Time segments.Millis // the latest publish time of these events
}

// followSnapshots settles the doubts that a complete snapshot has repaired.
func (m *Manifest) followSnapshots(steps []SnapshotStep) {
	if len(steps) == 0 || len(m.Doubts) == 0 {
		return
	}
	replacesRows := m.Settings.Fold != FoldFirst
	var left []Doubt
	for _, d := range m.Doubts {
		isRepaired := false
		if d.Kind == DoubtBeginning || d.Kind == DoubtLostValue && replacesRows || d.Kind == DoubtReusedColumn {
			d.Resending, isRepaired = d.Resending.after(steps)
		}
		if !isRepaired {
			left = append(left, d)
		}
	}
	m.Doubts = left
}

// after returns the state after some steps, and reports whether they have completed a snapshot.
func (r Resending) after(steps []SnapshotStep) (_ Resending, isComplete bool) {
	for _, step := range steps {
		switch {
		case step.IsEnd && r.IsReady:
			return r, true
		case !step.IsEnd && (r.NotBefore == 0 || step.Time >= r.NotBefore):
			r.IsReady = true
		}
	}
	return r, false
}

// join returns the state after another case of the doubt.
func (r Resending) join(next Resending) Resending {
	next.NotBefore = max(r.NotBefore, next.NotBefore)
	next.Rows, next.HasMoreRows = slices.Concat(r.Rows, next.Rows), r.HasMoreRows || next.HasMoreRows
	if next.HasMoreRows || len(next.Rows) > maxLostRows {
		next.Rows, next.HasMoreRows = nil, true // only a snapshot can settle the doubt now
	}
	return next
}

// LostValues is what the rows of an Append change about the doubt DoubtLostValue.
type LostValues struct {
	Repaired []segments.Digest // keys of Manifest.LostRows that are whole or deleted now
	Rows     []segments.Digest // other keys, whose rows lack a value now
	Reason   string            // of the doubt, if there are Rows

	// IsLogInexact says that a message lacks a value or may have a wrong one. It stays in the log, even if its row is repaired.
	IsLogInexact bool
}

// Doubts returns the doubt that is raised, if any.
func (e LostValues) Doubts() []Doubt {
	if len(e.Rows) == 0 {
		return nil
	}
	// An update is outside of snapshots, so the next one is read from its first row.
	return []Doubt{{Kind: DoubtLostValue, Reason: e.Reason, Resending: Resending{IsReady: true, Rows: e.Rows}}}
}

// LostRows returns the keys whose rows must be repaired to end the doubt DoubtLostValue, if these are known.
func (m *Manifest) LostRows() []segments.Digest {
	for _, d := range m.Doubts {
		if d.Kind == DoubtLostValue {
			return d.Resending.Rows
		}
	}
	return nil
}

func (e LostValues) apply(m *Manifest) {
	if len(e.Repaired) > 0 && len(m.LostRows()) > 0 {
		left := slices.DeleteFunc(slices.Clone(m.LostRows()), func(key segments.Digest) bool { return slices.Contains(e.Repaired, key) })
		i := slices.IndexFunc(m.Doubts, func(d Doubt) bool { return d.Kind == DoubtLostValue })
		m.Doubts = slices.Clone(m.Doubts)
		m.Doubts[i].Resending.Rows = left
		if len(left) == 0 {
			m.Doubts = slices.Delete(m.Doubts, i, i+1)
		}
	}
	m.raise(e.Doubts())
}
