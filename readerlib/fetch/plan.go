package fetch

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// plan is what a fetch reads of one version of a topic. Originals are preferred, because
// they have superseded messages too.
//
//	           RetainedAfter    Horizon     MaxRead     Last
//	                 v             v           v          v
//	compacted  |======|============|
//	originals        |=====|=======|====|======|=======|
//	ranges     (-----](------------------------]  not settled
type plan struct {
	first, last segments.Position // last includes its whole entry if it names one
	ledgers     []segments.Position
	ranges      []segmentRange // in order, without overlaps

	// until is the first position that is not settled, or the one after the range.
	until   segments.Position
	stopped error // not nil if until lies in the range
}

// segmentRange is a range of one segment.
type segmentRange struct {
	segment   *manifest.Segment
	clip      segments.Range
	compacted bool
}

func newPlan(ctx context.Context, m *manifest.Manifest, first, last segments.Position) (*plan, error) {
	if last.Batch < 0 {
		last = last.EndOfEntry()
	}
	if first.After(last) {
		return nil, fmt.Errorf("fetch %s to %s: %w", first, last, readerlib.ErrBadRange)
	}
	if first.Before(segments.At(0, 0)) {
		first = segments.At(0, 0)
	}
	p := &plan{first: first, last: last, until: entryAfter(last)}
	for l, err := range m.Ledgers(ctx, first.Ledger) {
		if err != nil {
			return nil, err
		}
		if l.Ledger > last.Ledger {
			break
		}
		p.ledgers = append(p.ledgers, segments.At(l.Ledger, l.Last))
	}
	if last.EntryPosition().After(m.MaxRead) {
		p.until, p.stopped = entryAfter(m.MaxRead), ErrNotSettled
		if p.until.Before(first) {
			p.until = first
		}
	}
	trimmed, err := p.in(ctx, m.Compacted, segments.Range{After: segments.None, Through: m.RetainedAfter}, true)
	if err != nil {
		return nil, err
	}
	retained, err := p.in(ctx, m.Originals, segments.Range{After: m.RetainedAfter, Through: m.MaxRead}, false)
	p.ranges = append(trimmed, retained...)
	return p, err
}

// tier yields the segments of a tier in a range.
type tier func(context.Context, segments.Range) iter.Seq2[*manifest.Segment, error]

// in returns the ranges of a tier in which the plan may find messages.
func (p *plan) in(ctx context.Context, tier tier, within segments.Range, compacted bool) ([]segmentRange, error) {
	wanted := within.Clip(segments.Range{After: entryBefore(p.first), Through: p.last.EntryPosition()})
	var list []segmentRange
	for s, err := range tier(ctx, wanted) {
		if err != nil {
			return nil, err
		}
		clip := s.Range.Clip(wanted)
		hasEntries := slices.ContainsFunc(p.ledgers, func(last segments.Position) bool {
			return !clip.Clip(segments.Range{After: entryBefore(segments.At(last.Ledger, 0)), Through: last}).IsEmpty()
		})
		if hasEntries && s.LiveRows() > 0 {
			list = append(list, segmentRange{s, clip, compacted})
		}
	}
	return list, nil
}

// others returns the compacted ranges that may have messages of an original that could
// not be read. After fold=partial there are none: a compacted message has the merged value of its key.
func (p *plan) others(ctx context.Context, m *manifest.Manifest, lost segmentRange) ([]segmentRange, error) {
	mayBeMerged := m.Settings.Fold == manifest.FoldPartial || slices.Contains(m.Folds, manifest.FoldPartial)
	if lost.compacted || mayBeMerged {
		return nil, nil
	}
	others, err := p.in(ctx, m.Compacted, lost.clip, true)
	return slices.DeleteFunc(others, func(r segmentRange) bool {
		return r.segment.Object == lost.segment.Object // the same file
	}), err
}

// Result says what became of every position of a range. A position that was never
// written is in none of the lists.
type Result struct {
	Messages []segments.Message // in order; the caller may keep them

	// Absent are the entries without a message: gaps, markers, aborted messages, and
	// messages that were compacted away and trimmed. They are in order and do not touch.
	Absent []Entries

	// Failed are the entries that could not be read, in order. If part of a batch is in
	// Messages, the rest of it failed.
	Failed []Failed

	// NotAttemptedFrom is the first position that was not looked at, if there is one.
	// Stopped says why: ErrNotSettled, ErrBudget, the error of the context, or that of a
	// store that failed many times in a row.
	NotAttemptedFrom segments.Null[segments.Position]
	Stopped          error
}

// Failed are entries that could not be read.
type Failed struct {
	Entries
	Err error
}

// Entries is the range of entries First through Last of one ledger. Its text is 3:1 for one
// entry, and 3:4..3:9 for several.
type Entries struct {
	First, Last segments.Position
}

// Contains reports whether the entry of p is one of e.
func (e Entries) Contains(p segments.Position) bool {
	entry := p.EntryPosition()
	return !entry.Before(e.First) && !entry.After(e.Last)
}

// String returns the text.
func (e Entries) String() string {
	if e.First == e.Last {
		return e.First.String()
	}
	return e.First.String() + ".." + e.Last.String()
}

// result says what became of each position. others are the messages that were found in
// compacted segments instead of originals.
func (p *plan) result(g *got, others []segments.Message) Result {
	until, stopped := p.until, p.stopped
	if g.stopped != nil && g.until.Before(until) {
		until, stopped = g.until, g.stopped
		if until.Before(p.first) {
			until = p.first
		}
	}
	r := Result{Messages: sorted(append(g.messages, others...), until), Stopped: stopped}
	if stopped != nil {
		r.NotAttemptedFrom = segments.Some(until)
	}
	found, complete := entriesOf(r.Messages)
	r.Failed = p.failed(g.failed, until, complete)
	for _, f := range r.Failed {
		found = append(found, f.Entries)
	}
	slices.SortFunc(found, func(a, b Entries) int { return a.First.Compare(b.First) })
	r.Absent = subtract(p.written(p.first, until), found)
	return r
}

// sorted returns the messages before until in order, each once.
func sorted(messages []segments.Message, until segments.Position) []segments.Message {
	slices.SortStableFunc(messages, func(a, b segments.Message) int { return a.Position.Compare(b.Position) })
	messages = slices.CompactFunc(messages, func(a, b segments.Message) bool { return a.Position == b.Position })
	end, _ := slices.BinarySearchFunc(messages, until, func(m segments.Message, p segments.Position) int { return m.Position.Compare(p) })
	return slices.Clip(messages[:end])
}

// entriesOf returns the entries of messages, and those of which all messages are there.
func entriesOf(messages []segments.Message) (found, complete []Entries) {
	for i, n := 0, 0; i < len(messages); i += n {
		entry := messages[i].Position.EntryPosition()
		for n = 1; i+n < len(messages) && messages[i+n].Position.EntryPosition() == entry; n++ {
		}
		found = append(found, Entries{First: entry, Last: entry})
		if messages[i].Position.Batch < 0 || n == int(messages[i].BatchSize) {
			complete = append(complete, Entries{First: entry, Last: entry})
		}
	}
	return found, complete
}

// failed returns the entries that failed before until, each once. Neighbours with the same
// error are together.
func (p *plan) failed(failures []failure, until segments.Position, complete []Entries) []Failed {
	slices.SortStableFunc(failures, func(a, b failure) int { return a.clip.After.Compare(b.clip.After) })
	var list []Failed
	next := p.first.EntryPosition()
	for _, f := range failures {
		first, end := entryAfter(f.clip.After), entryAfter(f.clip.Through)
		if first.Before(next) {
			first = next // a batch lies in two blocks, and both failed
		}
		if !f.from.Before(until) || !first.Before(end) {
			continue
		}
		next = end
		i, _ := slices.BinarySearchFunc(complete, first, func(e Entries, p segments.Position) int { return e.Last.Compare(p) })
		for _, e := range subtract(p.written(first, end), complete[i:]) {
			if n := len(list); n > 0 && list[n-1].Err == f.err && list[n-1].Last.NextEntry() == e.First {
				list[n-1].Last = e.Last
				continue
			}
			list = append(list, Failed{Entries: e, Err: f.err})
		}
	}
	return list
}

// written returns the entries from first on and before end that were ever written.
func (p *plan) written(first, end segments.Position) []Entries {
	var list []Entries
	lastWanted := entryBefore(end)
	for i := sort.Search(len(p.ledgers), func(i int) bool { return p.ledgers[i].Ledger >= first.Ledger }); i < len(p.ledgers); i++ {
		e := Entries{First: segments.At(p.ledgers[i].Ledger, 0), Last: p.ledgers[i]}
		if e.First.Before(first) {
			e.First = first.EntryPosition()
		}
		if e.Last.After(lastWanted) {
			e.Last = lastWanted
		}
		if !e.Last.Before(e.First) {
			list = append(list, e)
		}
	}
	return list
}

// entryBefore is the entry before that of p, in the ledger before if p is in the first one.
func entryBefore(p segments.Position) segments.Position {
	if p.Entry > 0 {
		return segments.At(p.Ledger, p.Entry-1)
	}
	return segments.At(p.Ledger-1, math.MaxInt64)
}

// entryAfter is the entry after that of p, in the next ledger if p is in the last one.
func entryAfter(p segments.Position) segments.Position {
	switch {
	case p.Entry < math.MaxInt64:
		return p.NextEntry()
	case p.Ledger < math.MaxInt64:
		return segments.At(p.Ledger+1, 0)
	}
	return p.EndOfEntry()
}

// subtract returns the entries of from that are not in other. Both are in order.
func subtract(from, other []Entries) []Entries {
	var left []Entries
	for _, e := range from {
		for len(other) > 0 && other[0].Last.Before(e.First) {
			other = other[1:]
		}
		for _, o := range other {
			if o.First.After(e.Last) || e.Last.Before(e.First) {
				break
			}
			if o.First.After(e.First) {
				left = append(left, Entries{First: e.First, Last: entryBefore(o.First)})
			}
			if next := entryAfter(o.Last); next.After(e.First) {
				e.First = next
			}
		}
		if !e.Last.Before(e.First) {
			left = append(left, e)
		}
	}
	return left
}
