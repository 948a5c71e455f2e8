package compactor

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// With fold=all a run compares no keys: each committed row stays until its own publish time is too old. This file has
// what rebuilds and checks do differently for such a topic.

// show notes a row that the present view has for the key. An event table can have many, which come in any order.
func (s *selection) show(k *keyState, h header) {
	if !k.shown.Valid || h.At.After(k.shown.V.At) {
		k.shown = segments.Some(h)
	}
	if s.m.IsEventTable() && fold.IsOld(h.Published, s.m.ValuesSince) {
		if k.retained == nil {
			k.retained = make(map[segments.Position]bool)
		}
		k.retained[h.At] = true
	}
}

// isExpiredEvent reports whether an event table has dropped a message because of its age.
func (s *selection) isExpiredEvent(k *keyState, h header) bool {
	return s.m.IsEventTable() && fold.IsOld(h.Published, s.m.ValuesSince) && !k.retained[h.At]
}

// addEvent selects the next message of a key for fold=all. Like an ingest under that fold, it leaves out the null
// that follows the delete event of a change stream.
func (s *selection) addEvent(k *keyState, id replay.RowID, h header) error {
	isTrailingNull := s.hasEvents && h.Deletes && !h.IsTimed && k.followsDelete
	k.followsDelete = h.Deletes
	switch {
	case s.isExpiredEvent(k, h):
		s.dropped.Expired++
	case isTrailingNull:
		s.dropped.Deleted++
	default:
		s.keep(id)
	}
	if k.shown.Valid && k.shown.V.At == h.At {
		return checkColumns(s.rule, &k.shown.V, &h)
	}
	return nil
}

// checkEvents checks that the compacted tier shows each committed message of the originals that has not expired.
func (c *keyCheck) checkEvents(ctx context.Context) error {
	if c.manifest.Settings.Fold != manifest.FoldAll || !c.manifest.IsFoldedAsSet() {
		return nil
	}
	next, stop := iter.Pull2(c.shownPositions(ctx))
	defer stop()
	shown, shownErr, isLeft := next()
	for place := c.compacted; place < len(c.sources); place++ {
		original := c.sources[place]
		missing := original.rest()
		missing.AndNot(original.expired)
		for rows, err := range original.headers(ctx, missing) {
			if err != nil {
				return original.failed(err)
			}
			for i := range rows.Len() {
				for shownErr == nil && isLeft && shown.Before(rows.Position(i)) {
					shown, shownErr, isLeft = next()
				}
				if shownErr != nil {
					return shownErr
				}
				mayBeLeftOut := c.manifest.RebuiltIn != 0 && rows.Kind(i) == segments.KindTombstone && !rows.EventTime(i).Valid // see addEvent
				isTrimmed := !rows.Position(i).EntryPosition().After(c.manifest.RetainedAfter)                                  // its transaction may be forgotten
				if isLeft && shown == rows.Position(i) || mayBeLeftOut || isTrimmed {
					missing.Remove(rows.First() + uint32(i))
				}
			}
		}
		if !missing.IsEmpty() {
			first := missing.Minimum()
			c.add(candidate{int32(place), first}, "the topic has fold=all, and does not show %d committed messages, the first in row %d", missing.GetCardinality(), first)
		}
	}
	return nil
}

// shownPositions yields the positions of the live rows of the compacted tier, in order.
func (c *keyCheck) shownPositions(ctx context.Context) iter.Seq2[segments.Position, error] {
	return func(yield func(segments.Position, error) bool) {
		for place, s := range c.sources[:c.compacted] {
			for rows, err := range s.file.ScanAll(ctx, segments.Headers) {
				if err != nil {
					yield(segments.None, s.failed(err))
					return
				}
				for i := range rows.Len() {
					if !c.deleted[place].Contains(rows.First()+uint32(i)) && !yield(rows.Position(i), nil) {
						return
					}
				}
			}
		}
	}
}
