package segments

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Batch is the messages of one record batch before they have positions. So any goroutine can prepare it, and
// Writer.AppendBatch takes the same short time for any number of rows. Like Row, it is for the packages of this module.
//
// It is not safe for concurrent use. Its messages are no markers, and belong to no batched entry unless they bring their positions. If one belongs to a transaction, all do.
// A batch of Picks.Batches is the exception: it has any rows, with their positions.
type Batch struct {
	// IsOfSnapshot says that the rows are a copy of a table. Few of them will be superseded soon, so a compaction will keep their segment
	// as it is, and needs the pages of its key index for good.
	IsOfSnapshot bool

	contents
	tally       tally
	bytes       int64
	first, last Message
	ledgers     []Ledger // of its rows, once they have positions
}

// NewBatch returns a batch without rows. Call Add for each, and then Finish.
func NewBatch() *Batch { return &Batch{contents: newContents()} }

// NewShreddedBatch returns a finished batch of messages that differ only in their values and their keys. It takes over the
// values, none of which is whole or missing. keys is a column of texts without nulls, or nil. first and last are two of the messages.
// Of their other fields only the transaction and the milliseconds of the event time count.
func NewShreddedBatch(values *shred.Batch, keys *shred.Array, first, last Message) *Batch {
	b := newColumnBatch(values.Rows, values, keys)
	b.first, b.last = first, last
	c := b.columns
	if first.Txn.Valid {
		b.setTxn(first.Txn.V)
	}
	if first.EventTime.Valid {
		c.arrays[columnEvent].fill(int64(first.EventTime.V), c.rows)
		b.tally.addEvent(first.EventTime)
	}
	return b
}

// newColumnBatch returns a batch of so many messages that have only keys and values, without its ends. Both may be nil.
func newColumnBatch(rows int, values *shred.Batch, keys *shred.Array) *Batch {
	b := &Batch{contents: newContents()}
	b.values, b.isShredded = values, true
	c := b.columns
	c.rows = rows
	c.arrays[columnKind].data = padded(c.arrays[columnKind].data, rows) // KindMessage
	b.tally.counts.Messages = int64(rows)
	b.bytes = int64(rows) * new(Message).Bytes()
	if values != nil {
		b.bytes += int64(values.Bytes())
	}
	if keys == nil {
		b.tally.counts.Keyless = int64(rows)
		return b
	}
	column := &c.arrays[columnKey]
	column.markAll(rows)
	column.offsets = append(column.offsets, arrow.GetBytes(keys.Offsets)...)
	column.data = append(column.data, keys.Data...)
	b.bytes += int64(len(keys.Data))
	return b
}

// Add adds a message, whose memory stays the caller's. Its Kind is set, and its producer and the keys of its properties are UTF-8.
func (b *Batch) Add(m *Message) {
	if b.Len() == 0 {
		b.first = m.Clone()
	}
	b.columns.addContents(m)
	b.tally.add(m)
	b.bytes += m.Bytes()
}

// AddPublished is Add for a message that keeps its publish time. A batch has only such messages, or none. The message also keeps its
// position, unless that is None. Then all have one, and these increase within one ledger.
func (b *Batch) AddPublished(m *Message) {
	b.Add(m)
	b.columns.arrays[columnPublish].add64(int64(m.PublishTime))
	b.last.PublishTime = m.PublishTime
	if !m.Position.IsNone() {
		b.columns.addPosition(m)
		b.last.Position, b.last.BatchSize = m.Position, m.BatchSize
	}
}

// Finish shreds the values of a batch that has rows, for a topic with a setting of batch_bytes.
func (b *Batch) Finish(batchBytes int64) {
	b.Header(b.Len()-1, &b.last)
	b.last.Value = b.columns.arrays[columnValue].text(b.Len() - 1)
	b.last = b.last.Clone()
	b.shred(shred.Options{MaxColumns: shred.MaxColumns(batchBytes)})
}

// Len returns the number of rows.
func (b *Batch) Len() int { return b.columns.rows }

// Bytes returns the size of the rows (Message.Bytes).
func (b *Batch) Bytes() int64 { return b.bytes }

// Counts returns how many rows of each kind the batch has.
func (b *Batch) Counts() Counts { return b.tally.counts }

// Ends returns the first and the last message of a finished batch. The caller must not change them.
func (b *Batch) Ends() (first, last *Message) { return &b.first, &b.last }

// Shredded returns the values of a finished batch if none is whole, and else nil.
func (b *Batch) Shredded() (values *shred.Batch) {
	if b.values == nil || len(b.values.Whole) > 0 {
		return values
	}
	return b.values
}

// EachValue calls do for each value that is not null. The value is valid during the call.
func (b *Batch) EachValue(do func(value []byte)) {
	b.eachValue(func(_ int, value []byte) { do(value) })
}

// HasEqualHeaders reports whether Header returns the same for all rows, apart from the bytes of their keys and their publish times.
func (b *Batch) HasEqualHeaders() bool {
	counts := b.tally.counts
	hasOneTime := b.tally.minEvent == b.tally.maxEvent && b.columns.arrays[columnEvent].set%b.Len() == 0 && len(b.columns.nanos) == 0
	return hasOneTime && len(b.columns.changes) == 0 && counts.Tombstones == 0 && (counts.Keyless == 0 || counts.Keyless == counts.Messages)
}

// someValue stands for the value of a row, which is not empty.
var someValue = []byte("{}")

// Header sets the kind, the key, the times and the change id of m to those of a row. The key shares the memory of the batch. The value only
// tells whether the row is a tombstone.
func (b *Batch) Header(row int, m *Message) {
	c := b.columns
	m.Kind, m.Key = c.kind(row), c.arrays[columnKey].text(row)
	m.Value, m.EventTime, m.EventNanos = someValue, Null[Millis]{}, 0
	if m.Kind == KindTombstone {
		m.Value = nil
	}
	if events := &c.arrays[columnEvent]; events.isSet(row) {
		m.EventTime = Some(Millis(little.Uint64(events.data[8*row:])))
	}
	if c.hasPublishTimes() {
		m.PublishTime = Millis(little.Uint64(c.arrays[columnPublish].data[8*row:]))
	}
	if nanosBytes*row < len(c.nanos) {
		m.EventNanos = int32(little.Uint32(c.nanos[nanosBytes*row:]))
	}
	m.Change = ChangeID{}
	if row < len(c.changes) {
		m.Change = c.changes[row].id
	}
}

// Release frees the memory of a batch that no Writer has taken.
func (b *Batch) Release() { b.release(b.bytes) }

// AppendBatch adds the rows of a finished batch as the entries from first on and with one publish time, unless they have their own. The writer
// has LayoutColumns. It takes the batch over, unless it returns an error.
func (w *Writer) AppendBatch(rows *Batch, first Position, published Millis) error {
	head, tail := &rows.first, &rows.last
	if !rows.columns.hasPositions() {
		head.Position, head.BatchSize = first, 1
		tail.Position, tail.BatchSize = At(first.Ledger, first.Entry+int64(rows.Len())-1), 1
	}
	rows.publish(published)
	rows.ledgers = []Ledger{ledgerOf(head, tail, rows.tally.maxPublish)}
	if err := w.appendBatch(rows); err != nil {
		return fmt.Errorf("append rows at %s: %w", first, err)
	}
	return nil
}

// ledgerOf describes the rows from first through last, which are of one ledger.
func ledgerOf(first, last *Message, maxPublish Millis) Ledger {
	l := Ledger{
		Ledger: first.Position.Ledger, First: first.Position.Entry, MaxPublish: maxPublish,
		Last: last.Position.Entry, LastAt: max(last.Position.Batch, 0), LastRow: FingerprintOf(last),
	}
	if first.Position.Batch <= 0 {
		l.FirstRow = FingerprintOf(first)
	}
	return l
}

// OnlyLedger describes the rows of a segment whose rows are all of one ledger. Like Batch, it is for the packages of this module.
func (f *File) OnlyLedger(ctx context.Context) (Ledger, error) {
	var ends []Message
	for m, err := range f.Gather(ctx, roaring.BitmapOf(0, uint32(f.info.Counts.Rows()-1))) {
		if err != nil {
			return Ledger{}, err
		}
		ends = append(ends, m.Clone())
	}
	return ledgerOf(&ends[0], &ends[len(ends)-1], f.info.MaxPublish), nil
}

// appendLedger adds later rows to a list of ledgers.
func appendLedger(list []Ledger, later Ledger) []Ledger {
	if len(list) == 0 || list[len(list)-1].Ledger != later.Ledger {
		return append(list, later)
	}
	l := &list[len(list)-1]
	l.Last, l.LastAt, l.LastRow = later.Last, later.LastAt, later.LastRow
	l.MaxPublish = max(l.MaxPublish, later.MaxPublish)
	return list
}

// appendBatch adds a batch that has its ledgers, and whose ends have their positions. Its columns may lack them.
func (w *Writer) appendBatch(rows *Batch) error {
	head, tail := &rows.first, &rows.last
	if err := errors.Join(w.check(head, rows.bytes), tail.check(All)); err != nil {
		return err
	}
	if w.fields == nil || int64(w.rows)+int64(rows.Len()) > math.MaxUint32 {
		return errors.New("the segment takes no batches")
	}
	if w.filling != nil {
		w.closeBatch()
	}
	for _, l := range rows.ledgers {
		w.ledgers = appendLedger(w.ledgers, l)
	}
	b := &batch{
		Block: Block{FirstRow: w.rows, Rows: uint32(rows.Len()), First: head.Position, MaxPublish: rows.tally.maxPublish},
		bytes: rows.bytes, contents: rows.contents,
	}
	rows.contents = contents{}
	w.tally.addBatch(&rows.tally)
	w.hasNanos = w.hasNanos || len(b.columns.nanos) > 0
	w.lacksValueChecksums = w.lacksValueChecksums || b.values != nil && !b.values.HasChecksum()
	if w.rows == 0 {
		w.first = head.Position
	}
	w.last = tail.Position
	if rows.IsOfSnapshot {
		w.snapshotRows += b.Rows
	}
	w.rows += b.Rows
	w.bytes += b.bytes
	w.beginEncoding(b)
	return nil
}
