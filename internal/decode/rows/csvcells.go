package rows

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// dialect is how a file writes its cells. It is RFC 4180, but a quote has a meaning only at the beginning of a cell.
//
// encoding/csv does not do here: it cannot tell "" from an empty cell, makes LF of CR LF in a cell, knows no CR as line end,
// and takes about 100 bytes for each cell of a row before the row can be refused.
type dialect struct {
	delimiter byte
	endsAtCR  bool // a CR alone ends a line, too. Otherwise it is text
	isSpaced  bool // spaces after a delimiter belong to it
	isPadded  bool // and those before it
}

// cell is a cell without the quotes around it.
type cell struct {
	text      []byte
	isQuoted  bool
	hasQuotes bool // doubled ones
}

func (c cell) isBlank() bool { return !c.isQuoted && len(bytes.Trim(c.text, " \t\r\x1a")) == 0 } // DOS ends a file with Ctrl-Z

// unescaped returns the text of the cell, which may lie in *room.
func (c cell) unescaped(room *[]byte) []byte {
	if !c.hasQuotes {
		return c.text
	}
	*room = (*room)[:0]
	for text := c.text; ; {
		i := bytes.IndexByte(text, '"')
		if i < 0 {
			*room = append(*room, text...)
			return *room
		}
		*room, text = append(*room, text[:i+1]...), text[i+2:]
	}
}

// record is the cells of a row.
type record struct {
	cells   []cell
	text    []byte // without its line end
	size    int    // with it
	lines   int    // line ends, also those in cells
	isEnded bool
	err     error
}

var errOpenQuote = errors.New("a quote is not closed before the end of the input")

// read sets r to the row with which text begins.
func (d *dialect) read(r *record, text []byte) {
	end, size, hasQuotes := d.rowEnd(text)
	*r = record{cells: r.cells[:0], text: text[:end:end], size: size, isEnded: size > end, lines: 1}
	r.text = bytes.TrimRight(r.text, "\r") // Python on Windows ends lines with CR CR LF
	if hasQuotes || !r.isEnded {
		r.lines = d.countLines(text[:size])
	}
	d.split(r)
}

// split finds the cells in the text of a row.
func (d *dialect) split(r *record) {
	r.cells = r.cells[:0]
	for text, more := r.text, true; more; {
		if len(r.cells) == limits.Columns {
			r.err = limits.ErrColumns
			return
		}
		if d.isSpaced {
			text = bytes.TrimLeft(text, " ")
		}
		quoted := 0 // bytes, with both quotes
		var c cell
		if len(text) > 0 && text[0] == '"' {
			if quoted, c.hasQuotes = quotedEnd(text); quoted < 0 {
				r.err = errOpenQuote
				return
			}
		}
		end := bytes.IndexByte(text[quoted:], d.delimiter)
		if more = end >= 0; more {
			end += quoted
		} else {
			end = len(text)
		}
		switch c.text = text[:end]; {
		case quoted == 0 && d.isPadded:
			c.text = bytes.TrimRight(c.text, " ")
		case quoted == 0:
		case end == quoted || len(bytes.TrimLeft(text[quoted:end], " ")) == 0:
			c.text, c.isQuoted = text[1:quoted-1], true
		case c.hasQuotes || bytes.IndexByte(text[quoted:end], '"') >= 0 || bytes.IndexByte(c.text, d.delimiter) >= 0 || d.countLines(c.text) > 0:
			// Only the likes of `"Best" screen` are surely text. Here a quote is missing, or has another escape.
			r.err = fmt.Errorf(`byte %d: text follows the quote that ends a cell; a quote is missing, or one in the cell is not written as ""`, len(r.text)-len(text)+quoted)
			return
		}
		r.cells, text = append(r.cells, c), text[min(end+1, len(text)):]
	}
}

// quotedEnd returns the place after the quote that closes the one with which text begins, or -1.
func quotedEnd(text []byte) (end int, hasQuotes bool) {
	for end = 1; ; end, hasQuotes = end+1, true {
		i := bytes.IndexByte(text[end:], '"')
		if i < 0 {
			return -1, hasQuotes
		}
		if end += i + 1; end == len(text) || text[end] != '"' {
			return end, hasQuotes
		}
	}
}

// rowEnd returns where the first row ends, before and after its line end.
func (d *dialect) rowEnd(text []byte) (end, size int, hasQuotes bool) {
	end = d.lineEnd(text, 0)
	for i := 0; ; hasQuotes = true {
		n := bytes.IndexByte(text[i:end], '"')
		if n < 0 {
			break
		}
		before := text[:i+n]
		if d.isSpaced {
			before = bytes.TrimRight(before, " ")
		}
		if i += n; len(before) > 0 && before[len(before)-1] != d.delimiter {
			i++
			continue
		}
		if n, _ = quotedEnd(text[i:]); n < 0 {
			return len(text), len(text), true
		}
		if i += n; i > end {
			end = d.lineEnd(text, i)
		}
	}
	if bytes.HasPrefix(text[end:], crlf) {
		return end, end + len(crlf), hasQuotes
	}
	return end, min(end+1, len(text)), hasQuotes
}

var crlf = []byte("\r\n")

// lineEnd returns the place of the first line end from a place on, or the length of the text.
func (d *dialect) lineEnd(text []byte, from int) (i int) {
	if d.endsAtCR {
		i = bytes.IndexAny(text[from:], "\r\n")
	} else {
		i = bytes.IndexByte(text[from:], '\n')
	}
	if i < 0 {
		return len(text)
	}
	return from + i
}

// countLines counts line ends.
func (d *dialect) countLines(text []byte) int {
	n := bytes.Count(text, newline)
	if d.endsAtCR {
		n += bytes.Count(text, crlf[:1]) - bytes.Count(text, crlf)
	}
	return n
}

// wholeRows returns how many bytes of a text that goes on are rows with their line ends.
func (d *dialect) wholeRows(text []byte) (n int) {
	text = bytes.TrimSuffix(text, crlf[:1]) // its LF may follow
	if !d.endsAtCR && bytes.IndexByte(text, '"') < 0 && bytes.Contains(text, newline) {
		return bytes.LastIndexByte(text, '\n') + 1
	}
	for {
		end, size, _ := d.rowEnd(text[n:])
		if size == end {
			return n
		}
		n += size
	}
}

// formerText is the text with the CRs at its end, but for the last. They lie in its capacity.
func (r *record) formerText() []byte { return r.text[:max(len(r.text), cap(r.text)-1)] }

// filled counts the cells that are not blank.
func (r *record) filled() (n int) {
	for _, c := range r.cells {
		if len(c.text) > 0 && !c.isBlank() {
			n++
		}
	}
	return n
}

// isBlank reports whether the row has only delimiters and spaces.
func (r *record) isBlank() bool { return r.err == nil && allBlank(r.cells) }

func allBlank(cells []cell) bool {
	for i := range cells {
		if c := &cells[i]; len(c.text) > 0 && c.text[0] > ' ' || !c.isBlank() {
			return false
		}
	}
	return true
}

// texts returns the texts of the cells.
func (r *record) texts() []string {
	list := make([]string, len(r.cells))
	var room []byte
	for i, c := range r.cells {
		list[i] = string(c.unescaped(&room))
	}
	return list
}
