package broker

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A change event can stand for several messages: an update of the key also deletes the old key, and a TRUNCATE deletes all
// keys. Inside a batch of Pulsar there are no free ids for these. So the messages of such a batch are numbered anew. It keeps
// the id of its entry, and all other entries are not affected. Each message stays a record of its own, so that guards and
// unsent columns see the events one by one.

// outgrowsBatch reports whether a record is one message of a batch, and needs more than one place.
func outgrowsBatch(q queued) bool {
	return q.err == nil && q.ID.V.Batch >= 0 && (q.Truncates != nil || len(q.Messages) > 1)
}

// renumbering gives the messages of an entry their new batch indexes. The zero value leaves them as they are.
type renumbering struct{ next, size int32 }

// renumber makes room in the lane's entry for all deletes, before its first record is taken. If a TRUNCATE is a bad record,
// the entry stays as it is, and its messages get other positions.
func (m *merger) renumber(ctx context.Context, l *lane) error {
	keys := make(map[string]bool) // that may have a value
	if slices.ContainsFunc(l.queue, func(q queued) bool { return q.Truncates != nil }) {
		if err := m.run.CommitSoFar(ctx); err != nil {
			return err
		}
		if err := m.noteTables(ctx, l.queue); err != nil {
			return err
		}
		view := readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, HeadersOnly: true}
		for message, err := range source.Read(ctx, m.run.Topic(), view) {
			if err != nil {
				return err
			}
			if message.Key != nil && message.Kind == segments.KindMessage {
				keys[string(message.Key)] = true
			}
		}
	}
	deletes, size := make([][]string, len(l.queue)), 0
	for i, q := range l.queue {
		switch {
		case q.err != nil:
		case q.Truncates != nil:
			var isBad bool
			if deletes[i], isBad = truncated(q.Truncates, keys); isBad {
				l.losesIDs = true
				return nil
			}
			size += len(deletes[i])
		default:
			size += len(q.Messages)
			for _, message := range q.Messages {
				if message.Key != nil {
					keys[string(message.Key)] = true
				}
			}
		}
	}
	for i := range l.queue {
		q := &l.queue[i]
		switch {
		case q.err != nil:
		case q.Truncates != nil && len(deletes[i]) == 0:
			q.Truncates, q.Messages = nil, nil
		case q.Truncates != nil:
			q.Truncates, q.deletes, q.isTruncation = nil, deletes[i], true
		case len(q.Messages) > 1: // the delete of the old key, and the row
			q.deletes, q.Messages, q.Batch = []string{string(q.Messages[0].Key)}, q.Messages[1:], false
		}
	}
	l.numbers.size = int32(size)
	return nil
}

// noteTables tells each TRUNCATE of an entry whether the topic has had other tables before it.
func (m *merger) noteTables(ctx context.Context, entry []queued) error {
	hasTruncate := func(q queued) bool { return q.Truncates != nil }
	for i := 0; slices.ContainsFunc(entry[i:], hasTruncate); i++ {
		if entry[i].err != nil {
			continue
		}
		if err := m.to.NoteTable(ctx, m.run.Version(), &entry[i].Record); err != nil {
			return err
		}
	}
	return nil
}

// truncated returns the keys that a TRUNCATE deletes in order, and takes them from the set.
func truncated(deletes func(key []byte) (bool, error), keys map[string]bool) (list []string, isBad bool) {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		isDeleted, err := deletes([]byte(key))
		if err != nil {
			return nil, true
		}
		if isDeleted {
			list = append(list, key)
			delete(keys, key)
		}
	}
	return list, false
}

// nextDelete makes rec the first of the deletes that a queued record still has.
func (q *queued) nextDelete(rec *format.Record) {
	deleted := q.Messages[0]
	deleted.Key, deleted.Value = []byte(q.deletes[0]), nil
	rec.Messages, rec.Omissions, rec.Unsent = []segments.Message{deleted}, nil, nil
}

// passDelete notes that a delete was taken, and reports whether the record has more to give.
func (q *queued) passDelete() (hasMore bool) {
	if len(q.deletes) == 0 {
		return false
	}
	q.deletes = q.deletes[1:]
	return len(q.deletes) > 0 || !q.isTruncation
}

// place gives a record the next index.
func (r *renumbering) place(rec *format.Record) {
	if r.size > 0 && len(rec.Messages) == 1 {
		rec.ID.V.Batch, rec.Messages[0].BatchSize = r.next, r.size
		r.next++
	}
}
