package order

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// AddChange is Span.Add for FindContested. A row also goes back if it has the time of an earlier row and a smaller LSN, which is 0 if unknown.
func AddChange(s *Span, at segments.Instant, lsn int64, isChecked bool) {
	if isChecked && at == s.newest && lsn < s.lsn {
		s.goesBack = true
	}
	s.lsn = max(s.lsn, lsn)
	s.Add(at, isChecked)
}

// FindContested is for a topic that orders by event time. It returns the keys for which contests is true of a checked row and a
// row before it: the stored one, or the winner among the earlier rows of the segment. contests must be false if the checked row is newer,
// and if it has the same time and no smaller LSN. The keys are sorted, and belong to the caller.
//
// A backfill's checker sees only the rows of its own split.
func FindContested(ctx context.Context, c *Checker, t *manifest.Topic, s Segment, contests func(row, held Row) bool) ([]string, error) {
	if !s.hasRows {
		return nil, nil
	}
	notOlder, newest, err := segmentsAfter(ctx, s.Base, fold.JustBefore(s.oldest))
	if err != nil || (len(notOlder) == 0 && !s.goesBack) {
		return nil, err
	}

	contested := make(map[string]bool)
	compare := func(row, held Row) (goesOn bool) {
		if contests(row, held) {
			contested[string(row.Key)] = true
		}
		return true
	}
	type winner struct {
		time   segments.Instant
		change segments.ChangeID
	}
	winners := make(map[segments.Digest]winner)
	var candidates []candidate
	hasher := t.Hasher()
	for row, err := range s.Rows {
		if err != nil {
			return nil, err
		}
		if row.Time == fold.Untimed {
			continue
		}
		mayMeetStored := !newest.Before(row.Time)
		if !mayMeetStored && !s.goesBack {
			break // the checked rows after it are newer still
		}
		digest := hasher.Digest(row.Key)
		if row.IsChecked && mayMeetStored {
			candidates = append(candidates, candidate{row, digest, fold.JustBefore(row.Time)})
		}
		held, isRepeated := winners[digest]
		if row.IsChecked && isRepeated {
			compare(row, Row{Time: held.time, Change: held.change})
		}
		if !isRepeated || !row.Time.Before(held.time) {
			winners[digest] = winner{row.Time, row.Change}
		}
	}

	if len(candidates) > 0 {
		if candidates, err = c.narrow(ctx, t, notOlder, candidates); err != nil {
			return nil, err
		}
	}
	if err := lookUp(ctx, t, candidates, compare); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(contested)), nil
}
