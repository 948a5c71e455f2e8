package replay

import (
	"slices"
	"sort"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// past is what the timeline tells about how a topic came to one version, and what has happened since. It reads nothing.
type past struct {
	Query
	newest  *manifest.Manifest
	moments []manifest.Moment // through the version
	then    manifest.Moment   // the last of them

	isEventTable bool

	base *manifest.Base // that stands for the beginning of the log, or nil

	// end is the last position that is folded. Through settled, today's compacted view can prove what the version had.
	end, settled segments.Position

	// rebuilt is the index of the last moment that may have been a rebuild, or -1. It has folded all earlier messages again.
	rebuilt int

	// These are indexes of moments, in order. Horizons and ValuesSince only rise, so the last one in a range decides.
	valuesExpired     indexes // dropped every value that was old and not renewed
	valuesMayExpire   indexes // may have dropped such values
	renewedMayExpire  indexes // may have dropped old values although a message had lost against them since
	tombstonesExpired indexes // dropped the tombstones through Details.TombstonesExpired, which rises from one to the next
	tombstonesMayGo   indexes // may have dropped any tombstone

	// What later versions may have done.
	isRebuiltSince, valuesExpiredSince, anyExpiredSince bool
}

type indexes []int

// lastIn returns the last index in [from, to).
func (list indexes) lastIn(from, to int) (int, bool) {
	n := sort.SearchInts(list, to)
	if n == 0 || list[n-1] < from {
		return 0, false
	}
	return list[n-1], true
}

// pastAt returns the past of the moment with an index.
func (h *History) pastAt(n int, q Query) *past {
	p := newPast(h.newest, h.moments[:n+1], q)
	p.isRebuiltSince = h.newest.RebuiltIn > p.then.Version
	p.anyExpiredSince = h.moments[len(h.moments)-1].Version < h.newest.Version
	p.valuesExpiredSince = p.anyExpiredSince && h.newest.ValuesSince > 0
	for i := n + 1; i < len(h.moments); i++ {
		if m := &h.moments[i]; m.Expired || followsGap(h.moments, i) {
			p.anyExpiredSince = true
			p.valuesExpiredSince = p.valuesExpiredSince || m.ValuesSince > 0
		}
	}
	if b := h.newest.Base(); p.canStartFrom(b) {
		p.base, p.settled = b, endOf(p.then.Horizon)
	}
	for i := range p.moments {
		if p.base == nil || p.moments[i].Version > p.base.Since { // the base has the effects of the others
			p.index(i)
		}
	}
	return p
}

// canStartFrom reports whether a base, which can be nil, serves the query.
func (p *past) canStartFrom(b *manifest.Base) bool {
	switch {
	case b == nil || p.Goal < State || p.then.Version < b.Since || p.newest.RebuiltIn > b.Since:
		return false
	case p.end.Before(b.Through): // the base has folded what the compacted view of the version had not
		return false
	case !b.IsEvents:
		return !p.isEventTable
	}
	return !slices.ContainsFunc(p.moments, func(m manifest.Moment) bool { return m.Version >= b.Since && !isEventTable(&m) })
}

// pastThrough makes up a past in which one compaction has folded the log through a position.
func (h *History) pastThrough(through segments.Position, q Query) *past {
	m := h.newest
	through = earlier(through, endOf(m.MaxRead))
	entry := through.EntryPosition()
	only := manifest.Moment{
		Last: entry, MaxRead: entry, Horizon: entry, Fold: m.Settings.Fold, EventTimeOrder: m.Settings.EventTimeOrder,
		Details: manifest.Details{Unfolded: m.Unfolded},
	}
	p := newPast(m, []manifest.Moment{only}, q)
	p.end = through
	p.settled = through
	return p
}

func newPast(newest *manifest.Manifest, moments []manifest.Moment, q Query) *past {
	then := moments[len(moments)-1]
	p := &past{Query: q, newest: newest, moments: moments, then: then, rebuilt: -1}
	p.isEventTable = isEventTable(&then)
	p.end = endOf(then.MaxRead)
	if q.Goal == Compacted && !p.isEventTable {
		p.end = endOf(then.Horizon)
	}
	p.settled = endOf(then.Horizon)
	if then.Horizon.Before(newest.RetainedAfter) {
		p.settled = earlier(endOf(newest.RetainedAfter), p.end) // see check
	}
	return p
}

// index adds a moment to the lists that it belongs in.
func (p *past) index(i int) {
	m, isGap := &p.moments[i], followsGap(p.moments, i)
	var previous manifest.Moment
	if i > 0 {
		previous = p.moments[i-1]
	}
	if m.Rebuilt || isGap && p.newest.RebuiltIn > previous.Version {
		p.rebuilt = i
		p.valuesExpired, p.tombstonesExpired = nil, nil // the rebuild has decided anew
	}
	if i > p.rebuilt && !isGap && m.ValuesSince > previous.ValuesSince {
		p.valuesExpired = append(p.valuesExpired, i)
	}
	if !m.Expired && !isGap {
		return
	}
	p.valuesMayExpire = append(p.valuesMayExpire, i)
	if isGap || !ruleOf(m).Keeps() {
		p.renewedMayExpire = append(p.renewedMayExpire, i)
	}
	through := m.Details.TombstonesExpired
	last, hasLast := p.tombstonesExpired.lastIn(0, i)
	switch {
	case isGap || !through.Valid:
		p.tombstonesMayGo = append(p.tombstonesMayGo, i)
	case !hasLast || through.V.After(p.moments[last].Details.TombstonesExpired.V):
		p.tombstonesExpired = append(p.tombstonesExpired, i)
	}
}

// check refuses a version for the reasons that do not depend on its keys.
func (p *past) check() error {
	trimmed := p.newest.RetainedAfter
	switch {
	case p.Uncommitted && p.then.Last != p.then.MaxRead:
		return unknown("its version is deleted, and had open transactions, so it can only be read as committed")
	case p.newest.IsHistory() && p.isRebuiltSince:
		return unknown("its version is deleted, and the history was computed again after a rebuild of its topic")
	case p.Goal == Positions, !p.isTrimmed(), p.then.MaxRead.IsNone():
		return nil
	case p.Goal == Log:
		if p.then.Details.IsKnown && p.then.Details.RetainedAfter == trimmed {
			return nil
		}
		return errTrimmed(p.newest)
	}
	// Trimmed messages that the version had not compacted yet are only known as later compactions have left them.
	foldsAlike := p.keepsAllSince() || fold.IsPlain(p.newest) && !p.end.Before(trimmed)
	if p.then.Horizon.Before(trimmed) && !foldsAlike {
		return errTrimmed(p.newest)
	}
	if (p.Keys == nil || p.isEventTable) && !p.provesAbsence() {
		return p.errLostRows()
	}
	return nil
}

func errTrimmed(m *manifest.Manifest) *UnknownError {
	return unknown("its version is deleted, and the messages through %s are trimmed", m.RetainedAfter)
}

func (p *past) errLostRows() error {
	return unknown("its version is deleted, the messages through %s are trimmed, and an expiry or another fold may have dropped their rows since", p.newest.RetainedAfter)
}

// isTrimmed reports whether messages are missing for which no base stands.
func (p *past) isTrimmed() bool { return !p.newest.RetainedAfter.IsNone() && p.base == nil }

// keepsAllSince reports whether the version is an event table, and no later one has folded by key.
func (p *past) keepsAllSince() bool {
	hasAlwaysKeptAll := p.newest.Settings.Fold == manifest.FoldAll && p.newest.IsFoldedAsSet()
	return p.isEventTable && !p.isRebuiltSince && (p.then.Details.Unfolded || hasAlwaysKeptAll)
}

// provesAbsence reports whether a row that the query needs can only have left the compacted view for a later message of its key.
func (p *past) provesAbsence() bool {
	switch {
	case p.isRebuiltSince || p.valuesExpiredSince:
		return false
	case p.isEventTable:
		return p.keepsAllSince()
	}
	return p.Goal != Compacted || !p.anyExpiredSince
}

// compactedAt returns the index of the first moment that has compacted a position, or len(p.moments).
func (p *past) compactedAt(at segments.Position) int {
	entry := at.EntryPosition()
	return sort.Search(len(p.moments), func(i int) bool { return !p.moments[i].Horizon.Before(entry) })
}

// addedAt returns the index of the first moment that has a position, or len(p.moments).
func (p *past) addedAt(at segments.Position) int {
	entry := at.EntryPosition()
	return sort.Search(len(p.moments), func(i int) bool { return !p.moments[i].Last.Before(entry) })
}

// ruleAt returns the rule by which the version has folded the messages that a moment compacted first, if that is certain.
func (p *past) ruleAt(i int) (rule fold.Rule, isCertain bool) {
	if i == len(p.moments) {
		return ruleOf(&p.then), true
	}
	i = max(i, p.rebuilt)
	if p.moments[i].Rebuilt || !followsGap(p.moments, i) {
		return ruleOf(&p.moments[i]), true
	}
	return fold.Of(p.newest.Settings), fold.IsPlain(p.newest) || p.newest.IsFoldedAsSet() && p.newest.RebuiltIn == 0
}

func (p *past) hadEvents() bool { return slices.Contains(p.newest.Folds, manifest.FoldAll) }

func isEventTable(m *manifest.Moment) bool { return m.Fold == manifest.FoldAll || m.Details.Unfolded }

func ruleOf(m *manifest.Moment) fold.Rule {
	return fold.Of(manifest.Settings{Fold: m.Fold, EventTimeOrder: m.EventTimeOrder})
}

// followsGap reports whether the version before a moment is not known.
func followsGap(moments []manifest.Moment, i int) bool {
	return moments[i].Version > 0 && (i == 0 || moments[i-1].Version+1 != moments[i].Version)
}

// endOf returns the last position of an entry, or None for None.
func endOf(entry segments.Position) segments.Position {
	if entry.IsNone() {
		return entry
	}
	return entry.EndOfEntry()
}

func earlier(a, b segments.Position) segments.Position {
	if a.Before(b) {
		return a
	}
	return b
}
