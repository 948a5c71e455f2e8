// Package headers has what the messages of a column batch have beside their keys and values, column by column.
package headers

import (
	"math"
	"slices"
)

// None stands for a time that a row lacks.
const None = math.MinInt64

// Columns has an entry for each row in each of its lists, unless that list is nil. Times are milliseconds since 1970, or None.
type Columns struct {
	Deletes []bool
	Deleter string // the producer of the deletes, if they have one

	Txn *[2]uint64 // the two halves of the transaction of all rows, or nil

	Events     []int64
	EventNanos []int32 // within the millisecond

	Published []int64

	// The change id; an LSN of 0 stands for none.
	ChangeTimes, LSNs []int64
}

// SetEvent sets the event time of one of so many rows.
func (c *Columns) SetEvent(row, rows int, millis int64, nanos int32) {
	if c.Events == nil {
		c.Events = slices.Repeat([]int64{None}, rows)
	}
	c.Events[row] = millis
	if nanos != 0 && c.EventNanos == nil {
		c.EventNanos = make([]int32, rows)
	}
	if c.EventNanos != nil {
		c.EventNanos[row] = nanos
	}
}

// SetDelete makes one of so many rows a delete.
func (c *Columns) SetDelete(row, rows int) {
	if c.Deletes == nil {
		c.Deletes = make([]bool, rows)
	}
	c.Deletes[row] = true
}

// IsDelete reports whether a row deletes its key.
func (c *Columns) IsDelete(row int) bool { return c.Deletes != nil && c.Deletes[row] }
