package shred

import (
	"bytes"
	"encoding/binary"
	"strconv"
)

// Outline is one shape of a batch as a JSON object, in which the number i stands for Leaves[i]:
//
//	value     {"id":"a","size":{"w":12.50,"h":null}}
//	outline   {"id":0,"size":{"w":1,"h":2}}
//
// Code that finds or removes the members of a row works on an outline as it is. So it runs once for all rows of a shape.
type Outline struct {
	JSON   []byte
	Leaves []Leaf
}

// LeafOf returns the leaf that a value in the outline stands for, or nil if that is no number.
func (o *Outline) LeafOf(json []byte) *Leaf {
	n, length := parseNumber(json)
	if length != len(json) {
		return nil
	}
	return &o.Leaves[n.digits]
}

// Outlines are those of a batch whose values are compact.
type Outlines struct {
	All   []Outline
	OfRow []int32 // indexes in All; -1 for a row without a shredded value
}

// Outlines returns the outlines of the batch. They are valid as long as its columns do not change.
func (b *Batch) Outlines() *Outlines {
	o := &Outlines{OfRow: make([]int32, b.Rows)}
	known := make(map[string]int32)
	shapes, last := b.shapes, int32(-1)
	for row := range o.OfRow {
		switch shapes[0] {
		case noShape:
			o.OfRow[row], shapes = -1, shapes[1:]
			continue
		case sameShape:
			shapes = shapes[1:]
		default:
			shape := shapes[:b.shapeBytes(shapes)]
			index, isKnown := known[string(shape)]
			if !isKnown {
				index = int32(len(o.All))
				known[string(shape)], o.All = index, append(o.All, b.outlineOf(shape))
			}
			last, shapes = index, shapes[len(shape):]
		}
		o.OfRow[row] = last
	}
	return o
}

// shapeBytes returns the length of the shape with which some shapes begin.
func (b *Batch) shapeBytes(shapes []byte) (length int) {
	for {
		code, n := uint64(shapes[length]), 1
		if code >= 0x80 {
			code, n = binary.Uvarint(shapes[length:])
		}
		length += n
		if b.pieces[code-firstPiece].leaf == leafEnd {
			return length
		}
	}
}

func (b *Batch) outlineOf(shape []byte) (o Outline) {
	for len(shape) > 0 {
		code, n := binary.Uvarint(shape)
		p := b.pieces[code-firstPiece]
		shape, o.JSON = shape[n:], append(o.JSON, p.text...)
		if p.leaf != leafEnd {
			o.JSON = strconv.AppendInt(o.JSON, int64(len(o.Leaves)), 10)
			o.Leaves = append(o.Leaves, leafOf(p.column, p.form))
		}
	}
	return o
}

// Leaf reads one member in the rows that have it.
type Leaf struct {
	piece  printedPiece
	column *Column // nil if it is always null
}

func leafOf(c *Column, form uint8) Leaf {
	if c == nil {
		return Leaf{piece: printedPiece{leaf: leafNull}}
	}
	return Leaf{printedPiece{leaf: leaf(c.Kind), form: form, vector: c.vector, hasNulls: c.vector.nullCount > 0}, c}
}

// LeafAt returns the leaf of a path if each row has one of the same kind there, and else nil. It needs no outlines.
func (b *Batch) LeafAt(path []string) *Leaf {
	c := b.ColumnAt(path)
	switch {
	case c == nil, c.Kind == Number && !isZero(c.vector.decimals): // the pieces say how these are written
		return nil
	case c.Kind == Text:
		return new(leafOf(c, escapesRequired))
	}
	return new(leafOf(c, 0))
}

// Is reports whether the leaf is of a kind in the rows in which it is not null. One that is always null has no kind.
func (l *Leaf) Is(kind Kind) bool { return l.piece.leaf == leaf(kind) }

// IsNull reports whether the leaf of a row is null.
func (l *Leaf) IsNull(row int) bool {
	return l.column == nil || (l.piece.hasNulls && l.piece.isNull(row))
}

// Text returns the content of a string, or nil for null. Of other kinds it returns the JSON, for which it may use room.
func (l *Leaf) Text(row int, room *[]byte) []byte {
	switch {
	case l.IsNull(row):
		return nil
	case l.piece.vector.hasTexts():
		if text := l.piece.vector.text(row); text != nil {
			return text
		}
		return []byte{}
	}
	*room = l.piece.appendLeaf((*room)[:0], row)
	return *room
}

// Integer returns the number of a row, or false if it has anything but an integer.
func (l *Leaf) Integer(row int) (int64, bool) {
	if !l.Is(Number) || l.IsNull(row) {
		return 0, false
	}
	n := number{l.piece.numbers[row], l.piece.decimals[row]}.asWritten(l.piece.form)
	return n.digits, n.decimals == 0
}

// IsConstant reports whether the leaf is null in all rows of its batch, or has the same text in all.
func (l *Leaf) IsConstant() bool {
	if l.column == nil {
		return true
	}
	v := l.piece.vector
	if !v.hasTexts() || v.nullCount > 0 || v.book != nil {
		return false
	}
	width := int(v.offsets[1])
	for row, offset := range v.offsets {
		if int(offset) != row*width {
			return false
		}
	}
	return bytes.Equal(v.data[width:], v.data[:len(v.data)-width])
}

// Array returns the column of the leaf, as Column.Array does.
func (l *Leaf) Array() *Array { return l.column.Array() }
