package manifest

import (
	"context"
	"slices"
	"time"
)

// Audit is what a topic records about the audits of one of its tables. It is optional state.
type Audit struct {
	Kind    PlaceKind `json:"kind"`
	Address string    `json:"address,omitempty"` // as in Place; empty if the table is in its TableFolder

	Began time.Time `json:"began,omitzero"` // when a sync last began one
	Ended time.Time `json:"ended,omitzero"` // when one was last completed

	// Proved is when one last found no difference, and Against is what that one compared the table with: "source" or "log".
	Proved  time.Time `json:"proved,omitzero"`
	Against string    `json:"against,omitempty"`

	// WrongIn is the version in which one found that the table differs from its topic, or 0. The next publish then writes all its files.
	WrongIn Version `json:"wrong_in,string,omitzero"`
}

// AuditOf returns the record of a table, which is empty if it has none.
func (m *Manifest) AuditOf(p Place) Audit {
	for _, a := range m.Audits {
		if a.Kind == p.Kind && a.Address == p.Address {
			return a
		}
	}
	return Audit{Kind: p.Kind, Address: p.Address}
}

// SetAudit changes the record of a table. It conflicts with nothing, and is for the jobs of this module.
type SetAudit struct {
	Table Place

	// Change gets the record, and the version that the commit makes, which it must not change. It can be called several times.
	Change func(*Audit, *Manifest)

	// Doubts are raised, and those of Settles end. DoubtWrongTable stays while any table is wrong.
	Doubts  []Doubt
	Settles Settle
}

func (SetAudit) kind() string { return "audit" }

func (e SetAudit) apply(_ context.Context, m *Manifest) error {
	a := m.AuditOf(e.Table)
	e.Change(&a, m)
	m.Audits = slices.DeleteFunc(slices.Clone(m.Audits), func(b Audit) bool { return b.Kind == a.Kind && b.Address == a.Address })
	m.Audits = append(m.Audits, a)
	m.settle(e.Settles)
	if !slices.ContainsFunc(m.Audits, func(a Audit) bool { return a.WrongIn > 0 }) {
		m.settle(Settle{Kinds: []DoubtKind{DoubtWrongTable}, Through: m.Version})
	}
	m.raise(e.Doubts)
	return nil
}
