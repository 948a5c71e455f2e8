package cursor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Partitions is an input that merges all partitions of a topic. It is ingest.Partitions, which documents its methods.
type Partitions interface {
	Open(ctx context.Context, known manifest.Merged, pieces *format.Fetched, reader *format.Reader) error
	Next(ctx context.Context) (*appender.Record, error)
	Source(stored manifest.Merged) (_ manifest.Merged, isNews bool)
}

// doubting is a Partitions that finds records missing.
type doubting interface {
	// TakeDoubts returns the doubts since the last call. They are committed with the next Source.
	TakeDoubts() []manifest.Doubt
}

// batching is a Partitions that can pass records as column batches, without their lines. See appender.BatchReader.
type batching interface {
	PeekBatch(rows.Batching) appender.Offer
	TakeBatch()
}

// ErrSourceMoved says that another import has added records of the same merged source. It is a manifest.ErrConflict.
var ErrSourceMoved = fmt.Errorf("%w: another import reads the same source", manifest.ErrConflict)

// Merged is the appender.Reader of merged partitions. Two imports can merge the same records in different orders, so
// its records cannot be rebased behind those of another import: the run ends with ErrSourceMoved. Close it afterwards.
type Merged struct {
	appender.NoCursor

	In     Partitions
	Source string                                                      // name of the source; see Manifest.LogName
	Decode func(io.Reader, *manifest.Manifest) (*format.Reader, error) // opens the decoder of the fetched pieces

	decoder  *format.Reader
	batching rows.Batching
	records  int64
	stored   manifest.Merged
	marked   manifest.Merged
	isNews   bool             // marked is worth a commit without rows
	doubts   []manifest.Doubt // through the mark
}

// Load opens the partitions the first time.
func (c *Merged) Load(ctx context.Context, a *appender.Appender) error {
	m := a.Version()
	known, ok, err := m.MergedSource(ctx, cmp.Or(c.stored.Name, c.Source))
	switch {
	case err != nil:
		return err
	case c.decoder != nil && (!ok || known.Turn != c.stored.Turn):
		return ErrSourceMoved
	case c.decoder != nil:
		return nil
	case !ok:
		return &format.Error{Place: fmt.Sprintf("source %q", known.Name),
			Err: errors.New("the topic has another input under this name, which is not partition 0 up to a stable offset; merge the partitions into a new topic")}
	}
	pieces := new(format.Fetched)
	if c.decoder, err = c.Decode(pieces, m); err != nil {
		return err
	}
	c.stored = known
	c.batching = rows.Batching{Setting: a.Settings().BatchBytes, MostBytes: appender.BatchBytesOf(a)}
	return c.In.Open(ctx, known, pieces, c.decoder)
}

// Next numbers the records, which have no place of their own in the merged order.
func (c *Merged) Next(ctx context.Context, rec *appender.Record) error {
	next, err := c.In.Next(ctx)
	if next != nil {
		c.records++
		*rec = *next
		rec.Line = c.records
	}
	return err
}

// PeekBatch implements appender.BatchReader.
func (c *Merged) PeekBatch() appender.Offer {
	in, ok := c.In.(batching)
	if !ok {
		return appender.Offer{Why: record.NoBatches}
	}
	offer := in.PeekBatch(c.batching)
	if offer.ColumnBatch != nil && offer.Lines == nil {
		offer.Lines = rows.LinesFrom(c.records+1, offer.Rows.Len())
	}
	return offer
}

// TakeBatch implements appender.BatchReader.
func (c *Merged) TakeBatch(b *record.ColumnBatch) {
	c.records = b.LastLine()
	c.In.(batching).TakeBatch()
}

// Mark implements appender.Cursor.
func (c *Merged) Mark() {
	c.marked, c.isNews = c.In.Source(c.stored)
	c.marked.Turn = c.stored.Turn + 1
	if in, ok := c.In.(doubting); ok {
		c.doubts = append(c.doubts, in.TakeDoubts()...)
	}
}

// Save implements appender.Cursor.
func (c *Merged) Save(to *manifest.Append, hasRows bool) appender.Urgency {
	if !hasRows && !c.isNews {
		return appender.Unchanged
	}
	to.Merged = new(c.marked)
	to.Doubts = append(to.Doubts, c.doubts...)
	return appender.Required
}

// Committed implements appender.Cursor.
func (c *Merged) Committed(context.Context) { c.stored, c.doubts = c.marked, nil }

// Bytes is 0: the partitions count what they fetch.
func (c *Merged) Bytes() int64 { return 0 }

// KeySpelling is format.Reader.KeySpelling.
func (c *Merged) KeySpelling() string { return c.decoder.KeySpelling() }

// Close frees the decoder.
func (c *Merged) Close() {
	if c.decoder != nil {
		c.decoder.Close()
	}
}
