package kafka

import (
	"strconv"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/ingest/format"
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

// keep gives a queued record the contents of m.decoded, in the memory of its cursor, and returns how many bytes that takes.
//
// The place of a record becomes properties. Producers and transactions go: their sequences count in one partition, and only committed
// records are read.
func (m *merger) keep(c *cursor, q *queued) int64 {
	from, size := &m.decoded, int64(unsafe.Sizeof(*q))
	if m.pieces.IsBare() && q.err == nil && from.Unsure == "" {
		message := &from.Messages[0]
		q.record, q.published, m.bare.Timing = &m.bare, message.PublishTime, from.Timing
		q.key, q.value, q.headers = c.messages.Bytes.Clone(message.Key), c.messages.Bytes.Clone(message.Value), c.headers.Clone(message.Properties)
		for i := range q.headers {
			q.headers[i].Value = c.messages.Bytes.Clone(q.headers[i].Value)
		}
		return size + message.Bytes()
	}

	q.record = &c.records.Make(1)[0]
	*q.record = *from
	m.placed = m.appendPlace(m.placed[:0], c, q.offset)
	q.record.Offset, q.record.Former, q.record.Messages = segments.Null[int64]{}, nil, c.messages.Clone(from.Messages, m.placed...)
	for i := range q.record.Messages {
		message := &q.record.Messages[i]
		message.Txn, message.Producer = segments.Null[segments.TxnID]{}, segments.Null[string]{}
		message.Sequence, message.Epoch = segments.Null[int64]{}, segments.Null[int32]{}
		size += message.Bytes() + int64(unsafe.Sizeof(*message))
	}
	return size + int64(unsafe.Sizeof(*from))
}

// appendPlace adds the properties of an offset, which are valid until the next call.
func (m *merger) appendPlace(dst []segments.Property, c *cursor, offset int64) []segments.Property {
	m.digits = strconv.AppendInt(m.digits[:0], offset, 10)
	return append(dst, segments.Property{Key: PartitionProperty, Value: c.name}, segments.Property{Key: OffsetProperty, Value: m.digits})
}

// recordOf returns the first record of a cursor. It is valid until the next call, or until a cursor is filled.
func (m *merger) recordOf(c *cursor) *format.Record {
	q := &c.queue[0]
	if q.record != &m.bare {
		return q.record
	}
	m.placed = m.appendPlace(append(m.placed[:0], q.headers...), c, q.offset)
	message := &m.message[0]
	*message = segments.Message{}
	message.Position, message.BatchSize, message.PublishTime = segments.None, 1, q.published
	message.Key, message.Value, message.Properties = q.key, q.value, m.placed
	m.bare.Messages = m.message[:]
	return &m.bare
}
