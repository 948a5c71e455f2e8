package output

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TableFields are the fields that a table of messages shows by default.
func TableFields() []ndjson.Field {
	return []ndjson.Field{ndjson.ID, ndjson.PublishTime, ndjson.Key, ndjson.Value}
}

// NewMessageTable makes a table with a column for each field.
func NewMessageTable(w io.Writer, fields []ndjson.Field) *Table {
	var names []string
	for _, f := range fields {
		names = append(names, string(f))
	}
	t := NewTable(w, names...)
	t.most = cmp.Or(t.window, 80)
	return t
}

// Cells returns the cells of a message in such a table. A field that the message does not have
// is empty.
func Cells(m *segments.Message, fields []ndjson.Field) []any {
	var cells []any
	for _, f := range fields {
		cells = append(cells, cell(m, f))
	}
	return cells
}

// Message prints a message as a list of its fields, with the whole value. Fields that it does not
// have are left out.
func (l *List) Message(m *segments.Message, fields []ndjson.Field) error {
	for _, f := range fields {
		if value := cell(m, f); value != "" && (value != "(null)" || f == ndjson.Value) {
			l.Add(string(f), value)
		}
	}
	return l.Close()
}

func cell(m *segments.Message, f ndjson.Field) string {
	switch f {
	case ndjson.ID:
		return m.Position.String()
	case ndjson.BatchSize:
		if m.Position.Batch < 0 {
			return ""
		}
		return strconv.Itoa(int(m.BatchSize))
	case ndjson.Key:
		return Cell(m.Key)
	case ndjson.Value:
		return Cell(m.Value)
	case ndjson.PublishTime:
		return m.PublishTime.String()
	case ndjson.EventTime:
		return orEmpty(m.Event())
	case ndjson.Producer:
		return orEmpty(m.Producer)
	case ndjson.Sequence:
		return orEmpty(m.Sequence)
	case ndjson.Epoch:
		return orEmpty(m.Epoch)
	case ndjson.Txn:
		return orEmpty(m.Txn)
	case ndjson.OrderingKey:
		return Cell(m.OrderingKey)
	case ndjson.Properties:
		var texts []string
		for _, p := range m.Properties {
			texts = append(texts, p.Key+"="+Cell(p.Value))
		}
		return strings.Join(texts, " ")
	}
	panic("no cell for field " + f)
}

func orEmpty[T any](v segments.Null[T]) string {
	if !v.Valid {
		return ""
	}
	return fmt.Sprint(v.V)
}

// Line writes a message as a line of JSON.
func (w *Writer) Line(m *segments.Message, fields []ndjson.Field) error {
	w.line = append(ndjson.Append(w.line[:0], m, fields), '\n')
	return w.writeJSON(w.line)
}

// DeletedKey writes a line of JSON for a key that was deleted.
func (w *Writer) DeletedKey(key []byte) error {
	w.line = ndjson.Append(w.line[:0], &segments.Message{Key: key}, []ndjson.Field{ndjson.Key})
	w.line = append(bytes.TrimSuffix(w.line, []byte("}")), ",\"deleted\":true}\n"...)
	return w.writeJSON(w.line)
}
