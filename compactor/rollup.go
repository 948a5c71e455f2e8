package compactor

import (
	"context"
	"fmt"
	"slices"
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
func (w *worker) rollUp(ctx context.Context, f *folded) ([]manifest.Rewrite, segments.Position, error) {
	list, windows := w.m.rollable(w.plan.To, w.policy)
	r := &rolling{worker: w, files: make(map[string]*segments.File), through: w.m.RolledUp, left: w.plan.To}
	for _, s := range f.sources {
		if !s.older {
			r.files[s.segment.Object] = s.file
		}
	}
	sizes := originalSizes(list, w.m.Manifest, w.now)
	r.settle(settled(list, sizes, w.m.Settings.SegmentBytes))
	for _, g := range windows {
		if err := r.join(ctx, list[g.from:g.to], sizes[g.from:g.to], false); err != nil {
			return nil, segments.None, err
		}
	}
	if r.left.Before(r.through) {
		r.through = r.left
	}
	return r.done, r.through, nil
}

// rollable lists the originals that can be rolled up when the horizon is at to, and divides them into windows that fit into the memory.
// Only a shuffle has more than one: other steps leave the rest to the next.
func (m *version) rollable(to segments.Position, policy Policy) (list []*manifest.Segment, windows []group) {
	held := func(s *manifest.Segment) int64 { return memoryOf(s, m.Settings) }
	var all int64
	for i, s := range m.recent {
		if all += held(s); s.Range.Through.After(to) || all > policy.FoldBytes && !policy.shuffles {
			break
		}
		list = m.recent[:i+1]
	}
	return list, cut(list, policy.FoldBytes, held)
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
	done  []manifest.Rewrite

	through segments.Position // those through it are settled,
	left    segments.Position // but not those after it, which are left to a later run
}

func (r *rolling) settle(through segments.Position) {
	if through.After(r.through) {
		r.through = through
	}
}

// leave leaves some originals to a later run.
func (r *rolling) leave(list []*manifest.Segment) {
	if list[0].Range.After.Before(r.left) {
		r.left = list[0].Range.After
	}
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
			r.done = append(r.done, one)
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
		sources = append(sources, &source{segment: s, file: r.files[s.Object]})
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
