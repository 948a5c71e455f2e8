package shred

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// BeginObject adds a member whose values are objects. The members up to EndObject are theirs, and there must be one. nulls lists, in
// order, the rows in which it or an object around it is null. Its members have a null in these rows.
func (t *Table) BeginObject(name string, nulls []int) {
	o := t.AddMember(name)
	o.isObject, o.nulls = true, nulls
	null := o.pieceOf(name, nil, 0)
	for i, row := range nulls {
		if i == 0 || nulls[i-1] < row-1 {
			o.runs = append(o.runs, run{row, null})
		}
		if i == len(nulls)-1 || nulls[i+1] > row+1 {
			o.runs = append(o.runs, run{row + 1, nil})
		}
	}
	t.open = o
}

// EndObject ends the innermost object.
func (t *Table) EndObject() {
	t.open.last = len(t.members) - 1
	t.open = t.open.parent
}

// pathTo returns the path of a column of the member that has a name.
func (m *Member) pathTo(name string) []string {
	if m.parent == nil {
		return []string{name}
	}
	return append(m.parent.pathTo(m.parent.name), name)
}

// hidesLeaf reports whether the member has a leaf in a row in which an object around it is null.
func (m *Member) hidesLeaf() bool {
	for o := m.parent; o != nil; o = o.parent {
		for _, c := range m.columns {
			hasLeaf := func(row int) bool { return row < c.vector.length && c.vector.countNulls(row, row+1) == 0 }
			if c != nil && slices.ContainsFunc(o.nulls, hasLeaf) {
				return true
			}
		}
	}
	return false
}

// isTooSparse reports whether the columns would have more cells than Shred allows. An object that is null has one piece, but a cell in
// each of its columns.
func (t *Table) isTooSparse() bool {
	rows := t.batch.Rows
	cells, pieces := 0, rows // one ends each row
	for _, m := range t.members {
		if m.isObject {
			pieces += len(m.nulls)
		} else {
			pieces += rows
		}
		if m.parent != nil {
			pieces -= len(m.parent.nulls)
		}
		for _, c := range m.columns {
			if c != nil {
				cells += rows
			}
		}
	}
	return cells > maxCells(pieces)
}

// tableShaper writes the shapes of a table. The piece of a member also gets the text that closes and opens objects before it.
type tableShaper struct {
	batch *Batch
	codes map[prefixedPiece]uint64

	// Of the next piece.
	prefix  []byte
	nesting nesting

	isTooLong bool
}

type prefixedPiece struct {
	prefix string
	piece  *batchPiece
}

// nesting describes the text of a piece of a table.
type nesting struct {
	closes, opens int // objects
	headBytes     int // of what follows the closing braces, through the first colon
}

// codedPiece saves the lookup of a piece that comes again.
type codedPiece struct {
	prefixedPiece
	code uint64
}

// makeShapes writes a shape for each row in which a member begins a run. It reports false if a piece would be too long.
func (t *Table) makeShapes() bool {
	b, s := &t.batch, tableShaper{batch: &t.batch, codes: make(map[prefixedPiece]uint64)}
	current, coded := make([]*batchPiece, len(t.members)), make([]codedPiece, len(t.members)+1)
	end := &batchPiece{text: "}", leaf: leafEnd}
	for row := 0; row < b.Rows; {
		next := b.Rows
		for i, m := range t.members {
			for len(m.runs) > 0 && m.runs[0].row <= row {
				current[i], m.runs = m.runs[0].piece, m.runs[1:]
			}
			if len(m.runs) > 0 {
				next = min(next, m.runs[0].row)
			}
		}
		for i := 0; i < len(t.members); i++ {
			m := t.members[i]
			if current[i] == nil {
				s.open(m)
				continue
			}
			s.add(current[i], &coded[i])
			i = max(i, m.last) // an object that is null has no members
			for o := m.parent; o != nil && o.last == i; o = o.parent {
				s.prefix = append(s.prefix, '}')
				s.nesting.closes++
			}
		}
		s.add(end, &coded[len(t.members)])
		b.shapes = append(b.shapes, bytes.Repeat([]byte{sameShape}, next-row-1)...)
		row = next
	}
	return !s.isTooLong
}

// open adds the name of an object to the prefix. The piece of its first member has the brace.
func (s *tableShaper) open(o *Member) {
	text := o.pieces[0].text
	if s.nesting.opens == 0 {
		s.nesting.headBytes = len(text)
	}
	s.nesting.opens++
	s.prefix = append(s.prefix, text...)
	if o.parent == nil && !o.isListed {
		o.isListed = true
		s.batch.objects = append(s.batch.objects, o.name)
	}
}

// add writes the code of a piece behind the prefix. last is what was written for its member before.
func (s *tableShaper) add(p *batchPiece, last *codedPiece) {
	if last.piece != p || last.prefix != string(s.prefix) {
		last.prefixedPiece = prefixedPiece{string(s.prefix), p}
		last.code = s.codeOf(last.prefixedPiece)
	}
	s.batch.shapes = binary.AppendUvarint(s.batch.shapes, last.code)
	s.prefix, s.nesting = s.prefix[:0], nesting{}
}

func (s *tableShaper) codeOf(p prefixedPiece) uint64 {
	code, isKnown := s.codes[p]
	if isKnown {
		return code
	}
	whole := *p.piece
	whole.text, whole.nesting = p.prefix+whole.text, s.nesting
	if whole.nesting.opens == 0 {
		whole.nesting.headBytes = len(p.piece.text)
	}
	s.isTooLong = s.isTooLong || len(whole.text) > maxStepBytes
	s.codes[p] = s.batch.addPiece(&whole)
	return s.codes[p]
}
