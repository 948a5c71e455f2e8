package shred

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// Reshape returns a view of the batch in which each row has another outline. edit returns that for an index in o.All: a compact object
// with members. Its numbers stand for the leaves of the old outline, each at most once. Any other leaves are the same in all rows. If
// edit returns nil, or isLeftOut is true for a row, the row has no value. isLeftOut may be nil.
//
// The view shares the leaves of the batch, and is not released; see TakeOver. It is nil if the edits make no columns.
func (o *Outlines) Reshape(edit func(outline int) []byte, isLeftOut []bool) *Batch {
	r := &reshaper{view: &Batch{Rows: len(o.OfRow)}, columns: make(map[string]*reshaped), codes: make(map[batchPiece]uint64)}
	shapes := make([]*newShape, len(o.All))
	r.view.shapes = make([]byte, len(o.OfRow), len(o.OfRow)+64)[:0]
	var last *newShape
	for row, outline := range o.OfRow {
		if outline < 0 || (isLeftOut != nil && isLeftOut[row]) {
			r.view.shapes = append(r.view.shapes, noShape)
			continue
		}
		if shapes[outline] == nil {
			shapes[outline] = r.shapeOf(&o.All[outline], edit(int(outline)))
			if r.hasFailed {
				return nil
			}
		}
		shape := shapes[outline]
		switch {
		case shape.codes == nil:
			r.view.shapes = append(r.view.shapes, noShape)
		case shape == last:
			r.view.shapes = append(r.view.shapes, sameShape)
		default:
			r.view.shapes, last = append(r.view.shapes, shape.codes...), shape
		}
		for _, c := range shape.constants {
			c.vector.resize(row)
			c.vector.addText(c.text)
		}
	}
	if !r.finish() {
		return nil
	}
	return r.view
}

// reshaper makes one view.
type reshaper struct {
	view      *Batch
	columns   map[string]*reshaped // by their ids
	codes     map[batchPiece]uint64
	shapes    []*newShape
	hasFailed bool

	// Of the outline that is being divided into pieces.
	json []byte
	done int // bytes
}

// reshaped is a column of a view.
type reshaped struct {
	*Column
	source *Column // nil for one of constants
}

// newShape is what an outline has become.
type newShape struct {
	from      *Outline
	codes     []byte // nil without a value
	constants []constant
	kept      []*Column // those of the old outline that it has
}

type constant struct {
	vector *vector
	text   []byte
}

func (r *reshaper) shapeOf(from *Outline, json []byte) *newShape {
	shape := &newShape{from: from}
	if json == nil {
		return shape
	}
	r.json, r.done = json, 0
	r.addObject(shape, 0, nil)
	r.addPiece(shape, batchPiece{text: string(json[r.done:]), leaf: leafEnd})
	r.shapes = append(r.shapes, shape)

	// Outlines that differed only in what was removed become one shape. Among many, the search would cost more than that saves.
	const mostCompared = 16
	for _, other := range r.shapes[:min(len(r.shapes), mostCompared)] {
		if len(shape.constants)+len(other.constants) == 0 && bytes.Equal(other.codes, shape.codes) {
			return other
		}
	}
	return shape
}

// addObject adds the pieces through the last leaf of the object that begins at a place.
func (r *reshaper) addObject(shape *newShape, at int, path []string) {
	var scanner jsonscan.Scanner
	object := r.json[at:]
	if _, err := scanner.Value(object); err != nil || object[0] != '{' || len(scanner.Members) == 0 {
		r.hasFailed = true
		return
	}
	for _, m := range scanner.Members {
		name, value := string(jsonscan.Unquote(new([]byte), object[m.NameFrom:m.NameTo])), m.Value(object)
		hasMembers := value[0] == '{' && len(value) > len("{}")
		if len(path) == 0 {
			r.view.members = append(r.view.members, name)
		}
		if len(path) == 0 && hasMembers {
			r.view.objects = append(r.view.objects, name)
		}
		inner := append(slices.Clip(path), name)
		if hasMembers {
			r.addObject(shape, at+int(m.From), inner)
			continue
		}
		piece := r.pieceOf(shape, inner, value)
		piece.text = string(r.json[r.done : at+int(m.From)])
		r.addPiece(shape, piece)
		r.done = at + int(m.To)
	}
}

// pieceOf returns the piece of a leaf, without its text.
func (r *reshaper) pieceOf(shape *newShape, path []string, value []byte) batchPiece {
	if l := shape.from.LeafOf(value); l != nil {
		if l.column == nil {
			return batchPiece{leaf: leafNull}
		}
		shape.kept = append(shape.kept, l.column)
		return batchPiece{leaf: l.piece.leaf, form: l.piece.form, column: r.columnOf(path, l.column.Kind, l.column)}
	}
	if value[0] == 'n' {
		return batchPiece{leaf: leafNull}
	}
	piece, text := batchPiece{leaf: leafJSON}, value
	if value[0] == '"' {
		piece.leaf, piece.form = leafText, escapesOf(value)
		var length int
		text, length = readText(new([]byte), value, piece.form)
		r.hasFailed = r.hasFailed || length == wrong
	}
	piece.column = r.columnOf(path, Kind(piece.leaf), nil)
	if !r.hasFailed {
		shape.constants = append(shape.constants, constant{piece.column.vector, text})
	}
	return piece
}

// columnOf returns the column of the view that has the leaves of a source, or constants if that is nil.
func (r *reshaper) columnOf(path []string, kind Kind, source *Column) *Column {
	c := &Column{Path: path, Kind: kind}
	id := string(c.appendID(nil))
	if known := r.columns[id]; known != nil {
		r.hasFailed = r.hasFailed || known.source != source
		return known.Column
	}
	if source != nil {
		c.vector = source.vector
		r.hasFailed = r.hasFailed || slices.ContainsFunc(r.view.Columns, func(other *Column) bool { return other.vector == c.vector })
	} else {
		c.vector = newVector(kind, len(r.view.Columns))
	}
	r.columns[id], r.view.Columns = &reshaped{c, source}, append(r.view.Columns, c)
	return c
}

func (r *reshaper) addPiece(shape *newShape, piece batchPiece) {
	r.hasFailed = r.hasFailed || len(piece.text) > maxStepBytes
	if r.codes[piece] == 0 {
		r.codes[piece] = r.view.addPiece(&piece)
	}
	shape.codes = binary.AppendUvarint(shape.codes, r.codes[piece])
}

// finish completes the view. It reports false if a column has leaves in rows whose new outline lacks it.
func (r *reshaper) finish() bool {
	isKept := make(map[*Column]bool)
	for _, c := range r.columns {
		if c.source == nil {
			c.vector.resize(r.view.Rows)
			c.vector.data = slices.Grow(c.vector.data, wordRoom)
			continue
		}
		isKept[c.source] = true
	}
	for _, shape := range r.shapes {
		count := 0
		for _, l := range shape.from.Leaves {
			if isKept[l.column] {
				count++
			}
		}
		if count != len(shape.kept) {
			return false
		}
	}
	slices.Sort(r.view.members)
	slices.Sort(r.view.objects)
	r.view.members, r.view.objects = slices.Compact(r.view.members), slices.Compact(r.view.objects)
	return true
}

// TakeOver makes a view a batch of its own, in place of the batch that has its leaves. It removes the leaves of rows without a value, so
// other views become invalid. It returns nil if no row has a value.
func (b *Batch) TakeOver(from *Batch) *Batch {
	from.Columns = slices.DeleteFunc(from.Columns, func(old *Column) bool {
		return slices.ContainsFunc(b.Columns, func(c *Column) bool { return c.vector == old.vector })
	})
	from.Release()
	if len(b.pieces) == 0 {
		return nil
	}
	if gaps := b.rowsWithoutShape(); len(gaps) > 0 {
		for _, c := range b.Columns {
			c.vector.clear(gaps)
		}
	}
	b.finishColumns()
	b.hasOneShape = b.shapeBytes(bytes.TrimLeft(b.shapes, "\x00")) == len(b.shapes)-b.Rows+1
	return b
}

func (b *Batch) rowsWithoutShape() (rows []int32) {
	shapes := b.shapes
	for row := range int32(b.Rows) {
		length := 1
		if shapes[0] == noShape {
			rows = append(rows, row)
		} else if shapes[0] != sameShape {
			length = b.shapeBytes(shapes)
		}
		shapes = shapes[length:]
	}
	return rows
}

// clear makes some rows null, which are in order.
func (v *vector) clear(rows []int32) {
	v.nulls = padded(v.nulls, int(rows[len(rows)-1])/8+1)
	had := v.nullCount
	for _, row := range rows {
		bit := byte(1) << (row & 7)
		v.nullCount += int(^v.nulls[row>>3] >> (row & 7) & 1)
		v.nulls[row>>3] |= bit
	}
	switch {
	case v.nullCount == had:
	case v.book != nil:
		for _, row := range rows {
			v.codedBytes -= len(v.text(int(row)))
			v.codes[row] = v.book.nullCode()
		}
	case v.hasTexts():
		v.removeTexts(rows)
	default:
		for _, row := range rows {
			v.numbers[row], v.decimals[row] = 0, 0
		}
	}
}

// removeTexts moves the texts between some rows together.
func (v *vector) removeTexts(rows []int32) {
	offsets := v.offsets
	end := offsets[rows[0]]
	for i, row := range rows {
		next := int32(v.length)
		if i+1 < len(rows) {
			next = rows[i+1]
		}
		from := offsets[row+1]
		to, shift := offsets[next], from-end
		copy(v.data[end:], v.data[from:to])
		for j := row + 1; j <= next; j++ {
			offsets[j] -= shift
		}
		end = to - shift
	}
	v.data = v.data[:end]
}

// Rewrite replaces the strings of a column. edit adds the new content of one to a buffer, and must add no byte that needs an escape.
func (b *Batch) Rewrite(c *Column, edit func(dst, text []byte) []byte) {
	old, v := c.vector, newVector(Text, slices.Index(b.Columns, c))
	v.offsets = grow.Room(v.offsets, old.length)
	for row := range old.length {
		v.data = edit(v.data, old.text(row))
		v.offsets = append(v.offsets, int32(len(v.data)))
	}
	v.length, v.nulls, v.nullCount = old.length, append(v.nulls, old.nulls...), old.nullCount
	v.data = slices.Grow(v.data, wordRoom)
	old.release()
	c.vector, b.bytes, b.hasChecksum = v, 0, false
}
