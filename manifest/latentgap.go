package manifest

import (
	"cmp"
	"maps"
)

// The log of a Postgres table can be inexact although the latest rows are correct. That is no reason to doubt a topic whose table
// shows only those rows. But a history, fold=all and fold=first are computed from the earlier log, also if they are chosen later.
// So the cursor keeps such a finding as a latent gap, and the commit that makes it matter turns it into DoubtLogGap.

// LogUse is a result that depends on more of a log than the latest message of each key.
type LogUse string

// The uses of a log.
const (
	ForHistory     LogUse = "history"
	ForEvents      LogUse = "events" // fold=all
	ForFirstValues LogUse = "first"  // fold=first
)

var logUses = []LogUse{ForHistory, ForEvents, ForFirstValues}

// UsesLog reports whether the topic has a use of its log now.
func (m *Manifest) UsesLog(use LogUse) bool {
	switch use {
	case ForHistory:
		return m.HasHistory()
	case ForEvents:
		return m.IsEventTable()
	case ForFirstValues:
		return m.Settings.Fold == FoldFirst
	}
	return false
}

// AddLatentGap records why the log may be wrong for a use, unless the cursor has an earlier reason. Like Doubt.Reason, the reason
// must name no key and no value.
func (p *Postgres) AddLatentGap(use LogUse, reason string) {
	if p.LatentGaps == nil {
		p.LatentGaps = make(map[LogUse]string)
	}
	p.LatentGaps[use] = cmp.Or(p.LatentGaps[use], reason)
}

// carryLatentGaps keeps the latent gaps of base in m, which the edit has made from it, and raises those that matter now.
func (m *Manifest) carryLatentGaps(base *Manifest, edit Edit) {
	if m.Postgres == nil {
		return
	}
	gaps := make(map[LogUse]string)
	if reason := m.gapOfResync(base, edit); reason != "" {
		for _, use := range logUses {
			if !m.UsesLog(use) {
				gaps[use] = reason
			}
		}
	}
	if e, _ := edit.(Append); e.LostValues.IsLogInexact {
		const reason = "an update did not send its large columns, and the topic did not have their values"
		gaps[ForHistory] = reason
		gaps[ForEvents] = reason
	}
	maps.Copy(gaps, m.Postgres.LatentGaps)
	if base.Postgres != nil {
		maps.Copy(gaps, base.Postgres.LatentGaps)
	}
	for _, use := range logUses {
		if gaps[use] != "" && m.UsesLog(use) {
			m.raise([]Doubt{{Kind: DoubtLogGap, Reason: gaps[use]}})
			delete(gaps, use)
		}
	}
	if !maps.Equal(gaps, m.Postgres.LatentGaps) {
		m.Postgres = m.Postgres.Clone() // base may share it
		m.Postgres.LatentGaps = gaps
	}
}

// gapOfResync returns why the log is inexact after an edit that completes a resync, or "". A resync repairs only the latest rows.
func (m *Manifest) gapOfResync(base *Manifest, edit Edit) string {
	e, _ := edit.(Append)
	if e.Takeover == nil || base.Postgres == nil {
		return ""
	}
	for _, d := range base.Doubts {
		if d.Kind == DoubtLogGap && !m.HasDoubt(DoubtLogGap) {
			return d.Reason
		}
	}
	if len(m.Postgres.Table.KeyColumns) == 0 && !m.Last.IsNone() {
		return "the table has no key, so a resync has recorded a delete and an insert of each row"
	}
	return ""
}
