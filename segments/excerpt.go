package segments

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Projection says which parts of its rows File.Project must read. It may read more. Like Row, it is for the packages of this
// module; programs use package scan.
type Projection struct {
	// Headers reports whether the headers of a block are needed. nil means never.
	Headers func(Block) bool

	// Keys and Properties add these to the headers, and ask for the headers of all blocks.
	Keys, Properties bool

	// Member reports whether a member of the values is needed. If it is nil, no value is.
	Member func(name string) bool

	// TakesLeaves reports whether the caller can use these columns of a block without their JSON. Only their types are known
	// at that time. nil means never.
	TakesLeaves func([]Leaves) bool

	// SkipsLeaves reports whether the type of such a column tells the caller all that it needs, so that the column
	// is not read. nil means never.
	SkipsLeaves func(Leaves) bool
}

// Columns returns what a projection needs of a segment whose columns cannot be read one by one.
func (p Projection) Columns() Columns {
	if p.Member == nil && !p.Properties {
		return Headers
	}
	return Typed
}

// Leaves is a column with values of one member of the outermost objects. A member has one for each kind of its values.
type Leaves struct {
	Member string
	*shred.Array
}

// Excerpt is the part of a block that a Projection has asked for. The needed members of a row are in its Value if it HasValue,
// and else in Leaves.
type Excerpt struct {
	First   uint32 // number of its first row in the segment
	Len     int
	Headers *Rows // nil if they were not read. Keys that were not read are nil
	Leaves  []Leaves

	object string
	whole  *array.Binary // nil if no row has a whole value
	shapes *shred.Shapes // nil if Leaves has the members
}

// Excerpt returns the rows as an Excerpt without Leaves.
func (r *Rows) Excerpt() *Excerpt {
	return &Excerpt{First: r.first, Len: r.Len(), Headers: r, object: r.object, whole: r.value, shapes: r.shapes}
}

// HasValues reports whether HasValue can be true for a row.
func (e *Excerpt) HasValues() bool { return e.whole != nil || e.shapes != nil }

// HasValue reports whether Value returns something for a row.
func (e *Excerpt) HasValue(row int) bool {
	return e.whole != nil && e.whole.IsValid(row) || e.isShredded(row)
}

func (e *Excerpt) isShredded(row int) bool { return e.shapes != nil && e.shapes.Has(row) }

// Value returns the value of a row, or nil. It has the names of all members, but those that were not asked for may have
// nulls in place of their leaves. It may lie in room. The error is a CorruptError.
func (e *Excerpt) Value(row int, room *[]byte) (value []byte, err error) {
	if !e.HasValue(row) {
		return nil, nil
	}
	if !e.isShredded(row) {
		return bytesAt(e.whole, row), nil
	}
	*room, err = e.shapes.Append((*room)[:0], row, len("null")*e.shapes.Bytes)
	if err != nil {
		return nil, e.Corrupt(row)
	}
	return *room, nil
}

// Shapes returns those of the values that lie in columns, or nil if they were not read. Like Projection, it is for the packages of this module.
func (e *Excerpt) Shapes() *shred.Shapes { return e.shapes }

// Corrupt returns the error for a row whose columns have something that no writer stores.
func (e *Excerpt) Corrupt(row int) error {
	return &CorruptError{Object: e.object, Batch: -1, Err: fmt.Errorf("row %d has a damaged value", int(e.First)+row)}
}
