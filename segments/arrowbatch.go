package segments

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// NextBatch is Next for a table of any columns: it returns all columns of the next record batch that has rows.
// The batch stays valid, and needs no Release. A reader is read with only one of the two methods.
func (r *ArrowReader) NextBatch() (arrow.RecordBatch, error) {
	r.wantsAll = true
	rows, err := r.Next()
	if err != nil {
		return nil, err
	}
	return rows.all, nil
}

// Ignored returns the names of the columns that Next passes over, after its first call.
func (r *ArrowReader) Ignored() (names []string) {
	for i, c := range r.schema {
		if !slices.Contains(r.wanted[:], i) {
			names = append(names, c.Name)
		}
	}
	return names
}

// findAll prepares to read all columns.
func (r *ArrowReader) findAll() error {
	if !slices.ContainsFunc(r.schema, func(c column) bool { return c.Type.ID() != arrow.NULL }) {
		return errors.New("it has no column with values") // a few bytes could stand for any number of rows
	}
	for i := range r.schema {
		if err := r.findDictionaries(&r.schema[i]); err != nil {
			return err
		}
	}
	return nil
}

// readAll makes the arrays of all columns, in memory of their own.
func (r *ArrowReader) readAll(l *loader, rows int64) (_ *ArrowRows, err error) {
	l.allocate, l.left, l.dictionaries = newBytes, r.max, r.dictionaries
	fields, columns := make([]arrow.Field, len(r.schema)), make([]arrow.Array, len(r.schema))
	for i := range r.schema {
		if columns[i], err = l.column(&r.schema[i]); err != nil {
			return nil, err
		}
		if fields[i] = r.schema[i].Field; int64(columns[i].Len()) != rows {
			return nil, &columnError{fields[i].Name, fmt.Errorf("it has %d values, want %d", columns[i].Len(), rows)}
		}
	}
	return &ArrowRows{len: int(rows), all: array.NewRecordBatch(arrow.NewSchema(fields, nil), columns, rows)}, nil
}

// findValues prepares to read a segment with LayoutColumns.
func (r *ArrowReader) findValues(all []column) (err error) {
	if r.values, err = newValueSchema(all, r.dictionaries); err != nil {
		return err
	}
	for i := range r.values.fields {
		if err := r.findDictionaries(&r.values.fields[i]); err != nil {
			return err
		}
	}
	fields := Schema(All).Fields()
	if r.values.hasNanos {
		fields = fieldsWithNanos()
	}
	return r.findColumns(fields, nil)
}

// readShredded reads a record batch of such a segment into memory of its own.
func (r *ArrowReader) readShredded(m message) (*ArrowRows, error) {
	body, err := r.readWhole(m, m.header, 1, r.dictionaryBytes(), func(l *loader) {
		for len(l.buffers) > 0 {
			l.next(true)
		}
	})
	if err != nil {
		return nil, err
	}
	d := decoding{cols: All, maxBytes: r.max, allocate: newBytes, lacksNanos: !r.values.hasNanos, values: r.values, maxValueBytes: r.max}
	decoded, err := d.rows(m, body)
	if err != nil {
		return nil, err
	}
	rows := &ArrowRows{object: r.object, batch: r.batch, len: decoded.Len(), maxBytes: r.max}
	copy(rows.columns[:], decoded.batch.Columns())
	if r.values.hasNanos {
		rows.columns[columnNanos] = nanosArray(arrow.GetBytes(decoded.nanos))
	}
	n := len(r.schema)
	rows.all = array.NewRecordBatch(arrow.NewSchema(fieldsWithNanos()[:n], nil), rows.columns[:n], int64(rows.len))
	r.batch++
	return rows, nil
}
