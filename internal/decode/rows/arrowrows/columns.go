package arrowrows

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/shred"
)

// Columns implements rows.ColumnChunk for a table without nested columns, whose members would get columns of their own.
func (c *chunk) Columns(b rows.Batching) (columns *rows.Columns) {
	for _, f := range c.fields {
		if f.Kind == declared.Struct || f.Kind == declared.Map || f.Kind == declared.Any && f.isBytes {
			return nil
		}
	}
	var t shred.Table
	defer func() {
		if recover() != nil { // Next finds the row, and says what is wrong
			columns = nil
		}
	}()
	left := int(b.MostBytes)
	for i := range c.fields {
		m := t.AddMember(c.fields[i].label)
		c.addColumn(m, &c.fields[i], c.columns[i], left)
		left -= m.Bytes()
	}
	values := t.Finish(b.MaxColumns())
	if values == nil {
		return nil
	}
	return &rows.Columns{Values: values, FirstLine: c.read + 1, MaxValueBytes: c.maxBytes}
}

// addColumn adds the rows of the chunk. It panics with errTooLong if their texts have more than so many bytes.
func (c *chunk) addColumn(m *shred.Member, f *field, a arrow.Array, most int) {
	if integers, ok := a.(*array.Int64); ok && a.NullN() == 0 {
		m.AddDecimals(integers.Values()[c.first:c.end], 0)
		return
	}
	var json []byte
	for row := c.first; row < c.end; row++ {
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
