package appender

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// BatchReader is a Reader that can pass many records as one column batch. The appender then takes a step for each batch in
// place of each record, and other goroutines do all the work on the rows. The result is the same as with Next, which stays the
// definition, apart from where blocks and segments end.
type BatchReader interface {
	Reader

	// PeekBatch returns the next records, or nil. It returns nil unless Admit would accept each of them, and Lookup would say the
	// same of all: that the topic has them, or nothing. It can be called again. After it, Next returns the first of these records.
	PeekBatch() (_ *record.ColumnBatch, isStored bool)

	// TakeBatch is Next and Admit for all records of the batch that PeekBatch has just returned. Its Rows become the caller's.
	TakeBatch(*record.ColumnBatch)
}

// BatchBytes returns how large the column batches of a run may be (segments.Message.Bytes), or 0 if it takes none.
//
// A batch goes into a segment whole, so a segment can become larger than its setting by this much.
func BatchBytes(s manifest.Settings, o *Options) int64 {
	if s.Layout != segments.LayoutColumns || len(o.Guards) > 0 || o.Omit != nil || o.Skip != nil {
		return 0
	}
	return min(segmentBytes(s, o.MaxMemory)/8, 6*s.BatchBytes)
}

// takeBatch adds the next records as a batch if that is possible, and reports whether it was.
func (a *Appender) takeBatch(ctx context.Context, from BatchReader) (bool, error) {
	b, isStored := from.PeekBatch()
	if b == nil {
		return false, nil
	}
	var rec Record
	if !isStored {
		first, _ := b.Rows.Ends()
		b.Record(0, []segments.Message{*first}, &rec)
		pair := pair{slices.Clone(a.pair.key), a.pair.isOpen}
		if err := a.makeRoom(ctx, &rec, &pair); err != nil {
			return false, err
		}
		// After a conflict, another run may have added some of these records.
		b, isStored = from.PeekBatch()
	}
	if b == nil || !isStored && a.isFull() {
		return false, nil
	}

	in := a.input
	from.TakeBatch(b)
	in.result.Records += int64(len(b.Lines))
	_, last := b.Rows.Ends()
	b.Record(len(b.Lines)-1, []segments.Message{*last}, &rec)
	a.pair.holds(&rec, false)
	if isStored {
		in.result.Duplicates += int64(len(b.Lines))
		b.Rows.Release()
	} else if err := a.addBatch(b); err != nil {
		return false, in.Unit.Bad(&rec, err)
	}
	in.line = max(in.line, b.LastLine())
	a.reportProgress()
	return true, ctx.Err()
}

// addBatch is Add for the records of a batch.
func (a *Appender) addBatch(b *record.ColumnBatch) error {
	first, err := a.tail.assignAll(len(b.Lines))
	if err != nil {
		return err
	}
	a.types.addBatch(b)
	if b.Types == nil && a.settings.Fold == manifest.FoldPartial {
		a.types.distinct.addBatch(b.Rows)
	}

	rows := len(b.Lines)
	if b.Rows.HasEqualHeaders() {
		rows = 1
	}
	var rec Record
	b.Record(0, make([]segments.Message, 1), &rec)
	for row := range rows {
		rec.Line = b.Lines[row]
		b.Rows.Header(row, &rec.Messages[0])
		a.segment.draft.Note(&rec, segments.At(first.Ledger, first.Entry+int64(row)))
	}
	a.segment.noteBatch(b)
	return a.segment.writer.AppendBatch(b.Rows, first, a.tail.now)
}

// assignAll finds places for so many records without offsets, and returns the first. The others are the entries that follow it.
func (t *tail) assignAll(records int) (segments.Position, error) {
	first, err := t.assign(segments.Null[int64]{})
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
	o := origin{rows: 1, timing: b.Timing, isChange: b.IsChange}
	if b.LastLine()-b.Lines[0] == int64(len(b.Lines)-1) {
		o.line, o.repeats = b.Lines[0], uint32(len(b.Lines)-1)
		s.origins = append(s.origins, o)
		return
	}
	for _, o.line = range b.Lines {
		s.origins = appendOrigin(s.origins, &o)
	}
}
