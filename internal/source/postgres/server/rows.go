package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/shred"
	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Rows is some rows of a result as the server has sent them, which is one whole DataRow message for each. The goroutine that reads a
// connection only finds their ends, so that others can decode them.
type Rows []byte

// UseRows takes so many rows, which are valid until it returns.
type UseRows func(rows Rows, count int) error

// A message has a byte for its type, and then its length with these four bytes. A DataRow goes on with the number of its values. Each
// of those has a length, which is -1 for null.
const (
	dataRow                     = 'D'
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
		c.messages.takeRows = func(rows Rows, count int) error {
			if useErr == nil {
				useErr = use(rows, count)
			}
			if useErr != nil {
				_ = c.conn.Conn().Close()
			}
			return useErr
		}
		if isBinary == nil {
			err = c.conn.Exec(ctx, sql).Close()
		} else {
			_, err = c.conn.ExecParams(ctx, sql, nil, nil, nil, formats).Close()
		}
		c.messages.takeRows = nil
		if useErr != nil {
			return useErr
		}
		return explain(ctx, err)
	})
}

// messageReader lies between a connection and pgconn, which would decode each row on the reading goroutine. During a Scan it takes the
// rows out. It passes on one message at a time, so that pgconn never has the beginning of a row in its buffer.
type messageReader struct {
	in       *bufio.Reader
	left     int // bytes of the current message
	takeRows UseRows
}

func newMessageReader(in io.Reader) *messageReader {
	const readBytes = 128 << 10
	return &messageReader{in: bufio.NewReaderSize(in, readBytes)}
}

func (r *messageReader) Read(p []byte) (int, error) {
	for r.left == 0 {
		header, err := r.in.Peek(headerBytes)
		if err != nil {
			return 0, err
		}
		size := messageBytes(header)
		if header[0] != dataRow || size < headerBytes || r.takeRows == nil {
			r.left = max(size, headerBytes) // pgconn reports a wrong length
		} else if err := r.passRows(size); err != nil {
			return 0, err
		}
	}
	n, err := r.in.Read(p[:min(len(p), r.left)])
	r.left -= n
	return n, err
}

// passRows gives takeRows the next row, which has a size, and the whole rows behind it that have come already.
func (r *messageReader) passRows(size int) error {
	if size > r.in.Size() {
		row := make(Rows, size)
		if _, err := io.ReadFull(r.in, row); err != nil {
			return err
		}
		return r.takeRows(row, 1)
	}
	if _, err := r.in.Peek(size); err != nil {
		return err
	}
	all, _ := r.in.Peek(r.in.Buffered())
	count := 1
	for rest := all[size:]; len(rest) >= headerBytes && rest[0] == dataRow; rest = all[size:] {
		next := messageBytes(rest)
		if next < headerBytes || next > len(rest) {
			break
		}
		size, count = size+next, count+1
	}
	_, _ = r.in.Discard(size) // which leaves the bytes in the buffer
	return r.takeRows(all[:size], count)
}
