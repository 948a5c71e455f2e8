package kafka

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/plain"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// queued is a record that waits for its turn. Most are plain.
type queued struct {
	plain.Record
	whole *unusual // nil if it is plain

	offset int64
	time   segments.Millis
}

// unusual is a record that is not plain.
type unusual struct {
	format.Record
	err    error // why it is a bad record
	isOpen bool  // it stands for the first record of an open transaction, which cannot be read yet
}

func (q *queued) isOpen() bool { return q.whole != nil && q.whole.isOpen }

func (q *queued) order() [2]int64 {
	if q.whole != nil {
		return q.whole.Order
	}
	return q.Order()
}

// is reports whether the record is an event of a kind that no plain one has.
func (q *queued) is(kind format.EventKind) bool { return q.whole != nil && q.whole.Event == kind }

func (q *queued) truncates() bool { return q.whole != nil && q.whole.Truncates != nil }

// keep gives a queued record the contents of d.decoded, in the memory of its load, and returns how many bytes that takes. err is that of a bad record.
//
// The place of a record becomes properties. Producers and transactions go: their sequences count in one partition, and only committed
// records are read.
func (m *merger) keep(d *decoder, l *load, q placed, err error) int64 {
	from, memory, size := &d.decoded, l.memory, int64(unsafe.Sizeof(*q.queued))
	if err == nil {
		if form := d.forms.Of(from); form != nil {
			memory.plain.Keep(&q.Record, from, form)
			return size + q.Bytes()
		}
	}

	q.whole = &memory.records.Make(1)[0]
	*q.whole = unusual{Record: *from, err: err}
	if record.NeedsPlace(from) {
		record.NotesOf(&q.whole.Record).Place = fmt.Sprintf("partition %d, offset %d", q.from.number, q.offset)
	}
	place := d.maker.withPlace(nil, q)
	var large []byte // lies in the reply, or in memory that the decoder does not use again; a copy might not fit
	if d.pieces.IsBare() && err == nil && len(from.Messages[0].Value) > limits.AlwaysFits {
		large, from.Messages[0].Value = from.Messages[0].Value, nil
	}
	q.whole.Offset, q.whole.Former, q.whole.Messages = segments.Null[int64]{}, nil, memory.messages.Clone(from.Messages, place...)
	if large != nil {
		q.whole.Messages[0].Value = large
	}
	for i := range q.whole.Messages {
		message := &q.whole.Messages[i]
		message.Txn, message.Producer = segments.Null[segments.TxnID]{}, segments.Null[string]{}
		message.Sequence, message.Epoch = segments.Null[int64]{}, segments.Null[int32]{}
		size += message.Bytes() + int64(unsafe.Sizeof(*message))
	}
	return size + int64(unsafe.Sizeof(*from))
}

// messageMaker has the memory of one message. The results of its methods are valid until the next call.
type messageMaker struct {
	properties []segments.Property
	digits     []byte
}

// withPlace returns some headers, and behind them the properties of a record's place.
func (m *messageMaker) withPlace(headers []segments.Property, p placed) []segments.Property {
	m.digits = jsonscan.AppendInt(m.digits[:0], p.offset)
	m.properties = slices.Grow(append(m.properties[:0], headers...), 2)[:len(headers)+2]
	partition, offset := &m.properties[len(headers)], &m.properties[len(headers)+1]
	partition.Key, partition.Value = PartitionProperty, p.from.name
	offset.Key, offset.Value = OffsetProperty, m.digits
	return m.properties
}

// setMessage sets message to that of a plain record.
func (m *messageMaker) setMessage(message *segments.Message, p placed) {
	p.Message(message)
	message.Properties = m.withPlace(p.Headers, p)
}

// recordOf returns a record as the appender takes it, and its error if it is bad. It is valid until the next call, or until a cursor is filled.
func (m *merger) recordOf(p placed) (*format.Record, error) {
	if p.whole != nil {
		return &p.whole.Record, p.whole.err
	}
	m.maker.setMessage(&m.message[0], p)
	p.Restore(&m.restored, m.message[:])
	return &m.restored, nil
}
