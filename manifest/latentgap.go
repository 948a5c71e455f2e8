package manifest

import (
	"maps"
	"slices"
)

// The log of a database table can be inexact although the latest rows are correct. That is no reason to doubt a topic whose table
// shows only those rows. But a history, fold=all and fold=first are computed from the earlier log, also if they are chosen later.
// So the topic keeps such a finding as a latent gap, and the commit that makes it matter turns it into DoubtLogGap.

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

// LatentGaps says why a log may be wrong for some uses. Like Doubt.Reason, a reason must name no key and no value.
// Versions share the map, so it must not be changed.
type LatentGaps map[LogUse]string

// With returns the gaps with a reason for each of the uses that has none yet. It does not change g, which may be nil.
func (g LatentGaps) With(reason string, uses ...LogUse) LatentGaps {
	for _, use := range uses {
		if g[use] == "" {
			next := LatentGaps{use: reason}
			maps.Copy(next, g)
			g = next
		}
	}
	return g
}

// latentGaps keeps out programs that would drop the gaps, or give the topic a use without its doubt.
var latentGaps = feature{name: "latent_gaps", need: byWriters, isUsed: func(m *Manifest) bool { return len(m.LatentGaps) > 0 }}

// noteGaps records what an append has found out about the log. The append has made m from base.
func (m *Manifest) noteGaps(base *Manifest, e Append) {
	for use, reason := range e.LatentGaps {
		m.LatentGaps = m.LatentGaps.With(reason, use)
	}
	if e.LostValues.IsLogInexact || (e.Takeover != nil && e.Takeover.HasInexactRows) {
		m.noteInexactValues()
	}
	if e.Takeover != nil && e.Takeover.LogGap != "" {
		m.noteGapForHistory(DoubtLogGap, e.Takeover.LogGap)
		m.LatentGaps = m.LatentGaps.With(e.Takeover.LogGap, ForEvents)
	}
	if reason := m.gapOfResync(base, e); reason != "" {
		unused := slices.DeleteFunc(slices.Clone(logUses), m.UsesLog)
		m.LatentGaps = m.LatentGaps.With(reason, unused...)
	}
}

func (m *Manifest) noteInexactValues() {
	m.LatentGaps = m.LatentGaps.With(inexactReason, ForEvents)
	if !m.UsesLog(ForFirstValues) { // the message was an update, so it has lost under that fold
		m.LatentGaps = m.LatentGaps.With(inexactReason, ForFirstValues)
	}
	m.noteGapForHistory(DoubtLostValue, inexactReason)
}

// noteGapForHistory makes only the history suspect, if there is one. The rows of the main topic are right, so it stays healthy.
func (m *Manifest) noteGapForHistory(kind DoubtKind, reason string) {
	if m.Database() == nil && m.History.State != HistoryNone {
		m.History.LogDoubt = LogDoubt{kind, m.Version}
		return
	}
	m.LatentGaps = m.LatentGaps.With(reason, ForHistory)
}

// raiseLatentGaps turns the gaps that matter now into a doubt.
func (m *Manifest) raiseLatentGaps() {
	for _, use := range logUses {
		if reason := m.LatentGaps[use]; reason != "" && m.UsesLog(use) {
			m.raise([]Doubt{{Kind: DoubtLogGap, Reason: reason}})
			m.LatentGaps = maps.Clone(m.LatentGaps)
			delete(m.LatentGaps, use)
		}
	}
}

// gapOfResync returns why the log is inexact after an append that completes a resync, or "". A resync repairs only the latest rows.
func (m *Manifest) gapOfResync(base *Manifest, e Append) string {
	if e.Takeover == nil {
		return ""
	}
	for _, d := range base.Doubts {
		if d.Kind == DoubtLogGap && !m.HasDoubt(DoubtLogGap) {
			return d.Reason
		}
	}
	hasDifferences := m.Last != base.Last || base.HasDoubt(DoubtResync) // earlier commits may have had them all
	if base.Database() != nil && m.Database().IsKeyless() && hasDifferences {
		return "the table has no key, so a resync may have recorded a delete and an insert of rows that have not changed"
	}
	return ""
}
