package appender

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// BatchReader is a Reader that can pass many records as one column batch. The appender then takes a step for each batch in
// place of each record, and other goroutines do all the work on the rows. The result is the same as with Next, which stays the
// definition, apart from where blocks and segments end.
type BatchReader interface {
	Reader

	// PeekBatch offers the next records, if Admit would accept each of them, and Lookup would say the same of all. It can be called
	// again. After it, Next returns the first of these records.
	PeekBatch() Offer

	// TakeBatch is Next and Admit for all records of the batch that PeekBatch has just returned. Its Rows become the caller's.
	TakeBatch(*record.ColumnBatch)
}

// Offer is the next records of a BatchReader as one batch, or if that is nil the reason.
type Offer struct {
	*record.ColumnBatch
	IsStored bool // the topic has the records
	Why      record.Reason
}

// BatchBytes returns how large the column batches of a run may be (segments.Message.Bytes), or 0 if it takes none.
//
// A batch goes into a segment whole, so a segment can become larger than its setting by this much.
func BatchBytes(s manifest.Settings, o *Options) int64 {
	if RunRefusal(s, o) != "" {
		return 0
	}
	return min(segmentBytes(s, o.MaxMemory)/8, 6*s.BatchBytes)
}

// BatchBytesOf is BatchBytes for the current input of a run.
func BatchBytesOf(a *Appender) int64 { return BatchBytes(a.settings, &a.input.Options) }

// RunRefusal returns why a run admits no batch at all, or "".
func RunRefusal(s manifest.Settings, o *Options) record.Reason {
	switch {
	case s.Layout != segments.LayoutColumns:
		return record.RowLayout
	case (o.Omit != nil && o.OmitsNone == nil) || o.Skip != nil:
		return record.EachChecked
	}
	return ""
}

// admit decides whether a batch of new records is added whole, whatever its source. It returns why it is not, or "". It makes room for the
// first record, which may commit the earlier ones.
func (a *Appender) admit(ctx context.Context, b *record.ColumnBatch) (record.Reason, error) {
	if why := RunRefusal(a.settings, &a.input.Options); why != "" {
		return why, nil
	}
	if b.IsBareNull != nil && a.settings.Fold == manifest.FoldAll {
		return record.EventNulls, nil
	}
	if a.input.Omit != nil {
		if omitsNone, err := a.input.OmitsNone(ctx, b); !omitsNone || err != nil {
			return record.EachChecked, err
		}
	}
	for i := range b.Samples {
		sample := b.Samples[i]
		for _, guard := range a.input.Guards {
			if !guard.Knows(&sample) {
				return record.NewShape, nil
			}
		}
		if sample.Types != b.Samples[i].Types {
			return record.OlderSchema, nil
		}
	}

	var rec Record
	first, _ := b.Rows.Ends()
	b.Record(0, []segments.Message{*first}, &rec)
	pair := pair{slices.Clone(a.pair.key), a.pair.isOpen}
	if err := a.makeRoom(ctx, &rec, &pair); err != nil {
		return "", err
	}
	if err := a.tail.learn(ctx, a.base, &rec); err != nil {
		return "", err
	}
	switch {
	case a.isFull():
		return record.SegmentEnds, nil
	case a.tail.refuses(&rec) != nil:
		return record.OddRow, nil
	}
	return "", nil
}

// nextBatch adds the next records as a batch if that is possible, and reports whether it was.
func (a *Appender) nextBatch(ctx context.Context, from BatchReader) (bool, error) {
	offer := from.PeekBatch()
	if offer.ColumnBatch != nil && !offer.IsStored {
		why, err := a.admit(ctx, offer.ColumnBatch)
		if why != "" || err != nil {
			a.input.paths.Because(why)
			return false, err
		}
		offer = from.PeekBatch() // after a conflict, another run may have added some of these records
	}
	if offer.ColumnBatch == nil {
		a.input.paths.Because(offer.Why)
		return false, nil
	}

	from.TakeBatch(offer.ColumnBatch)
	a.input.result.Records += int64(len(offer.Lines))
	if err := a.passBatch(ctx, offer.ColumnBatch, offer.IsStored); err != nil {
		return false, err
	}
	return true, ctx.Err()
}

// TakeBatch is Appender.Take for the records of an offer that are new, and that need no Cursor.Admit. If it reports true, it has taken over
// their Rows. Otherwise the caller must pass the records one by one. The batch may have at most BatchBytesOf.
func TakeBatch(ctx context.Context, a *Appender, offer Offer) (bool, error) {
	if offer.ColumnBatch == nil {
		a.input.paths.Because(offer.Why)
		return false, nil
	}
	if why, err := a.admit(ctx, offer.ColumnBatch); why != "" || err != nil {
		a.input.paths.Because(why)
		return false, err
	}
	return true, a.passBatch(ctx, offer.ColumnBatch, false)
}

// Because says why the next records of Appender.Take are not part of a batch.
func Because(a *Appender, why record.Reason) { a.input.paths.Because(why) }

// passBatch adds the records of a batch, or counts them as duplicates.
func (a *Appender) passBatch(ctx context.Context, b *record.ColumnBatch, isStored bool) error {
	in := a.input
	var rec Record
	_, last := b.Rows.Ends()
	b.Record(len(b.Lines)-1, []segments.Message{*last}, &rec)
	a.pair.holds(&rec, false)
	if isStored {
		in.result.Duplicates += int64(len(b.Lines))
		b.Rows.Release()
	} else if err := a.addBatch(ctx, b); err != nil {
		return in.Unit.Bad(&rec, err)
	}
	in.paths.AddBatch(len(b.Lines))
	in.line = max(in.line, b.LastLine())
	a.reportProgress()
	return nil
}

// addBatch is Add for the records of a batch.
func (a *Appender) addBatch(ctx context.Context, b *record.ColumnBatch) error {
	first, err := a.tail.placeAll(b)
	if err != nil {
		return err
	}
	a.types.addBatch(b)
	if b.Types == nil && a.settings.Fold == manifest.FoldPartial {
		a.types.distinct.addBatch(b.Rows)
	}

	rows, isFiltered := len(b.Lines), b.IsChange && a.settings.Fold == manifest.FoldAll
	renewsKeys := b.IsChange && len(a.segment.stale) > 0
	hasOneEvent := b.Event == record.NoEvent || (b.Event == record.OtherEvent && b.IsBareNull == nil) // other kinds count with their publish times
	if b.Rows.HasEqualHeaders() && hasOneEvent && !isFiltered && !renewsKeys {
		rows = 1
	}
	var rec Record
	b.Record(0, make([]segments.Message, 1), &rec)
	message := &rec.Messages[0]
	for row := range rows {
		rec.Line, rec.Event, message.PublishTime = b.Lines[row], b.EventOf(row), record.Untimed
		b.Rows.Header(row, message)
		a.noteUndated(message)
		if message.PublishTime == record.Untimed {
			message.PublishTime = a.tail.now
		}
		if isFiltered { // it removes no row of a batch, but later records depend on which keys these have deleted
			if err := a.segment.draft.Filter(ctx, &rec); err != nil {
				return err
			}
		}
		if renewsKeys {
			a.followStale(&rec)
		}
		entry := segments.At(first.Ledger, first.Entry+int64(row))
		if b.IDs != nil {
			entry = b.IDs[row].At.EntryPosition()
		}
		a.segment.draft.Note(&rec, entry)
	}
	for row, id := range b.IDs {
		b.Rows.Header(row, message)
		rec.ID.V = id.At
		a.segment.noteTimes(&rec, a.tail.now)
	}
	a.segment.noteBatch(b)
	return a.segment.writer.AppendBatch(b.Rows, first, a.tail.now)
}

// placeAll finds the places of the records of a batch, and returns the first. Without ids, the others are the entries that follow it.
func (t *tail) placeAll(b *record.ColumnBatch) (segments.Position, error) {
	var rec Record
	b.Record(0, make([]segments.Message, 1), &rec)
	if b.IDs != nil {
		for _, id := range b.IDs {
			rec.ID.V, rec.Messages[0].BatchSize = id.At, id.BatchSize
			if _, err := t.place(&rec); err != nil {
				return segments.None, err
			}
		}
		return b.IDs[0].At, nil
	}

	m, _ := b.Rows.Ends()
	records, txn := len(b.Lines), m.Txn
	first, err := t.assign(rec.Offset)
	if err == nil && txn.Valid {
		err = t.txns.Add(txn.V, first, t.before)
	}
	last := segments.At(first.Ledger, first.Entry+int64(records)-1)
	switch {
	case err != nil:
		return first, err
	case last.Entry < first.Entry:
		return first, errors.New("the ledger has reached the last entry there can be")
	case records > 1:
		t.before, t.last = segments.At(last.Ledger, last.Entry-1), last
	}
	return first, nil
}

// noteBatch is note for the records of a batch.
func (s *segment) noteBatch(b *record.ColumnBatch) {
	s.messages += int64(len(b.Lines))
	o := origin{rows: 1, event: b.Event, timing: b.Timing, isChange: b.IsChange}
	o.hasID, o.hasOffset, o.isCopy = b.IDs != nil, b.HasOffsets, b.IsCopy
	if b.IsBareNull == nil && b.LastLine()-b.Lines[0] == int64(len(b.Lines)-1) {
		o.line, o.repeats = b.Lines[0], uint32(len(b.Lines)-1)
		s.origins = append(s.origins, o)
		return
	}
	for row, line := range b.Lines {
		o.line, o.event = line, b.EventOf(row)
		s.origins = appendOrigin(s.origins, &o)
	}
}
