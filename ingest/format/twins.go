package format

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// twins is for topics that keep the members that a value lacks. A column of bytes is photo in one row and
// photo_base64 in the next, so each row must have the other name as null, or the old bytes would stay.
type twins struct {
	other   map[string]string // of each name; both are JSON
	wanted  map[string]bool   // the other names of the members of a row
	scanner jsonscan.Scanner
	row     []byte
}

// twinsOf returns nil if neither the type of the rows, which can be nil, nor earlier inputs have columns of bytes.
func twinsOf(row *declared.Type, earlier []string) *twins {
	t := &twins{other: make(map[string]string), wanted: make(map[string]bool)}
	for _, name := range append(row.BinaryFields(jsonvalue.BinarySuffix), earlier...) {
		plain, encoded := jsonvalue.AppendText(nil, name), jsonvalue.AppendText(nil, name+jsonvalue.BinarySuffix)
		t.other[string(plain)], t.other[string(encoded)] = string(encoded), string(plain)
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
	clear(t.wanted)
	for _, m := range t.scanner.Members {
		if other := t.other[string(row[m.NameFrom:m.NameTo])]; other != "" {
			t.wanted[other] = true
		}
	}
	for _, m := range t.scanner.Members {
		name := row[m.NameFrom:m.NameTo]
		if other := t.other[string(name)]; other != "" && !t.wanted[string(name)] { // else the row has both
			t.row = append(append(append(t.row, ','), other...), ":null"...)
		}
	}
	t.row = append(t.row, '}')
	return t.row
}

// step is complete for all rows of a draft. Unlike that, it is safe for concurrent use.
func (t *twins) step(d *mapping.Draft) record.Reason {
	own := twins{other: t.other, wanted: make(map[string]bool)}
	if !d.Edit(func(o *shred.Outline) ([]byte, bool) { return bytes.Clone(own.complete(o.JSON)), true }) {
		return record.NoColumns
	}
	return ""
}
