package compactor

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// segmentSize is what decides whether a segment is written again. Rows that this run deletes do
// not count as live.
type segmentSize struct {
	rows int64 // stored, deleted or not; 0 if it has no objects
	live int64
	size int64 // of the live rows before compression, about

	// Segments with different ages are not joined. Those with the age zero are joined with any.
	// That of a compacted segment is when its live tombstones were first compacted.
	age time.Time

	isSpared bool // it is no waste, however many rows are deleted: see spare.go
}

// group is the segments [from, to) of a list, which are written again together.
type group struct{ from, to int }

const (
	joinLeast    = 8       // fewer small segments are not joined
	tierBits     = 3       // log2 of joinLeast
	joinMost     = 32      // so many do not wait for more
	mediumBytes  = 1 << 20 // of a segment, before compression, whose bytes take longer to read than its request
	wasteSegment = 4       // segments' worth of live rows in a group of wasteful segments: more would not make better segments, and a run with little time could not write a part of them
)

// reclaimable finds neighbouring segments that are worth writing again together, in order.
//
// Waste. A segment is written again if its share of deleted rows is maxDeadShare or more.
// With a share of s, this writes (1-s)/s bytes for each byte that it frees, and each byte is
// freed once: with the default of a half, it writes no more than was ingested.
//
// Small segments. Each run makes at least one segment, even if it folds little, and each
// read and each run opens all segments. A segment of at most half of segmentBytes is small,
// and its tier is the logarithm to the base of 8 of its rows. Neighbours of tiers up to t are
// joined if there are at least 8, and if the new segment is of a higher tier than t, or not
// small any more:
//
//	tier 2                        [ 70 ]
//	tier 1   [9][8][12][8][8][8][9][8]           joined, they have 70 rows
//	tier 0                               [1][2][1]
//
// So a row goes up by a tier each time it is written. It comes down only when rows beside it
// are deleted: at most one row for each deleted one. In all, the bytes that are written are
// at most
//
//	log8(rows that fill half a segment) + (1-s)/s + max(1, (1-s)/s)
//
// times those that were ingested: with the defaults and messages of 200 bytes, 6 + 2 times,
// and mostly far less. If each run adds about as much as the one before, fewer than 8
// neighbours of each tier are left.
//
// The newest segments wait longer if they have a megabyte each: until they fill a segment, or are
// 32. So their rows are written once, and not once for each tier, and so are the files of a table.
//
// Tombstones. Their retention counts from the commit that first compacted them, and a segment
// has one such time. So segments with live tombstones are joined only if the time is the same.
// Until its tombstones expire, a segment may stay small: at most one for each run within the
// retention. Frequent runs have more rules, see frequent.go.
//
// A segment without objects is joined with a neighbour. This costs nothing.
func reclaimable(tier []segmentSize, maxDeadShare float64, segmentBytes int64) []group {
	taken := make([]bool, len(tier))
	var groups []group
	take := func(g group) {
		for i := g.from; i < g.to; i++ {
			taken[i] = true
		}
		groups = append(groups, g)
	}
	top := -1
	for i := range tier {
		top = max(top, tier[i].tier(segmentBytes))
	}
	// The highest tier is first: smaller segments between its own are joined with them, and so
	// go up several tiers at once.
	for t := top; t >= 0; t-- {
		for _, g := range neighbours(tier, func(i int) bool {
			of := tier[i].tier(segmentBytes)
			return !taken[i] && 0 <= of && of <= t
		}) {
			n, live, size := sum(tier[g.from:g.to])
			if g.to == len(tier) && waitsForMore(n, size, segmentBytes) {
				continue
			}
			if n >= joinLeast && (tierOf(live) > t || size > segmentBytes/2) {
				take(g)
			}
		}
	}
	for _, g := range neighbours(tier, func(i int) bool {
		return !taken[i] && tier[i].isWaste(maxDeadShare)
	}) {
		for _, part := range g.parts(tier, wasteSegment*segmentBytes) {
			take(part)
		}
	}
	return inOrder(groups, len(tier))
}

// waitsForMore reports whether n small segments at the end of a list, which have a size together, are
// better joined later: they are large enough to be read cheaply, and another one still fits.
func waitsForMore(n int, size, segmentBytes int64) bool {
	return size/int64(n) >= mediumBytes && hasRoomForMore(n, size, segmentBytes)
}

func hasRoomForMore(n int, size, segmentBytes int64) bool {
	return n < joinMost && size+size/int64(n) <= segmentBytes
}

// isWaste reports whether so many rows are deleted that the segment is written again.
func (s *segmentSize) isWaste(maxDeadShare float64) bool {
	return !s.isSpared && s.live < s.rows && float64(s.rows-s.live) >= maxDeadShare*float64(s.rows)
}

func tierOf(rows int64) int { return (bits.Len64(uint64(rows)) - 1) / tierBits }

// tier is the tier of a small segment, and -1 if it is not small or has no live row. It goes
// by all rows that are stored, so that it stays the same until the segment is written again.
func (s *segmentSize) tier(segmentBytes int64) int {
	if s.live == 0 || float64(s.size)/float64(s.live)*float64(s.rows) > float64(segmentBytes)/2 {
		return -1
	}
	return tierOf(s.rows)
}

// sum adds up the segments that have live rows.
func sum(tier []segmentSize) (n int, live, size int64) {
	for i := range tier {
		if s := &tier[i]; s.live > 0 {
			n++
			live += s.live
			size += s.size
		}
	}
	return n, live, size
}

// neighbours finds the longest groups of segments that are in, with segments without rows
// between and around them. All of a group have the same age, or none.
func neighbours(tier []segmentSize, in func(int) bool) []group {
	var groups []group
	var current group
	var age time.Time // zero while all have the age zero
	any := false      // segment is in
	end := func(next int) {
		if any {
			groups = append(groups, current)
		}
		current, age, any = group{next, next}, time.Time{}, false
	}
	for i := range tier {
		s := &tier[i]
		if s.rows == 0 {
			current.to = i + 1
			continue
		}
		if !in(i) {
			end(i + 1)
			continue
		}
		if !s.age.IsZero() {
			if !age.IsZero() && !age.Equal(s.age) {
				end(i)
			}
			age = s.age
		}
		current.to, any = i+1, true
	}
	end(len(tier))
	return groups
}

// parts divides g so that a part of more than one segment has no more than size.
func (g group) parts(tier []segmentSize, size int64) []group {
	var parts []group
	part, has := group{g.from, g.from}, int64(0)
	for i := g.from; i < g.to; i++ {
		if part.to > part.from && has+tier[i].size > size {
			parts = append(parts, part)
			part, has = group{i, i}, 0
		}
		part.to = i + 1
		has += tier[i].size
	}
	return append(parts, part)
}

// inOrder sorts groups of n segments. If two have the same segment without rows, the first
// one keeps it.
func inOrder(groups []group, n int) []group {
	ends := make([]int, n) // by from
	for _, g := range groups {
		ends[g.from] = g.to
	}
	ordered := groups[:0:0]
	last := 0
	for from, to := range ends {
		if to > 0 {
			ordered = append(ordered, group{max(from, last), to})
			last = to
		}
	}
	return ordered
}

// sizesOf are the sizes of a compacted tier after fold f, or what they are if f is nil.
func sizesOf(tier []*manifest.Segment, f *folded) []segmentSize {
	list := make([]segmentSize, len(tier))
	for i, s := range tier {
		live, tombstones, isSpared := s.LiveRows(), s.LiveTombstones, false
		if f != nil {
			from, died := f.of(s.Object)
			if isSpared = from != nil && from.isSpared; !died.IsEmpty() {
				live -= int64(died.GetCardinality())
				tombstones -= int64(from.tombstones.AndCardinality(died))
			}
		}
		list[i] = sizeOf(s, live)
		list[i].isSpared = isSpared
		if tombstones > 0 {
			list[i].age = s.CompactedAt
		}
	}
	return list
}

// sizeOf is the size of a segment of which so many rows are live.
func sizeOf(s *manifest.Segment, live int64) segmentSize {
	size := segmentSize{rows: s.Info.Counts.Rows(), live: live}
	if size.rows > 0 {
		size.size = int64(float64(s.RowBytes) / float64(size.rows) * float64(live))
	}
	return size
}

// reclaim writes compacted segments again where that is worth it, after a fold and in the same
// commit, without the rows that the fold deletes. A run that has nothing to fold and nothing to
// expire makes no version, so it reclaims nothing. What the step has no time for is left to
// a later run.
func (w *worker) reclaim(ctx context.Context, f *folded) ([]manifest.Rewrite, error) {
	f.rewritten = make(map[string]bool)
	tier := sizesOf(w.m.compacted, f)
	var reclaims []manifest.Rewrite
	for _, g := range w.policy.reclaimable(tier, w.m.Settings) {
		old, sizes := w.m.compacted[g.from:g.to], tier[g.from:g.to]
		if !w.hasTimeFor(sizes) {
			continue
		}
		var inputs []*source
		for _, s := range old {
			f.rewritten[s.Object] = true
			if from, _ := f.of(s.Object); from != nil {
				inputs = append(inputs, from)
			}
		}
		err := eachSource(ctx, inputs, func(ctx context.Context, s *source) error { return s.openLate(ctx) })
		if err == nil {
			err = loadAll(ctx, inputs)
		}
		if err != nil {
			return nil, fmt.Errorf("reclaim: %w", err)
		}
		var reads []read
		var died int64
		for _, from := range inputs {
			_, rows := f.of(from.segment.Object)
			died += int64(rows.GetCardinality())
			left := from.rest()
			left.AndNot(rows)
			reads = append(reads, from.reads(left, w.policy.ReadBytes)...)
		}
		r, err := w.rewrite(ctx, old, sizes, reads, shape{since: sinceOf(old, sizes), bytes: w.m.Settings.SegmentBytes})
		if err != nil {
			return nil, fmt.Errorf("reclaim: %w", err)
		}
		r.Died = died
		reclaims = append(reclaims, r)
	}
	return reclaims, nil
}

// hasTimeFor reports whether the step has the time to write segments again, and takes it.
func (w *worker) hasTimeFor(sizes []segmentSize) bool {
	_, _, size := sum(sizes)
	if size > 0 && w.cost+2*size > w.budget {
		return false
	}
	w.cost += 2 * size
	return true
}

// rewrite writes what is left of a group of segments into new ones. Of s it takes since and bytes.
func (w *worker) rewrite(ctx context.Context, old []*manifest.Segment, sizes []segmentSize, reads []read, s shape) (r manifest.Rewrite, err error) {
	var deleted int64
	for i, in := range old {
		r.Inputs = append(r.Inputs, manifest.Rewritten{Range: in.Range, Object: in.Object, Deletions: in.Deletions})
		deleted += sizes[i].rows - sizes[i].live
	}
	_, live, size := sum(sizes)
	s.covers = segments.Range{After: old[0].Range.After, Through: old[len(old)-1].Range.Through}
	if n := ceil(size, s.bytes); n > 1 {
		s.even, s.first = ceil(size, n), int(n-1)
	}
	var rows int64
	if r.Outputs, rows, err = w.writeRows(ctx, reads, s); err != nil {
		return r, err
	}
	if rows != live {
		return r, fmt.Errorf("%w: %s has %d live rows, but %d were written", manifest.ErrInvariant, s.covers, live, rows)
	}
	w.events.emit(Event{Kind: Rewritten}, "rewrote %s: %d rows in %d segments, before in %d, with %d deleted ones",
		s.covers, rows, len(r.Outputs), len(old), deleted)
	return r, nil
}

// sinceOf is when the youngest live tombstones of a group were first compacted. If there are none, the time has
// no meaning.
func sinceOf(old []*manifest.Segment, sizes []segmentSize) time.Time {
	if since := slices.MaxFunc(sizes, func(a, b segmentSize) int { return a.age.Compare(b.age) }).age; !since.IsZero() {
		return since
	}
	return slices.MaxFunc(old, func(a, b *manifest.Segment) int { return a.CompactedAt.Compare(b.CompactedAt) }).CompactedAt
}
