package columns

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// JSONWriter turns messages into rows whose cells are JSON. Times and dates are ISO 8601 strings, bytes are base64, and
// floats that are no numbers are "NaN", "Infinity" and "-Infinity".
//
// JSON does not need one type for a whole column, so a field that its column would change keeps the JSON that it has in the
// message: an object, list or number in an inferred column of strings, a time with nanoseconds, and a value that does not fit.
type JSONWriter struct {
	builder *Builder
	columns []int
	emit    func(cells [][]byte) error

	originals map[cell][]byte // of the rows in the builder
	splitter  splitter
	respelled map[int]string // the members of the last row that fill or clear the column of another spelling, by that column
}

type cell struct{ row, column int }

// jsonBatchBytes is how much a JSONWriter gathers before it emits rows.
const jsonBatchBytes = 256 << 10

// NewJSONWriter returns a writer for some columns of s.Arrow, given by their indexes. It calls emit for each row. A null is an
// empty cell, and the cells are valid until emit returns.
func NewJSONWriter(s Schema, columns []int, emit func(cells [][]byte) error) *JSONWriter {
	return &JSONWriter{builder: NewBuilder(s), columns: columns, emit: emit, originals: make(map[cell][]byte), respelled: make(map[int]string)}
}

// Write adds a row, which may wait for Flush. The memory of m stays the caller's. Errors are those of emit.
func (w *JSONWriter) Write(m *segments.Message) error {
	b := w.builder
	b.Add(m)
	w.findRespelled(b.schema.valueOf(m))
	w.eachField(b.schema.valueOf(m), func(column int, json []byte) {
		if c := b.schema.columns[column]; c.Type == String && !c.IsGiven && json[0] != '"' {
			w.keep(column, json)
		}
	})
	if len(b.rest) > 0 {
		w.eachField(b.rest, w.keep)
		w.keep(b.fields.FieldIndices(restColumn)[0], b.rest)
	}
	if m.EventNanos != 0 {
		w.keep(b.fields.FieldIndices(eventColumn)[0], jsonvalue.AppendText(nil, m.Event().V.String()))
	}
	if b.Bytes() < jsonBatchBytes {
		return nil
	}
	return w.Flush()
}

// findRespelled sets w.respelled for a value.
func (w *JSONWriter) findRespelled(value []byte) {
	schema, s := &w.builder.schema, &w.splitter
	clear(w.respelled)
	if len(w.builder.rest) == 0 { // so the row has no second spelling, and each member fits its column
		return
	}
	isFilled := make(map[int]bool)
	members, _ := s.split(value)
	for _, m := range members {
		name, isNull := s.unquote(s.json[m.NameFrom:m.NameTo]), m.Value(s.json)[0] == 'n'
		if own := schema.exact(name); own >= 0 {
			isFilled[own] = isFilled[own] || !isNull || schema.takesNewest(own)
			continue
		}
		i := schema.respelled(name)
		if i < 0 || isFilled[i] {
			continue
		}
		if schema.takesNewest(i) || (!isNull && schema.takesFirstSpelling(i, name)) {
			w.respelled[i], isFilled[i] = string(name), true
		}
	}
}

// columnOf returns the column that a member of the last row fills, or -1.
func (w *JSONWriter) columnOf(name []byte) int {
	for column, member := range w.respelled {
		if member == string(name) {
			return column
		}
	}
	column := w.builder.schema.exact(name)
	if _, isTaken := w.respelled[column]; isTaken {
		return -1
	}
	return column
}

// eachField calls do for the fields of a value that have a column, and are JSON other than null.
func (w *JSONWriter) eachField(value []byte, do func(column int, json []byte)) {
	s := &w.splitter
	visit := func(f field) {
		column := w.columnOf(f.name)
		if column >= 0 && !f.hasNoColumn && f.typ != None && f.json != nil {
			do(column, f.json)
		}
	}
	members, isScalar := s.split(value)
	if isScalar {
		visit(s.scalar(value))
	}
	for _, m := range members {
		var f field
		s.set(&f, s.unquote(s.json[m.NameFrom:m.NameTo]), m.Value(s.json))
		visit(f)
	}
}

// keep puts JSON into a cell of the last row, unless it is only almost JSON.
func (w *JSONWriter) keep(column int, json []byte) {
	if !slices.Contains(w.columns, column) {
		return
	}
	original := jsontext.Value(bytes.Clone(json))
	if original.Compact() == nil {
		w.originals[cell{w.builder.Len() - 1, column}] = original
	}
}

// Flush emits the rows that wait.
func (w *JSONWriter) Flush() error {
	defer clear(w.originals)
	batch := w.builder.Batch()
	cells := make([][]byte, len(w.columns))
	for row := range int(batch.NumRows()) {
		for i, column := range w.columns {
			cells[i] = append(cells[i][:0], w.originals[cell{row, column}]...)
			if len(cells[i]) == 0 {
				cells[i] = appendCell(cells[i], batch.Column(column), row)
			}
		}
		if err := w.emit(cells); err != nil {
			return err
		}
	}
	return nil
}

func appendCell(dst []byte, column arrow.Array, row int) []byte {
	if column.IsNull(row) {
		return dst
	}
	if numbers, ok := column.(*array.Int32); ok {
		return strconv.AppendInt(dst, int64(numbers.Value(row)), 10)
	}
	return appendJSON(dst, column, row)
}
