package appender

import (
	"bytes"
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// keyUpdates pairs the two events that Debezium makes of an update of a primary key: a delete and an insert with the
// same position in the database's log. The insert may name the old key in a header, but files lack headers, and the header
// writes dates and decimals in its own way. So the key of the delete is preferred.
type keyUpdates struct {
	// recent is a ring of the last deletes. Events of other partitions can come between the two of a pair.
	recent [64]deleteEvent
	count  int

	isOpen bool // the last event was a delete
}

type deleteEvent struct {
	logPosition int64
	key         []byte
}

// pairKeyUpdate takes each change event of a run, in order. It sets the old key of an insert that lacks columns.
func (a *Appender) pairKeyUpdate(ctx context.Context, rec *Record) (err error) {
	logPosition := rec.Order[1]
	if logPosition == 0 || len(rec.Messages) != 1 {
		return nil
	}
	k, m := &a.keyUpdates, &rec.Messages[0]
	k.isOpen = m.Value == nil
	if k.isOpen {
		d := &k.recent[k.count%len(k.recent)]
		d.logPosition, d.key = logPosition, append(d.key[:0], m.Key...)
		k.count++
		return nil
	}
	if len(rec.Omissions) == 0 || !rec.Omissions[0].IsInsert {
		return nil
	}
	key := k.take(logPosition)
	if stored := a.base.LastDelete; key == nil && stored.LogPosition == logPosition {
		key, err = a.findKey(ctx, stored.Key)
	}
	if key != nil {
		rec.Omissions[0].OldKey = key
	}
	return err
}

// take returns the key of the last delete at a log position, or nil. Each delete has one insert.
func (k *keyUpdates) take(logPosition int64) []byte {
	for i := k.count - 1; i >= max(0, k.count-len(k.recent)); i-- {
		if d := k.recent[i%len(k.recent)]; d.logPosition == logPosition {
			k.recent[i%len(k.recent)] = deleteEvent{}
			return d.key
		}
	}
	return nil
}

// lastDelete returns what a commit stores for a later run, which may begin with the insert.
func (k *keyUpdates) lastDelete(hasher segments.Hasher) manifest.DeleteEvent {
	if !k.isOpen {
		return manifest.DeleteEvent{}
	}
	d := &k.recent[(k.count-1)%len(k.recent)]
	return manifest.DeleteEvent{LogPosition: d.logPosition, Key: hasher.Digest(d.key)}
}

// findKey returns the key with a digest, or nil if no retained original has it.
func (a *Appender) findKey(ctx context.Context, digest segments.Digest) ([]byte, error) {
	for segment, err := range a.base.OriginalsBackward(ctx) {
		if err != nil {
			return nil, err
		}
		for m, err := range messagesOfKeys(ctx, a.topic, segment, []segments.Digest{digest}) {
			return bytes.Clone(m.Key), err
		}
	}
	return nil, nil
}
