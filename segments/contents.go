package segments

import (
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// contents is the rows of one record batch before they are compressed. Their values are first in the column of values. Shredding
// leaves only those there that stay whole.
type contents struct {
	columns    *columns
	isShredded bool
	isBorrowed bool         // the column of values lies in the memory of a caller, and must not be written to
	values     *shred.Batch // nil while all values are whole
}

var freeColumns = sync.Pool{New: func() any { return newColumns() }}

func newContents() contents { return contents{columns: freeColumns.Get().(*columns)} }

// borrow adds the only row, without a copy of its value.
func (c *contents) borrow(m *Message) {
	headers := *m
	headers.Value = m.Value[:0]
	c.columns.add(&headers)
	c.columns.arrays[columnValue].data, c.isBorrowed = slices.Clip(m.Value), true
}

// release frees the memory of rows that had a size (Message.Bytes).
func (c *contents) release(size int64) {
	c.values.Release()
	if size <= reusedBytes && !c.isBorrowed {
		c.columns.reset()
		freeColumns.Put(c.columns)
	}
	*c = contents{}
}

var freeSpans = sync.Pool{New: func() any { return new([]shred.Span) }}

// shred moves the values that fit into typed columns.
func (c *contents) shred(o shred.Options) {
	all := &c.columns.arrays[columnValue]
	c.isShredded = true
	if all.set == 0 {
		return
	}
	memory := freeSpans.Get().(*[]shred.Span)
	defer freeSpans.Put(memory)
	all.begin(c.columns.rows, len(all.data))
	spans := (*memory)[:0]
	for row := range c.columns.rows {
		span := shred.Span{From: int32(little.Uint32(all.offsets[4*row:])), To: int32(little.Uint32(all.offsets[4*row+4:]))}
		if all.set < c.columns.rows && all.text(row) == nil {
			span = shred.NoValue
		}
		spans = append(spans, span)
	}
	*memory = spans

	c.values = shred.Shred(all.data, spans, o)
	if c.values == nil {
		return
	}
	text := all.data
	if c.isBorrowed {
		all.data, c.isBorrowed = nil, false
	}
	all.reset()
	for _, row := range c.values.Whole { // each moves towards the beginning of the same memory
		addText(all, row, text[spans[row].From:spans[row].To])
	}
}

// unshred puts all values back into the column of values.
func (c *contents) unshred() {
	whole := c.columns.arrays[columnValue]
	all := buffers{field: whole.field}
	c.eachValue(func(row int, value []byte) { addText(&all, row, value) })
	c.columns.arrays[columnValue] = all
	c.values.Release()
	c.values = nil
}

// eachValue calls do for each row with a value, in order. The value is valid during the call.
func (c *contents) eachValue(do func(row int, value []byte)) {
	whole, next := &c.columns.arrays[columnValue], 0
	wholeBefore := func(end int) {
		for ; next < end; next++ {
			if value := whole.text(next); value != nil {
				do(next, value)
			}
		}
	}
	if c.values != nil {
		c.values.Print(func(row int, value []byte) {
			wholeBefore(row)
			do(row, value)
		})
	}
	wholeBefore(c.columns.rows)
}
