package kafka

import (
	"fmt"
	"strconv"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments"
)

// queued is a record that waits for its turn. Most are bare: they are a key, a value, headers and a time, and share all else. Only
// that is kept of them, which is a fifth of the memory of a format.Record with its message.
type queued struct {
	record *format.Record // merger.bare if it is bare
	offset int64
	time   segments.Millis
	err    error // why it is a bad record
	isOpen bool  // it stands for the first record of an open transaction, which cannot be read yet

	// Only of a bare one.
	key, value []byte
	headers    []segments.Property
	published  segments.Millis
}

// keep gives a queued record the contents of d.decoded, in the memory of its load, and returns how many bytes that takes.
//
// The place of a record becomes properties. Producers and transactions go: their sequences count in one partition, and only committed
// records are read.
func (m *merger) keep(d *decoder, l *load, q placed) int64 {
	from, memory, size := &d.decoded, l.memory, int64(unsafe.Sizeof(*q.queued))
	needsPlace := record.NeedsPlace(from)
	if d.pieces.IsBare() && q.err == nil && !needsPlace {
		message := &from.Messages[0]
		q.record, q.published = &m.bare, message.PublishTime
		l.timing, l.hasBare = from.Timing, true
		q.key, q.value, q.headers = memory.messages.Bytes.Clone(message.Key), memory.messages.Bytes.Clone(message.Value), memory.headers.Clone(message.Properties)
		for i := range q.headers {
			q.headers[i].Value = memory.messages.Bytes.Clone(q.headers[i].Value)
		}
		return size + message.Bytes()
	}

	q.record = &memory.records.Make(1)[0]
	*q.record = *from
	if needsPlace {
		record.NotesOf(q.record).Place = fmt.Sprintf("partition %d, offset %d", q.from.number, q.offset)
	}
	place := d.maker.withPlace(nil, q)
	var large []byte // lies in the reply, or in memory that the decoder does not use again; a copy might not fit
	if d.pieces.IsBare() && q.err == nil && len(from.Messages[0].Value) > limits.AlwaysFits {
		large, from.Messages[0].Value = from.Messages[0].Value, nil
	}
	q.record.Offset, q.record.Former, q.record.Messages = segments.Null[int64]{}, nil, memory.messages.Clone(from.Messages, place...)
	if large != nil {
		q.record.Messages[0].Value = large
	}
	for i := range q.record.Messages {
		message := &q.record.Messages[i]
		message.Txn, message.Producer = segments.Null[segments.TxnID]{}, segments.Null[string]{}
		message.Sequence, message.Epoch = segments.Null[int64]{}, segments.Null[int32]{}
		size += message.Bytes() + int64(unsafe.Sizeof(*message))
	}
	return size + int64(unsafe.Sizeof(*from))
}

// messageMaker has the memory of one message. The results of its methods are valid until the next call.
type messageMaker struct {
	message    [1]segments.Message
	properties []segments.Property
	digits     []byte
}

// withPlace returns some headers, and behind them the properties of a record's place.
func (m *messageMaker) withPlace(headers []segments.Property, p placed) []segments.Property {
	m.digits = strconv.AppendInt(m.digits[:0], p.offset, 10)
	m.properties = append(m.properties[:0], headers...)
	m.properties = append(m.properties, segments.Property{Key: PartitionProperty, Value: p.from.name}, segments.Property{Key: OffsetProperty, Value: m.digits})
	return m.properties
}

// messageOf returns the message of a bare record.
func (m *messageMaker) messageOf(p placed) *segments.Message {
	message := &m.message[0]
	*message = segments.Message{}
	message.Position, message.BatchSize, message.PublishTime = segments.None, 1, p.published
	message.Key, message.Value, message.Properties = p.key, p.value, m.withPlace(p.headers, p)
	return message
}

// recordOf returns a record as the appender takes it. It is valid until the next call, or until a cursor is filled.
func (m *merger) recordOf(p placed) *format.Record {
	if p.record != &m.bare {
		return p.record
	}
	m.maker.messageOf(p)
	m.bare.Messages = m.maker.message[:]
	return &m.bare
}
