package ingest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// differences are the messages that make a snapshot the state of one version of its topic.
type differences struct {
	*snapshot
	rule   fold.Rule
	renews segments.Millis // an unchanged value whose key had no message since is added again

	comparison *manifest.Comparison
	lineEnds   *manifest.Source // to be stored with the differences, or nil; see check

	live, same, deletes int64 // keys: with a value in the topic; that stay as they are; that the snapshot lacks
	updates             int64 // messages before these deletes
	wanted              int64 // keys of the inputs
	repeated, erased    int64 // keys: in several inputs; that come back after an erasure
	older               int64 // rows that would have lost by their event time

	isLastNew   bool // a row without a line end is not the one that the topic has
	isShortened bool // it is the beginning of that one
}

// find compares the rows with a version.
func (d *differences) find(ctx context.Context, version *manifest.Manifest) error {
	if err := d.join.ReadStored(d.Messages(ctx, version)); err != nil {
		return err
	}
	return d.join.Each(ctx, func(held, want *reconcile.State) error {
		if want.Key != nil {
			d.wanted++
		}
		if d.inputOf(want.FirstNumber) != d.inputOf(want.Number) {
			d.repeated++
		}
		if err := d.checkErased(ctx, version, held, want); err != nil {
			return err
		}
		return d.compare(held, want)
	})
}

// inputOf returns the index of the input that has a row.
func (s *snapshot) inputOf(row uint64) int {
	i, _ := slices.BinarySearch(s.ends, row+1)
	return i
}

// checkErased drops the row of a key that was erased after the export was first read. If the export is newer than
// the erasure, it counts the key as one that comes back.
func (d *differences) checkErased(ctx context.Context, version *manifest.Manifest, held, want *reconcile.State) error {
	if version.ErasedIn == 0 || !fold.HasValue(&want.Message) || fold.IsSameRow(&held.Message, &want.Message) {
		return nil
	}
	erasure, isErased, err := reconcile.Erasure(ctx, version, d.topic.Hasher(), want.Key)
	if !isErased {
		return err
	}
	wasReadBefore := d.comparison.Predates(erasure) || (d.FirstRead.Valid && erasure.Has(d.FirstRead.V))
	if wasReadBefore {
		want.Reset()
	} else if !fold.HasValue(&held.Message) {
		d.erased++
	}
	return nil
}

// compare adds the differences of one key.
func (d *differences) compare(topic, input *reconcile.State) error {
	held, want := &topic.Message, &input.Message
	if fold.HasValue(held) {
		d.live++
	}
	if want.Key != nil && d.unended[input.Number] && !fold.IsSameRow(held, want) {
		d.isLastNew = true
		d.isShortened = d.isShortened || bytes.HasPrefix(held.Value, bytes.TrimSuffix(bytes.TrimRight(want.Value, `"}`), []byte("null")))
	}
	later := 0
	if d.rule.ByEvent() {
		later = fold.Rank(want).Compare(fold.Rank(held))
	}
	switch reconcile.Compare(held, want) {
	case reconcile.NoRow:
		return nil
	case reconcile.Deleted, reconcile.Absent:
		d.deletes++
		if d.result.Rejected > 0 {
			return nil
		}
		_, err := d.join.Overwrite(reconcile.Place{Part: reconcile.Deletes, Number: topic.Number}, held, want)
		return err
	case reconcile.Unchanged:
		if topic.Published >= d.renews && later <= 0 {
			d.same++
			return nil
		}
	default:
		if want.EventTime.Valid && later < 0 {
			d.older++
		}
	}
	n, err := d.join.Overwrite(reconcile.Place{Part: reconcile.Rows, Number: input.Number}, held, want)
	d.updates += int64(n)
	return err
}

// differenceReader is the appender.Reader of the differences. Its cursor is the record of the export.
type differenceReader struct {
	appender.NoCursor
	*differences

	next     func(*reconcile.Difference) error
	types    []typesFrom
	record   reconcile.Difference
	messages [2]segments.Message
	line     int64

	isRead          bool
	completesExport bool // the marked commit has the last differences
}

// Load refuses any version but the one that was compared, with the commits of this run.
func (r *differenceReader) Load(ctx context.Context, a *appender.Appender) error {
	m := a.Version()
	err := r.comparison.Check(ctx, m)
	hasOtherAppends := m.Last != r.comparison.With.Last && m.Last != a.LastCommitted()
	if hasOtherAppends || errors.Is(err, manifest.ErrConflict) {
		return errMoved
	}
	return err
}

func (r *differenceReader) Next(_ context.Context, rec *appender.Record) error {
	if err := r.next(&r.record); err != nil {
		r.isRead = err == io.EOF
		return err
	}
	r.line++
	*rec = format.Record{Line: r.line, Messages: append(r.messages[:0], r.record.Message)}
	switch {
	case r.record.Part != reconcile.Pending:
		rec.Messages[0].PublishTime = format.Untimed
	case r.record.Following > 0:
		rec.Messages[0] = r.record.Clone()
		if err := r.next(&r.record); err != nil {
			return err
		}
		rec.Messages = append(rec.Messages, r.record.Message)
		makeEntry(rec)
	}
	if r.record.Part <= reconcile.Rows {
		for len(r.types) > 1 && r.types[1].row <= r.record.Number {
			r.types = r.types[1:]
		}
		rec.Types = r.types[0].types
	}
	return nil
}

// makeEntry makes the messages of a record one entry.
func makeEntry(rec *appender.Record) {
	rec.Batch = true
	for i := range rec.Messages {
		rec.Messages[i].Position.Batch, rec.Messages[i].BatchSize = int32(i), int32(len(rec.Messages))
	}
}

// Mark leaves an export with rejects incomplete, so that it is read again.
func (r *differenceReader) Mark() { r.completesExport = r.isRead && r.result.Rejected == 0 }

func (r *differenceReader) Save(to *manifest.Append, hasRows bool) appender.Urgency {
	c := *r.comparison
	c.IsComplete = r.completesExport
	to.Comparison = &c
	if hasRows && r.lineEnds != nil {
		to.Sources = append(to.Sources, *r.lineEnds)
	}
	if c.IsComplete && r.settle(to) {
		return appender.Required
	}
	isRecorded := c.Record.Equals(c.Export, c.With) || !c.IsComplete && c.Record.Files == c.Export.Files
	if c.Source == "" || isRecorded || r.count == 0 && r.result.Rejected == 0 {
		return appender.Unchanged
	}
	return appender.Required
}

func (r *differenceReader) Committed(context.Context) { r.comparison.Commits++ }
