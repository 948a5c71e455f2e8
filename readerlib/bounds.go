package readerlib

import (
	"context"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Bounds select messages of a view by their positions and times. Both positions count with their batch index.
type Bounds struct {
	After     segments.Position `json:"after"`
	Through   segments.Position `json:"through"`
	Published Period            `json:"published,omitzero"`
	Event     Period            `json:"event,omitzero"` // a message without an event time is only in the zero Period
}

// Period is the times from Since on, and before Until. A zero time is no limit.
type Period struct {
	Since, Until time.Time
}

// MarshalJSON writes each limit as its Unix seconds and nanoseconds. RFC 3339 ends with the year 9999, and the times of
// messages do not.
func (p Period) MarshalJSON() ([]byte, error) {
	return json.Marshal([4]int64{p.Since.Unix(), int64(p.Since.Nanosecond()), p.Until.Unix(), int64(p.Until.Nanosecond())})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (p *Period) UnmarshalJSON(text []byte) error {
	var n [4]int64
	err := json.Unmarshal(text, &n)
	*p = Period{Since: time.Unix(n[0], n[1]), Until: time.Unix(n[2], n[3])}
	return err
}

// IsZero reports whether the period has no limit.
func (p Period) IsZero() bool { return p.Since.IsZero() && p.Until.IsZero() }

// meets reports whether the period has a time from first through last.
func (p Period) meets(first, last time.Time) bool {
	return (p.Since.IsZero() || !last.Before(p.Since)) && (p.Until.IsZero() || first.Before(p.Until))
}

func (p Period) has(t time.Time) bool { return p.meets(t, t) }

// Bounds returns those that have all messages of the reader's version, and none that a later version adds.
func (r *Reader) Bounds() Bounds { return Bounds{After: segments.None, Through: r.end()} }

func (in *Bounds) has(rows *segments.Rows, i int) bool {
	if at := rows.Position(i); !at.After(in.After) || at.After(in.Through) {
		return false
	}
	if !in.Published.IsZero() && !in.Published.has(rows.PublishTime(i).Time()) {
		return false
	}
	if in.Event.IsZero() {
		return true
	}
	event := rows.EventTime(i)
	return event.Valid && in.Event.has(event.V.Time().Add(time.Duration(rows.EventNanos(i))))
}

// cover reports whether the bounds surely have all rows of a block of a segment.
func (in *Bounds) cover(b segments.Block, of segments.Info) bool {
	return b.First.After(in.After) && !b.Last.After(in.Through) && in.Event.IsZero() &&
		in.Published.has(of.MinPublish.Time()) && in.Published.has(b.MaxPublish.Time())
}

// meet reports whether a segment may have rows with times within the bounds.
func (in *Bounds) meet(s segments.Info) bool {
	return in.Published.meets(s.MinPublish.Time(), s.MaxPublish.Time()) &&
		(in.Event.IsZero() || s.MinEvent.Valid && in.Event.meets(s.MinEvent.V.Time(), s.MaxEvent.V.Time().Add(time.Millisecond)))
}

// within yields the ranges that may have a message within some bounds, in order.
func (v view) within(ctx context.Context, in Bounds) iter.Seq2[segmentRange, error] {
	return func(yield func(segmentRange, error) bool) {
		for r, err := range v.after(ctx, in.After) {
			if err == nil && !in.Through.After(endOf(r.clip.After)) {
				return
			}
			if (err != nil || in.meet(r.segment.Info)) && !yield(r, err) {
				return
			}
		}
	}
}

func (r *openRange) blocksWithin(in Bounds) []int {
	return slices.DeleteFunc(r.blocksAfter(in.After), func(n int) bool {
		b := r.File.Blocks()[n]
		return b.First.After(in.Through) || !in.Published.meets(r.File.Info().MinPublish.Time(), b.MaxPublish.Time())
	})
}

// endOf returns the last position of a block that belongs to the range.
func (r segmentRange) endOf(b segments.Block) segments.Position {
	if r.endsBy(b.Last) {
		return endOf(r.clip.Through)
	}
	return b.Last
}

// Divide cuts some bounds into neighbouring ones with about the same number of stored bytes: at least one, and at most n.
// It cuts only between blocks, and reads no rows.
func (r *Reader) Divide(ctx context.Context, in Bounds, n int) ([]Bounds, error) {
	stretches, err := r.stretches(ctx, in, n)
	if err != nil {
		return nil, err
	}
	var left, taken int64
	for _, s := range stretches {
		left += s.bytes
	}
	var parts []Bounds
	for i := 0; i < len(stretches)-1 && len(parts) < n-1; i++ {
		taken += stretches[i].bytes
		if taken+stretches[i+1].bytes/2 < left/int64(n-len(parts)) || !stretches[i].through.Before(in.Through) {
			continue
		}
		part := in
		part.Through, in.After = stretches[i].through, stretches[i].through
		parts, left, taken = append(parts, part), left-taken, 0
	}
	return append(parts, in), nil
}

// stretch is a segment or a block.
type stretch struct {
	through segments.Position
	bytes   int64
}

// stretches lists the segments within some bounds, and the blocks of those that are too large for n even parts.
func (r *Reader) stretches(ctx context.Context, in Bounds, n int) (list []stretch, _ error) {
	var ranges []segmentRange
	var total int64
	for s, err := range r.list.within(ctx, in) {
		if err != nil {
			return nil, err
		}
		ranges, total = append(ranges, s), total+s.segment.Info.Bytes
	}
	const stretchesPerPart = 8
	for _, s := range ranges {
		if size := s.segment.Info.Bytes; size <= total/int64(max(n, 1))/stretchesPerPart {
			list = append(list, stretch{endOf(s.clip.Through), size})
			continue
		}
		o, err := r.snap.open(ctx, s)
		if err != nil {
			return nil, err
		}
		for _, number := range o.blocksWithin(in) {
			b := o.File.Blocks()[number]
			list = append(list, stretch{o.endOf(b), b.Bytes})
		}
	}
	return list, nil
}
