package postgres

import (
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

// scannedRow is a row of a scan whose texts are UTF-8. It converts only the values that are asked for. What its methods return is valid until
// the next call.
type scannedRow struct {
	id     uint64
	values [][]byte // as the server has sent them

	layout            *layout
	fields, keyFields []field // with the forms in which they are fetched
	texts             []pgoutput.Value
	room, json        []byte
}

func newScannedRow(l *layout, fields []field) *scannedRow {
	return &scannedRow{layout: l, fields: fields, keyFields: l.keyAmong(fields), texts: make([]pgoutput.Value, len(fields))}
}

func (r *scannedRow) key() ([]byte, error) {
	if err := setTexts(r.texts, r.keyFields, r.values, &r.room); err != nil {
		return nil, err
	}
	r.json = r.layout.appendKey(r.json[:0], r.texts)
	return r.json, nil
}

func (r *scannedRow) value() ([]byte, error) {
	if err := setTexts(r.texts, r.fields, r.values, &r.room); err != nil {
		return nil, err
	}
	r.json = r.layout.appendValue(r.json[:0], r.texts)
	return r.json, nil
}

// has reports whether the JSON of the field with an index is not null.
func (r *scannedRow) has(at int) (bool, error) {
	if err := setTexts(r.texts, r.fields[at:at+1], r.values, &r.room); err != nil {
		return false, err
	}
	r.json = r.fields[at].typ.AppendJSON(r.json[:0], r.texts[at].Text)
	return string(r.json) != "null", nil
}
