package format

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// twins is for topics that keep the members that a value lacks. A column of bytes is photo in one row and
// photo_base64 in the next, so each row must have the other name as null, or the old bytes would stay.
type twins struct {
	other   map[string][]byte // of each name; both are JSON
	scanner jsonscan.Scanner
	row     []byte
}

// twinsOf returns nil for rows without bytes.
func twinsOf(row *declared.Type) *twins {
	if row == nil {
		return nil
	}
	t, isColumn := &twins{other: make(map[string][]byte)}, make(map[string]bool)
	for _, f := range row.Fields {
		isColumn[f.Name] = true
	}
	for _, f := range row.Fields {
		if f.Type.Kind == declared.Binary && !isColumn[f.Name+jsonvalue.BinarySuffix] {
			plain, encoded := jsonvalue.AppendText(nil, f.Name), jsonvalue.AppendText(nil, f.Name+jsonvalue.BinarySuffix)
			t.other[string(plain)], t.other[string(encoded)] = encoded, plain
		}
	}
	if len(t.other) == 0 {
		return nil
	}
	return t
}

// complete returns a row with the other names. It is valid until the next call.
func (t *twins) complete(row []byte) []byte {
	open, isObject := bytes.CutSuffix(row, []byte("}"))
	if _, err := t.scanner.Value(row); err != nil || !isObject {
		return row
	}
	t.row = append(t.row[:0], open...)
	for _, m := range t.scanner.Members {
		if other := t.other[string(row[m.NameFrom:m.NameTo])]; other != nil {
			t.row = append(append(append(t.row, ','), other...), ":null"...)
		}
	}
	t.row = append(t.row, '}')
	return t.row
}
