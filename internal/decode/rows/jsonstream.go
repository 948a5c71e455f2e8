package rows

import (
	"bytes"
	"errors"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// jsonStream is a file of objects, or of lists of objects, in any layout. Only parsing shows where an object
// ends. So that is done in order, and nothing can be read after wrong JSON.
type jsonStream struct {
	buffer
	scanner jsonscan.Lenient
	inList  bool
	count   int64 // Line of the last row
	column  int   // bytes of the current line before rest
}

func (f *jsonStream) Types() *declared.Type { return nil }

func (f *jsonStream) Next(done Chunk) (Chunk, error) {
	c := Reuse[streamChunk](done)
	clear(c.rows)
	c.rows, c.members, c.next = c.rows[:0], c.members[:0], 0
	if f.Batching.IsOn() && f.err == nil {
		f.fill()
	}
	for ; ; f.more() {
		n, lines, err := f.scan(c)
		if n > 0 {
			f.column = f.columnOf(n)
			f.resizeForJSON(n, len(c.rows))
			f.take(&c.piece, n, lines)
			return c, nil
		}
		if err != nil {
			err = explain(wholeRunes(f.rest), err)
		}
		var wrong *syntaxError
		switch isCut := err == errCut; {
		case errors.As(err, &wrong):
			if rest := f.rest[wrong.offset:]; f.err == nil && len(rest) < len(`\ud83d\ude00`) && bytes.HasPrefix(rest, []byte(`\`)) {
				continue // the error quotes the whole escape
			}
			line := f.line + int64(bytes.Count(f.rest[:wrong.offset], newline))
			wrong.offset = f.columnOf(wrong.offset)
			return nil, &Error{Place: line, Err: wrong}
		case !isCut && err != nil:
			return nil, &Error{Place: f.line, Err: err}
		case f.isFull():
			return nil, &Error{Place: f.line, Err: limits.TooLong(f.MaxBytes)}
		case f.err == io.EOF && (isCut || f.inList):
			return nil, &Error{Place: f.line, Err: errCut, IsCut: true}
		case f.err != nil:
			return nil, f.err
		case len(f.rest) >= longRowBytes:
			if skipped, err := f.readLongValue(); skipped != nil || err != nil {
				return skipped, err
			}
		}
	}
}

// readLongValue is readLongRow for the value with which rest begins.
func (f *jsonStream) readLongValue() (Chunk, error) {
	s, place := &valueScanner{column: f.column}, f.line
	c, err := f.readLongRow(s, &Error{Place: place, Err: errCut, IsCut: true})
	if c == nil {
		return nil, err
	}
	f.count, f.column = max(f.count+1, place), s.column
	c.(*skippedChunk).row.Line = f.count
	return c, nil
}

// columnOf is how many bytes of its line stand before a place in rest.
func (f *jsonStream) columnOf(at int) int {
	if i := bytes.LastIndexByte(f.rest[:at], '\n'); i >= 0 {
		return at - i - 1
	}
	return f.column + at
}

// scan adds the rows with which rest begins to c. It returns their bytes and line ends, and the error of what follows.
func (f *jsonStream) scan(c *streamChunk) (n, lines int, err error) {
	const mostRows = 4096
	for n < min(len(f.rest), f.ChunkBytes) && len(c.rows) < mostRows {
		text, size := f.rest[n:], 1
		switch first := text[0]; {
		case first == '\n':
			lines++
		case first == ',', jsonscan.IsSpace(first):
		case first == '[' && !f.inList, first == ']' && f.inList:
			f.inList = !f.inList
		case bytes.HasPrefix(text, byteOrderMark):
			size = len(byteOrderMark)
		default:
			if size, err = f.scanner.Value(text); err != nil {
				return n, lines, err
			}
			if size > f.MaxBytes {
				return n, lines, limits.TooLong(f.MaxBytes)
			}
			if size == len(text) && first != '{' && f.err != io.EOF { // a number may go on
				return n, lines, nil
			}
			place := f.line + int64(lines)
			f.count = max(f.count+1, place)
			from := len(c.members)
			c.members = append(c.members, f.scanner.Members...)
			c.rows = append(c.rows, streamRow{Object{text[:size:size], c.members[from:], f.scanner.IsSpaced}, f.count, place})
			lines += bytes.Count(text[:size], newline)
		}
		n += size
	}
	return n, lines, nil
}

type streamChunk struct {
	piece
	rows    []streamRow
	members []jsonscan.Member
	next    int
}

type streamRow struct {
	Object
	line, place int64
}

func (c *streamChunk) Rewind() { c.next = 0 }

func (c *streamChunk) Next(row *Row, _ *[]byte) bool {
	if c.next == len(c.rows) {
		return false
	}
	r := &c.rows[c.next]
	c.next++
	*row = Row{Object: r.Object, Line: r.line, Place: r.place, Text: r.JSON}
	if r.JSON[0] != '{' {
		row.Object, row.Err = Object{}, notObject(r.JSON)
	}
	return true
}
