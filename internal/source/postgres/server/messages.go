package server

import (
	"bytes"
	"io"
	"sync"
)

// messageReader lies between a connection and pgconn, which would decode each row on the reading goroutine. During a Scan it takes the
// rows out. It passes on one message at a time, so that pgconn never has the beginning of a row in its buffer.
type messageReader struct {
	in     io.Reader
	buffer *readBuffer
	unread []byte // lies in buffer, unless it is the beginning of a larger row
	left   int    // bytes of the current message

	most      valueLimits // see omit.go
	isKeyless bool        // the rows of scans are identified by their values
	broken    error       // has cut a message off while that was done, so nothing behind it can be read

	rows chan<- receivedRows // nil outside of divertRows
}

type readBuffer [128 << 10]byte

var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

// receivedRows passes from the goroutine that reads to the one that uses them, which then frees the buffer.
type receivedRows struct {
	rows   Rows
	count  int
	buffer *readBuffer
}

func newMessageReader(in io.Reader, most valueLimits) *messageReader {
	return &messageReader{in: in, buffer: new(readBuffer), most: most}
}

// divertRows runs a query on another goroutine, and meanwhile calls use with the rows that it reads. They are valid during the call.
func (r *messageReader) divertRows(query func(), use func(rows Rows, count int)) {
	rows := make(chan receivedRows)
	r.rows = rows
	go func() {
		defer close(rows)
		query()
	}()
	for received := range rows {
		if received.count > 0 {
			use(received.rows, received.count)
			readBuffers.Put(received.buffer)
		}
	}
	r.rows = nil
}

func (r *messageReader) Read(p []byte) (int, error) {
	if r.broken != nil {
		return 0, r.broken
	}
	for r.left == 0 {
		if err := r.need(headerBytes); err != nil {
			return 0, err
		}
		if err := r.omitLargeValues(); err != nil {
			return 0, err
		}
		if !isRow(r.unread) || r.rows == nil {
			r.left = max(messageBytes(r.unread), headerBytes) // pgconn reports a wrong length
		} else if err := r.passRows(); err != nil {
			return 0, err
		}
	}
	if err := r.need(1); err != nil {
		return 0, err
	}
	n := copy(p, r.unread[:min(len(r.unread), r.left)])
	r.unread, r.left = r.unread[n:], r.left-n
	return n, nil
}

// omitLargeValues reads the next message if it has rows of a table, and is large enough for a value that cannot fit.
func (r *messageReader) omitLargeValues() error {
	size := messageBytes(r.unread)
	hasRows := r.unread[0] == copyData || (r.unread[0] == dataRow && r.rows != nil)
	if !hasRows || int64(size) <= r.most.toStore {
		return nil
	}
	most := r.most
	if r.isKeyless && r.unread[0] == dataRow {
		most.toStore = most.toRead
	}
	begun := bytes.NewReader(r.unread)
	message, err := withoutLargeValues(io.MultiReader(begun, r.in), size, most)
	if err != nil {
		r.broken = err
		return err
	}
	r.unread = append(message, r.unread[len(r.unread)-begun.Len():]...)
	return nil
}

func isRow(header []byte) bool { return header[0] == dataRow && messageBytes(header) >= headerBytes }

// need reads until so many bytes are unread.
func (r *messageReader) need(size int) error {
	switch {
	case size <= len(r.unread):
		return nil
	case size <= len(r.buffer):
		r.unread = append(r.buffer[:0], r.unread...)
	case size > cap(r.unread):
		r.unread = append(make([]byte, 0, size), r.unread...)
	}
	n, err := io.ReadAtLeast(r.in, r.unread[len(r.unread):cap(r.unread)], size-len(r.unread))
	r.unread = r.unread[:len(r.unread)+n]
	return err
}

// passRows passes on the next row, and the whole rows behind it that have come already.
func (r *messageReader) passRows() error {
	size, count := messageBytes(r.unread), 1
	if size > len(r.buffer) {
		r.rows <- receivedRows{} // which waits until the last rows were used, so that memory holds only one that is large
	}
	if err := r.need(size); err != nil {
		return err
	}
	rest := r.unread[size:]
	for ; len(rest) >= headerBytes && isRow(rest) && messageBytes(rest) <= len(rest); count++ {
		rest = rest[messageBytes(rest):]
	}
	received := receivedRows{r.unread[:len(r.unread)-len(rest)], count, r.buffer}
	r.buffer = readBuffers.Get().(*readBuffer)
	r.unread = append(r.buffer[:0], rest...)
	r.rows <- received
	return nil
}
