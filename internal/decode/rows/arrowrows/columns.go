package arrowrows

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Columns implements rows.ColumnChunk.
func (c *chunk) Columns(b rows.Batching) (columns *rows.Columns) {
	if !fitsColumns(c.fields) {
		return nil
	}
	var t shred.Table
	defer func() {
		if recover() != nil { // Next finds the row, and says what is wrong
			columns = nil
		}
	}()
	c.addMembers(&t, c.fields, func(i int) arrow.Array { return c.columns[i] }, nil, int(b.MostBytes))
	values := t.Finish(b.MaxColumns())
	if values == nil {
		return nil
	}
	return &rows.Columns{Values: values, Lines: rows.LinesFrom(c.read+1, values.Rows), MaxValueBytes: c.maxBytes}
}

// fitsColumns reports false if a value decides which columns there are, as that of a map or of a column of JSON does.
func fitsColumns(fields []field) bool {
	return !slices.ContainsFunc(fields, func(f field) bool {
		return f.Kind == declared.Map || f.Kind == declared.Any && f.isBytes || !fitsColumns(f.members)
	})
}

// addMembers adds the members of objects, which are null in the hidden rows of the chunk. It returns how many bytes are left for texts.
// It panics for a struct that lies behind another array.
func (c *chunk) addMembers(t *shred.Table, fields []field, column func(int) arrow.Array, hidden []int, left int) int {
	for i := range fields {
		f := &fields[i]
		if len(f.members) == 0 {
			m := t.AddMember(f.label)
			c.addColumn(m, f, column(i), hidden, left)
			left -= m.Bytes()
			continue
		}
		objects, nulls := column(i).(*array.Struct), slices.Clone(hidden)
		for row := c.first; row < c.end; row++ {
			if objects.IsNull(row) {
				nulls = append(nulls, row-c.first)
			}
		}
		slices.Sort(nulls)
		nulls = slices.Compact(nulls)
		t.BeginObject(f.label, nulls)
		left = c.addMembers(t, f.members, objects.Field, nulls, left)
		t.EndObject()
	}
	return left
}

// addColumn adds the rows of the chunk. It panics with errTooLong if their texts have more than so many bytes.
func (c *chunk) addColumn(m *shred.Member, f *field, a arrow.Array, hidden []int, most int) {
	if integers, ok := a.(*array.Int64); ok && a.NullN() == 0 && len(hidden) == 0 {
		m.AddDecimals(integers.Values()[c.first:c.end], 0)
		return
	}
	var json []byte
	for row := c.first; row < c.end; row++ {
		if len(hidden) > 0 && hidden[0] == row-c.first {
			hidden = hidden[1:]
			m.AddNull()
			continue
		}
		v := resolve(a, row, most)
		switch a := v.array.(type) {
		case nil:
			m.AddNull()
		case *array.Int32:
			m.AddDecimal(int64(a.Value(v.i)), 0)
		case *array.Int64:
			m.AddDecimal(a.Value(v.i), 0)
		case *array.Float64:
			m.AddDouble(a.Value(v.i))
		case *array.Date32:
			m.AddDate(int32(a.Value(v.i)))
		case *array.Timestamp:
			m.AddTimestamp(a.Value(v.i).ToTime(a.DataType().(*arrow.TimestampType).Unit), f.Kind == declared.Timestamp)
		default:
			if f.isBytes {
				most -= len(v.bytes())
				if most < 0 {
					panic(errTooLong)
				}
				m.AddBytes(v.bytes())
				continue
			}
			json = f.append(json[:0], v)
			most -= len(json)
			m.AddJSON(json)
		}
	}
}
