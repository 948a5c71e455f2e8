package manifest

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// This file has what earlier releases used in place of change ids and marks. No job of this module sets it. It stays for the
// programs that do.

// DeleteEvent identifies a delete of a change stream. The zero value is none.
//
// Deprecated: a delete stores its own segments.ChangeID.
type DeleteEvent struct {
	LogPosition int64           `json:"log_position,string"` // in the database
	Key         segments.Digest `json:"key"`
}

// maxLostRows bounds Resending.Rows, which each version repeats.
const maxLostRows = 100

// Doubts returns the doubt that Rows raise, if any.
//
// Deprecated: the commit derives the doubt from the marked rows.
func (e LostValues) Doubts() []Doubt {
	if len(e.Rows) == 0 {
		return nil
	}
	return []Doubt{{Kind: DoubtLostValue, Reason: e.Reason, Resending: Resending{IsReady: true, Rows: e.Rows}}}
}

// LostRows returns the keys for which an earlier release has raised DoubtLostValue, if these are known.
//
// Deprecated: read segments.Message.Exactness.
func (m *Manifest) LostRows() []segments.Digest {
	for _, d := range m.Doubts {
		if d.Kind == DoubtLostValue {
			return d.Resending.Rows
		}
	}
	return nil
}

// applyRows applies Rows and Repaired.
func (e LostValues) applyRows(m *Manifest) {
	if len(e.Repaired) > 0 && len(m.LostRows()) > 0 {
		left := slices.DeleteFunc(slices.Clone(m.LostRows()), func(key segments.Digest) bool { return slices.Contains(e.Repaired, key) })
		i := slices.IndexFunc(m.Doubts, func(d Doubt) bool { return d.Kind == DoubtLostValue })
		m.Doubts = slices.Clone(m.Doubts)
		m.Doubts[i].Resending.Rows = left
		if len(left) == 0 && !m.hasMarks() {
			m.Doubts = slices.Delete(m.Doubts, i, i+1)
		}
	}
	m.raise(e.Doubts())
}
