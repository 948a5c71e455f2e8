package manifest

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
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

	// HasMarks says that all rows in doubt are marked (see marks.go). The doubt then ends when the table has no such row.
	HasMarks bool `json:"marks,omitzero"`

	// Rows are some keys for which an earlier release has raised DoubtLostValue. As in an Erasure, a digest does not reveal its key.
	Rows        []segments.Digest `json:"rows,omitempty"`
	HasMoreRows bool              `json:"more_rows,omitzero"`
}

// SnapshotStep is what some consecutive events of an Append say about the snapshots of their stream.
type SnapshotStep struct {
	// IsEnd is set for the last row of a snapshot. Otherwise the events are outside of snapshots, or begin one.
	IsEnd bool

	Time segments.Millis // the latest publish time of these events

	// HasKeptRows says that a row of the snapshot has lost against a stored row, as under fold=first. The other fields of such a
	// step have no meaning.
	HasKeptRows bool
}

// followSnapshots settles the doubts that a complete snapshot has repaired.
func (m *Manifest) followSnapshots(steps []SnapshotStep) {
	if len(steps) == 0 || len(m.Doubts) == 0 {
		return
	}
	hasKeptRows := slices.ContainsFunc(steps, func(s SnapshotStep) bool { return s.HasKeptRows })
	settle := Settle{Through: m.Version}
	m.Doubts = slices.Clone(m.Doubts)
	for i := range m.Doubts {
		d := &m.Doubts[i]
		if !d.isRepairedBy(jobreport.Report{Job: jobreport.ConnectorSnapshot, KeptRows: hasKeptRows}, m) {
			d.Resending.IsReady = d.Resending.IsReady && !hasKeptRows // only a later snapshot can count
			continue
		}
		next, isComplete := d.Resending.after(steps)
		d.Resending = next
		if isComplete {
			settle.Kinds = append(settle.Kinds, d.Kind)
		}
	}
	m.settle(settle)
}

// after returns the state after some steps, and reports whether they have completed a snapshot.
func (r Resending) after(steps []SnapshotStep) (_ Resending, isComplete bool) {
	for _, step := range steps {
		switch {
		case step.HasKeptRows:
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
	next.HasMarks = r.HasMarks && next.HasMarks
	next.Rows, next.HasMoreRows = slices.Concat(r.Rows, next.Rows), r.HasMoreRows || next.HasMoreRows
	if next.HasMoreRows || len(next.Rows) > maxLostRows {
		next.Rows, next.HasMoreRows = nil, true // only a snapshot can settle the doubt now
	}
	return next
}
