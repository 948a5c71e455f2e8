package cursor

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Outcomes returns the kind of the marker that ends a transaction of Kafka, or null if the input does not show it. The transaction
// is that of a producer which is open at an offset.
type Outcomes func(ctx context.Context, producer uint64, offset int64) (segments.Null[segments.Kind], error)

// outcome is an answer of Outcomes.
type outcome struct {
	first int64 // offset of the transaction
	kind  segments.Null[segments.Kind]
}

// IsAborted implements appender.Lookahead.
func (s *Stream) IsAborted(ctx context.Context, rec *appender.Record) (bool, error) {
	if c, ok := s.streamCursor.(*offsets); ok {
		return c.isAborted(ctx, rec)
	}
	return false, nil
}

// AbortAhead implements appender.Lookahead.
func (s *Stream) AbortAhead(ctx context.Context, rec *appender.Record, sparesOwn bool) (appender.Certainty, error) {
	if c, ok := s.streamCursor.(*offsets); ok {
		return c.abortAhead(ctx, rec, sparesOwn)
	}
	return appender.NotFollowed, nil
}

func (c *offsets) isAborted(ctx context.Context, rec *appender.Record) (bool, error) {
	producer, isOfTransaction := producerOf(rec)
	if !isOfTransaction {
		return false, nil
	}
	if isNew, err := c.prepare(ctx, rec); !isNew || err != nil {
		return false, err
	}
	open, isOpen := c.log.open[producer]
	if !isOpen {
		open = manifest.OpenLog{Producer: producer, First: rec.Offset.V}
	}
	kind, err := c.outcomeOf(ctx, open)
	return kind == segments.Some(segments.KindAbort), err
}

func (c *offsets) abortAhead(ctx context.Context, rec *appender.Record, sparesOwn bool) (appender.Certainty, error) {
	certainty := appender.AllCommit
	if len(c.log.open) == 0 {
		return certainty, nil
	}
	if isNew, err := c.prepare(ctx, rec); !isNew || err != nil {
		return certainty, err
	}
	own, isOfTransaction := producerOf(rec)
	var markers []appender.Record
	for _, open := range slices.SortedFunc(maps.Values(c.log.open), func(a, b manifest.OpenLog) int { return cmp.Compare(a.First, b.First) }) {
		if sparesOwn && isOfTransaction && open.Producer == own {
			continue
		}
		kind, err := c.outcomeOf(ctx, open)
		switch {
		case err != nil:
			return certainty, err
		case !kind.Valid:
			certainty = appender.MayAbort
		case kind.V == segments.KindAbort:
			markers = append(markers, appender.Record{Kind: kind.V, Txn: segments.TxnID{Most: open.Producer}})
		}
	}
	return certainty, c.addMarkers(ctx, markers, rec.Offset.V, rec.Line)
}

// prepare does the part of Admit that does not move the cursor, so that the open transactions are those of the log at a record. It
// reports whether the record is new. An input that does not continue the log says nothing about them, and is refused here.
func (c *offsets) prepare(ctx context.Context, rec *appender.Record) (isNew bool, _ error) {
	isStored, err := c.locate(ctx, rec)
	if isStored || err != nil {
		return false, err
	}
	return true, c.abortCleaned(ctx, rec)
}

// outcomeOf asks once for each transaction.
func (c *offsets) outcomeOf(ctx context.Context, open manifest.OpenLog) (kind segments.Null[segments.Kind], err error) {
	if known, ok := c.outcomes[open.Producer]; ok && known.first == open.First {
		return known.kind, nil
	}
	if c.settings.Outcomes == nil {
		return kind, nil
	}
	if kind, err = c.settings.Outcomes(ctx, open.Producer, max(open.First, c.view.Begin.V)); err == nil {
		c.outcomes[open.Producer] = outcome{open.First, kind}
	}
	return kind, err
}
