package compactor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// rollUp writes small neighbouring originals together when they are folded, in the same commit.
// All rows stay, also markers, and messages that are superseded or aborted. So whoever reads
// originals sees the same as before, in fewer segments: their number follows the bytes of a topic,
// and not its ingests.
//
// Which ones are written again is decided by reclaimable, as for compacted segments. Those through
// an entry are not looked at any more: no later original can be joined with them, since a large
// one lies between, or one with another age. So the cost of a run follows its news.
//
// An original that can't be read stays as it is. It is folded, so it holds nothing.
//
// It takes the originals that end within a range, and uses the files of those that are open.
func (w *worker) rollUp(ctx context.Context, within segments.Range, open []*source) (rolledUp, error) {
	list := w.m.rollable(w.plan.To, w.policy)
	r := &rolling{worker: w, files: make(map[string]*segments.File), rolledUp: rolledUp{Settled: segments.Some(w.m.RolledUp)}}
	for _, s := range open {
		if !s.older {
			r.files[s.segment.Object] = s.file
		}
	}
	sizes := originalSizes(list, w.m.Manifest, w.now)
	r.settle(settled(list, sizes, w.m.Settings.SegmentBytes))
	endingBy := func(end segments.Position) int {
		return sort.Search(len(list), func(i int) bool { return list[i].Range.Through.After(end) })
	}
	from, to := endingBy(within.After), endingBy(within.Through)
	list, sizes = list[from:to], sizes[from:to]
	for _, g := range w.m.windowsOf(list, w.policy) {
		if err := r.join(ctx, list[g.from:g.to], sizes[g.from:g.to], false); err != nil {
			return rolledUp{}, err
		}
	}
	return r.rolledUp, nil
}

// rolledUp is the result of a roll-up.
type rolledUp struct {
	Done    []manifest.Rewrite               `json:"done,omitempty"`
	Settled segments.Null[segments.Position] `json:"settled,omitzero"` // the originals through it are not looked at again,
	Left    segments.Null[segments.Position] `json:"left,omitzero"`    // but for those after this one, which are left to a later run
}

// add adds the result for later originals.
func (r *rolledUp) add(next rolledUp) {
	r.Done = append(r.Done, next.Done...)
	if next.Settled.Valid {
		r.settle(next.Settled.V)
	}
	r.Left = cmp.Or(r.Left, next.Left)
}

func (r *rolledUp) settle(through segments.Position) {
	if !r.Settled.Valid || through.After(r.Settled.V) {
		r.Settled = segments.Some(through)
	}
}

// leave leaves some originals to a later run.
func (r *rolledUp) leave(list []*manifest.Segment) {
	if after := list[0].Range.After; !r.Left.Valid || after.Before(r.Left.V) {
		r.Left = segments.Some(after)
	}
}

// through returns manifest.Compact.RolledUp.
func (r *rolledUp) through(m *version) segments.Position {
	switch {
	case !r.Settled.Valid:
		return m.RolledUp
	case r.Left.Valid && r.Left.V.Before(r.Settled.V):
		return r.Left.V
	}
	return r.Settled.V
}

// rollable lists the originals that can be rolled up when the horizon is at to. Only a shuffle takes more than fit into the
// memory together: other steps leave the rest to the next.
func (m *version) rollable(to segments.Position, policy Policy) (list []*manifest.Segment) {
	var all int64
	for i, s := range m.recent {
		all += memoryOf(s, m.Settings)
		if s.Range.Through.After(to) || all > policy.FoldBytes && !policy.shuffles {
			break
		}
		list = m.recent[:i+1]
	}
	return list
}

// windowsOf divides originals so that those of a window fit into the memory.
func (m *version) windowsOf(list []*manifest.Segment, policy Policy) []group {
	return cut(list, policy.FoldBytes, func(s *manifest.Segment) int64 { return memoryOf(s, m.Settings) })
}

// originalSizes are the sizes of originals. A trim deletes an original when all of its rows are
// old enough. So those are joined that get old enough within the same eighth of the retention:
// what is joined is deleted later by at most that much.
func originalSizes(list []*manifest.Segment, m *manifest.Manifest, now time.Time) []segmentSize {
	sizes := make([]segmentSize, len(list))
	var newest segments.Millis // an original is not deleted before those in front of it
	for i, s := range list {
		sizes[i] = sizeOf(s, s.Info.Counts.Rows())
		if m.Settings.Retention != manifest.Forever {
			if s.Info.MaxPublish <= m.LatestPublish(now) {
				newest = max(newest, s.Info.MaxPublish)
			}
			sizes[i].age = newest.Time().Truncate(time.Duration(m.Settings.Retention / 8))
		}
	}
	return sizes
}

// settled is the end of the originals that can't be joined with later ones.
func settled(list []*manifest.Segment, sizes []segmentSize, segmentBytes int64) segments.Position {
	open := len(list)
	for _, g := range neighbours(sizes, func(i int) bool { return sizes[i].tier(segmentBytes) >= 0 }) {
		if g.to == len(list) {
			open = g.from
		}
	}
	if open == 0 {
		return segments.None
	}
	return list[open-1].Range.Through
}

// rolling is a roll-up in progress.
type rolling struct {
	*worker
	files map[string]*segments.File // that the fold has opened, by object
	rolledUp
}

// join joins originals of a list where that is worth it. isWhole says that they were all just read.
func (r *rolling) join(ctx context.Context, list []*manifest.Segment, sizes []segmentSize, isWhole bool) error {
	for _, g := range r.policy.rollUps(sizes, r.m.Settings) {
		old, sizes := list[g.from:g.to], sizes[g.from:g.to]
		if !isWhole && !r.hasTimeFor(sizes) {
			r.leave(old)
			continue
		}
		one, err := r.write(ctx, old, sizes)
		switch {
		case err == nil:
			r.Done = append(r.Done, one)
		case !isUnreadable(err):
			return fmt.Errorf("roll up: %w", err)
		case isWhole: // objects are being deleted, or the store sends wrong bytes
			r.leave(old)
		default:
			if err := r.joinWhole(ctx, old, sizes); err != nil {
				return err
			}
		}
	}
	return nil
}

// lostInARow is after how many damaged originals in a row the older ones of a group are given up
// unread. A lifecycle rule of the bucket deletes all objects up to some age.
const lostInARow = 32

// joinWhole joins what lies between the damaged originals of a group. It finds them all in one pass, from
// the newest one back: a new try for each would take requests in the square of their number.
func (r *rolling) joinWhole(ctx context.Context, list []*manifest.Segment, sizes []segmentSize) error {
	isWhole := make([]bool, len(list))
	for end := len(list); end > 0; end -= lostInARow {
		begin := max(0, end-lostInARow)
		reads, ctx := errgroup.WithContext(ctx)
		reads.SetLimit(r.policy.Parallel)
		for i := begin; i < end; i++ {
			reads.Go(func() (err error) {
				if list[i].Object != "" {
					err = r.readWhole(ctx, list[i])
				}
				if isWhole[i] = err == nil; isUnreadable(err) {
					return nil
				}
				return err
			})
		}
		if err := reads.Wait(); err != nil {
			return fmt.Errorf("roll up: %w", err)
		}
		if !slices.Contains(isWhole[begin:end], true) {
			break
		}
	}
	begin := 0
	for i, s := range list {
		if isWhole[i] {
			continue
		}
		r.settle(s.Range.Through)
		if err := r.join(ctx, list[begin:i], sizes[begin:i], true); err != nil {
			return err
		}
		begin = i + 1
	}
	return r.join(ctx, list[begin:], sizes[begin:], true)
}

// readWhole reads all that a roll-up needs of an original.
func (r *rolling) readWhole(ctx context.Context, s *manifest.Segment) error {
	file, err := r.topic.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	for _, err := range file.Scan(ctx, numbers(0, len(file.Blocks())), segments.All) {
		if err != nil {
			return err
		}
	}
	return nil
}

// write writes the rows of a group of originals into new ones.
func (r *rolling) write(ctx context.Context, old []*manifest.Segment, sizes []segmentSize) (one manifest.Rewrite, err error) {
	sources := make([]*source, 0, len(old))
	for _, s := range withRows(slices.Clone(old)) {
		sources = append(sources, &source{topic: r.topic, segment: s, file: r.files[s.Object]})
	}
	err = eachSource(ctx, sources, func(ctx context.Context, from *source) (err error) {
		if from.file == nil {
			from.file, err = r.topic.OpenSegment(ctx, from.segment)
		}
		return err
	})
	if err != nil {
		return one, err
	}
	var reads []read
	for _, from := range sources {
		all := roaring.New()
		all.AddRange(0, from.rows())
		reads = append(reads, from.reads(all, r.policy.ReadBytes)...)
	}
	return r.rewrite(ctx, old, sizes, reads, shape{bytes: r.m.Settings.SegmentBytes})
}
