package compactor

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ageLimit returns the time from which a run that is stopped by a limit counts the age of what
// expires, and whether anything may expire.
//
// In order of event time, an older value may come after the last message of its key. So that
// message stays while such a value may wait behind the horizon: until the last step of a run,
// until no transaction, quarantine or consistent point holds the horizon, and for min_lag longer.
//
// With a fold other than last, a value also matters for those after it. So nothing expires before
// the last step of a run, and the steps do not change the result.
func ageLimit(settings manifest.Settings, stop Stop, now time.Time) (time.Time, bool) {
	if rule := fold.Of(settings); !rule.ByEvent() {
		return now, rule.IsPlain() || stop != StopMemory && stop != StopDeadline
	}
	return now.Add(-time.Duration(settings.MinLag)), stop == StopEnd || stop == StopMinLag
}

// findExpired returns the objects of the compacted segments that show a value which expires in a compaction
// through horizon. Where the manifest does not tell, it reads headers.
func findExpired(ctx context.Context, t *manifest.Topic, m *version, horizon segments.Position, now time.Time) ([]string, error) {
	now, _ = ageLimit(m.Settings, StopEnd, now)
	since := m.Settings.ValuesSince(now)
	if since == m.ValuesSince && fold.Of(m.Settings).Keeps() {
		return nil, nil // the older values that are left were renewed
	}
	rule := fold.Of(m.Settings)
	old := slices.DeleteFunc(slices.Clone(live(m.compacted)), func(s *manifest.Segment) bool {
		return !fold.IsOld(s.Info.MinPublish, since) || s.LiveRows() == s.LiveTombstones && !rule.KeepsAll()
	})
	if len(old) == 0 {
		return nil, nil
	}
	r, err := newRenewer(ctx, t, m.Manifest, horizon, m.unsettled(), since)
	if err != nil {
		return nil, err
	}
	var found []string
	var unsure []*source
	for _, s := range old {
		if r.isEmpty() && fold.IsOld(s.Info.MaxPublish, since) {
			found = append(found, s.Object)
			continue
		}
		older, err := openOlder(ctx, t, s)
		if err == nil {
			err = older.loadExpired(ctx, rule, since, r.isEmpty())
		}
		if err != nil {
			return nil, err
		}
		unsure = append(unsure, older)
	}
	if err := r.spare(ctx, unsure, since); err != nil {
		return nil, err
	}
	for _, s := range unsure {
		if !s.expired.IsEmpty() {
			found = append(found, s.segment.Object)
		}
	}
	return found, nil
}

// unsettled is the range that open transactions hide.
func (m *version) unsettled() segments.Range {
	return segments.Range{After: m.MaxRead, Through: m.Last}
}

// openOlder opens a compacted segment with its deletions.
func openOlder(ctx context.Context, t *manifest.Topic, s *manifest.Segment) (*source, error) {
	older := &source{topic: t, segment: s, older: true}
	if err := older.open(ctx); err != nil {
		return nil, err
	}
	return older, older.load(ctx)
}

// loadExpired finds the values of older segments that the plan drops because of their age. It reads
// nothing of a segment that is older as a whole.
func (w *worker) loadExpired(ctx context.Context, older []*source) error {
	expire := set(w.plan.ExpireValues)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(w.policy.Parallel)
	for _, s := range older {
		if !expire[s.segment.Object] {
			continue
		}
		g.Go(func() error { return s.loadExpired(ctx, fold.Of(w.m.Settings), w.plan.ValuesSince, false) })
	}
	return g.Wait()
}

// tooOld returns the rows that are dropped because of their age: the expired values, and maybe the tombstones.
func (s *source) tooOld(tombstones bool) *roaring.Bitmap {
	rows := roaring.New()
	if s.expired != nil {
		rows.Or(s.expired)
	}
	if tombstones {
		rows.Or(s.tombstones)
	}
	return rows
}

// values are the rows of an older segment that are shown and have a value.
func (s *source) values() *roaring.Bitmap {
	rows := s.rest()
	rows.AndNot(s.tombstones)
	return rows
}

// loadExpired finds the values of an older segment that were published before since, or some of them if
// any will do. With fold=all, deletes count as values.
func (s *source) loadExpired(ctx context.Context, rule fold.Rule, since segments.Millis, any bool) error {
	values := s.values()
	if rule.KeepsAll() {
		values.Or(s.tombstones)
	}
	if s.expired = values; fold.IsOld(s.segment.Info.MaxPublish, since) {
		return nil
	}
	s.expired = roaring.New()
	for rows, err := range s.headers(ctx, values) {
		if err != nil {
			return s.failed(err)
		}
		for i := range rows.Len() {
			if row := rows.First() + uint32(i); fold.IsOld(rows.PublishTime(i), since) && values.Contains(row) {
				s.expired.Add(row)
			}
		}
		if any && !s.expired.IsEmpty() {
			break
		}
	}
	return nil
}

// headers yields the headers of the blocks that have any of some rows.
func (s *source) headers(ctx context.Context, rows *roaring.Bitmap) iter.Seq2[*segments.Rows, error] {
	return s.file.Scan(ctx, s.blocksWith(rows), segments.Headers)
}

// blocksWith returns the blocks that have some rows.
func (s *source) blocksWith(rows *roaring.Bitmap) (blocks []int) {
	for b, block := range s.file.Blocks() {
		if rows.IntersectsWithInterval(uint64(block.FirstRow), uint64(block.FirstRow)+uint64(block.Rows)) {
			blocks = append(blocks, b)
		}
	}
	return blocks
}
