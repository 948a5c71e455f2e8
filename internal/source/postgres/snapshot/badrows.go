package snapshot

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

func (r *Copier) badColumn(name string, err error) *format.Error {
	return &format.Error{Place: fmt.Sprintf("column %q of %s", name, r.Table.Name), Err: err, IsRecord: true}
}

// checkOmitted sets r.bad if the connection has omitted one of some fields of a row.
func (r *Copier) checkOmitted(fields []Field, row []pgoutput.Value) {
	var size, omitted int64
	var column string
	for i := range fields {
		text := row[fields[i].At].Text
		size += int64(len(text))
		if n := server.OmittedBytes(text); n > 0 {
			omitted, column = omitted+n, fields[i].Name
		}
	}
	if omitted > 0 {
		r.Bad = r.badColumn(column, limits.NeedsMemory{What: limits.Record, Bytes: size + omitted, Limit: r.Memory})
	}
}

// Text arrives in the encoding of the database. Columns that are not stored are not converted.

// Decode converts some fields of a row to UTF-8, and sets r.bad if one of them was omitted or cannot be converted. The latter is
// left in hexadecimal for the rejects.
func (r *Copier) Decode(ctx context.Context, fields []Field, row []pgoutput.Value) error {
	if len(row) == 0 {
		return nil
	}
	r.checkOmitted(fields, row)
	if r.Decoder == nil {
		return nil
	}
	for _, f := range fields {
		value := &row[f.At]
		text, err := r.Decoder.Decode(ctx, value.Text)
		if errors.Is(err, server.ErrEncoding) {
			if r.Bad == nil {
				r.Bad = r.badColumn(f.Name, err)
			}
			text = fmt.Appendf(nil, `\x%x`, value.Text)
		} else if err != nil {
			return err
		}
		value.Text = text
	}
	return nil
}

// WhyRowIsBad returns why r.value cannot be added under r.key, or nil.
func (r *Copier) WhyRowIsBad() *format.Error {
	return cmp.Or(r.WhyBad(r.Key, r.Value), r.Bad)
}

// AddRow adds r.value under r.key, or refuses it if it is bad. omission may be nil.
func (r *Copier) AddRow(ctx context.Context, omission *format.Omission) error {
	bad := r.WhyRowIsBad()
	if bad == nil {
		return r.Add(ctx, r.Key, r.Value, omission)
	}
	return r.Refuse(ctx, r.Key, r.Value, bad)
}
