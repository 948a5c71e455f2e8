package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A row is a bad record if one of its texts cannot be converted, or if it cannot fit into the memory. It stops its own topic, or goes
// to the rejects, which leaves the topic in doubt. Columns that are not stored do not count.

func (r *importer) badColumn(name string, err error) *format.Error {
	return &format.Error{Place: fmt.Sprintf("column %q of %s", name, r.definition.Name), Err: err, IsRecord: true}
}

// checkOmitted sets r.bad if the connection has omitted one of some fields of a row.
func (r *importer) checkOmitted(fields []field, row []pgoutput.Value) {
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
		r.bad = r.badColumn(column, limits.NeedsMemory{What: limits.Record, Bytes: size + omitted, Limit: r.memory})
	}
}

// whyBad returns why r.value cannot be added under r.key, or nil.
func (r *importer) whyBad() *format.Error {
	m := r.messageOf(r.key, r.value)
	if err := appender.CheckMessage(r.memory, &m); err != nil {
		return &format.Error{Place: "a row of " + r.definition.Name, Err: err, IsRecord: true}
	}
	return r.bad
}

// addRow adds r.value under r.key, or refuses it if it is bad. omission may be nil.
func (r *importer) addRow(ctx context.Context, omission *format.Omission) error {
	bad := r.whyBad()
	if bad == nil {
		return r.add(ctx, r.key, r.value, omission)
	}
	if !r.run.KeepsRejects() {
		bad = &format.Error{Place: bad.Place, Err: r.withRemedy(bad.Err), IsRecord: true}
	}
	rejected := format.Record{Line: r.line, Messages: []segments.Message{{BatchSize: 1, Key: r.key, Value: r.value, PublishTime: format.Untimed}}}
	return appender.Refuse(ctx, r.run, &rejected, bad)
}

// withRemedy adds the key of a bad row to its error, and what to do in the database. The hints of the programs name rejects.
func (r *importer) withRemedy(cause error) error {
	correct := "; correct the row"
	if errors.As(cause, new(limits.NeedsMemory)) {
		correct = ". Without more memory, delete or shrink the row"
	}
	err := fmt.Errorf("in the row with the key %.100q, %w", r.key, cause)
	switch {
	case r.IsGone():
		return fmt.Errorf("%w; add the topic to exclude, or set such rows aside with rejects", err)
	case r.state.cursor == nil, r.feed.method == bySelect: // the next cycle reads the row as it is then
		return fmt.Errorf("%w%s", err, correct)
	case r.state.keepsAll, r.checkResync(r.run.Version(), r.drop) != nil: // the slot keeps the change, and no resync can pass it
		return fmt.Errorf("%w; to go on without this change, set such rows aside with rejects", err)
	}
	return fmt.Errorf("%w%s and run %w", err, correct, commandline.Resync(r.Topic))
}
