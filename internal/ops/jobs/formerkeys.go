package jobs

import (
	"context"
	"slices"
)

// An erasure also reaches the other topics that a renamed table has had. No log links the lives of a key there to its lives here. So a
// key that such a topic has is never followed. It is named, together with all keys that its rows have had there.

// formerSpellers returns a speller for each such topic.
func (s *speller) formerSpellers(ctx context.Context) (all []*speller, _ error) {
	if s.survey == nil || s.newest.Database() == nil {
		return nil, nil
	}
	names, _, err := s.survey.TopicsOfSameTable(ctx, s.topic)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		topic, err := s.topic.Sibling(ctx, name)
		if err != nil {
			return nil, err
		}
		former := &speller{topic: topic, log: s.log}
		if err := former.load(ctx); err != nil {
			return nil, err
		}
		all = append(all, former)
	}
	return all, nil
}

// withoutKeysOfFormerTopics removes the moves to keys that such a topic has, or may have.
func (s *speller) withoutKeysOfFormerTopics(ctx context.Context, moves []move) ([]move, error) {
	if len(moves) == 0 {
		return nil, nil
	}
	spellers, err := s.formerSpellers(ctx)
	if err != nil {
		return nil, err
	}
	var keys []string
	for _, m := range moves {
		keys = append(keys, m.other)
	}
	for _, former := range spellers {
		logs := make(map[string]*keyLog)
		if err := former.readLogs(ctx, logs, keys); err != nil {
			return nil, err
		}
		moves = slices.DeleteFunc(moves, func(m move) bool { return former.hasUnreadSegment || len(logs[m.other].starts) > 0 })
	}
	return moves, nil
}

// withKeysOfFormerTopics returns some sorted keys, and all that moves in such topics link to them. The command that erases the named
// keys confirms that there are no others, so it must name those, too.
func (s *speller) withKeysOfFormerTopics(ctx context.Context, keys []string) ([]string, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	spellers, err := s.formerSpellers(ctx)
	if err != nil {
		return nil, err
	}
	for known := 0; known < len(keys); {
		known = len(keys)
		for _, former := range spellers {
			reached, err := former.explore(ctx, former.newMoveGraph(), keys)
			if err != nil {
				return nil, err
			}
			keys = slices.Compact(slices.Sorted(slices.Values(slices.Concat(keys, reached))))
		}
	}
	return keys, nil
}
