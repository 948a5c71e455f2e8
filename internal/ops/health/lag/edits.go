package lag

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Each version of a sync file is a writer of its own, and its report outlives it. Two rules decide what counts.
//
// A topic takes one source, so it is as the last cycle that read it has left it, whichever writer that was. It becomes stale with time.
// This rule needs no knowledge of files. A writer only has to store its report whenever another one may have read its topics since.
//
// The second rule recognizes an edit, so that a topic that has left its file is stale at once, and a corrected source stops failing. It
// is a guess: containers can run unrelated files at one path, and variables give one file several meanings. Such writers take turns,
// so the rule does not apply to a writer that has come back after the other (see peers.go). If two versions share neither a topic nor a
// source, it waits until the earlier one is stale.

// predecessor is a report that a whole cycle has taken for that of an earlier version of its sync file.
type predecessor struct {
	At       time.Time `json:"at"`                 // of the report; the next one of its writer is no predecessor
	Overlaps bool      `json:"overlaps,omitempty"` // the two share a topic or a source, and the cycle has found all its topics
}

// follows reports whether another report is a predecessor of r.
func (r report) follows(earlier report) bool {
	p, isKnown := r.Follows[earlier.writer]
	return isKnown && p.At.Equal(earlier.At)
}

// isEdited reports whether another report follows r, and shares a topic or a source with it.
func (all Reports) isEdited(r report) bool {
	for _, other := range all {
		if other.follows(r) && other.Follows[r.writer].Overlaps {
			return true
		}
	}
	return false
}

// isReplaced reports whether the last version of the sync file of r follows it, and has found all its topics. The two need not share
// anything, so they may also be the files of two containers. That is ruled out only when r has missed its turn.
func (all Reports) isReplaced(r report) bool {
	last := all.lastVersionOf(r)
	return last.follows(r) && !last.lacksTopics()
}

// containerTurns is the number of turns from which two writers at one path are taken for containers. Few people undo and redo an edit
// that often, and two schedules get there within hours.
const containerTurns = 10

// isReverted is isReplaced for a last version that had run before r, too, as when an edit is undone. It only decides about holds, which
// would otherwise fill a disk without ever being listed.
func (all Reports) isReverted(r report) bool {
	last := all.lastVersionOf(r)
	p, takesTurns := r.Peers[last.writer]
	return takesTurns && p.Turns < containerTurns && !last.Schedule.IsPartial && !last.lacksTopics()
}

// lastVersionOf returns the last report of the sync file of r, which may be r itself.
func (all Reports) lastVersionOf(r report) report {
	last := r
	for _, other := range all {
		if other.Schedule.IsSameAs(r.Schedule) && other.At.After(last.At) {
			last = other
		}
	}
	return last
}

// lacksTopics reports whether a pattern has failed, so that its topics are not known.
func (r report) lacksTopics() bool {
	return slices.ContainsFunc(r.Unmatched, func(p Pending) bool { return p.Cause != "" })
}

// predecessorsOf returns the Follows of the report that ends this cycle.
func (b *Board) predecessorsOf(next report) map[string]predecessor {
	follows := make(map[string]predecessor)
	for writer := range b.found.last {
		if p, isKnown := b.last.Follows[writer]; isKnown {
			follows[writer] = p
		}
	}
	for _, r := range b.others() {
		_, takesTurns := r.Peers[b.writer]
		if !b.schedule.IsPartial && r.Schedule.IsSameAs(b.schedule) && !takesTurns && !b.last.follows(r) {
			follows[r.writer] = predecessor{r.At, next.overlaps(r) && !next.lacksTopics()}
		}
	}
	return follows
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
	for _, from := range r.Schedule.Froms {
		froms[from] = true
	}
	for _, s := range r.Sources {
		froms[s.From] = true
	}
	for _, p := range r.Unmatched {
		froms[p.From] = true
	}
	return froms
}

// maxSkew is how far the clock of a cycle may be ahead before its report loses to all others.
const maxSkew = 5 * time.Minute

// lastRead returns the source of a topic as it was read last, and the report that has it.
func (all Reports) lastRead(topic string, now time.Time) (last Source, in report, isFound bool) {
	trust := func(s Source) int {
		if s.Checked.Sub(now) > maxSkew {
			return 0
		}
		return 1
	}
	for _, r := range all {
		for _, s := range r.of(topic) {
			order := cmp.Or(trust(s)-trust(last), s.Checked.Compare(last.Checked), r.At.Compare(in.At), cmp.Compare(r.writer, in.writer))
			if !isFound || order > 0 {
				last, in, isFound = s, r, true
			}
		}
	}
	return last, in, isFound
}

// current is lastRead, unless another sync that is still running fails at the topic. The status would flap otherwise.
func (all Reports) current(topic string, now time.Time) (Source, report, bool) {
	last, in, isFound := all.lastRead(topic, now)
	if !isFound || last.at(now, in.staleAfter()).IsFailing() {
		return last, in, isFound
	}
	for _, r := range all {
		for _, s := range r.of(topic) {
			s = s.at(now, r.staleAfter())
			runsBeside := r.Schedule.isKnown() && !r.Schedule.IsSameAs(in.Schedule) && !s.Checked.Before(in.Began) && s.State != Stale
			if !runsBeside || !s.IsFailing() || all.isEdited(r) {
				continue
			}
			versions := maps.Clone(all)
			maps.DeleteFunc(versions, func(_ string, other report) bool { return !other.Schedule.IsSameAs(r.Schedule) })
			if _, newest, _ := versions.lastRead(topic, now); newest.writer == r.writer {
				return s, r, true
			}
		}
	}
	return last, in, true
}

// sourceOf returns the source of a topic as it is at a time, and the report that has it. A topic has none if no sync has read it.
func (all Reports) sourceOf(topic string, now time.Time) (_ Source, _ report, isFound bool) {
	s, r, isFound := all.current(topic, now)
	if !isFound {
		return s, r, false
	}
	s = s.at(now, r.staleAfter())
	if all.isEdited(r) || (s.State == Stale && all.isReplaced(r)) {
		s = s.removed(now)
	}
	excludes := func(later report) bool { return later.Excluded[topic] && later.Schedule.IsSameAs(r.Schedule) }
	if s.State == Stale && (s.IsExcluded || slices.ContainsFunc(all.since(r), excludes)) {
		s = Source{Topic: topic, From: s.From, Checked: s.Checked, Published: s.Published, IsExcluded: true, History: history{IsOff: s.History.IsOff}}
		s = s.at(now, math.MaxInt64)
	}
	return s, r, true
}

// Removed returns the sources of the topics that an edit has taken out of the sync file, in the first whole cycle after that edit.
// It is called after Save.
func (b *Board) Removed(now time.Time) (removed []Source) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.found.isAll {
		return nil
	}
	topics := make(map[string]bool)
	for _, r := range b.others() {
		if b.saved.follows(r) {
			for _, s := range r.Sources {
				topics[s.Topic] = true
			}
		}
	}
	after := b.withSaved()
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		was, _, _ := b.found.reports.sourceOf(topic, now)
		if s, _, _ := after.sourceOf(topic, now); s.IsRemoved && !was.IsRemoved {
			removed = append(removed, s)
		}
	}
	return removed
}

// takeOver continues what other versions of the sync file have recorded and announced since the last report of this one.
func (b *Board) takeOver() {
	for _, r := range b.others() {
		if !r.Schedule.IsSameAs(b.schedule) {
			continue
		}
		maps.Copy(b.inherited, r.Records)
		isNew := b.last.At.IsZero()
		_, takesTurns := b.last.Peers[r.writer]
		switch {
		case isNew, r.At.After(b.last.At) && !takesTurns:
			clear(b.announced)
			maps.Copy(b.announced, r.Announced)
		case r.At.After(b.last.At):
			b.takeAnnounced(r)
		default:
			continue
		}
		if isNew && r.Schedule.File != "" || r.overlaps(b.last) && !takesTurns {
			b.before = r
		}
	}
}

// takeAnnounced takes from a writer that takes turns with this one only what they have in common: topics, holds, and the sync file.
func (b *Board) takeAnnounced(r report) {
	for subject, kind := range r.Announced {
		if isTopic := manifest.CheckName(subject) == nil; !isTopic && !r.Mistake.IsZero() {
			b.announced[subject] = kind
		}
	}
	for _, h := range r.Holds {
		if key := HoldKey(h.Name, h.From); r.Announced[key] == "" {
			delete(b.announced, key)
		}
	}
	for _, h := range b.last.Holds {
		if key := HoldKey(h.Name, h.From); r.Announced[key] != "" {
			b.announced[key] = r.Announced[key]
		}
	}
	for _, s := range b.last.Sources {
		kind, isAnnounced := r.Announced[s.Topic]
		hasRead := len(r.of(s.Topic)) > 0
		switch {
		case isAnnounced && (hasRead || kind == Stale):
			b.announced[s.Topic] = kind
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
