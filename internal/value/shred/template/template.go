// Package template matches rows of JSON against the text that the row before had between its leaves, and finds their leaves. It
// looks at 32 bytes at a time, with vector instructions where the processor has them.
package template

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

// Span is where a value lies in a text.
type Span = textcopy.Span

// NoValue is the span of a row without a value, and of a null.
var NoValue = textcopy.Null

// Leaf says what follows a text of a template.
type Leaf uint32

const (
	// String is null, or a string without escapes and control characters. Its span has no quotes.
	String Leaf = iota
	// Word is null, or any other bytes before a comma, a closing brace, a space or a control character, if they are fewer than 32.
	Word
	// End is the end of the row.
	End
	noLeaf // the text goes on in the next step
)

// stepBytes is the size of a vector.
const stepBytes = 32

// Slack is the capacity that a text must have behind a row.
const Slack = 3 * stepBytes

// step has the layout that the assembly expects.
type step struct {
	text   [stepBytes]byte
	ignore uint32 // a bit for each byte behind the text
	length uint32
	leaf   Leaf
	_      uint32
}

// Template is the texts and the leaves of a row. The zero value is empty.
type Template struct {
	steps  []step
	leaves int
}

// Reset empties the template.
func (t *Template) Reset() { t.steps, t.leaves = t.steps[:0], 0 }

// Add adds a text, and what follows it. The last call adds End.
func (t *Template) Add(text string, then Leaf) {
	for {
		s := step{leaf: noLeaf}
		s.length = uint32(copy(s.text[:], text))
		s.ignore = ^uint32(1<<s.length - 1)
		text = text[s.length:]
		if text == "" {
			s.leaf = then
		}
		t.steps = append(t.steps, s)
		if text == "" {
			break
		}
	}
	if then != End {
		t.leaves++
	}
}

// Match appends the leaves of the first rows of a text that fit the template, row by row, and returns how many rows these are. It
// stops at a row that is NoValue or lacks its Slack. If isASCII is true, so are their strings; else it is not known.
func (t *Template) Match(leaves []Span, text []byte, rows []Span) (_ []Span, count int, isASCII bool) {
	for n, row := range rows {
		if row.From < 0 || row.From > row.To || int(row.To) > min(len(text), cap(text)-Slack) {
			rows = rows[:n]
			break
		}
	}
	if len(rows) == 0 || t.steps[len(t.steps)-1].leaf != End {
		return leaves, 0, true
	}
	had := len(leaves)
	leaves = slices.Grow(leaves, len(rows)*t.leaves+1)[:had+len(rows)*t.leaves+1]
	count, isASCII = match(t.steps, text, rows, leaves[had:])
	return leaves[:had+count*t.leaves], count, isASCII
}

// matchPortable is Match for rows that lie within the text. leaves has room for those of all rows.
func matchPortable(steps []step, text []byte, rows, leaves []Span) (count int, isASCII bool) {
	var all byte
	for count, row := range rows {
		at, rest := row.From, text[row.From:row.To]
		for i := range steps {
			s := &steps[i]
			if !bytes.HasPrefix(rest, s.text[:s.length]) {
				return count, all < utf8.RuneSelf
			}
			at, rest = at+int32(s.length), rest[s.length:]
			leaf, n := NoValue, len("null")
			switch {
			case s.leaf == noLeaf, s.leaf == End && len(rest) == 0:
				continue
			case s.leaf == End:
				return count, all < utf8.RuneSelf
			case bytes.HasPrefix(rest, []byte("null")):
			case s.leaf == String:
				for n = 1; n < len(rest) && rest[n] != '"' && rest[n] != '\\' && rest[n] >= ' '; n++ {
					all |= rest[n]
				}
				if n >= len(rest) || rest[0] != '"' || rest[n] != '"' {
					return count, all < utf8.RuneSelf
				}
				leaf, n = Span{From: at + 1, To: at + int32(n)}, n+1
			default:
				for n = 0; n < len(rest) && rest[n] != ',' && rest[n] != '}' && rest[n] > ' '; {
					n++
				}
				if n >= stepBytes {
					return count, all < utf8.RuneSelf
				}
				leaf = Span{From: at, To: at + int32(n)}
			}
			leaves[0], leaves = leaf, leaves[1:]
			at, rest = at+int32(n), rest[n:]
		}
	}
	return len(rows), all < utf8.RuneSelf
}
