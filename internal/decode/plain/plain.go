// Package plain keeps the ordinary records of a broker in little memory, and makes column batches of them.
//
// A record is plain if it is one message that needs no decision of its own. Such records differ in little else, so they share a Form. The
// decoder has read each of them as it reads any other, whatever the options of the source are.
package plain

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/arena"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Record is a plain record without its place in the log, its producer and its transaction. It takes a fifth of the memory of a
// record.Record with its message.
type Record struct {
	Form       *Form
	Key, Value []byte
	Headers    []segments.Property
	Published  segments.Millis

	times *times // nil if all are zero
}

// times are those of a record beside its publish time.
type times struct {
	event     segments.Null[segments.Millis]
	nanos     int32
	change    segments.ChangeID
	order     [2]int64
	changedAt segments.Millis
}

// Order returns record.Record.Order.
func (r *Record) Order() [2]int64 {
	if r.times == nil {
		return [2]int64{}
	}
	return r.times.order
}

// Message sets m to the message of the record, with which it shares its memory.
func (r *Record) Message(m *segments.Message) {
	*m = segments.Message{}
	m.Position, m.BatchSize, m.PublishTime = segments.None, 1, r.Published
	m.Key, m.Value, m.Properties = r.Key, r.Value, r.Headers
	if t := r.times; t != nil {
		m.EventTime, m.EventNanos, m.Change = t.event, t.nanos, t.change
	}
}

// Restore sets rec to the whole record. messages has its one message.
func (r *Record) Restore(rec *record.Record, messages []segments.Message) {
	*rec = r.Form.shared
	rec.Messages = messages
	if t := r.times; t != nil {
		rec.Order, rec.ChangedAt = t.order, t.changedAt
	}
}

// Memory holds the contents of records until Reset. The zero value is ready to use.
type Memory struct {
	bytes   arena.Of[byte]
	headers arena.Of[segments.Property]
	times   arena.Of[times]
}

// Keep sets r to a copy of a record that has a form.
func (a *Memory) Keep(r *Record, from *record.Record, form *Form) {
	m := &from.Messages[0]
	r.Form, r.Published = form, m.PublishTime
	r.Key, r.Value, r.Headers = a.bytes.Clone(m.Key), a.bytes.Clone(m.Value), a.headers.Clone(m.Properties)
	for i := range r.Headers {
		r.Headers[i].Value = a.bytes.Clone(r.Headers[i].Value)
	}
	r.times = nil
	if t := (times{m.EventTime, m.EventNanos, m.Change, from.Order, from.ChangedAt}); t != (times{}) {
		r.times = &a.times.Make(1)[0]
		*r.times = t
	}
}

// Reset takes the memory of all records back.
func (a *Memory) Reset() {
	a.bytes.Reset()
	a.headers.Clear()
	a.times.Reset()
}
