package manifest

import "github.com/ledgerfold/ledgerfold/segments"

// Backfill names the last backfill of a topic: a saved plan whose tasks import the backlog of a source on many machines. Its
// objects are those of a job that has not committed, so only this record tells cycles, collections and tables about it.
//
// It is optional state. A program that does not know it appends as usual, which makes the plan void.
type Backfill struct {
	Plan  JobID             `json:"plan"`
	After segments.Position `json:"after"` // the topic's last entry when the plan was made

	// PlannedIn is the version that has stored the plan, and CommittedIn the one that has appended its messages, or 0.
	PlannedIn   Version `json:"planned_in,string"`
	CommittedIn Version `json:"committed_in,string,omitempty"`
}

// UnfinishedBackfill returns the plan of a backfill that can still append its messages to m, or "".
func (m *Manifest) UnfinishedBackfill() JobID {
	b := m.Backfill
	if b.CommittedIn != 0 || b.After != m.Last || b.Plan < m.MinJob || b.PlannedIn < m.ErasedIn {
		return ""
	}
	return b.Plan
}

// followBackfill records the backfill that the append plans or commits, if any. m is still unchanged.
func (e Append) followBackfill(m *Manifest) error {
	switch {
	case e.PlansBackfill != "":
		m.Backfill = Backfill{Plan: e.PlansBackfill, After: m.Last, PlannedIn: m.Version}
	case e.CommitsBackfill == "":
	case e.CommitsBackfill != m.UnfinishedBackfill():
		return conflict("the backfill %s is void or committed", e.CommitsBackfill)
	default:
		m.Backfill.CommittedIn = m.Version
	}
	return nil
}
