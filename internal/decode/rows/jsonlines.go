package rows

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/bytemask"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// OpenJSON reads objects: one a line, or else indented, in lists, or directly after each other. The first one shows
// which. With textOnly, rows may have only their Text, unchecked.
func OpenJSON(t Text, textOnly bool) File {
	b := newBuffer(t)
	for {
		isLines, isSure := hasLines(b.rest)
		switch {
		case !isSure && b.err == nil && len(b.rest) < 16*chunkBytes:
			b.more()
		case isLines:
			b.sets = []bytemask.Set{lineFeeds: bytemask.Of('\n')}
			return &jsonLines{buffer: b, textOnly: textOnly}
		default:
			if b.SkipBytes > 0 { // an indented object can be mostly white space
				b.SkipBytes = b.Memory.GatherBytes()
			}
			return &jsonStream{buffer: b, scanner: newScanner()}
		}
	}
}

// OpenLines reads lines whatever they have, and leaves out the blank ones. Rows have only their Text, and Unended. Its chunks have columns
// if all their lines are objects. valueOf returns the part of a line that will be stored, which may be nil; it only decides the size of chunks.
func OpenLines(t Text, valueOf func(line []byte) []byte) File {
	b := newBuffer(t)
	b.sets = []bytemask.Set{lineFeeds: bytemask.Of('\n')}
	return &jsonLines{buffer: b, valueOf: valueOf}
}

// hasLines reports whether a text that begins with head has an object a line, and whether more of it can change the answer. A
// wrong first line counts as a line, so that the others can be read without it.
func hasLines(head []byte) (isLines, isSure bool) {
	head = trimSpace(head)
	if len(head) == 0 || head[0] != '{' {
		return !bytes.HasPrefix(head, []byte("[")), len(head) > 0
	}
	first, second, isEnded := bytes.Cut(head, newline)
	n, err := new(newScanner()).Value(head)
	if err != nil {
		if err == jsonscan.ErrSyntax && explain(wholeRunes(first), err) != errCut {
			return true, true
		}
		isIndented := bytes.HasPrefix(trimSpace(second), []byte(`"`)) || len(trimSpace(head[1:])) == 0
		return !isIndented, len(trimSpace(second)) > 0 && explain(wholeRunes(head), err) != errCut
	}
	if n > len(first) {
		return false, true
	}
	after := bytes.TrimLeft(first[n:], " \t\r,")
	if len(after) > 0 {
		return after[0] != '{', true
	}
	return true, isEnded
}

var newline = []byte("\n")

func trimSpace(text []byte) []byte {
	for len(text) > 0 && jsonscan.IsSpace(text[0]) {
		text = text[1:]
	}
	return text
}

// jsonLines is a file with an object on each line.
type jsonLines struct {
	buffer
	textOnly bool
	valueOf  func(line []byte) []byte // only of OpenLines
}

func (f *jsonLines) Types() *declared.Type { return nil }

func (f *jsonLines) Next(done Chunk) (Chunk, error) {
	for ; ; f.more() {
		switch n := f.cut(wholeLines); {
		case n > 0:
			c := Reuse[lineChunk](done)
			c.maxBytes, c.textOnly, c.scanner.OnlyNumbers = f.MaxBytes, f.textOnly, true
			c.isUnchecked = f.valueOf != nil
			f.mark(n)
			lines := f.masks[lineFeeds].Count()
			if c.isUnchecked {
				f.resizeForValues(n, lines)
			} else {
				f.resizeForJSON(n, lines)
			}
			f.take(&c.piece, n, lines)
			return c, nil
		case f.isFull():
			return nil, &Error{Place: f.line, Err: limits.TooLong(f.MaxBytes)}
		case f.err != nil:
			return nil, f.err
		case len(f.rest) >= longRowBytes:
			line := new(lineScanner)
			if skipped, err := f.readLongRow(line, nil); (skipped != nil && line.hasText) || err != nil {
				return skipped, err
			}
		}
	}
}

// resizeForValues is resize for lines of which only a part is stored.
func (f *jsonLines) resizeForValues(n, lines int) {
	const sampled = 8
	if !f.Batching.IsOn() {
		return
	}
	values, valueBytes, members := 0, 0, 0
	for line := range bytes.Lines(f.rest[:min(n, 64<<10)]) {
		if value := f.valueOf(line); value != nil {
			values, valueBytes, members = values+1, valueBytes+len(value), members+bytes.Count(value, []byte(`":`))
		}
		if values == sampled {
			break
		}
	}
	if values == 0 {
		f.resizeForJSON(n, lines)
		return
	}
	lineBytes := n/max(lines, 1) + 1
	f.ChunkBytes = min(lineBytes*f.Batching.Rows(valueBytes/values, members/values), int(f.Batching.MostBytes))
}

func wholeLines(text []byte) int {
	if !bytes.Contains(text, newline) { // which is the faster search
		return 0
	}
	return bytes.LastIndexByte(text, '\n') + 1
}

type lineChunk struct {
	piece
	maxBytes    int
	textOnly    bool
	isUnchecked bool // see OpenLines
	scanner     jsonscan.Lenient

	current []byte // the line
	isEnded bool
	left    []byte // of current
	objects int    // of current so far

	spans []shred.Span
}

func (c *lineChunk) Rewind() {
	c.piece.Rewind()
	c.left = nil
}

// Columns shreds the lines as they are, which also checks them.
func (c *lineChunk) Columns(b Batching) *Columns {
	text := c.all
	if c.textOnly || int64(len(text)) > b.MostBytes || len(text) > c.maxBytes || text[len(text)-1] != '\n' {
		return nil
	}
	c.findLines()
	options := shred.Options{MaxColumns: b.MaxColumns(), Compacts: true}
	var hashes []uint64
	if b.Hash != nil {
		hashes = make([]uint64, len(c.spans))
		options.Shredded = func(first int, values []shred.Span) {
			for i, v := range values {
				hashes[first+i] = b.Hash(text[v.From:v.To])
			}
		}
	}
	values := shred.Shred(text, c.spans, options)
	if values == nil || len(values.Whole) > 0 {
		values.Release()
		return nil
	}
	columns := &Columns{Values: values, Lines: LinesFrom(c.firstLine, values.Rows), MaxValueBytes: c.maxBytes}
	if values.HasChecksum() {
		columns.text, columns.spans, columns.Hashes = text, c.spans, hashes
	}
	return columns
}

// findLines sets the spans of the lines, of which there is at least one. If the first ends in white space such as CR, all are trimmed.
func (c *lineChunk) findLines() {
	c.spans = c.spans[:0]
	from := 0
	for n := range (len(c.all) + 63) / 64 {
		for word := c.masks[lineFeeds].Word(n); word != 0; word &= word - 1 {
			end := 64*n + bits.TrailingZeros64(word)
			c.spans = append(c.spans, shred.Span{From: int32(from), To: int32(end)})
			from = end + 1
		}
	}
	if first := c.spans[0]; first.To == 0 || !jsonscan.IsSpace(c.all[first.To-1]) {
		return // Shred takes off what a few other lines may have, and reads them anyway
	}
	for i := range c.spans {
		span := &c.spans[i]
		for span.To > span.From && jsonscan.IsSpace(c.all[span.To-1]) {
			span.To--
		}
	}
}

// lineObjects is how many objects a line can have. There are two where cat has joined files without a last line end.
const lineObjects = 1000

func (c *lineChunk) Next(row *Row, _ *[]byte) bool {
	for len(c.left) == 0 {
		if len(c.text) == 0 {
			return false
		}
		c.current, c.text, c.isEnded = bytes.Cut(c.text, newline)
		c.left, c.objects = trimSpace(c.current), 0
		c.line++
	}
	*row = Row{}
	row.Line, row.Place, row.Text = c.line-1, c.line-1, c.current
	text := bytes.TrimPrefix(c.left, byteOrderMark)
	c.left = nil
	if len(c.current) > c.maxBytes {
		row.Err = &Error{Place: row.Place, Err: limits.TooLong(c.maxBytes)}
		return true
	}
	if c.isUnchecked || (c.textOnly && c.isEnded) {
		row.Unended = !c.isEnded
		return true
	}
	n, err := c.scanner.Value(text)
	after := trimSpace(text[n:])
	if len(after) > 0 {
		after = trimSpace(bytes.TrimPrefix(bytes.TrimPrefix(after, []byte(",")), byteOrderMark))
	}
	if c.objects++; err != nil {
		err = explain(text, err)
		if wrong := (*syntaxError)(nil); errors.As(err, &wrong) {
			wrong.offset += len(c.current) - len(text)
		}
	}
	switch {
	case !c.isEnded && (err == errCut || len(wholeRunes(text)) < len(text)):
		row.Err = &Error{Place: row.Place, Err: errCut, IsCut: true}
	case c.textOnly:
	case err != nil:
		row.Err = err
	case len(after) > 0 && (after[0] != '{' || c.objects == lineObjects):
		row.Err = fmt.Errorf("byte %d: something follows the object", len(c.current)-len(after)+1)
	case text[0] != '{':
		row.Err = notObject(text)
	default:
		row.Object = Object{JSON: text[:n:n], Members: c.scanner.Members, IsSpaced: c.scanner.IsSpaced}
		c.left, row.HasMore, row.WasBad = after, len(after) > 0, c.scanner.IsIrregular
	}
	return true
}

// byteOrderMark stands within a text that was joined of several files.
var byteOrderMark = []byte("\ufeff")
