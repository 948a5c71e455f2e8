package broker

import (
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
)

// A change event can stand for several messages: an update of the key also deletes the old key, and a TRUNCATE deletes all
// keys. Inside a batch of Pulsar there are no free ids for these. So the whole batch becomes one record, whose messages are
// numbered anew. It keeps the id of its entry, and all other entries are not affected.

// outgrowsBatch reports whether a record is one message of a batch, and needs more than one place.
func outgrowsBatch(q queued) bool {
	return q.err == nil && q.ID.V.Batch >= 0 && (q.Truncates != nil || len(q.Messages) > 1)
}

// joinBatch returns the bad records of an entry, and then one record for all others. If it has a TRUNCATE, the deletes
// are missing until expandTruncations.
func joinBatch(records []queued) (queue []queued) {
	var joined queued
	for _, q := range records {
		if q.err != nil {
			q.isAhead = true
			queue = append(queue, q)
		} else {
			joined.parts = append(joined.parts, q.Record)
		}
	}
	joined.Record, _ = join(joined.parts, nil) // only the keys can fail
	for _, part := range joined.parts {
		if part.Truncates != nil {
			joined.Truncates = part.Truncates // so the appender commits all that came before
		}
	}
	return append(queue, joined)
}

// expandTruncations gives a joined record its deletes. stored yields the keys of the topic.
func expandTruncations(rec *format.Record, parts []format.Record, stored iter.Seq2[[]byte, error]) error {
	keys := make(map[string]bool)
	for key, err := range stored {
		if err != nil {
			return err
		}
		keys[string(key)] = true
	}
	whole, err := join(parts, keys)
	if err != nil {
		return format.Entries.Bad(rec, err)
	}
	rec.Messages, rec.Omissions, rec.Truncates = whole.Messages, whole.Omissions, nil
	return nil
}

// join makes one record of several. keys are those that have a value before them; if it is nil, a TRUNCATE adds nothing.
func join(parts []format.Record, keys map[string]bool) (format.Record, error) {
	whole := parts[0]
	for _, part := range parts {
		if len(part.Messages) > 0 && part.Truncates == nil {
			whole = part // the guards look at the newest row
		}
	}
	whole.ID.V, whole.Copy.V.ID = whole.ID.V.EntryPosition(), whole.ID.V.EntryPosition()
	whole.Messages, whole.Omissions, whole.Unsent, whole.Truncates, whole.Skip, whole.Skipped = nil, nil, nil, nil, nil, 0
	for _, part := range parts {
		whole.Event, whole.Unsure = max(whole.Event, part.Event), max(whole.Unsure, part.Unsure)
		whole.Skip, whole.Skipped = errors.Join(whole.Skip, part.Skip), whole.Skipped+part.Skipped
		if part.Truncates != nil {
			if err := addDeletes(&whole, &part, keys); err != nil {
				return whole, err
			}
			continue
		}
		for _, omission := range part.Omissions {
			omission.Batch = int32(len(whole.Messages) + len(part.Messages) - 1) // the row comes after the delete of its old key
			whole.Omissions = append(whole.Omissions, omission)
		}
		whole.Messages = append(whole.Messages, part.Messages...)
		for _, m := range part.Messages {
			if keys != nil && m.Key != nil {
				keys[string(m.Key)] = true
			}
		}
	}
	whole.Batch = true
	for i := range whole.Messages {
		whole.Messages[i].Position.Batch, whole.Messages[i].BatchSize = int32(i), int32(len(whole.Messages))
	}
	return whole, nil
}

// addDeletes adds a delete for each key that a TRUNCATE removes, and takes it from keys.
func addDeletes(to, truncation *format.Record, keys map[string]bool) error {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		isDeleted, err := truncation.Truncates([]byte(key))
		if err != nil {
			return err
		}
		if isDeleted {
			m := truncation.Messages[0]
			m.Key = []byte(key)
			to.Messages = append(to.Messages, m)
			delete(keys, key)
		}
	}
	return nil
}
