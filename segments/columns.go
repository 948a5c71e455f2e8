package segments

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// columns gathers rows into the buffers of one record batch. Most rows are null in most columns, and the
// builders of arrow-go take as long for a null as for a value. Here a null costs nothing: a column catches up
// when it gets its next value, or when the batch ends.
type columns struct {
	arrays     [arrayCount]buffers // in the order in which a record batch lists them
	rows       int
	properties int
	nanos      []byte // Message.EventNanos, through the last row in which that is not 0

	changes []rowChange // through the last row that has an id or is inexact
}

// The arrays inside the column of properties follow it.
const (
	arrayProperty = columnCount + iota
	arrayPropertyKey
	arrayPropertyValue
	arrayCount
)

// buffers are those of an array. Its type says which of them it has.
type buffers struct {
	field                *arrow.Field
	valid, offsets, data []byte
	length               int // after finish
	set                  int // values that are not null, if the field is nullable
}

func newColumns() *columns {
	c := new(columns)
	next := 0
	var describe func([]column)
	describe = func(list []column) {
		for i := range list {
			c.arrays[next].field = &list[i].Field
			next++
			describe(list[i].children)
		}
	}
	describe(rowColumns())
	return c
}

var little = binary.LittleEndian

// add appends one row.
func (c *columns) add(m *Message) {
	c.addPosition(m)
	c.arrays[columnPublish].add64(int64(m.PublishTime))
	c.addContents(m)
}

func (c *columns) addPosition(m *Message) {
	a := &c.arrays
	a[columnLedger].add64(m.Position.Ledger)
	a[columnEntry].add64(m.Position.Entry)
	a[columnBatchIndex].add32(m.Position.Batch)
	a[columnBatchSize].add32(m.BatchSize)
}

// setPlaces gives rows that have only their contents the entries from a position on, and one publish time unless they have their own.
func (c *columns) setPlaces(first Position, published Millis) {
	a := &c.arrays
	a[columnLedger].add64(first.Ledger)
	a[columnBatchIndex].add32(first.Batch)
	a[columnBatchSize].add32(1)
	if !c.hasPublishTimes() {
		a[columnPublish].add64(int64(published))
		a[columnPublish].data = repeatInPlace(a[columnPublish].data, c.rows)
	}
	for _, column := range [...]int{columnLedger, columnBatchIndex, columnBatchSize} {
		a[column].data = repeatInPlace(a[column].data, c.rows)
	}
	entries := slices.Grow(a[columnEntry].data, 8*c.rows)[:8*c.rows]
	for i := range c.rows {
		little.PutUint64(entries[8*i:], uint64(first.Entry)+uint64(i))
	}
	a[columnEntry].data = entries
}

func (c *columns) hasPositions() bool    { return len(c.arrays[columnLedger].data) > 0 }
func (c *columns) hasPublishTimes() bool { return len(c.arrays[columnPublish].data) > 0 }

// repeatInPlace is bytes.Repeat in the memory of b.
func repeatInPlace(b []byte, count int) []byte {
	size := len(b)
	b = slices.Grow(b, size*(count-1))[:size*count]
	for size < len(b) {
		size += copy(b[size:], b[:size])
	}
	return b
}

// addContents appends a row without its position and its publish time.
func (c *columns) addContents(m *Message) {
	a, row := &c.arrays, c.rows
	c.rows++
	a[columnKind].data = append(a[columnKind].data, byte(m.Kind))
	if m.Key != nil {
		addText(&a[columnKey], row, m.Key)
	}
	if m.Txn.Valid {
		a[columnTxnMost].at(row, 8).add64(int64(m.Txn.V.Most))
		a[columnTxnLeast].at(row, 8).add64(int64(m.Txn.V.Least))
	}
	if m.EventTime.Valid {
		a[columnEvent].at(row, 8).add64(int64(m.EventTime.V))
		if m.EventNanos != 0 {
			c.nanos = little.AppendUint32(padded(c.nanos, nanosBytes*row), uint32(m.EventNanos))
		}
	}
	if m.Change != (ChangeID{}) || m.Exactness != Exact {
		c.changes = append(c.changes, make([]rowChange, row-len(c.changes))...)
		c.changes = append(c.changes, rowChange{m.Change, m.Exactness})
	}
	if m.Producer.Valid {
		addText(&a[columnProducer], row, []byte(m.Producer.V))
	}
	if m.Sequence.Valid {
		a[columnSequence].at(row, 8).add64(m.Sequence.V)
	}
	if m.Epoch.Valid {
		a[columnEpoch].at(row, 4).add32(m.Epoch.V)
	}
	if m.OrderingKey != nil {
		addText(&a[columnOrderingKey], row, m.OrderingKey)
	}
	if m.Value != nil {
		addText(&a[columnValue], row, m.Value)
	}
	if m.Properties == nil {
		return
	}
	a[columnProperties].mark(row)
	a[columnProperties].begin(row, c.properties)
	for i := range m.Properties {
		p := &m.Properties[i]
		keys := &a[arrayPropertyKey] // which are never null
		keys.begin(c.properties, len(keys.data))
		keys.data = append(grow.Room(keys.data, len(p.Key)), p.Key...)
		if p.Value != nil {
			addText(&a[arrayPropertyValue], c.properties, p.Value)
		}
		c.properties++
	}
}

func (b *buffers) add64(n int64) { b.data = little.AppendUint64(grow.Room(b.data, 8), uint64(n)) }
func (b *buffers) add32(n int32) { b.data = little.AppendUint32(grow.Room(b.data, 4), uint32(n)) }

// mark notes that value i is not null.
func (b *buffers) mark(i int) {
	for len(b.valid) <= i>>3 {
		b.valid = append(b.valid, 0)
	}
	b.valid[i>>3] |= 1 << (i & 7)
	b.set++
}

// markAll notes that none of so many values is null.
func (b *buffers) markAll(count int) {
	b.valid, b.set = repeatInPlace(append(b.valid, 0xFF), (count+7)/8), count
}

// fill gives an empty array of 64 bits so many equal values.
func (b *buffers) fill(n int64, count int) {
	b.markAll(count)
	b.add64(n)
	b.data = repeatInPlace(b.data, count)
}

// at makes value i, of so many bytes, the next one.
func (b *buffers) at(i, width int) *buffers {
	b.mark(i)
	b.data = padded(b.data, i*width)
	return b
}

// begin notes where value i begins, and the nulls before it.
func (b *buffers) begin(i, offset int) {
	if n := len(b.offsets); n == 4*i && n+4 <= cap(b.offsets) {
		b.offsets = b.offsets[:n+4]
		little.PutUint32(b.offsets[n:], uint32(offset))
		return
	}
	if offset == 0 {
		b.offsets = padded(b.offsets, 4*i)
	}
	if had := len(b.offsets); had <= 4*i {
		b.offsets = little.AppendUint32(grow.Room(b.offsets, 4*i+4-had), uint32(offset))[:4*i+4]
		repeatInPlace(b.offsets[had:had+4], i+1-had/4)
	}
}

func addText(b *buffers, i int, text []byte) {
	b.mark(i)
	b.begin(i, len(b.data))
	if len(text) > cap(b.data)-len(b.data) && len(b.data) < 3*DefaultBatchBytes { // append would copy five times the batch
		b.data = slices.Grow(b.data, max(len(text), min(7*len(b.data), max(DefaultBatchBytes-len(b.data), len(b.data)))))
	}
	b.data = append(b.data, text...)
}

// padded fills b with zeros to a length.
func padded(b []byte, n int) []byte {
	if len(b) >= n {
		return b
	}
	return append(b, make([]byte, n-len(b))...)
}

// isSet reports whether value i of a nullable array is not null.
func (b *buffers) isSet(i int) bool { return i>>3 < len(b.valid) && bitutil.BitIsSet(b.valid, i) }

// text returns value i of an array of bytes, or nil for null.
func (b *buffers) text(i int) []byte {
	if !b.isSet(i) {
		return nil
	}
	from, to := little.Uint32(b.offsets[4*i:]), uint32(len(b.data))
	if 4*i+4 < len(b.offsets) {
		to = little.Uint32(b.offsets[4*i+4:])
	}
	if from == to {
		return []byte{}
	}
	return b.data[from:to]
}

// lastFingerprint is that of the last row.
func (c *columns) lastFingerprint() Fingerprint {
	a, row := &c.arrays, c.rows-1
	number := func(column int) uint64 { return little.Uint64(a[column].data[8*row:]) }
	m := Message{Kind: c.kind(row), Key: a[columnKey].text(row), Value: a[columnValue].text(row), PublishTime: Millis(number(columnPublish))}
	if m.Kind.IsMarker() {
		m.Txn = Some(TxnID{number(columnTxnMost), number(columnTxnLeast)})
	}
	return FingerprintOf(&m)
}

func (c *columns) kind(row int) Kind { return Kind(c.arrays[columnKind].data[row]) }

// finish brings array i to its length, and returns its buffers as Arrow lists them.
func (c *columns) finish(i int) (b *buffers, list [][]byte) {
	b = &c.arrays[i]
	if i >= arrayProperty {
		return b, b.finish(c.properties, c.properties)
	}
	return b, b.finish(c.rows, c.properties)
}

// finish brings the array to a length, and returns its buffers. A list has so many items.
func (b *buffers) finish(length, items int) [][]byte {
	b.length = length
	var valid []byte
	if b.nulls() > 0 {
		unit := 4 // bytes, as arrow-go pads a small bitmap
		if b.set == 0 {
			unit = 64
		}
		valid = withZeros(&b.valid, (b.length+8*unit-1)/(8*unit)*unit)
	}
	switch t := b.field.Type.(type) {
	case arrow.FixedWidthDataType:
		return [][]byte{valid, withZeros(&b.data, b.length*t.Bytes())}
	case arrow.BinaryDataType:
		return [][]byte{valid, b.endOffsets(len(b.data)), b.data}
	case *arrow.ListType:
		return [][]byte{valid, b.endOffsets(items)}
	}
	return [][]byte{valid}
}

// endOffsets returns the offsets of all values, of which the last one ends at an offset.
func (b *buffers) endOffsets(end int) []byte {
	if end > 0 {
		b.begin(b.length, end)
	}
	return withZeros(&b.offsets, offsetBytes*(b.length+1))
}

// withZeros returns a buffer padded to a length. Most columns have no value at all, and share their zeros, which nobody may change.
func withZeros(b *[]byte, length int) []byte {
	if len(*b) == 0 && 0 < length && length <= len(zeros) {
		return zeros[:length:length]
	}
	*b = padded(*b, length)
	return *b
}

const offsetBytes = 4

// width returns the bytes of each number in the second buffer, which has the values or their offsets.
func (b *buffers) width() int {
	if t, ok := b.field.Type.(arrow.FixedWidthDataType); ok {
		return t.Bytes()
	}
	return offsetBytes
}

func (b *buffers) nulls() int {
	if !b.field.Nullable {
		return 0
	}
	return b.length - b.set
}

func (b *buffers) reset() {
	*b = buffers{field: b.field, valid: b.valid[:0], offsets: b.offsets[:0], data: b.data[:0]}
}

// reset starts a new batch in the memory of the last one.
func (c *columns) reset() {
	for i := range c.arrays {
		c.arrays[i].reset()
	}
	c.rows, c.properties, c.nanos = 0, 0, c.nanos[:0]
	c.changes = c.changes[:0]
}

// batch ends the record batch of the rows so far. It is valid until the next row is added.
func (c *columns) batch() arrow.RecordBatch {
	defer c.reset()
	data := func(i int, children ...arrow.ArrayData) arrow.ArrayData {
		b, list := c.finish(i)
		wrapped := make([]*memory.Buffer, len(list))
		for j, bytes := range list {
			if j > 0 || bytes != nil {
				wrapped[j] = memory.NewBufferBytes(bytes)
			}
		}
		return array.NewData(b.field.Type, b.length, wrapped, children, b.nulls(), 0)
	}
	var list []arrow.Array
	for i := range columnProperties {
		list = append(list, array.MakeFromData(data(i)))
	}
	properties := data(columnProperties, data(arrayProperty, data(arrayPropertyKey), data(arrayPropertyValue)))
	return array.NewRecordBatch(Schema(All), append(list, array.MakeFromData(properties)), int64(c.rows))
}
