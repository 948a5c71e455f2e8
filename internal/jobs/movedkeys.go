package jobs

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// followMoves adds to each key the other keys that its row has had through re-keyings. Otherwise an erasure of the new key would
// leave the history of the row, and one of the old key the row itself.
//
// It leaves out a key that was deleted and written again after the move, because that key may belong to somebody else by now.
func (s *speller) followMoves(ctx context.Context, keys []typedKey) error {
	owners := make(map[string]int) // the index in keys
	for i, k := range keys {
		for _, key := range k.meanings {
			owners[string(key)] = i
		}
	}
	for {
		search := moveSearch{owners: owners, found: make(map[string]*otherKey)}
		if err := s.eachLogged(ctx, search.see); err != nil {
			return err
		}
		var reused []string
		for _, key := range slices.Sorted(maps.Keys(search.found)) {
			other := search.found[key]
			if other.isReused {
				reused = append(reused, key)
				continue
			}
			owners[key] = other.owner
			keys[other.owner].meanings = append(keys[other.owner].meanings, []byte(key))
		}
		if len(reused) < len(search.found) {
			continue // the primary key may have changed more than once
		}
		if len(reused) > 0 {
			s.log.Warn("the rows have had other keys, which stay because they were deleted and written again; erase them too if they mean the same",
				"topic", s.topic.Name(), "keys", len(reused), "first", reused[:min(len(reused), 10)])
		}
		return nil
	}
}

// eachLogged calls do with the headers of each message of the log, in order. A history supplies those that were trimmed.
func (s *speller) eachLogged(ctx context.Context, do func(*segments.Message)) (err error) {
	trimmed, last := segments.Range{After: segments.None, Through: s.newest.RetainedAfter}, segments.None
	ifTrimmed := func(m *segments.Message) {
		if trimmed.Contains(m.Position) {
			last = m.Position
			do(m)
		}
	}
	switch {
	case trimmed.IsEmpty():
	case s.newest.IsHistory():
		err = s.eachMessage(ctx, s.newest.Compacted(ctx, trimmed), ifTrimmed)
	case s.history != nil:
		err = s.ofHistory().eachLogged(ctx, ifTrimmed)
	}
	if err != nil {
		return err
	}
	return s.eachMessage(ctx, s.newest.Originals(ctx, manifest.All), func(m *segments.Message) {
		if m.Position.After(last) {
			do(m)
		}
	})
}

// eachMessage calls do with the headers of each message of some segments.
func (s *speller) eachMessage(ctx context.Context, list iter.Seq2[*manifest.Segment, error], do func(*segments.Message)) error {
	for segment, err := range list {
		if err != nil {
			return err
		}
		if segment.Object == "" {
			continue
		}
		var m segments.Message
		err = eachRow(ctx, s.topic, segment, func(rows *segments.Rows, i int) {
			m = rows.Message(i)
			do(&m)
		})
		if isUnreadable(err) {
			s.log.Warn("a segment cannot be searched for earlier keys of the rows", "topic", s.topic.Name(), "err", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// moveSearch finds the keys that are one move away from some others.
type moveSearch struct {
	owners map[string]int
	found  map[string]*otherKey

	move   segments.Position // the entry of the last move
	oldKey []byte            // nil before the first move
}

type otherKey struct {
	owner     int
	isDeleted bool
	deletedIn segments.Position // an entry; with fold=partial, a delete and a value in one entry are an update
	isReused  bool
}

func (s *moveSearch) see(m *segments.Message) {
	entry := m.Position.EntryPosition()
	if m.Kind == segments.KindTombstone && m.Producer.V == primarykey.Mover {
		s.move, s.oldKey = entry, append(s.oldKey[:0], m.Key...)
	}
	if m.Kind == segments.KindMessage && m.Key != nil && s.oldKey != nil && entry == s.move {
		if old := s.link(m.Key, s.oldKey); old != nil {
			old.isDeleted, old.deletedIn = true, entry
		}
		if moved := s.link(s.oldKey, m.Key); moved != nil {
			moved.isDeleted = false
		}
	}
	switch other := s.found[string(m.Key)]; {
	case other == nil:
	case m.Kind == segments.KindTombstone && !other.isDeleted:
		other.isDeleted, other.deletedIn = true, entry
	case m.Kind == segments.KindMessage && other.isDeleted:
		other.isDeleted, other.isReused = false, other.isReused || other.deletedIn != entry
	}
}

// link notes the other key of a move if only the first one is wanted, and returns nil otherwise.
func (s *moveSearch) link(key, other []byte) *otherKey {
	owner, isWanted := s.owners[string(key)]
	if _, isKnown := s.owners[string(other)]; isKnown || !isWanted {
		return nil
	}
	if s.found[string(other)] == nil {
		s.found[string(other)] = &otherKey{owner: owner}
	}
	return s.found[string(other)]
}
