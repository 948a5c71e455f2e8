package columns

import (
	"math"

	"github.com/ledgerfold/ledgerfold/internal/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A segment with layout=columns has the members of its values in typed columns. AddRow takes them from there, so nothing is
// written as JSON and parsed again. It decides nothing: a leaf that is not plainly of its column's type goes the way of Add as JSON,
// and so do a nested object and a whole row that has a member without a column. A property test shows that both add the same.

// shreddedRows is what a Builder knows of the batch of a segment from which its last row came.
type shreddedRows struct {
	shapes    *shred.Shapes
	pieces    shred.Pieces
	moves     []move // by the numbers of the pieces
	shape     int    // the id of the last one that was looked at, and
	isMovable bool   // whether each of its members has a column
	json      []byte
}

// move says how the leaves of a piece get into their column.
type move struct {
	shred.Piece
	column int // -1: rows with this piece are rebuilt
	copy   copier

	isBase64 bool // its name is that of the column with a suffix, which addField has to see
}

// A copier adds a leaf to a vector, or reports false if its JSON has to decide.
type copier func(to *vector, from *shred.Array, row int) bool

// AddRow is Add for a row of a segment. Its error is a segments.CorruptError, after which the builder is of no use.
func (b *Builder) AddRow(r *segments.Row) error {
	if r.Shapes == nil {
		b.Add(&r.Message)
		return nil
	}
	pieces, isMovable := b.shapeOf(r)
	if !isMovable {
		m, err := r.Rebuilt(&b.shredded.json)
		if err == nil {
			b.Add(&m)
		}
		return err
	}
	b.beginRow(&r.Message, r.Bytes())
	b.room, b.hasEscapes, b.scanner.IsIrregular = b.room[:0], true, false
	b.scanner.MaxMembers = math.MaxInt32 // as in split
	s := &b.shredded
	for m := &s.moves[pieces[0]]; !m.IsEnd; m = &s.moves[pieces[0]] {
		count, ok := 1, true
		switch {
		case m.OpensObject():
			s.json, count, ok = s.pieces.AppendObject(s.json[:0], pieces, r.Index, r.Shapes.Bytes)
			ok = ok && b.addJSON(m)
		case m.Column != nil && m.Column.IsValid(r.Index):
			ok = b.addLeaf(m, r.Index)
		}
		if !ok {
			return r.Corrupt()
		}
		pieces = pieces[count:]
	}
	b.endRow(&r.Message)
	return nil
}

// shapeOf returns the pieces of a row, and whether they can be moved one by one.
func (b *Builder) shapeOf(r *segments.Row) (pieces []uint32, isMovable bool) {
	s := &b.shredded
	if s.shapes != r.Shapes {
		s.shapes, s.moves, s.shape = r.Shapes, s.moves[:0], -1
		s.pieces = r.Shapes.Pieces()
		for _, p := range s.pieces {
			s.moves = append(s.moves, b.moveOf(p))
		}
	}
	id, pieces := r.Shapes.Shape(r.Index)
	if id != s.shape {
		s.shape, s.isMovable = id, true
		for i := 0; s.isMovable && !s.moves[pieces[i]].IsEnd; {
			s.isMovable = s.moves[pieces[i]].column >= 0
			count, _ := s.pieces.Member(pieces[i:])
			i += count
		}
	}
	return pieces, s.isMovable
}

func (b *Builder) moveOf(p shred.Piece) move {
	m := move{Piece: p, column: -1, copy: func(*vector, *shred.Array, int) bool { return false }}
	switch {
	case p.Name == nil, isReserved(string(p.Name)):
	case b.schema.isMerged && b.schema.exact(p.Name) < 0 && b.schema.respelled(p.Name) >= 0: // even a null can hide another spelling
	case p.Column == nil && !p.OpensObject():
		m.column = 0 // a null adds nothing
	default:
		m.column, m.isBase64 = b.plainColumnOf(p.Name)
	}
	if m.column < 0 || p.Column == nil {
		return m
	}
	switch c, from := b.schema.columns[m.column], p.Column.Type; {
	case c.Name == keyColumn:
		m.column = -1
	case m.isBase64:
	case c.Type == String && from.Kind == shred.Text:
		m.copy = copyText
	case c.Type == Long && from.Kind == shred.Number && !from.IsDecimal():
		m.copy = copyLong
	case c.Type == Int53 && from.Kind == shred.Number && !from.IsDecimal():
		m.copy = copyInt53
	case c.Type == Double && from.Kind == shred.Number:
		m.copy = copyDouble
	}
	return m
}

// plainColumnOf returns the column of a member, or -1 if it has none or if that depends on the other members of its row.
func (b *Builder) plainColumnOf(name []byte) (column int, isBase64 bool) {
	if i := b.schema.exact(name); i >= 0 {
		return i, false
	}
	f := field{name: name}
	if i := b.schema.columnOf(&f); f.isBase64 {
		return i, true
	}
	return -1, false
}

// addLeaf does what addMembers does for one member. It reports false if the column of the segment is damaged.
func (b *Builder) addLeaf(m *move, row int) (ok bool) {
	t := &b.targets[m.column]
	if t.to.len == b.rows && m.copy(t.to, m.Column, row) {
		return true
	}
	s := &b.shredded
	if s.json, ok = m.AppendLeaf(s.json[:0], row); !ok {
		return false
	}
	return b.addJSON(m)
}

// addJSON adds the member of a move, whose value is in b.shredded.json. It reports false if that is damaged.
func (b *Builder) addJSON(m *move) bool {
	s := &b.shredded
	if m.OpensObject() || m.Column.Kind == shred.JSON {
		if n, err := b.scanner.Scanner.Value(s.json); err != nil || n < len(s.json) {
			return false
		}
	}
	exact := m.column
	if m.isBase64 {
		exact = -1
	}
	b.addMember(exact, m.Name, s.json)
	return true
}

func copyText(to *vector, from *shred.Array, row int) bool {
	to.addBytes(from.Text(row))
	return true
}

func copyLong(to *vector, from *shred.Array, row int) bool {
	to.addNumber(from.Integer(row))
	return true
}

func copyInt53(to *vector, from *shred.Array, row int) bool {
	return isInt53(from.Integer(row)) && copyLong(to, from, row)
}

// copyDouble takes the numbers that addDouble divides: both operands are exact, so the quotient is the nearest double.
func copyDouble(to *vector, from *shred.Array, row int) bool {
	const maxScale, limit = 11, 1e12 // so a sign, a point and a leading zero leave at most exactDigits characters
	n, ok := from.Scaled(row)
	if !ok || from.Scale > maxScale || n <= -limit || n >= limit {
		return false
	}
	to.addFloat(float64(n) / float64(powersOfTen[from.Scale]))
	return true
}
