package cursor

import (
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/plain"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
)

// The records of one partition become batches where Admit has nothing to decide: they are new, belong to no transaction, and follow
// the last record without a gap in their offsets. Reading ahead does not move the cursor.
//
//	appender <- | run of plain records | held record | <- decoder

// recordsAhead is what the decoder has returned, and the appender has not taken yet.
type recordsAhead struct {
	run plain.Ahead

	// The record behind the run, in the memory of the decoder.
	held    appender.Record
	heldErr error
	isHeld  bool
}

// decode returns the next record of the input, which may have been read ahead.
func (a *recordsAhead) decode(from *Stream, rec *appender.Record) error {
	switch {
	case a.run.Next(rec):
		return nil
	case a.isHeld:
		*rec, a.isHeld = a.held, false
		return a.heldErr
	}
	return from.decode(rec)
}

// peekBatch is appender.BatchReader.PeekBatch.
func (c *offsets) peekBatch(from *Stream) (offer appender.Offer) {
	switch {
	case c.settings.Format.Name != format.KafkaLog, c.legacy != nil:
		return appender.Offer{Why: record.NoBatches}
	case !c.view.hasNew, c.first.Line == 0:
		return appender.Offer{Why: record.FirstOffsets}
	}
	if c.ahead.run.Left() == 0 {
		if why := c.collect(from); why != "" {
			return appender.Offer{Why: why}
		}
	}
	offer.ColumnBatch, offer.Why = c.ahead.run.Batch()
	if offer.ColumnBatch == nil {
		return offer
	}
	// A conflict may have shown that another import has some of these records, or that the topic has another log.
	var first appender.Record
	c.ahead.run.At(0, &first)
	if first.Line <= c.source.Lines || c.view.check(&c.source, &first, c.settings.Format.AllowIncomplete) != nil {
		return appender.Offer{Why: record.FirstOffsets}
	}
	return offer
}

// collect reads the next run. If that has no records, it returns the reason.
func (c *offsets) collect(from *Stream) (why record.Reason) {
	a := &c.ahead
	a.run.Begin(rows.Batching{Setting: c.run.Settings().BatchBytes, MostBytes: appender.BatchBytesOf(c.run)})
	for !a.run.IsFull() {
		if !a.isHeld {
			a.heldErr, a.isHeld = from.decode(&a.held), true
		}
		why = c.whyAlone(&a.held, a.heldErr, c.run.Line()+int64(a.run.Len()))
		if why != "" || !a.run.Add(&a.held) {
			break
		}
		a.isHeld = false
	}
	if a.run.Len() > 0 {
		return ""
	}
	return why
}

// whyAlone returns why the cursor has to see a record by itself, or "". next is the offset behind the record before it.
func (c *offsets) whyAlone(rec *appender.Record, err error, next int64) record.Reason {
	if err != nil {
		return record.OddMessage
	}
	_, isOfTransaction := producerOf(rec)
	end := c.settings.Log.End
	switch {
	case isOfTransaction, len(c.log.open) > 0 && appender.CopiesFromEarlier(c.run, rec):
		return record.InTransaction
	case rec.Offset.V != next, end.Valid && rec.Offset.V >= end.V:
		return record.OffsetGap
	case rec.IsRevised && c.settings.Format.BytesByContent: // it has no fingerprint; see Admit
		return record.NoBatches
	}
	return ""
}

// takeBatch is Admit for the records of the batch. All that the cursor keeps of them follows from the last two.
func (c *offsets) takeBatch() {
	run := &c.ahead.run
	var rec appender.Record
	for row := max(0, run.Len()-2); row < run.Len(); row++ {
		run.At(row, &rec)
		c.admit(&rec)
		c.view.epoch = rec.LeaderEpoch
		c.view.see(&rec)
	}
	run.TakeBatch()
}
