package order

import (
	"context"
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Contest is a search for the rows of a segment that contest the winner of their key, in a topic that orders by event time.
type Contest struct {
	Base *manifest.Manifest // the version that the segment continues
	Rows iter.Seq2[Row, error]

	// Rivals returns with which stored rows a row is compared. It is called for each row, in order.
	Rivals func(Row) Rivals

	// ComparesWithin also compares each row with the winner among the earlier rows of the segment. That holds all keys in memory.
	ComparesWithin bool

	// Compare is called with a row and a winner of its key, in any order and perhaps twice.
	Compare func(row, held Row)
}

// Rivals are the stored rows whose event time or publish time is after a bound. The zero value is none.
type Rivals struct {
	Event, Publish segments.Null[segments.Instant]
}

// Run does the search. A backfill's checker sees only the rows of its own split.
func (s Contest) Run(ctx context.Context, c *Checker, t *manifest.Topic) error {
	byClock, err := s.scan(t.Hasher())
	if err != nil {
		return err
	}
	var all []candidate
	for by, candidates := range byClock {
		rivalled, err := s.withRivals(ctx, c, t, clock(by), candidates)
		if err != nil {
			return err
		}
		all = append(all, rivalled...)
	}
	return lookUp(ctx, t, all, func(row, held Row) (goesOn bool) {
		s.Compare(row, held)
		return true
	})
}

// withRivals drops candidates whose key has no stored row after their bound.
func (s Contest) withRivals(ctx context.Context, c *Checker, t *manifest.Topic, by clock, candidates []candidate) ([]candidate, error) {
	if len(candidates) == 0 {
		return nil, nil
	}
	oldest := candidates[0].bound
	for _, row := range candidates {
		if row.bound.Before(oldest) {
			oldest = row.bound
		}
	}
	later, newest, err := by.segmentsAfter(ctx, s.Base, oldest)
	if err != nil {
		return nil, err
	}
	candidates = slices.DeleteFunc(candidates, func(row candidate) bool { return !row.bound.Before(newest) })
	return c.narrow(ctx, t, by, later, candidates)
}

// scan compares the rows within the segment, and returns those that can have rivals in the topic.
func (s Contest) scan(hasher segments.Hasher) (candidates [clocks][]candidate, _ error) {
	type winner struct {
		time      segments.Instant
		change    segments.ChangeID
		published segments.Millis
		deletes   bool
	}
	winners := make(map[segments.Digest]winner)
	for row, err := range s.Rows {
		if err != nil {
			return candidates, err
		}
		rivals := s.Rivals(row)
		if row.Time == fold.Untimed || (rivals == Rivals{} && !s.ComparesWithin) {
			continue
		}
		digest := hasher.Digest(row.Key)
		for by, bound := range [clocks]segments.Null[segments.Instant]{eventClock: rivals.Event, publishClock: rivals.Publish} {
			if bound.Valid {
				candidates[by] = append(candidates[by], candidate{row, digest, bound.V})
			}
		}
		if !s.ComparesWithin {
			continue
		}
		held, isRepeated := winners[digest]
		if isRepeated {
			s.Compare(row, Row{Time: held.time, Change: held.change, Published: held.published, Deletes: held.deletes})
		}
		if !isRepeated || !row.Time.Before(held.time) {
			winners[digest] = winner{row.Time, row.Change, row.Published, row.Deletes}
		}
	}
	return candidates, nil
}
