package format

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
)

// batches passes the rows of a file by its layers, a chunk at a time. That is possible if no layer changes messages, and for the
// chunks in which the others would find nothing new.
type batches struct {
	rows     *keyedRows
	guess    *guessed
	points   *doubtfulPoints // nil without that layer
	settings *Settings

	made   *mapping.BatchSettings // nil until the first key has its spelling
	peeked *mapping.Batch
}

// allowsBatches reports whether all layers over the rows of a file leave their messages as they are.
func (s *Settings) allowsBatches() bool {
	changesValues := len(s.Drop) > 0 || s.Name == CSV && s.DecimalMark == decimalComma
	changesTimes := s.IsFullLoad && s.EventTime != ""
	lacksKeys := s.NeedsKeys && s.Key == ""
	return s.hasPaths() && !changesValues && !changesTimes && !lacksKeys
}

// CheapestSum returns the kind of checksum that costs least for the batches of the input. Like PeekBatch, it is for the packages of
// this module.
func (r *Reader) CheapestSum() record.SumKind { return r.cheapestSum }

// PeekBatch returns the next records as one batch, or nil if the next one has to be read by Next. The batch stays the reader's
// until TakeBatch. Otherwise Next returns its first record. Like Settings.Batching, it is for the packages of this module.
// The kind of its digests is the same in each call.
func (r *Reader) PeekBatch(kind record.SumKind) *record.ColumnBatch {
	return r.peekBatch(kind)
}

func (r *Reader) peekBatch(kind record.SumKind) *record.ColumnBatch {
	b := r.batches
	if b == nil || !b.rows.hasMessages || b.rows.changes.needsRows() || r.in.interrupted() != nil {
		return nil
	}
	if b.made == nil {
		b.made = &mapping.BatchSettings{Batching: b.settings.Batching, Spelling: r.speller.Spelling, Key: b.rows.key, Sum: kind}
		if b.points != nil && b.rows.types != nil {
			b.made.Inspect = b.points.inspector()
		}
	}
	b.peeked = b.rows.results.PeekBatch(b.made)
	if b.peeked == nil || b.made.Inspect != nil && !b.points.knows(b.peeked) {
		return nil
	}
	batch := &b.peeked.ColumnBatch
	batch.Types, batch.Timing, batch.IsChange = b.rows.types, b.settings.timing(), len(b.settings.DeleteWhen) > 0
	if b.points != nil && b.points.types != nil {
		batch.Types = b.points.types
	}
	return batch
}

// TakeBatch passes over the batch that PeekBatch has just returned, whose Rows become the caller's.
func (r *Reader) TakeBatch() {
	b, rows := r.batches, r.batches.rows
	rows.results.TakeBatch(b.peeked)
	rows.line = b.peeked.LastLine()
	if b.peeked.HasMarker && rows.row == nil {
		rows.markers.See(&rows.rules, &mapping.Result{HasMarker: true}, nil, rows.s.Findings)
	}
	r.speller.HasChanged = r.speller.HasChanged || b.peeked.HasChangedKeys
	if b.points != nil {
		b.points.rows += len(b.peeked.Lines)
	}
	b.guess.flush()
	b.peeked = nil
}
