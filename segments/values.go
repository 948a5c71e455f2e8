package segments

import (
	"errors"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

var shapesColumn = columnsOf([]arrow.Field{shapesField}, nil)[0]

// loadShapes reads the columns of the shredded values of a record batch. The loader has read all columns before them. The
// result is nil if all values are whole.
func (l *loader) loadShapes(s *valueSchema, rows int) (*shred.Shapes, error) {
	l.dictionaries = s.dictionaries
	load := func(c *column) (arrow.Array, error) {
		a, err := l.column(c)
		if err == nil && a.Len() != rows {
			err = &columnError{c.Name, fmt.Errorf("it has %d values, want %d", a.Len(), rows)}
		}
		return a, err
	}
	stored, err := load(&shapesColumn)
	if err != nil || rows == 0 {
		return nil, err
	}
	arrays := make([]*shred.Array, len(s.fields))
	hasLeaves := false
	noneValid := make([]byte, (rows+7)/8)
	for i := range s.fields {
		// A batch has all columns of its segment. The buffers of those that it does not use can be far larger than its values.
		if length, nulls := pair(l.nodes, 0); length == int64(rows) && nulls == length {
			l.load(&s.fields[i], false)
			arrays[i] = &shred.Array{Type: s.types[i], Length: rows, Nulls: rows, Valid: noneValid}
			continue
		}
		a, err := load(&s.fields[i])
		if err != nil {
			return nil, err
		}
		arrays[i] = shredArray(a.Data(), s.types[i])
		hasLeaves = true
	}
	if stored.IsNull(0) && hasLeaves {
		return nil, &columnError{shapesColumnName, errors.New("the first row lacks the shapes of the values")}
	}
	if stored.IsNull(0) {
		return nil, nil
	}
	shapes, err := shred.ParseShapes(stored.(*array.Binary).Value(0), rows, arrays)
	if err != nil {
		return nil, &columnError{shapesColumnName, err}
	}
	return shapes, nil
}

// shredArray returns an array that the loader has checked, in the same memory.
func shredArray(data arrow.ArrayData, t shred.Type) *shred.Array {
	buffers := data.Buffers()
	a := &shred.Array{Type: t, Length: data.Len(), Nulls: data.NullN(), Data: buffers[len(buffers)-1].Bytes()}
	if a.Nulls > 0 {
		a.Valid = buffers[0].Bytes()
	}
	if len(buffers) == 3 {
		a.Offsets = arrow.GetData[int32](buffers[1].Bytes())
	}
	if t.IsIndexed() {
		a.Dictionary = shredArray(data.Dictionary(), shred.Type{Kind: t.Kind})
	}
	return a
}

// rebuildValues returns the column of all values of a batch. If wanted is not nil, only those rows
// get their values, and the others empty ones. Else the values are checked against the checksum of their writer.
func rebuildValues(whole *array.Binary, shapes *shred.Shapes, wanted []int, allocate func(int64) []byte) (*array.Binary, error) {
	rows := whole.Len()
	size := int64(shapes.Bytes) + int64(len(whole.ValueBytes()))
	if size > math.MaxInt32 {
		return nil, fmt.Errorf("its values have %d bytes", size)
	}
	room := size
	if wanted != nil {
		room = min(size, size*int64(len(wanted)+len(wanted)/8+1)/int64(rows))
	}
	data := allocate(room + numberRoom)[:0]
	valid, nulls := make([]byte, (rows+7)/8), 0
	offsets := make([]int32, rows+1)
	var sum shred.Checksum
	wantsAll := wanted == nil
	for row := range rows {
		isWanted := wantsAll
		if len(wanted) > 0 && wanted[0] == row {
			isWanted, wanted = true, wanted[1:]
		}
		switch {
		case shapes.Has(row) && whole.IsValid(row):
			return nil, fmt.Errorf("row %d has two values", row)
		case !shapes.Has(row) && whole.IsNull(row):
			nulls++
			offsets[row+1] = offsets[row]
			continue
		case !isWanted:
		case whole.IsValid(row):
			data = append(data, whole.Value(row)...)
		default:
			var err error
			if data, err = shapes.Append(data, row, int(size)); err != nil {
				return nil, err
			}
			if wantsAll {
				sum.Add(data[offsets[row]:])
			}
		}
		bitutil.SetBit(valid, row)
		offsets[row+1] = int32(len(data))
	}
	if err := shapes.Check(sum); wantsAll && err != nil {
		return nil, err
	}
	buffers := []*memory.Buffer{memory.NewBufferBytes(valid), memory.NewBufferBytes(arrow.GetBytes(offsets)), memory.NewBufferBytes(data)}
	return array.NewBinaryData(array.NewData(arrow.BinaryTypes.Binary, rows, buffers, nil, nulls, 0)), nil
}

// numberRoom is for the zeros at the end of a number, which are written before they are removed.
const numberRoom = 32

// Row is a message whose value may lie in typed columns. It is for the packages of this module that make tables.
type Row struct {
	Message // its Value is empty if Shapes is not nil

	Shapes *shred.Shapes
	Index  int // of the row in Shapes

	from *Rows
}

// Row sets a Row to row i. It shares the memory of r.
func (r *Rows) Row(i int, to *Row) {
	*to = Row{Index: i, from: r}
	r.fill(i, &to.Message)
	if r.shapes != nil && r.shapes.Has(i) {
		to.Shapes = r.shapes
	}
}

// Block returns the rows of which r is number Index.
func (r *Row) Block() *Rows { return r.from }

// Shapes returns those of the values that lie in columns. It is nil unless the rows were read as Typed, and have such values.
func (r *Rows) Shapes() *shred.Shapes { return r.shapes }

// Picked returns the numbers of the rows for which a block of File.GatherBlocks was read. The caller may change them.
func (r *Rows) Picked() []int { return r.picked }

// Keys returns the column of the keys.
func (r *Rows) Keys() *array.Binary { return r.key }

// Bytes is about Message.Bytes of the row with its value.
func (r *Row) Bytes() int64 {
	if r.Shapes == nil {
		return r.Message.Bytes()
	}
	return r.Message.Bytes() + int64(r.Shapes.Bytes/r.from.Len())
}

// Rebuilt returns the message with its value, which may lie in room. The error is a CorruptError.
func (r *Row) Rebuilt(room *[]byte) (m Message, err error) {
	m = r.Message
	if r.Shapes == nil {
		return m, nil
	}
	if *room, err = r.Shapes.Append((*room)[:0], r.Index, r.Shapes.Bytes); err != nil {
		return m, r.Corrupt()
	}
	m.Value = *room
	return m, nil
}

// Corrupt returns the error for a row whose columns do not fit its shape.
func (r *Row) Corrupt() error {
	return &CorruptError{Object: r.from.object, Batch: -1, Err: fmt.Errorf("the row at %s does not fit its shape", r.Position)}
}
