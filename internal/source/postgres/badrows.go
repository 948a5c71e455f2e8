package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// A row is a bad record if one of its texts cannot be converted, or if it cannot fit into the memory. It stops its own topic, or goes
// to the rejects, which leaves the topic in doubt. Columns that are not stored do not count.

func (r *copier) badColumn(name string, err error) *format.Error {
	return &format.Error{Place: fmt.Sprintf("column %q of %s", name, r.table.Name), Err: err, IsRecord: true}
}

// checkOmitted sets r.bad if the connection has omitted one of some fields of a row.
func (r *copier) checkOmitted(fields []field, row []pgoutput.Value) {
	var size, omitted int64
	var column string
	for i := range fields {
		text := row[fields[i].at].Text
		size += int64(len(text))
		if n := server.OmittedBytes(text); n > 0 {
			omitted, column = omitted+n, fields[i].name
		}
	}
	if omitted > 0 {
		r.bad = r.badColumn(column, limits.NeedsMemory{What: limits.Record, Bytes: size + omitted, Limit: r.Memory})
	}
}

// Text arrives in the encoding of the database. Columns that are not stored are not converted.

// decode converts some fields of a row to UTF-8, and sets r.bad if one of them was omitted or cannot be converted. The latter is
// left in hexadecimal for the rejects.
func (r *copier) decode(ctx context.Context, fields []field, row []pgoutput.Value) error {
	if len(row) == 0 {
		return nil
	}
	r.checkOmitted(fields, row)
	if r.decoder == nil {
		return nil
	}
	for _, f := range fields {
		value := &row[f.at]
		text, err := r.decoder.Decode(ctx, value.Text)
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

// whyRowIsBad returns why r.value cannot be added under r.key, or nil.
func (r *copier) whyRowIsBad() *format.Error {
	return cmp.Or(r.WhyBad(r.key, r.value), r.bad)
}

// addRow adds r.value under r.key, or refuses it if it is bad. omission may be nil.
func (r *copier) addRow(ctx context.Context, omission *format.Omission) error {
	bad := r.whyRowIsBad()
	if bad == nil {
		return r.Add(ctx, r.key, r.value, omission)
	}
	return r.Refuse(ctx, r.key, r.value, bad)
}
