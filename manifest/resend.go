package manifest

import (
	"github.com/ledgerfold/ledgerfold/segments"
)

// Resending tracks how far a change stream has come in sending the rows that a topic lacks. It is part of a Doubt of the
// kind DoubtBeginning or DoubtLostValue, which a complete snapshot settles. A snapshot can span many commits, and its
// last row alone proves nothing, because the lost records may include its first rows.
type Resending struct {
	// NotBefore is the publish time before which records may have been lost. Partitions expire one by one, so an
	// older snapshot can have its first and its last row, and still lack others. It is 0 if the order of the
	// records is proof enough.
	NotBefore segments.Millis `json:"not_before,omitzero"`

	// IsReady is set once an event has shown that the next snapshot to end was read from its first row.
	IsReady bool `json:"ready,omitzero"`
}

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
	var left []Doubt
	for _, d := range m.Doubts {
		isRepaired := false
		if d.Kind == DoubtBeginning || d.Kind == DoubtLostValue {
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
	return next
}
