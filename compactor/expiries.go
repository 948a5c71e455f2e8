package compactor

import (
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// expiries tell a rebuild when the compactions of a topic have dropped old values. Whether a value has expired depends on
// when compactions ran, so the originals alone do not tell.
type expiries struct {
	known []manifest.Moment // at which values have expired, in order
	gaps  []timelineGap
}

// timelineGap is a series of versions that the timeline lacks.
type timelineGap struct {
	added segments.Range  // the entries that were appended in it, and by the version after it
	since segments.Millis // values that were published earlier may have expired in it
}

// loadExpiries reads the expiries through version m. It makes no request if no value has ever expired.
func loadExpiries(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (e expiries, err error) {
	if m.ValuesSince == 0 {
		return e, nil
	}
	moments, err := t.TimelineThrough(ctx, m)
	if err != nil {
		return e, err
	}
	next, last := manifest.Version(0), segments.None
	for _, moment := range moments {
		if moment.Version != next {
			e.gaps = append(e.gaps, timelineGap{segments.Range{After: last, Through: moment.Last}, moment.ValuesSince})
		}
		if moment.Expired && moment.ExpiredSince > 0 {
			e.known = append(e.known, moment)
		}
		next, last = moment.Version+1, moment.Last
	}
	return e, nil
}

// between reports whether the value of a key has expired between two consecutive messages of the key. renewed is the
// latest publish time of the value and the messages after it.
func (e expiries) between(last, next segments.Position, renewed segments.Millis) (bool, error) {
	last, next = last.EntryPosition(), next.EntryPosition()
	end := sort.Search(len(e.known), func(i int) bool { return !e.known[i].Last.Before(next) })
	for _, m := range slices.Backward(e.known[:end]) {
		if m.Horizon.Before(last) || !fold.IsOld(renewed, m.ValuesSince) {
			break // horizons and ValuesSince only rise
		}
		if fold.IsOld(renewed, m.ExpiredSince) {
			return true, nil
		}
	}
	for _, gap := range e.gaps {
		if next.After(gap.added.After) && next != last && !last.After(gap.added.Through) && fold.IsOld(renewed, gap.since) {
			return false, fmt.Errorf("%w: the topic no longer knows its versions with the messages %s, and so whether a value had expired before message %s was added",
				ErrCannotRebuild, gap.added, next)
		}
	}
	return false, nil
}
