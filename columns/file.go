package columns

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// File is a file of record batches. It is complete after Close.
type File interface {
	Write(arrow.RecordBatch) error
	Close() error
}

// NewArrowFile writes an Arrow IPC file to w.
func NewArrowFile(w io.Writer, schema *arrow.Schema) (File, error) {
	f, err := ipc.NewFileWriter(w, ipc.WithSchema(schema), ipc.WithAllocator(memory.NewGoAllocator()))
	if err != nil {
		return nil, fmt.Errorf("start Arrow file: %w", err)
	}
	return f, nil
}

// Writer writes messages to a file, as rows of a schema.
type Writer struct {
	*Builder
	file File
}

// NewWriter returns a Writer to a file that has the columns of s.Arrow.
func NewWriter(s Schema, file File) *Writer { return &Writer{NewBuilder(s), file} }

// batchBytes is the size from which on rows are written as a record batch.
const batchBytes = 4 << 20

// Write adds a row. The memory of m stays the caller's.
func (w *Writer) Write(m *segments.Message) error {
	w.Add(m)
	if w.Bytes() < batchBytes {
		return nil
	}
	return w.file.Write(w.Batch())
}

// Close writes what is left, and the end of the file.
func (w *Writer) Close() error {
	if w.Len() > 0 {
		if err := w.file.Write(w.Batch()); err != nil {
			return err
		}
	}
	return w.file.Close()
}

// TextFile is a File of which each row is written as texts.
type TextFile struct {
	Row func(texts [][]byte) error // nil is a null
}

// Write writes the rows of a batch.
func (f TextFile) Write(batch arrow.RecordBatch) error {
	for i := range int(batch.NumRows()) {
		if err := f.Row(textsOf(batch, i)); err != nil {
			return err
		}
	}
	return nil
}

// Close does nothing.
func (f TextFile) Close() error { return nil }

func textsOf(batch arrow.RecordBatch, row int) [][]byte {
	texts := make([][]byte, batch.NumCols())
	for i, column := range batch.Columns() {
		if column.IsValid(row) {
			texts[i] = textOf(column, row)
		}
	}
	return texts
}

func textOf(column arrow.Array, row int) []byte {
	switch column := column.(type) {
	case *array.Float32:
		return strconv.AppendFloat(nil, float64(column.Value(row)), 'g', -1, 32)
	case *array.Float64:
		return strconv.AppendFloat(nil, column.Value(row), 'g', -1, 64)
	case *array.Binary:
		return column.Value(row)
	case *array.Decimal128:
		return []byte(column.Value(row).ToString(column.DataType().(*arrow.Decimal128Type).Scale))
	case *array.Timestamp:
		text := timeText(column.Value(row))
		if column.DataType().(*arrow.TimestampType).TimeZone == "" {
			return bytes.TrimSuffix(text, []byte("Z"))
		}
		return text
	case *array.Struct, *array.List, *array.Map:
		return appendJSON(nil, column, row)
	}
	return []byte(column.ValueStr(row))
}

// appendJSON adds a value of a nested column. Bytes are base64.
func appendJSON(dst []byte, column arrow.Array, row int) []byte {
	if column.IsNull(row) {
		return append(dst, "null"...)
	}
	end := func(bracket byte) []byte { return append(bytes.TrimSuffix(dst, []byte(",")), bracket) }
	member := func(name string, values arrow.Array, row int) {
		dst = append(appendJSON(append(jsonvalue.AppendText(dst, name), ':'), values, row), ',')
	}
	switch column := column.(type) {
	case *array.Struct:
		dst = append(dst, '{')
		for i := range column.NumField() {
			member(column.DataType().(*arrow.StructType).Field(i).Name, column.Field(i), row)
		}
		return end('}')
	case *array.Map:
		dst = append(dst, '{')
		for i, to := column.ValueOffsets(row); i < to; i++ {
			member(string(textOf(column.Keys(), int(i))), column.Items(), int(i))
		}
		return end('}')
	case *array.List:
		dst = append(dst, '[')
		for i, to := column.ValueOffsets(row); i < to; i++ {
			dst = append(appendJSON(dst, column.ListValues(), int(i)), ',')
		}
		return end(']')
	case *array.Float32:
		return jsonvalue.AppendFloat(dst, float64(column.Value(row)), 32)
	case *array.Float64:
		return jsonvalue.AppendFloat(dst, column.Value(row), 64)
	case *array.Int64, *array.Boolean, *array.Decimal128:
		return append(dst, textOf(column, row)...)
	case *array.Binary:
		return jsonvalue.AppendText(dst, base64.StdEncoding.EncodeToString(column.Value(row)))
	}
	return jsonvalue.AppendText(dst, string(textOf(column, row)))
}

// timeText returns a time as segments.Millis has it, with three more digits if they are not zero.
func timeText(t arrow.Timestamp) []byte {
	millis := segments.MillisOf(time.UnixMicro(int64(t)))
	text := []byte(millis.String())
	if micros := int64(t) - int64(millis)*1000; micros != 0 {
		text = fmt.Appendf(text[:len(text)-1], "%03dZ", micros)
	}
	return text
}
