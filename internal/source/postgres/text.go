package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/segments"

	"github.com/ledgerfold/ledgerfold/internal/util/commandline"
)

// Text arrives in the encoding of the database. A row with a value that cannot be converted is a bad record: it stops its own topic,
// or goes to the rejects with that value in hexadecimal. Columns that are not stored are not converted either.

// badText is the first value of a row that cannot be converted.
type badText struct {
	column string
	err    error
}

// decode converts some fields of a row to UTF-8, and sets r.badText if one of them cannot be.
func (r *importer) decode(ctx context.Context, fields []field, row []pgoutput.Value) error {
	if r.feed.decoder == nil || len(row) == 0 {
		return nil
	}
	for _, f := range fields {
		value := &row[f.at]
		text, err := r.feed.decoder.Decode(ctx, value.Text)
		if errors.Is(err, server.ErrEncoding) {
			if r.badText == nil {
				r.badText = &badText{f.name, err}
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
	r.badText = nil
	if c.Kind == pgoutput.Truncate {
		return nil
	}
	c.fillFromOld()
	if err := r.decode(ctx, c.layout.fields, c.Old); err != nil {
		return err
	}
	r.badText = nil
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

// addRow adds r.value under r.key, or refuses it if it has a bad text. omission may be nil.
func (r *importer) addRow(ctx context.Context, omission *format.Omission) error {
	if r.badText == nil {
		return r.add(ctx, r.key, r.value, omission)
	}
	cause := r.badText.err
	if !r.run.KeepsRejects() {
		remedy := fmt.Errorf("correct the row and run %w", commandline.Resync(r.Topic))
		if r.IsGone() {
			remedy = errors.New("add the topic to exclude")
		} else if r.state.cursor == nil {
			remedy = errors.New("correct the row")
		}
		cause = fmt.Errorf("in the row with the key %.100q, %w; %w, or set such rows aside with rejects", r.key, cause, remedy)
	}
	rejected := format.Record{Line: r.line, Messages: []segments.Message{{BatchSize: 1, Key: r.key, Value: r.value, PublishTime: format.Untimed}}}
	place := fmt.Sprintf("column %q of %s", r.badText.column, r.definition.Name)
	return appender.Refuse(ctx, r.run, &rejected, &format.Error{Place: place, Err: cause, IsRecord: true})
}
