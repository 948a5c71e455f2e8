package change

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Under order=event_time, the compacted view lacks the messages that have lost. The functions here find them in the log. They read only
// the segments whose times allow that.

// readLosers is readLast for that order. It takes the winner for the last message of the keys that are false in needsLosers.
//
// A change can lose although it is later than the winner, by the time of a column or of a snapshot. So if the segment has ids, the newest
// change is looked for, too. No message is published before its change, so that search ends at the segments that are older than it.
func (e *earlier) readLosers(ctx context.Context, needsLosers map[*key]bool, hasIDs bool) error {
	if len(needsLosers) == 0 {
		return nil
	}
	isFoldedAsSet := e.version.IsFoldedAsSet()
	var open []*key
	for k, isNeeded := range needsLosers {
		if k.winner == nil {
			continue
		}
		k.setLastStored(k.winner, k.winnerAt)
		k.newest, k.copies = k.winner, nil
		if isNeeded || !isFoldedAsSet {
			open = append(open, k)
		}
	}
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil {
			return err
		}
		open = slices.DeleteFunc(open, func(k *key) bool {
			mayHaveNewer := hasIDs && segment.Info.MaxPublish >= k.newest.id.Time
			return k.hasWonAfter(segment) || k.lastStored != k.winner && !mayHaveNewer
		})
		if len(open) == 0 {
			break
		}
		mayHaveLost := slices.DeleteFunc(slices.Clone(open), func(k *key) bool {
			oldest := segment.Info.MinEvent
			return isFoldedAsSet && oldest.Valid && oldest.V > k.winner.time.Millis
		})
		if err := e.readLosersOf(ctx, segment, mayHaveLost); err != nil {
			return err
		}
	}
	return nil
}

// readLosersOf keeps the messages of an original that are the last or the newest of their key so far.
func (e *earlier) readLosersOf(ctx context.Context, original *manifest.Segment, keys []*key) error {
	for m, err := range e.messagesOf(ctx, original, keys) {
		if err != nil {
			return err
		}
		k := e.keys[string(m.Key)]
		isLast := m.Position.After(k.oldestAt)
		id, hasLost := record.UniqueID(m), m.Position.After(k.winnerAt)
		isNewest := hasLost && id.Compare(k.newest.id) > 0
		isCopy := hasLost && k.newest.hasID() && id == k.newest.id
		if !isLast && !isNewest && !isCopy {
			continue
		}
		loser, err := e.keep(m)
		if err != nil {
			return err
		}
		if isLast {
			k.setLastStored(loser, m.Position)
		}
		if isNewest {
			k.newest, k.copies = loser, nil
		}
		if isNewest || isCopy {
			k.addCopy(storedMessage{loser, m.Position})
		}
	}
	return nil
}

// addCopy keeps a copy of the newest change if it is the first or the last so far. A timeline needs no others.
func (k *key) addCopy(c storedMessage) {
	k.copies = append(k.copies, c)
	slices.SortFunc(k.copies, func(a, b storedMessage) int { return a.at.Compare(b.at) })
	if len(k.copies) > 2 {
		k.copies = slices.Delete(k.copies, 1, 2)
	}
}

// unlinked returns the winner of a key and the copies of its newest loser, as far as they lie before the linked messages.
func (k *key) unlinked() (known []*message) {
	if k.winner != nil && k.winnerAt.Before(k.oldestAt) {
		known = append(known, k.winner)
	}
	for _, c := range k.copies {
		if c.at.Before(k.oldestAt) {
			known = append(known, c.message)
		}
	}
	return known
}

// readSince links older messages of some keys, until the rest of the log has only event times before that of the key.
func (e *earlier) readSince(ctx context.Context, since map[*key]segments.Instant) error {
	if len(since) == 0 {
		return nil
	}
	var latest []segments.Millis // of each original and all before it, from the last to the first
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil {
			return err
		}
		latest = append(latest, math.MinInt64)
		if time := segment.Info.MaxEvent; time.Valid {
			latest[len(latest)-1] = time.V
		}
	}
	for i := len(latest) - 2; i >= 0; i-- {
		latest[i] = max(latest[i], latest[i+1])
	}
	open := slices.Collect(maps.Keys(since))
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil {
			return err
		}
		open = slices.DeleteFunc(open, func(k *key) bool { return latest[0] < since[k].Millis })
		if len(open) == 0 {
			break
		}
		if _, err := e.linkOlder(ctx, segment, open); err != nil {
			return err
		}
		latest = latest[1:]
	}
	return nil
}

// readBackToWinners links all messages that have lost to the winners of some keys.
func (e *earlier) readBackToWinners(ctx context.Context, keys map[*key]bool) error {
	return e.readOlder(ctx, func() []*key {
		return slices.DeleteFunc(slices.Collect(maps.Keys(keys)), func(k *key) bool { return !k.oldestAt.After(k.winnerAt) })
	})
}

// endWithTimedDelete returns those of some keys whose last message with an event time is a delete, in a topic with order=event_time.
// That is their winner, or a later message that has lost to it, which lies in a segment with a time that is not after the winner's.
func (e *earlier) endWithTimedDelete(ctx context.Context, keys []*key) (deleted []*key, _ error) {
	if err := e.lookUp(ctx, keys); err != nil || len(keys) == 0 {
		return nil, err
	}
	open := slices.DeleteFunc(slices.Clone(keys), func(k *key) bool { return k.winner == nil })
	keys = slices.Clone(open)
	lastDeletes := make(map[*key]bool) // of the keys with a message that has lost
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil {
			return nil, err
		}
		open = slices.DeleteFunc(open, func(k *key) bool {
			_, isFound := lastDeletes[k]
			return isFound || k.hasWonAfter(segment)
		})
		if len(open) == 0 {
			break
		}
		oldest := segment.Info.MinEvent
		mayHaveLost := slices.DeleteFunc(slices.Clone(open), func(k *key) bool { return !oldest.Valid || oldest.V > k.winner.time.Millis })
		for m, err := range e.messagesOf(ctx, segment, mayHaveLost) {
			if err != nil {
				return nil, err
			}
			if k := e.keys[string(m.Key)]; m.Position.After(k.winnerAt) && m.EventTime.Valid {
				lastDeletes[k] = m.Kind == segments.KindTombstone
			}
		}
	}
	return slices.DeleteFunc(keys, func(k *key) bool {
		if deletes, hasLost := lastDeletes[k]; hasLost {
			return !deletes
		}
		return !k.winner.deletes || k.winner.time == fold.Untimed
	}), nil
}
