package appender

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/fold"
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
	hasUntimed, hasOtherUnit bool // the doubt was raised
}

// checkTimes takes a record that has just added rows.
func (a *Appender) checkTimes(rec *Record) {
	times := &a.segment.times
	if rec.HasOtherUnit && !times.hasOtherUnit {
		times.hasOtherUnit = true
		a.Doubt(manifest.DoubtInput, "the event time at position %s seems to have another unit than the earlier numbers of the topic, "+
			"and was read in theirs; the option time-format names the unit of an input", a.tail.last)
	}
	needsTime := a.settings.EventTimeOrder && rec.Timing != format.TimingUnchecked
	for i := range rec.Messages {
		switch m := &rec.Messages[i]; {
		case m.Key == nil:
		case m.EventTime.Valid:
			times.span.Add(fold.Rank(m), rec.Timing == format.TimingOfColumn)
		case rec.IsChange && fold.Deletes(m, a.settings.EmptyIsTombstone): // it gets the time of its row; see timeDeletes
		case needsTime && !times.hasUntimed:
			times.hasUntimed = true
			a.Doubt(manifest.DoubtUntimed, "the topic has order=event_time, and the row at position %s has no event time, "+
				"so it counts as older than all rows that have one", a.tail.last)
		}
	}
}

// checkOrder adds the doubt older_row to the commit of an upload, if it has such a row. The doubt is not left pending,
// because after a conflict the row may be a duplicate.
func (a *Appender) checkOrder(ctx context.Context, u *upload) error {
	if rule := fold.Of(a.settings); rule.Keeps() || rule.KeepsAll() {
		return nil
	}
	at, err := u.order.FindOlder(ctx, a.topic, order.Segment{Span: u.segment.times.span, Rows: u.orderedRows(ctx), Base: u.base})
	var reason string
	switch {
	case errors.Is(err, segments.ErrCorrupt), errors.Is(err, manifest.ErrMissing): // damage must not stop the ingests
		reason = fmt.Sprintf("a row after position %s may have replaced one with a newer event time, which lies in a damaged segment", u.covers.After)
	case err != nil:
		return fmt.Errorf("check the order of event times: %w", err)
	case at.IsNone():
		return nil
	default:
		reason = fmt.Sprintf("the row at position %s has replaced one with a newer event time, because the topic orders by position", at)
	}
	u.edit.Doubts = append(u.edit.Doubts, manifest.Doubt{Kind: manifest.DoubtOlderRow, Reason: reason})
	return nil
}

// orderedRows yields the rows of an upload that can replace others.
func (u *upload) orderedRows(ctx context.Context) iter.Seq2[order.Row, error] {
	return func(yield func(order.Row, error) bool) {
		aborted := make(txnfilter.IDs)
		for _, abort := range u.edit.Aborts {
			for _, id := range abort.IDs {
				aborted[id] = struct{}{}
			}
		}
		origins := originsOfRows{left: u.segment.origins}
		for m, err := range messagesOf(ctx, u.segment.parts, segments.Headers) {
			if err != nil {
				yield(order.Row{}, err)
				return
			}
			from := origins.next()
			if m.Key == nil || aborted.Hides(m.Kind, m.Txn) {
				continue
			}
			row := order.Row{Key: m.Key, Position: m.Position, Time: fold.Rank(&m), IsChecked: from.timing == format.TimingOfColumn}
			if !yield(row, nil) {
				return
			}
		}
	}
}
