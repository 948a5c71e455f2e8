package replay

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sort"
	"time"
)

// searchBudget is the number of messages and moments that a search for the earliest time may visit before it starts to bisect.
const searchBudget = 20_000_000

func (h *History) withEarliest(ctx context.Context, refusal *UnknownError, after time.Time, q Query) error {
	r := &run{History: h, query: q}
	defer r.close()
	return r.withEarliest(ctx, refusal, after)
}

// withEarliest adds the next time that works to a refusal. Times that work can alternate with those that do not, so it tries
// them in order. If that takes too long, it bisects the rest, and the refusal says so. The log is sorted only once.
func (r *run) withEarliest(ctx context.Context, refusal *UnknownError, after time.Time) error {
	times := r.timesAfter(after)
	if len(times) == 0 {
		return refusal
	}
	tags, failure := r.topic.Tags(ctx)
	tagged := slices.Collect(maps.Values(tags))
	budget := searchBudget
	endsSearch := func(at time.Time) bool {
		m, isKnown := r.At(at)
		switch {
		case failure != nil:
			return true
		case !isKnown:
			return false
		case m.Version >= r.newest.ErasedIn && slices.Contains(tagged, m.Version):
			return true
		}
		_, err := r.replay(ctx, r.pastAt(r.indexOf(m.Version), r.query))
		budget -= len(r.moments)
		if r.evidence != nil {
			budget -= r.evidence.rows
		}
		if errors.Is(err, ErrUnknown) {
			return false
		}
		failure = err
		return true
	}
	for len(times) > 1 && !endsSearch(times[0]) {
		times = times[1:]
		if budget < 0 {
			skipped := sort.Search(len(times)-1, func(i int) bool { return endsSearch(times[i]) })
			refusal.isBisected = skipped > 1
			times = times[skipped:]
			break
		}
	}
	if failure != nil {
		return failure
	}
	refusal.Earliest = times[0]
	return refusal
}

// timesAfter returns the times of the later versions, rounded up to milliseconds. The last one is that of the first kept version.
func (h *History) timesAfter(after time.Time) (times []time.Time) {
	for _, m := range h.moments[h.countThrough(after):] {
		times = append(times, m.Time.Add(time.Millisecond-1).Truncate(time.Millisecond))
		if m.Version >= h.newest.ExpiredBefore {
			break
		}
	}
	return slices.CompactFunc(times, time.Time.Equal)
}
