package manifest

import "cmp"

// LatentGap records that the log of a Postgres table may be inexact, although the latest rows are correct. That is no reason to
// doubt a topic whose table shows only those rows. But a history, fold=all and fold=first are computed from the earlier log too,
// so the commit that gives the topic one of them turns the record into DoubtLogGap.
type LatentGap struct {
	// Reason describes the first case of missing, extra or wrong changes. Like Doubt.Reason, it names no key and no value.
	Reason string `json:"reason,omitempty"`

	// EventsReason is the same for a case that matters only to an event table.
	EventsReason string `json:"events_reason,omitempty"`
}

// carryLatentGap keeps the latent gap of base in m, which an edit has made from it, or raises the doubt once the gap matters.
func (m *Manifest) carryLatentGap(base *Manifest) {
	if m.Postgres == nil {
		return
	}
	gap := m.Postgres.LatentGap
	if base.Postgres != nil {
		gap.Reason = cmp.Or(base.Postgres.LatentGap.Reason, gap.Reason)
		gap.EventsReason = cmp.Or(base.Postgres.LatentGap.EventsReason, gap.EventsReason)
	}
	becomesFirst := m.Settings.Fold == FoldFirst && base.Settings.Fold != FoldFirst
	if gap.Reason != "" && (m.HasHistory() || m.IsEventTable() || becomesFirst) {
		m.raise([]Doubt{{Kind: DoubtLogGap, Reason: gap.Reason}})
		gap.Reason = ""
	}
	if gap.EventsReason != "" && m.IsEventTable() {
		m.raise([]Doubt{{Kind: DoubtLogGap, Reason: gap.EventsReason}})
		gap.EventsReason = ""
	}
	if gap != m.Postgres.LatentGap {
		m.Postgres = m.Postgres.Clone() // base may share it
		m.Postgres.LatentGap = gap
	}
}
