package readerlib

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// SeekBack moves the place back from p, over the last n messages before the entry of p. If there are
// fewer, the place is before the first message. So a program can show the newest messages first: it
// reads from the place up to p, and continues from there.
func (r *Reader) SeekBack(ctx context.Context, p segments.Position, n int) error {
	place := segments.None
	for in, err := range r.list.through(before(p.EntryPosition())).back(ctx) {
		var o *openRange
		if err == nil {
			o, err = r.snap.open(ctx, in)
		}
		left := 0
		if err == nil {
			place, left, err = o.nthLast(ctx, n)
		}
		if err != nil {
			return fmt.Errorf("seek %d messages before %s: %w", n, p, err)
		}
		if left == 0 {
			place = before(place)
			break
		}
		n = left
	}
	r.place, r.since = place, segments.Null[segments.Millis]{}
	return nil
}

// History yields the messages of a key before p, the newest first. It looks them up in the key indexes,
// and moves the place back along: all messages of the key from there to p were yielded. So if the
// loop ends early, History continues before the place. The view must not be Latest, for which Get
// has the only message of a key.
//
//go:noinline // or each caller compiles the whole iterator again
func (r *Reader) History(ctx context.Context, key []byte, p segments.Position) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		r.place, r.since = p, segments.Null[segments.Millis]{}
		for found, err := range r.snap.search(ctx, r.list.through(p.EntryPosition()).back(ctx), key) {
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			for _, rows := range slices.Backward(found.blocks) {
				var messages []segments.Message
				for m, err := range found.gather(ctx, roaring.BitmapOf(rows...)) {
					if err != nil {
						yield(segments.Message{}, err)
						return
					}
					if m.Position.Before(p) {
						messages = append(messages, m)
					}
				}
				for _, m := range slices.Backward(messages) {
					r.place = m.Position
					if !yield(m, nil) {
						return
					}
				}
			}
			r.place = endOf(found.in.clip.After)
		}
		r.place = segments.None
	}
}

// MessagesOf yields those that Messages yields of a key. It looks them up in the key indexes.
//
//go:noinline // or each caller compiles the whole iterator again
func (r *Reader) MessagesOf(ctx context.Context, key []byte) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		if r.options.View == Latest {
			m, found, err := r.Get(ctx, key)
			if err != nil || found && m.Position.After(r.place) {
				yield(m, err)
			}
			return
		}
		place := r.place
		for found, err := range r.snap.search(ctx, r.list.after(ctx, place), key) {
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			for _, rows := range found.blocks {
				for m, err := range found.gather(ctx, roaring.BitmapOf(rows...)) {
					if err != nil {
						yield(segments.Message{}, err)
						return
					}
					if !m.Position.After(place) {
						continue
					}
					r.place = m.Position
					if !yield(m, nil) {
						return
					}
				}
			}
		}
	}
}

// rowsOfKey are the rows of a key in a range, by block.
type rowsOfKey struct {
	*openRange // nil if there is no row
	in         segmentRange
	blocks     [][]uint32
}

// search looks up a key in ranges, several at a time, and yields what it finds in their order.
func (s *snapshot) search(ctx context.Context, ranges iter.Seq2[segmentRange, error], key []byte) iter.Seq2[rowsOfKey, error] {
	wanted := []*search{{digest: s.topic.Hasher().Digest(key)}}
	type result struct {
		rowsOfKey
		err error
	}
	lookups := ahead.Reader[result, result]{MaxJobs: maxLookups, Ramp: true, Do: func(ctx context.Context, in result) result {
		if in.err != nil {
			return in
		}
		found, err := s.lookupIn(ctx, in.in, wanted)
		in.openRange, in.err = found.openRange, head.Expired(err)
		for _, h := range found.hits {
			in.blocks = h.blocks
		}
		return in
	}}
	return func(yield func(rowsOfKey, error) bool) {
		for found := range lookups.Run(ctx, func(yield func(result) bool) {
			for in, err := range ranges {
				if !yield(result{rowsOfKey{in: in}, err}) {
					return
				}
			}
		}) {
			if !yield(found.rowsOfKey, found.err) || found.err != nil {
				return
			}
		}
	}
}

// through returns the part of v that ends with an entry.
func (v view) through(entry segments.Position) view {
	for _, in := range []*segments.Range{&v.compacted, &v.originals} {
		if in.Through.After(entry) {
			in.Through = entry
		}
	}
	return v
}

// back yields what backward yields. It does not look at the segments after the end of v.
func (v view) back(ctx context.Context) iter.Seq2[segmentRange, error] {
	return func(yield func(segmentRange, error) bool) {
		for _, compacted := range []bool{false, true} {
			tier, in := v.manifest.Originals, v.originals
			if compacted {
				tier, in = v.manifest.Compacted, v.compacted
			}
			for !in.IsEmpty() {
				end := segments.Range{After: before(in.Through).EntryPosition(), Through: in.Through}
				in.Through = in.After // unless a segment has the end
				for s, err := range tier(ctx, end) {
					if err != nil {
						yield(segmentRange{}, head.Expired(err))
						return
					}
					in.Through = s.Range.After
					if r, shows := v.of(s, compacted); shows && !yield(r, nil) {
						return
					}
				}
			}
		}
	}
}
