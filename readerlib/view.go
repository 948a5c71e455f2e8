package readerlib

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// view is the list of messages that a snapshot shows under some options, as ranges of
// segments. All answers of a reader come from this list, so they cannot contradict each other.
// It reads only those parts of the manifest that it needs.
//
//	                  RetainedAfter    Horizon     MaxRead     Last
//	                        v             v           v          v
//	compacted  |==========================|
//	originals           |=====|======|=======|====|=====|=======|
//	                        |                         |
//	Raw                     (-------------------------]
//	Compacted  (--------------------------]-----------]
//
// Latest has the ranges of Compacted, and hides more rows of them.
//
// Under ReadUncommitted the last range goes through Last. Segments may lie on both sides
// of these bounds.
type view struct {
	manifest  *manifest.Manifest
	compacted segments.Range // of the compacted tier
	originals segments.Range // behind it
	newest    *newest        // of the Latest view, else nil
}

// segmentRange is the range of one segment that belongs to a view. Of a compacted segment
// the deleted rows are hidden. Of an original one the markers and the messages of aborted
// transactions are hidden.
type segmentRange struct {
	segment   *manifest.Segment
	clip      segments.Range
	compacted bool
	newest    *newest // of the Latest view, else nil
}

// bound is the last entry that is visible.
func bound(m *manifest.Manifest, iso Isolation) segments.Position {
	if iso == ReadUncommitted {
		return m.Last
	}
	return m.MaxRead
}

func newView(s *snapshot, v View, iso Isolation) view {
	m := s.manifest
	list := view{
		manifest:  m,
		compacted: segments.Range{After: segments.None, Through: m.Horizon},
		originals: segments.Range{After: m.Horizon, Through: bound(m, iso)},
	}
	if v == Raw {
		list.compacted.Through, list.originals.After = segments.None, m.RetainedAfter
	}
	if v == ByKey {
		list.compacted.Through, list.originals.Through = list.compacted.After, list.originals.After
	}
	return list
}

// after yields the ranges that have something after p, in order.
func (v view) after(ctx context.Context, p segments.Position) iter.Seq2[segmentRange, error] {
	from := before(p.EntryPosition()).EntryPosition()
	return func(yield func(segmentRange, error) bool) {
		for _, compacted := range []bool{true, false} {
			tier, in := v.manifest.Originals, v.originals
			if compacted {
				tier, in = v.manifest.Compacted, v.compacted
			}
			if from.After(in.After) {
				in.After = from
			}
			for s, err := range tier(ctx, in) {
				if err != nil {
					yield(segmentRange{}, head.Expired(err))
					return
				}
				if r, shows := v.of(s, compacted); shows && !r.endsBy(p) && !yield(r, nil) {
					return
				}
			}
		}
	}
}

// backward yields all ranges, the last one first.
func (v view) backward(ctx context.Context) iter.Seq2[segmentRange, error] {
	return func(yield func(segmentRange, error) bool) {
		for _, compacted := range []bool{false, true} {
			tier, in := v.manifest.OriginalsBackward(ctx), v.originals
			if compacted {
				tier, in = v.manifest.CompactedBackward(ctx), v.compacted
			}
			if in.IsEmpty() {
				continue
			}
			for s, err := range tier {
				if err != nil {
					yield(segmentRange{}, head.Expired(err))
					return
				}
				if !s.Range.Through.After(in.After) {
					break
				}
				if r, shows := v.of(s, compacted); shows && !yield(r, nil) {
					return
				}
			}
		}
	}
}

// of is the range of a segment that belongs to v, if it may have a message there.
func (v view) of(s *manifest.Segment, compacted bool) (r segmentRange, shows bool) {
	r = segmentRange{segment: s, clip: s.Range.Clip(v.originals), newest: v.newest}
	shows = s.Info.Counts.Messages+s.Info.Counts.Tombstones > 0
	if compacted {
		r.clip, r.compacted = s.Range.Clip(v.compacted), true
		shows = s.LiveRows() > 0
	}
	return r, shows && !r.clip.IsEmpty()
}

// endsBy reports whether the range has nothing after p.
func (r segmentRange) endsBy(p segments.Position) bool {
	return !r.clip.Through.EndOfEntry().After(p)
}
