package order

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Contest is a search for the rows of a segment that contest the winner of their key, in a topic that orders by event time.
type Contest struct {
	Base *manifest.Manifest    // the version that the segment continues
	Rows iter.Seq2[Row, error] // those that are checked are compared with the stored row of their key

	// ComparesWithin also compares each row with the winner among the earlier rows of the segment. That holds all keys in memory.
	ComparesWithin bool

	// Contests must be false if row is newer than held.
	Contests func(row, held Row) bool
}

// Keys returns the contested keys in order. A backfill's checker sees only the rows of its own split.
func (s Contest) Keys(ctx context.Context, c *Checker, t *manifest.Topic) ([]string, error) {
	contested := make(map[string]bool)
	compare := func(row, held Row) (goesOn bool) {
		if s.Contests(row, held) {
			contested[string(row.Key)] = true
		}
		return true
	}
	candidates, err := s.scan(t.Hasher(), compare)
	if err != nil {
		return nil, err
	}
	if len(candidates) > 0 {
		oldest := candidates[0].bound
		for _, row := range candidates {
			if row.bound.Before(oldest) {
				oldest = row.bound
			}
		}
		notOlder, newest, err := segmentsAfter(ctx, s.Base, oldest)
		if err != nil {
			return nil, err
		}
		candidates = slices.DeleteFunc(candidates, func(row candidate) bool { return !row.bound.Before(newest) })
		if candidates, err = c.narrow(ctx, t, notOlder, candidates); err != nil {
			return nil, err
		}
	}
	if err := lookUp(ctx, t, candidates, compare); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(contested)), nil
}

// scan compares the rows within the segment, and returns the checked ones.
func (s Contest) scan(hasher segments.Hasher, compare func(row, held Row) bool) (candidates []candidate, _ error) {
	type winner struct {
		time    segments.Instant
		change  segments.ChangeID
		deletes bool
	}
	winners := make(map[segments.Digest]winner)
	for row, err := range s.Rows {
		if err != nil {
			return nil, err
		}
		if row.Time == fold.Untimed || (!row.IsChecked && !s.ComparesWithin) {
			continue
		}
		digest := hasher.Digest(row.Key)
		if row.IsChecked {
			candidates = append(candidates, candidate{row, digest, fold.JustBefore(row.Time)})
		}
		if !s.ComparesWithin {
			continue
		}
		held, isRepeated := winners[digest]
		if isRepeated {
			compare(row, Row{Time: held.time, Change: held.change, Deletes: held.deletes})
		}
		if !isRepeated || !row.Time.Before(held.time) {
			winners[digest] = winner{row.Time, row.Change, row.Deletes}
		}
	}
	return candidates, nil
}
