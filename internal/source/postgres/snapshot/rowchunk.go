package snapshot

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// rowChunk is some rows of a scan.
type rowChunk struct {
	data server.Rows

	// After parse.
	cells []shred.Span // row by row; the last one of each is its id
	ids   []uint64

	values [][]byte // of one row
}

var errDisorder = fmt.Errorf("%w: the rows do not come in the order of their ids", failure.ErrProtocol)

// hasBinary reports whether a scan of some fields gets values in binary form. It then also gets the ids of the rows so.
func hasBinary(fields []Field) bool {
	return slices.ContainsFunc(fields, func(f Field) bool { return f.isBinary })
}

// parse finds the values and the ids of the rows of a scan of some fields. The ids must increase from the last one on, which it updates.
func (c *rowChunk) parse(fields []Field, last *uint64) (err error) {
	const pageBytes, itemBytes = 4, 2
	columns, isBinary := len(fields)+1, hasBinary(fields)
	c.cells, err = c.data.AppendCells(c.cells[:0], columns)
	c.ids = c.ids[:0]
	for cell := columns - 1; cell < len(c.cells); cell += columns {
		var id uint64
		switch value := c.data.Value(c.cells[cell]); {
		case !isBinary:
			id = parseRowID(value)
		case len(value) == pageBytes+itemBytes:
			id = uint64(binary.BigEndian.Uint32(value))<<16 | uint64(binary.BigEndian.Uint16(value[pageBytes:]))
		default:
			return fmt.Errorf("%w: the id of a row has %d bytes", failure.ErrProtocol, len(value))
		}
		if id <= *last {
			return errDisorder
		}
		c.ids, *last = append(c.ids, id), id
	}
	return err
}

// load makes c some rows of a table, and parses them.
func (c *rowChunk) load(table string, rows server.Rows, fields []Field, last *uint64) error {
	c.data = rows
	if err := c.parse(fields, last); err != nil {
		return fmt.Errorf("%s: %w", table, err)
	}
	return nil
}

// each calls use for each of some rows of a table, whose values are valid during the call. fields and last are those of parse.
func (c *rowChunk) each(table string, rows server.Rows, fields []Field, last *uint64, use func(id uint64, values [][]byte) error) error {
	if err := c.load(table, rows, fields, last); err != nil {
		return err
	}
	for row, id := range c.ids {
		c.values = c.appendRow(c.values[:0], row)
		if err := use(id, c.values); err != nil {
			return err
		}
	}
	return nil
}

// rows returns the rows from one index to before another.
func (c *rowChunk) rows(from, to int) server.Rows {
	start := func(row int) int32 { // a row ends with its id, which is never null
		if row == 0 {
			return 0
		}
		return c.cells[row*(len(c.cells)/len(c.ids))-1].To
	}
	return c.data[start(from):start(to)]
}

// appendRow adds the values of a row, without its id.
func (c *rowChunk) appendRow(values [][]byte, row int) [][]byte {
	columns := len(c.cells) / len(c.ids)
	for _, cell := range c.cells[row*columns:][:columns-1] {
		values = append(values, c.data.Value(cell))
	}
	return values
}

// parseRowID reads a ctid, as in (12,3).
func parseRowID(text []byte) uint64 {
	number := func(digits []byte) (n uint64) {
		for _, digit := range digits {
			n = 10*n + uint64(digit-'0')
		}
		return n
	}
	page, item, _ := bytes.Cut(bytes.Trim(text, "()"), []byte(","))
	return number(page)<<16 | number(item)
}
