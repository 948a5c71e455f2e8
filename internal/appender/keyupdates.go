package appender

import "github.com/ledgerfold/ledgerfold/ingest/format"

// keyUpdates pairs the two events that Debezium makes of an update of a primary key: a delete and an insert with the
// same position in the database's log. The insert may name the old key in a header, but files lack headers, and the header
// writes dates and decimals in its own way. So the key of the delete is preferred.
type keyUpdates struct {
	// recent is a ring of the last deletes. Events of other partitions can come between the two of a pair.
	recent [64]deleteEvent
	count  int
}

type deleteEvent struct {
	logPosition int64
	key         []byte
}

// see takes each record of a run, in order. It sets the old key of an insert that lacks columns.
func (k *keyUpdates) see(rec *Record) {
	logPosition := rec.Order[1]
	if rec.Event == format.NoEvent || logPosition == 0 || len(rec.Messages) != 1 {
		return
	}
	if m := &rec.Messages[0]; m.Value == nil {
		d := &k.recent[k.count%len(k.recent)]
		d.logPosition, d.key = logPosition, append(d.key[:0], m.Key...)
		k.count++
		return
	}
	if len(rec.Omissions) == 0 || !rec.Omissions[0].IsInsert {
		return
	}
	for i := k.count - 1; i >= max(0, k.count-len(k.recent)); i-- {
		d := &k.recent[i%len(k.recent)]
		if d.logPosition != logPosition {
			continue
		}
		rec.Omissions[0].OldKey = d.key
		*d = deleteEvent{}
		return
	}
}
