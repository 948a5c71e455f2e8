package appender

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Deleting a key twice does no harm to a state, but with fold=all each delete is a row. So deletes that only repeat
// an earlier one are not added to such a topic: the null that Debezium sends after a delete event, and those of a
// TRUNCATE for keys that were deleted before. A null alone is added, because Kafka's compaction removes the event first.

// directLookups is how many nulls of a segment are looked up in the topic before a deleteFilter is worth its cost. A null
// directly follows its event, so few need a lookup, unless the log has only nulls as its deletes.
const directLookups = 256

// lastChanges is what a segment of an event table knows about the keys of its change events.
type lastChanges struct {
	isDeleted map[segments.Digest]bool
	lookups   int
}

// dropTrailingNulls takes the nulls out of a record whose keys are deleted already. It must see all new records, in order.
func (a *Appender) dropTrailingNulls(ctx context.Context, rec *Record) error {
	known := &a.segment.lastChanges
	if known.isDeleted == nil {
		known.isDeleted = make(map[segments.Digest]bool)
	}
	for i := 0; i < len(rec.Messages); {
		m := &rec.Messages[i]
		deletes := fold.Deletes(m, a.settings.EmptyIsTombstone)
		if deletes && rec.HasBareNull {
			isDeleted, err := a.isDeleted(ctx, m.Key)
			if err != nil {
				return err
			}
			if isDeleted {
				rec.Messages = slices.Concat(rec.Messages[:i], rec.Messages[i+1:]) // the reader owns the list
				continue
			}
		}
		digest := a.topic.Hasher().Digest(m.Key)
		known.isDeleted[digest] = deletes
		if deletes && rec.HasBareNull && m.Txn.Valid {
			known.isDeleted[digest] = false // if its transaction is aborted, the null is sent again and must count
		}
		i++
	}
	return nil
}

// isDeleted reports whether the last message of a key is known to be a delete.
func (a *Appender) isDeleted(ctx context.Context, key []byte) (bool, error) {
	known, digest := &a.segment.lastChanges, a.topic.Hasher().Digest(key)
	isDeleted, isKnown := known.isDeleted[digest]
	if !isKnown && a.upload != nil {
		isDeleted, isKnown = a.upload.segment.lastChanges.isDeleted[digest]
	}
	if isKnown || a.base.Last.IsNone() {
		return isDeleted, nil
	}
	if known.lookups == directLookups && a.deletes == nil {
		a.deletes = &deleteFilter{through: segments.None}
	}
	if a.deletes != nil {
		if a.base.Last.After(a.deletes.through) {
			if err := a.deletes.extend(ctx, a.topic); err != nil {
				return false, err
			}
		}
		if !a.deletes.mayHave(digest) {
			return false, nil
		}
	}
	known.lookups++
	err := a.lookUp(ctx, []string{string(key)}, func(_ string, m *segments.Message) { isDeleted = a.isLastingDelete(m) })
	return isDeleted, err
}

// isLastingDelete reports whether a stored message is a delete that no abort can take back.
func (a *Appender) isLastingDelete(m *segments.Message) bool {
	return !fold.HasValue(m) && !(m.Txn.Valid && m.Position.EntryPosition().After(a.base.MaxRead))
}

// dropDeletedKeys takes the keys that are deleted already out of those of a TRUNCATE.
func (a *Appender) dropDeletedKeys(ctx context.Context, keys map[string]struct{}) error {
	return a.lookUp(ctx, slices.Sorted(maps.Keys(keys)), func(key string, m *segments.Message) {
		if a.isLastingDelete(m) {
			delete(keys, key)
		}
	})
}
