package order

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// clock says by which of their times stored rows are searched.
type clock int

const (
	eventClock clock = iota
	publishClock
	clocks
)

// timeAt returns the time of row i, or fold.Untimed.
func (c clock) timeAt(rows *segments.Rows, i int) segments.Instant {
	if c == publishClock {
		return segments.Instant{Millis: rows.PublishTime(i)}
	}
	return fold.RankAt(rows, i)
}

// latestOf returns a time that no row of a segment exceeds.
func (c clock) latestOf(m *manifest.Manifest, s *manifest.Segment) segments.Instant {
	switch {
	case c == publishClock:
		return segments.Instant{Millis: s.Info.MaxPublish}
	case m.EventNanos:
		return fold.MaxRank(&s.Info)
	}
	return fold.RankOf(s.Info.MaxEvent, 0)
}

// segmentsAfter returns the segments of the compacted view that may have a row with a later time than at, and a time that
// none of their rows exceeds.
func (c clock) segmentsAfter(ctx context.Context, m *manifest.Manifest, at segments.Instant) (found []*manifest.Segment, newest segments.Instant, _ error) {
	newest = fold.Untimed
	uncompacted := segments.Range{After: m.Horizon, Through: m.Last}
	for _, list := range []iter.Seq2[*manifest.Segment, error]{m.Compacted(ctx, manifest.All), m.Originals(ctx, uncompacted)} {
		for s, err := range list {
			if err != nil {
				return nil, newest, err
			}
			if latest := c.latestOf(m, s); s.Object != "" && at.Before(latest) {
				found, newest = append(found, s), fold.Later(newest, latest)
			}
		}
	}
	return found, newest, nil
}
