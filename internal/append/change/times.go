package change

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// Event times can cause three doubts. Only records that are added count, so reading an input again raises none.
//
//	untimed_rows   the topic orders by event time, and a row has none
//	older_row      the topic orders by position, the input names an event time, and a row replaces a newer one
//	unsure_input   a number seems to have another unit than those of the topic

// eventTimes is what the records of a segment have shown.
type eventTimes struct {
	span                     order.Span
	stream                   streamSpan // only under order=event_time
	hasUntimed, hasOtherUnit bool       // the doubt was raised
}

// checkTimes takes a record that has just added rows.
func (d *draft) checkTimes(rec *appender.Record, at segments.Position) {
	times := &d.times
	if rec.HasOtherUnit && !times.hasOtherUnit {
		times.hasOtherUnit = true
		d.run.Doubt(manifest.DoubtInput, "the event time at position %s seems to have another unit than the earlier numbers of the topic, "+
			"and was read in theirs; the option time-format names the unit of an input", at)
	}
	times.stream.hasDatedEvents = appender.HasDatedEvents(d.run)
	needsTime := d.rule.ByEvent() && rec.Timing != format.TimingUnchecked
	for i := range rec.Messages {
		m := &rec.Messages[i]
		if d.rule.ByEvent() && rec.IsChange && (m.Key != nil || rec.Truncates != nil) {
			times.stream.add(recordRowOf(rec, m))
		}
		switch {
		case rec.Truncates != nil:
			d.hasUntimedDelete = d.hasUntimedDelete || !m.EventTime.Valid
		case m.Key == nil:
		case m.EventTime.Valid:
			times.span.Add(fold.Rank(m), rec.Timing == format.TimingOfColumn)
		case rec.IsChange && m.Kind == segments.KindTombstone:
			d.hasUntimedDelete = true
		case needsTime && !times.hasUntimed:
			times.hasUntimed = true
			d.run.Doubt(manifest.DoubtUntimed, "the topic has order=event_time, and the row at position %s has no event time, "+
				"so it counts as older than all rows that have one", at)
		}
	}
}

// checkOrder adds the doubt older_row to the commit of a segment, if it has such a row. The doubt is not left pending,
// because after a conflict the row may be a duplicate.
func (d *draft) checkOrder(ctx context.Context, rows appender.Rows, aborted txnfilter.IDs, edit *manifest.Append) error {
	if d.rule.Keeps() || d.rule.KeepsAll() {
		return nil
	}
	segment := order.Segment{Span: d.times.span, Rows: orderedRows(ctx, rows, aborted), Base: rows.Base}
	at, err := d.order.FindOlder(ctx, d.run.Topic(), segment)
	var reason string
	switch {
	case isDamage(err):
		reason = fmt.Sprintf("a row after position %s may have replaced one with a newer event time, which lies in a damaged segment", rows.Covers.After)
	case err != nil:
		return fmt.Errorf("check the order of event times: %w", err)
	case at.IsNone():
		return nil
	default:
		reason = fmt.Sprintf("the row at position %s has replaced one with a newer event time, because the topic orders by position", at)
	}
	edit.Doubts = append(edit.Doubts, manifest.Doubt{Kind: manifest.DoubtOlderRow, Reason: reason})
	return nil
}

// isDamage reports whether a check has failed because of a damaged segment. That must not stop the ingests.
func isDamage(err error) bool {
	return errors.Is(err, segments.ErrCorrupt) || errors.Is(err, manifest.ErrMissing)
}

// orderedRows yields the rows that can replace others.
func orderedRows(ctx context.Context, rows appender.Rows, aborted txnfilter.IDs) iter.Seq2[order.Row, error] {
	return func(yield func(order.Row, error) bool) {
		for m, err := range rows.All(ctx, segments.Headers) {
			if err != nil {
				yield(order.Row{}, err)
				return
			}
			if m.Key == nil || aborted.Hides(m.Kind, m.Txn) {
				continue
			}
			if !yield(orderedRowOf(m), nil) {
				return
			}
		}
	}
}

func orderedRowOf(m *appender.Row) order.Row {
	row := order.RowOf(&m.Message)
	row.IsChange, row.Timing, row.IsChecked = m.IsChange, m.Timing, m.Timing == format.TimingOfColumn
	return row
}

// recordRowOf is orderedRowOf for a message of a change stream whose kind the appender has not set.
func recordRowOf(rec *appender.Record, m *segments.Message) order.Row {
	row := order.RowOf(m)
	row.IsChange, row.Timing, row.Deletes = rec.IsChange, rec.Timing, m.Value == nil
	return row
}
