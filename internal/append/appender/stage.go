package appender

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Stage does all that depends on what records mean, and on the rows that the topic has: it completes change events, for example.
// Package change implements it.
type Stage interface {
	// Begin starts the work on an empty segment. before is that on the previous segment, whose commit may be under way. It is nil
	// if run.Version() has all earlier rows.
	Begin(run *Appender, before Draft) Draft
}

// Draft is the work of a Stage on one segment. After a conflict, the rows are added again as they came, to a new Draft.
type Draft interface {
	// Filter may remove messages from a new record with Record.IsChange, before they get their positions.
	Filter(ctx context.Context, rec *Record) error

	// Truncate calls remove for each key that a record with Record.Truncates deletes, of those in only unless that is nil. All
	// earlier records are committed. An error of Record.Truncates comes before the first call, as a *RefusedKeyError.
	Truncate(ctx context.Context, rec *Record, only KeyList, remove func(key []byte, index, count int32) error) error

	// Note is told of each record that has added rows, and of their entry.
	Note(rec *Record, at segments.Position)

	// CompleteEmpty is Complete for a segment without rows. It reports whether it has added to the edit, which must then be committed.
	CompleteEmpty(base *manifest.Manifest, edit *manifest.Append) bool

	// MayGrow reports whether the rows so far can be stored before Complete, while the segment takes more.
	MayGrow() bool

	// Complete is called once the segment is sealed, on another goroutine. It may add to the edit. To store other rows, it calls add for
	// all of them, in order and within their entries, and reports that. A manifest.ErrConflict makes the run try again.
	Complete(ctx context.Context, rows Rows, edit *manifest.Append, add func(*segments.Message) error) (isRewritten bool, _ error)
}

// RefusedKeyError is an error of Record.Truncates. It makes the record a bad one.
type RefusedKeyError struct{ Err error }

func (e *RefusedKeyError) Error() string { return e.Err.Error() }

// Rows are those of a sealed segment, in memory.
type Rows struct {
	Base   *manifest.Manifest // the version that they follow
	Covers segments.Range

	HasUndecided bool // what the function of that name says after the last of them

	parts   []part
	origins []origin
}

// Row is a row of a segment, with what its record has said of it.
type Row struct {
	segments.Message

	Event    record.EventKind
	Timing   record.Timing
	IsChange bool
	Omission *record.Omission // nil if the row has all its columns

	// HasOwnEntry says that the appender has chosen the position, so that another message can be put into the same entry.
	HasOwnEntry bool
}

// All yields the rows in order. Each is valid until the next one, and may be changed.
func (r Rows) All(ctx context.Context, cols segments.Columns) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		origins := originsOfRows{left: r.origins}
		var row Row
		for m, err := range messagesOf(ctx, r.parts, cols) {
			if err != nil {
				yield(nil, err)
				return
			}
			from := origins.next()
			row.Message, row.Omission = m, from.omissionOf(&m)
			row.Event, row.Timing, row.IsChange = from.event, from.timing, from.isChange
			row.HasOwnEntry = !from.hasID && !from.isBatch
			if !yield(&row, nil) {
				return
			}
		}
	}
}

// Files returns the files that have the rows, in order.
func (r Rows) Files(ctx context.Context) (files []*segments.File, _ error) {
	for _, p := range r.parts {
		file, err := p.open(ctx)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// omissionOf returns what a row of the record lacks, or nil.
func (o *origin) omissionOf(m *segments.Message) *record.Omission {
	if o.omissions == nil || m.Kind != segments.KindMessage || m.Key == nil {
		return nil
	}
	for i := range *o.omissions {
		if omission := &(*o.omissions)[i]; !o.isBatch || omission.Batch == m.Position.Batch {
			return omission
		}
	}
	return nil
}
