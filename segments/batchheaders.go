package segments

import (
	"bytes"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// NewBatchWith returns a finished batch of so many messages with some headers. It takes over the values, none of which is whole. Only
// deletes lack one, and values is nil if all do. keys is a column of texts without nulls, or nil if there are no deletes. Like Batch, it is for the
// packages of this module.
func NewBatchWith(rows int, values *shred.Batch, keys *shred.Array, h *headers.Columns) *Batch {
	b := newColumnBatch(rows, values, keys)
	b.setDeletes(h.Deletes, h.Deleter)
	if h.Txn != nil {
		b.setTxn(TxnID{Most: h.Txn[0], Least: h.Txn[1]})
	}
	b.setEvents(h)
	b.setPublished(h.Published)
	for row, lsn := range h.LSNs {
		b.columns.changes = append(b.columns.changes, rowChange{})
		if lsn != 0 {
			b.columns.changes[row].id = ChangeID{Millis(h.ChangeTimes[row]), lsn}
		}
	}
	for len(b.columns.changes) > 0 && b.columns.changes[len(b.columns.changes)-1] == (rowChange{}) {
		b.columns.changes = b.columns.changes[:len(b.columns.changes)-1]
	}
	b.first, b.last = b.message(0), b.message(rows-1)
	return b
}

// message returns a row of a batch without whole values, in memory of its own.
func (b *Batch) message(row int) (m Message) {
	b.Header(row, &m)
	m.Key = bytes.Clone(m.Key)
	if m.Kind != KindTombstone {
		m.Value = b.values.Value(row)
	}
	a := &b.columns.arrays
	if producer := a[columnProducer].text(row); producer != nil {
		m.Producer = Some(string(producer))
	}
	if a[columnTxnMost].isSet(row) {
		m.Txn = Some(TxnID{Most: little.Uint64(a[columnTxnMost].data[8*row:]), Least: little.Uint64(a[columnTxnLeast].data[8*row:])})
	}
	return m
}

func (b *Batch) setDeletes(deletes []bool, producer string) {
	kinds, counts := b.columns.arrays[columnKind].data, &b.tally.counts
	name := []byte(producer)
	for row, isDelete := range deletes {
		if !isDelete {
			continue
		}
		kinds[row] = byte(KindTombstone)
		counts.Tombstones++
		if producer != "" {
			addText(&b.columns.arrays[columnProducer], row, name)
		}
	}
	counts.Messages -= counts.Tombstones
	b.bytes += counts.Tombstones * int64(len(name))
}

// setTxn puts all rows into a transaction.
func (b *Batch) setTxn(id TxnID) {
	c := b.columns
	c.arrays[columnTxnMost].fill(int64(id.Most), c.rows)
	c.arrays[columnTxnLeast].fill(int64(id.Least), c.rows)
	b.tally.counts.InTxn = int64(c.rows)
}

func (b *Batch) setEvents(h *headers.Columns) {
	column := &b.columns.arrays[columnEvent]
	if len(h.Events) > 0 && slices.Min(h.Events) != headers.None {
		column.markAll(len(h.Events))
		column.data = append(column.data, arrow.GetBytes(h.Events)...)
		b.tally.addEvent(Some(Millis(slices.Min(h.Events))))
		b.tally.addEvent(Some(Millis(slices.Max(h.Events))))
	} else {
		for row, at := range h.Events {
			if at != headers.None {
				column.at(row, 8).add64(at)
				b.tally.addEvent(Some(Millis(at)))
			}
		}
	}
	if slices.ContainsFunc(h.EventNanos, func(nanos int32) bool { return nanos != 0 }) {
		b.columns.nanos = append(b.columns.nanos, arrow.GetBytes(h.EventNanos)...)
	}
}

func (b *Batch) setPublished(times []int64) {
	column := &b.columns.arrays[columnPublish]
	column.data = append(column.data, arrow.GetBytes(times)...)
}

// publish gives a time to the rows of a batch that have none of their own, and completes its tally and its ends.
func (b *Batch) publish(now Millis) {
	times := arrow.GetData[int64](b.columns.arrays[columnPublish].data)
	if len(times) == 0 {
		times = []int64{headers.None}
	}
	for row, at := range times {
		if at == headers.None {
			times[row] = int64(now)
		}
	}
	b.first.PublishTime, b.last.PublishTime = Millis(times[0]), Millis(times[len(times)-1])
	b.tally.minPublish, b.tally.maxPublish = Millis(slices.Min(times)), Millis(slices.Max(times))
}
