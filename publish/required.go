package publish

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/columns"
)

// checked is a file that refuses nulls where a user has forbidden them. Engines rely on that, and would
// give wrong answers.
type checked struct {
	columns.File
	columns  *arrow.Schema
	required [][]string // see Snapshot.Required
}

func (c checked) Write(batch arrow.RecordBatch) error {
	for _, path := range c.required {
		if i := c.columns.FieldIndices(path[0]); len(i) > 0 && hasNull(batch.Column(i[0]), c.columns.Field(i[0]).Type, path[1:], 0) {
			return fmt.Errorf("%w while its column %q is NOT NULL: a row of the topic has no value for it", ErrUnsupported, strings.Join(path, "."))
		}
	}
	return c.File.Write(batch)
}

// hasNull reports whether a part of an array has a null. t has the names of the table, and inherited is
// how many values of a are null because the struct around them is.
func hasNull(a arrow.Array, t arrow.DataType, path []string, inherited int) bool {
	if len(path) == 0 {
		return a.NullN() > inherited
	}
	switch t := t.(type) {
	case *arrow.StructType:
		i := slices.IndexFunc(t.Fields(), func(f arrow.Field) bool { return f.Name == path[0] })
		return i >= 0 && hasNull(a.(*array.Struct).Field(i), t.Field(i).Type, path[1:], a.NullN())
	case *arrow.MapType:
		return path[0] == "value" && hasNull(a.(*array.Map).Items(), t.ItemType(), path[1:], 0)
	case *arrow.ListType:
		return path[0] == "element" && hasNull(a.(*array.List).ListValues(), t.Elem(), path[1:], 0)
	}
	return false
}
