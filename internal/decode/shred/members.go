package shred

import (
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/decode/jsonscan"
)

// Piece is a piece of the shapes of a batch. A reader of columns looks at each once, and then needs no JSON for its rows.
type Piece struct {
	// Name is that of the member of the outermost object that has the leaf, without escapes. It is nil if the piece ends
	// the value, or enters or leaves a nested object.
	Name   []byte
	IsEnd  bool
	Column *Array // nil if there is no leaf, or if it is null

	form uint8
}

// Pieces returns the pieces by their numbers.
func (s *Shapes) Pieces() []Piece {
	all := make([]Piece, len(s.pieces))
	for i, p := range s.pieces {
		all[i] = Piece{Name: memberName(p.text), IsEnd: p.leaf == leafEnd, Column: p.column, form: p.form}
	}
	return all
}

// memberName returns the name in a text that has nothing else but a brace or a comma before it and a colon behind it, or nil.
func memberName(text []byte) []byte {
	i := skipSpace(text, 0)
	if c := at(text, i); c != '{' && c != ',' {
		return nil
	}
	i = skipSpace(text, i+1)
	n, err := new(jsonscan.Scanner).Value(text[i:])
	if err != nil || text[i] != '"' {
		return nil
	}
	if colon := skipSpace(text, i+n); at(text, colon) != ':' || skipSpace(text, colon+1) < len(text) {
		return nil
	}
	return jsonscan.Unquote(new([]byte), text[i:i+n])
}

// Shape returns the numbers of the pieces of a row that it Has, through the first one that IsEnd; others follow. Neighbours with the same shape
// have the same id. If all pieces before the end have a Name, the value is a flat object.
func (s *Shapes) Shape(row int) (id int, pieces []uint32) {
	return int(s.starts[row]), s.codes[s.starts[row]:]
}

// AppendLeaf adds the JSON of the leaf that a piece with a Column has in a row. It reports false if the column is damaged.
func (p *Piece) AppendLeaf(dst []byte, row int) ([]byte, bool) {
	return p.Column.appendLeaf(dst, row, p.form)
}

func (a *Array) appendLeaf(dst []byte, row int, form uint8) ([]byte, bool) {
	switch {
	case !a.IsValid(row):
		return append(dst, "null"...), true
	case a.Kind == Text:
		return appendText(dst, a.Text(row), form), true
	case a.Kind == Number:
		return appendNumber(dst, a.scaledNumber(row), a.Scale, form)
	case a.Kind == Bool:
		return strconv.AppendBool(dst, a.Bool(row)), true
	}
	return append(dst, a.Text(row)...), true
}

// Scaled returns the number of row i times 10^Scale, or false if that is no int64.
func (a *Array) Scaled(i int) (int64, bool) {
	n := a.scaledNumber(i)
	return int64(n.lo), n == widen(int64(n.lo))
}
