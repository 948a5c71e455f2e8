package output

import (
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Raw writes a value and a newline. A null is an empty line. Only on a terminal the value is escaped.
func (w *Writer) Raw(value []byte) error {
	if w.terminal {
		value = []byte(Escape(string(value)))
	}
	w.line = append(append(w.line[:0], value...), '\n')
	_, err := w.Write(w.line)
	return err
}

// Object writes a line of JSON with a member for each name. The cells are JSON, or empty for null.
func (w *Writer) Object(names []string, cells [][]byte) error {
	line := append(w.line[:0], '{')
	for i, cell := range cells {
		if i > 0 {
			line = append(line, ',')
		}
		line = append(jsonvalue.AppendText(line, names[i]), ':')
		line = append(line, cell...)
		if len(cell) == 0 {
			line = append(line, "null"...)
		}
	}
	w.line = append(line, '}', '\n')
	return w.writeJSON(w.line)
}

// JSONCell returns a cell of Object as a table shows it: a null is empty, and a string is as Cell has it.
func JSONCell(json []byte) string {
	if len(json) == 0 || json[0] != '"' {
		return string(json)
	}
	text, err := jsontext.AppendUnquote([]byte{}, json)
	if err != nil {
		return string(json)
	}
	return Cell(text)
}
