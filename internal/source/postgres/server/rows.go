package server

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Rows is some rows of a result as the server has sent them, which is one whole DataRow message for each. The goroutine that reads a
// connection only finds their ends, so that others can decode them.
type Rows []byte

// UseRows takes so many rows, which are valid until it returns.
type UseRows func(rows Rows, count int) error

// A message has a byte for its type, and then its length with these four bytes. A DataRow goes on with the number of its values. Each
// of those has a length, which is -1 for null.
const (
	dataRow, copyData           = 'D', 'd'
	lengthBytes, countBytes     = 4, 2
	headerBytes, rowHeaderBytes = 1 + lengthBytes, 1 + lengthBytes + countBytes
)

// messageBytes returns the size of the message that begins with a header.
func messageBytes(header []byte) int { return 1 + int(int32(binary.BigEndian.Uint32(header[1:]))) }

// FirstBytes returns the size of the first row.
func (r Rows) FirstBytes() int { return messageBytes(r) }

// Cut returns at most the first n rows, and the others.
func (r Rows) Cut(n int) (first, rest Rows) {
	size := 0
	for ; n > 0 && size < len(r); n-- {
		size += messageBytes(r[size:])
	}
	return r[:size], r[size:]
}

var errRow = fmt.Errorf("%w: a row of a result is malformed", failure.ErrProtocol)

// AppendCells adds where the values lie in r, row by row. A null is shred.NoValue. Each row must have so many values.
func (r Rows) AppendCells(cells []shred.Span, columns int) ([]shred.Span, error) {
	for at := 0; at < len(r); {
		end := at + messageBytes(r[at:])
		if at+rowHeaderBytes > end || int(binary.BigEndian.Uint16(r[at+headerBytes:])) != columns {
			return nil, errRow
		}
		at += rowHeaderBytes
		cells = grow.Room(cells, columns)[:len(cells)+columns]
		row := cells[len(cells)-columns:]
		for i := range row {
			if at+lengthBytes > end {
				return nil, errRow
			}
			length := int(int32(binary.BigEndian.Uint32(r[at:])))
			at += lengthBytes
			row[i] = shred.Span{From: int32(at), To: int32(at + length)}
			if length == -1 {
				row[i], length = shred.NoValue, 0
			}
			if length < 0 {
				return nil, errRow
			}
			at += length
		}
		if at != end {
			return nil, errRow
		}
		at = end // which the processor knows early, so it can begin the next row
	}
	return cells, nil
}

// Value returns the bytes of a cell, or nil for null.
func (r Rows) Value(cell shred.Span) []byte {
	if cell == shred.NoValue {
		return nil
	}
	return r[cell.From:cell.To:cell.To]
}

// Scan calls use with the next rows of a query. Text is in the encoding of the database; see Decoder.
// If that is UTF-8, isBinary can ask for the binary form of some columns; otherwise it is nil. An error of use closes the connection,
// since the rest of the result may be large. c must be in a transaction.
func (c *Conn) Scan(ctx context.Context, sql string, isBinary []bool, use UseRows) error {
	if !c.isUTF8() { // the server converts the whole text of the statements before it runs the first
		sql = "set local client_encoding = SQL_ASCII; " + sql + "; set local client_encoding = UTF8"
	}
	formats := make([]int16, len(isBinary))
	for i, is := range isBinary {
		if is {
			formats[i] = 1
		}
	}
	return c.inTurn(ctx, func() error {
		var err, useErr error
		query := func() {
			if isBinary == nil {
				err = c.conn.Exec(ctx, sql).Close()
			} else {
				_, err = c.conn.ExecParams(ctx, sql, nil, nil, nil, formats).Close()
			}
		}
		c.messages.divertRows(query, func(rows Rows, count int) {
			if useErr == nil {
				useErr = c.checkGuard(ctx) // a part of a scan can be committed
			}
			if useErr == nil {
				useErr = use(rows, count)
			}
			if useErr != nil {
				_ = c.conn.Conn().Close()
			}
		})
		if useErr != nil {
			return useErr
		}
		return cmp.Or(c.checkGuard(ctx), explain(ctx, err)) // a removed large value looks like corruption
	})
}
