package lag

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Each version of a sync file is a writer of its own, and its report outlives it. Two rules decide what counts.
//
// A topic takes one source, so it is as the last cycle that read it has left it, whichever writer that was. It becomes stale with time.
// This rule needs no knowledge of files. A writer only has to store its report whenever another one may have read its topics since.
//
// The second rule recognizes an edit, so that a topic that has left its file is stale at once, and a corrected source stops failing. It
// is a guess: containers can run unrelated files at one path, and variables give one file several meanings. Such writers take turns,
// so the rule ends for a writer that has come back after the other.

// follows reports whether r seems to be of a later version of the sync file of another report.
func (r report) follows(earlier report) bool {
	_, takesTurns := earlier.Peers[r.writer]
	return r.Schedule.isSameAs(earlier.Schedule) && r.At.After(earlier.At) && !r.Schedule.IsPartial && !takesTurns
}

// successors returns the reports that follow r, and share a topic or a source with it.
func (all Reports) successors(r report) (later []report) {
	for _, other := range all {
		if other.follows(r) && other.overlaps(r) {
			later = append(later, other)
		}
	}
	return later
}

func (r report) sharesTopic(other report) bool {
	return slices.ContainsFunc(r.Sources, func(s Source) bool { return len(other.of(s.Topic)) > 0 })
}

// overlaps reports whether two reports share a topic or a source.
func (r report) overlaps(other report) bool {
	mine := r.froms()
	for from := range other.froms() {
		if mine[from] {
			return true
		}
	}
	return r.sharesTopic(other)
}

func (r report) froms() map[string]bool {
	froms := make(map[string]bool)
	for _, s := range r.Sources {
		froms[s.From] = true
	}
	for _, p := range r.Unmatched {
		froms[p.From] = true
	}
	return froms
}

// lastRead returns the source of a topic as it was read last, and the report that has it.
func (all Reports) lastRead(topic string) (last Source, in report, isFound bool) {
	for _, r := range all {
		for _, s := range r.of(topic) {
			if !isFound || cmp.Or(s.Checked.Compare(last.Checked), r.At.Compare(in.At), cmp.Compare(r.writer, in.writer)) > 0 {
				last, in, isFound = s, r, true
			}
		}
	}
	return last, in, isFound
}

// sourceOf returns the source of a topic as it is at a time. A topic has none if no sync has read it, or an edit has excluded it.
func (all Reports) sourceOf(topic string, now time.Time) (_ Source, isFound bool) {
	s, r, isFound := all.lastRead(topic)
	if !isFound {
		return s, false
	}
	later := all.successors(r)
	excludes := func(other report) bool { return other.Excluded[topic] }
	switch {
	case len(later) == 0:
		return s.at(now, r.staleAfter()), true
	case s.IsExcluded, slices.ContainsFunc(later, excludes):
		return s, false
	}
	return s.removed(now), true
}

// removedBy returns the sources that are removed if a writer stores a report, and were not before.
func (all Reports) removedBy(next report, now time.Time) (removed []Source) {
	after := maps.Clone(all)
	after[next.writer] = next
	topics := make(map[string]bool)
	for _, r := range all {
		if !next.follows(r) {
			continue
		}
		for _, s := range r.Sources {
			topics[s.Topic] = len(next.of(s.Topic)) == 0
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if !topics[topic] {
			continue
		}
		was, _ := all.sourceOf(topic, now)
		if s, _ := after.sourceOf(topic, now); s.IsRemoved && !was.IsRemoved {
			removed = append(removed, s)
		}
	}
	return removed
}

// news returns the other writers whose reports r must read, given the last object of each of them. As a rule there are none. isAll says that
// r has met a new writer, or has not had a whole cycle yet.
func (r report) news(last map[string]object) (writers []string, isAll bool) {
	isAll = r.Schedule.IsPartial
	var newest object
	for writer, o := range last {
		writers = append(writers, writer)
		isRelated, isKnown := r.Peers[writer]
		switch {
		case o.millis <= r.At.UnixMilli():
		case !isKnown:
			isAll = true
		case isRelated && o.millis > newest.millis:
			newest = o
		}
	}
	switch {
	case isAll:
		return writers, true
	case newest.writer != "":
		return []string{newest.writer}, false
	}
	return nil, false
}

// since returns the reports of other writers that are newer than r, the oldest first.
func (all Reports) since(r report) (later []report) {
	for _, other := range all {
		if other.At.After(r.At) {
			later = append(later, other)
		}
	}
	slices.SortFunc(later, func(a, b report) int { return a.At.Compare(b.At) })
	return later
}

// takeOver continues what other versions of the sync file have recorded and announced since the last report of this one.
func (b *Board) takeOver() {
	for _, r := range b.loaded.since(report{}) {
		if r.writer == b.writer || !r.Schedule.isSameAs(b.schedule) {
			continue
		}
		maps.Copy(b.inherited, r.Records)
		switch {
		case b.last.At.IsZero():
			b.before = r
			b.announced = make(map[string]string)
			maps.Copy(b.announced, r.Announced)
		case r.At.After(b.last.At):
			b.takeAnnounced(r)
		}
	}
}

func (b *Board) takeAnnounced(r report) {
	_, takesTurns := b.last.Peers[r.writer]
	for _, s := range b.last.Sources {
		health, isAnnounced := r.Announced[s.Topic]
		hasRead := len(r.of(s.Topic)) > 0
		switch {
		case isAnnounced && (hasRead || !takesTurns):
			b.announced[s.Topic] = health
		case hasRead:
			delete(b.announced, s.Topic)
		}
	}
}

// inherit takes over the record of a topic that this writer has, if that is newer than its own.
func (b *Board) inherit(topic string) {
	other, own := b.inherited[topic], b.records[topic]
	delete(b.inherited, topic)
	if len(other.Cycles) > 0 && (len(own.Cycles) == 0 || !other.Cycles[0].Ended().Before(own.Cycles[0].Ended())) {
		b.records[topic] = other
	}
}

// peersOf returns the Peers of the report that ends this cycle.
func (b *Board) peersOf(next report) map[string]bool {
	peers := make(map[string]bool)
	for _, o := range b.listed {
		if isRelated, isKnown := b.last.Peers[o.writer]; isKnown {
			peers[o.writer] = isRelated
		}
	}
	if b.last.At.IsZero() || next.Schedule.IsPartial {
		return peers
	}
	for _, r := range b.loaded.since(b.last) {
		if !r.Schedule.IsPartial {
			peers[r.writer] = r.Schedule.Program == next.Schedule.Program && r.sharesTopic(next)
		}
	}
	return peers
}

// after returns the time of the report that ends this cycle. It is later than those that the cycle has read, also on a coarse clock.
func (b *Board) after(now time.Time) time.Time {
	at := now.UTC()
	for _, r := range b.loaded.since(report{}) {
		if ahead := r.At.Sub(at); r.writer != b.writer && ahead > -time.Millisecond && ahead < time.Second {
			at = r.At.Add(time.Millisecond)
		}
	}
	return at
}
