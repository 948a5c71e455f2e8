package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// Text arrives in the encoding of the database. Columns that are not stored are not converted.

// decode converts some fields of a row to UTF-8, and sets r.bad if one of them was omitted or cannot be converted. The latter is
// left in hexadecimal for the rejects.
func (r *importer) decode(ctx context.Context, fields []field, row []pgoutput.Value) error {
	if len(row) == 0 {
		return nil
	}
	r.checkOmitted(fields, row)
	if r.feed.decoder == nil {
		return nil
	}
	for _, f := range fields {
		value := &row[f.at]
		text, err := r.feed.decoder.Decode(ctx, value.Text)
		if errors.Is(err, server.ErrEncoding) {
			if r.bad == nil {
				r.bad = r.badColumn(f.name, err)
			}
			text = fmt.Appendf(nil, `\x%x`, value.Text)
		} else if err != nil {
			return err
		}
		value.Text = text
	}
	return nil
}

// decodeChange completes the new row of a change from its old row, and converts both. Only the new row can make it a bad record, so that
// the update which corrects a value is none.
func (r *importer) decodeChange(ctx context.Context, c *change) error {
	r.bad = nil
	if c.Kind == pgoutput.Truncate {
		return nil
	}
	c.fillFromOld()
	if err := r.decode(ctx, c.layout.fields, c.Old); err != nil {
		return err
	}
	r.bad = nil
	return r.decode(ctx, c.layout.fields, c.New)
}

// decodeNames converts the names of the columns of a Relation message.
func decodeNames(ctx context.Context, d *server.Decoder, m *pgoutput.Message) error {
	for i, c := range m.Columns {
		name, err := d.Decode(ctx, []byte(c.Name))
		if errors.Is(err, server.ErrEncoding) { // the column has another name by now, or the catalog could not have been read
			name = fmt.Appendf(nil, `\x%x`, c.Name)
		} else if err != nil {
			return err
		}
		m.Columns[i].Name = string(name)
	}
	return nil
}
