package snapshot

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

// scannedRow is a row of a scan whose texts are UTF-8. It converts only the values that are asked for. What its methods return is valid until
// the next call.
type scannedRow struct {
	id    uint64
	chunk *rowChunk
	index int // in the chunk

	layout            *Layout
	fields, keyFields []Field  // with the forms in which they are fetched
	values            [][]byte // as the server has sent them; only those that were converted
	texts             []pgoutput.Value
	room, json        []byte

	lastFound [][]byte // of each field, the last value for which has was true
}

func newScannedRow(l *Layout, fields []Field) *scannedRow {
	return &scannedRow{
		values: make([][]byte, len(fields)), layout: l, fields: fields, keyFields: l.keyAmong(fields),
		texts: make([]pgoutput.Value, len(fields)), lastFound: make([][]byte, len(fields)),
	}
}

// moveTo makes r a row of a parsed chunk.
func (r *scannedRow) moveTo(chunk *rowChunk, index int) {
	r.id = chunk.ids[index]
	r.chunk, r.index = chunk, index
}

// sent returns the value of the field with an index, as the server has sent it.
func (r *scannedRow) sent(at int) []byte {
	return r.chunk.data.Value(r.chunk.cells[r.index*(len(r.fields)+1)+at])
}

// convert sets the texts of some fields.
func (r *scannedRow) convert(fields []Field) error {
	for i := range fields {
		r.values[fields[i].At] = r.sent(fields[i].At)
	}
	return setTexts(r.texts, fields, r.values, &r.room)
}

func (r *scannedRow) key() ([]byte, error) {
	if err := r.convert(r.keyFields); err != nil {
		return nil, err
	}
	if isBinaryInteger(r.keyFields) && r.texts[r.keyFields[0].At].Text != nil {
		return r.texts[r.keyFields[0].At].Text, nil
	}
	r.json = r.layout.AppendKey(r.json[:0], r.texts)
	return r.json, nil
}

// isBinaryInteger reports whether a key is one integer in binary form. Its text is then the key of the row.
func isBinaryInteger(key []Field) bool {
	return len(key) == 1 && key[0].isBinary && key[0].Type.IsInteger()
}

func (r *scannedRow) value() ([]byte, error) {
	if err := r.convert(r.fields); err != nil {
		return nil, err
	}
	r.json = r.layout.AppendValue(r.json[:0], r.texts)
	return r.json, nil
}

// has reports whether the JSON of the field with an index is not null.
func (r *scannedRow) has(at int) (bool, error) {
	value := r.sent(at)
	if len(value) > 0 && bytes.Equal(value, r.lastFound[at]) { // most rows have the default of a new column
		return true, nil
	}
	if err := r.convert(r.fields[at : at+1]); err != nil {
		return false, err
	}
	r.json = r.fields[at].Type.AppendJSON(r.json[:0], r.texts[at].Text)
	if string(r.json) == "null" {
		return false, nil
	}
	r.lastFound[at] = append(r.lastFound[at][:0], value...)
	return true, nil
}
