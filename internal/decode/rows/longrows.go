package rows

import (
	"bytes"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// A long row is read in pieces until a rowScanner finds its end, so that its memory has just its size. One that is too long for the
// memory limit is skipped: in its place stands a bad row whose error is a limits.NeedsMemory, and the rows behind it can be read.

// longRowBytes is the size from which a row is read so.
const longRowBytes = 2 << 20

// rowScanner finds the end of one row in a text that comes in pieces.
type rowScanner interface {
	// scan returns how many bytes of the next piece belong to the row, and whether the row ends with them.
	scan(piece []byte) (n int, isEnded bool)

	// lines returns the number of line ends in the row so far.
	lines() int

	// mayEnd reports whether the row is complete if the input ends here.
	mayEnd() bool
}

// readLongRow reads until rest has the whole row with which it begins, or the input ends. If it skips the row instead, it returns a
// chunk for it, or the error ifCut if the input ends within the row.
func (b *buffer) readLongRow(s rowScanner, ifCut error) (skipped Chunk, _ error) {
	if _, isEnded := s.scan(b.rest); isEnded {
		return nil, nil // the parser needs a few more bytes to see that
	}
	pieces, size := [][]byte{b.rest}, int64(len(b.rest))
	b.rest, b.own = nil, nil
	var room, behind []byte
	isEnded := false
	for !isEnded && b.err == nil && size <= int64(b.MaxBytes+len(crlf)) {
		if len(room) == 0 {
			room = make([]byte, chunkBytes)
		}
		var got, n int
		got, b.err = b.In.Read(room)
		n, isEnded = s.scan(room[:got])
		size += int64(n)
		behind = room[n:got]
		if 0 < b.SkipBytes && b.SkipBytes < size {
			pieces = nil
			continue
		}
		pieces, room = append(pieces, room[:got]), room[got:]
	}
	if pieces != nil {
		b.rest = b.join(pieces, size+int64(len(behind)))
		return nil, nil
	}

	b.rest, b.marked = behind, 0
	switch {
	case size > int64(b.MaxBytes+len(crlf)):
		return nil, &Error{Place: b.line, Err: limits.TooLong(b.MaxBytes)}
	case isEnded:
	case b.err != io.EOF:
		return nil, b.err
	case !s.mayEnd():
		return nil, ifCut
	}
	row := Row{Line: b.line, Place: b.line, Err: limits.NeedsMemory{What: limits.Record, Bytes: size, Limit: b.Memory}}
	b.line += int64(s.lines())
	return &skippedChunk{row: row}, nil
}

// join returns pieces of a total size as one text, with room for another read. It frees them as it goes.
func (b *buffer) join(pieces [][]byte, size int64) []byte {
	const releaseBytes = 16 << 20
	text, released := make([]byte, 0, size+chunkBytes), 0
	for i := range pieces {
		text = append(text, pieces[i]...)
		pieces[i] = nil
		if len(text)-released >= releaseBytes {
			b.Memory.Release(size)
			released = len(text)
		}
	}
	return text
}

// skippedChunk has one row that was skipped.
type skippedChunk struct {
	row    Row
	isRead bool
}

func (c *skippedChunk) Bytes() int { return 0 }
func (c *skippedChunk) Rewind()    { c.isRead = false }

func (c *skippedChunk) Next(row *Row, _ *[]byte) bool {
	if c.isRead {
		return false
	}
	*row, c.isRead = c.row, true
	return true
}

// lineScanner is the rowScanner of JSON lines.
type lineScanner struct {
	hasText bool // a blank line is no row, however long it is
}

func (*lineScanner) lines() int   { return 1 }
func (*lineScanner) mayEnd() bool { return true }

func (s *lineScanner) scan(piece []byte) (int, bool) {
	line, _, isEnded := bytes.Cut(piece, newline)
	s.hasText = s.hasText || len(bytes.Trim(line, " \t\r")) > 0
	if isEnded {
		return len(line) + 1, true
	}
	return len(piece), false
}

// valueScanner is the rowScanner of an object, a list or a string of JSON in any layout. It checks no syntax.
type valueScanner struct {
	depth, lineEnds     int
	inString, isEscaped bool
	column              int // bytes of the current line
}

func (s *valueScanner) lines() int   { return s.lineEnds }
func (s *valueScanner) mayEnd() bool { return false }

func (s *valueScanner) scan(piece []byte) (int, bool) {
	for i, c := range piece {
		s.column++
		switch {
		case c == '\n':
			s.lineEnds++
			s.column = 0
		case s.isEscaped:
			s.isEscaped = false
		case c == '"':
			s.inString = !s.inString
		case s.inString:
			s.isEscaped = c == '\\'
		case c == '{', c == '[':
			s.depth++
		case c == '}', c == ']':
			s.depth--
		}
		if s.depth == 0 && !s.inString {
			return i + 1, true
		}
	}
	return len(piece), false
}

// cellScanner is the rowScanner of CSV. It follows dialect.rowEnd, which needs the whole row.
type cellScanner struct {
	dialect
	state    cellState
	lineEnds int
	last     byte
}

type cellState int

const (
	beforeCell  cellState = iota // where a quote has its meaning
	inText                       // of a cell without quotes, or behind the quote that has closed one
	inQuotes                     // so line ends are text
	afterQuote                   // which closes the cell, unless another one follows
	afterLastCR                  // which has ended the row, and an LF may belong to it
)

func (s *cellScanner) lines() int   { return s.lineEnds }
func (s *cellScanner) mayEnd() bool { return s.state != inQuotes }

func (s *cellScanner) scan(piece []byte) (int, bool) {
	for i, c := range piece {
		if s.state == afterLastCR && c != '\n' {
			return i, true
		}
		isCR := c == '\r' && s.endsAtCR
		completesCR := c == '\n' && s.last == '\r' && s.endsAtCR
		if isCR || (c == '\n' && !completesCR) {
			s.lineEnds++
		}
		s.last = c
		switch {
		case s.state == inQuotes:
			if c == '"' {
				s.state = afterQuote
			}
		case c == '"' && s.state != inText:
			s.state = inQuotes
		case c == '\n':
			return i + 1, true
		case isCR:
			s.state = afterLastCR
		case c == s.delimiter:
			s.state = beforeCell
		case c != ' ' || !s.isSpaced || s.state != beforeCell:
			s.state = inText
		}
	}
	return len(piece), false
}
