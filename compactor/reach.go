package compactor

import (
	"context"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Stop names a limit of the horizon.
type Stop string

// The limits of the horizon. Of several, the lowest counts.
const (
	StopEnd             Stop = "end_of_data"
	StopOpenTransaction Stop = "open_transaction"
	StopQuarantine      Stop = "quarantine"
	StopMinLag          Stop = "min_lag"
	StopMemory          Stop = "memory"
	StopDeadline        Stop = "deadline"
	StopConsistentPoint Stop = "consistent_point" // the next point is not there yet, or is younger than min_lag
)

// version is a version of a topic with the segments that a run has to know.
type version struct {
	*manifest.Manifest
	Settings manifest.Settings // those of the manifest, with the size of segments that the run can afford

	recent    []*manifest.Segment // originals that may be rolled up, now or when they are folded; none if there is nothing to fold
	originals []*manifest.Segment // those of them that are not folded yet and have rows
	compacted []*manifest.Segment // all, or none if there is nothing to fold or to expire
}

func segmentsOf(ctx context.Context, m *manifest.Manifest, p Policy) (*version, error) {
	v := &version{Manifest: m, Settings: m.Settings}
	v.Settings.SegmentBytes = p.SegmentBytes(m.Settings)
	var err error
	if m.Horizon != m.Last {
		if v.recent, err = manifest.Collect(m.Originals(ctx, segments.Range{After: m.RolledUp, Through: m.Last})); err != nil {
			return nil, err
		}
		v.originals = withRows(overlapping(v.recent, segments.Range{After: m.Horizon, Through: m.Last}))
	}
	if m.Horizon != m.Last || !m.CompactedTotals().Tombstones.IsZero() || m.Settings.ValueRetention != manifest.Forever {
		v.compacted, err = manifest.Collect(m.Compacted(ctx, manifest.All))
	}
	return v, err
}

// Reach is how far the horizon may move: through an entry, which may lie in the middle
// of a segment.
type Reach struct {
	Through segments.Position
	Stop    Stop // the limit that does not allow more
}

// reach answers how far the horizon of m moves. Each limit is found by one of the
// functions below. Where two are equal, the first one counts.
func reach(m *version, limits ...Reach) Reach {
	to := Reach{m.Last, StopEnd}
	for _, l := range limits {
		if l.Through.Before(to.Through) {
			to = l
		}
	}
	if to.Through.Before(m.Horizon) {
		to.Through = m.Horizon // it never moves back
	}
	return to
}

// goalOf is the reach of a run that has enough time and memory.
func goalOf(ctx context.Context, t *manifest.Topic, m *version, now time.Time) (Reach, error) {
	settled := reach(m, openTransaction(m), quarantined(m))
	lag, err := minLag(ctx, t, m, settled, now)
	return lastPoint(m, reach(m, settled, lag)), err
}

// lastPoint rounds a goal down to a consistent point, if the topic has any. Tables are published only there, and a horizon
// that had left the last point could not come back when a table needs a purge or a repair.
func lastPoint(m *version, goal Reach) Reach {
	if len(m.Points) == 0 {
		return goal
	}
	through := m.Horizon
	if p, ok := m.PointThrough(goal.Through); ok && p.Through.After(through) {
		through = p.Through
	}
	if through != goal.Through && (goal.Stop == StopEnd || goal.Stop == StopMinLag) {
		return Reach{through, StopConsistentPoint} // messages wait that are older than min_lag; see ageLimit
	}
	return Reach{through, goal.Stop}
}

// preferPoint ends a step at the last consistent point that it passes, if there is one. So tables also advance while
// runs lack the time to reach their goal.
func preferPoint(m *version, step Reach) Reach {
	if p, ok := m.PointThrough(step.Through); ok && p.Through.After(m.Horizon) {
		return Reach{p.Through, step.Stop}
	}
	return step
}

// openTransaction: the first message of a transaction that is open holds the horizon.
func openTransaction(m *version) Reach { return Reach{m.MaxRead, StopOpenTransaction} }

// quarantined: nothing is folded past a segment that can't be read. It may have the
// newest value of any key.
func quarantined(m *version) Reach {
	through, _ := m.FoldableThrough()
	return Reach{through, StopQuarantine}
}

// memory: a fold without a shuffle holds something of each original from beginning to end.
func memory(m *version, policy Policy) Reach {
	held := affordable(m, policy.FoldBytes, func(s *manifest.Segment) int64 { return memoryOf(s, m.Settings) })
	if paged := affordable(m, policy.pageMemory(), madePageBytes); policy.lacksDisk && paged.Before(held) {
		return Reach{paged, StopMemory}
	}
	return Reach{held, StopMemory}
}

// timeLimit: a step may take so many bytes of work.
func timeLimit(m *version, budget int64) Reach {
	search, keys := searchWork(live(m.compacted), m.Settings), int64(0)
	return Reach{affordable(m, budget, func(s *manifest.Segment) int64 {
		before := search(keys)
		keys += s.Info.Counts.Rows()
		return workOf(s) + search(keys) - before
	}), StopDeadline}
}

// affordable is the end of the last original for which budget is enough, but at least
// the first one after the horizon: a run always has something to do.
func affordable(m *version, budget int64, costOf func(*manifest.Segment) int64) segments.Position {
	through := m.Horizon
	for i, s := range overlapping(m.originals, segments.Range{After: m.Horizon, Through: m.Last}) {
		if budget -= costOf(s); budget < 0 && i > 0 {
			return through
		}
		through = s.Range.Through
	}
	return m.Last
}

// openMemory is what an open original takes: the head of its key index, which takes twice as much when it is decoded, and two sets with a
// bit for each row; in order of event time also 12 bytes for each row. A small key index is held as a whole, and once more while its
// entries are compared.
func openMemory(s *manifest.Segment, rule fold.Rule) int64 {
	const sets = 512
	index := s.Info.Index
	held := sets + 2*index.HeadBytes + rowsOf(s)/4
	if isSmall(s) {
		held += 2 * (index.Bytes - index.HeadBytes)
	}
	if rule.ByEvent() {
		held += rankBytes * rowsOf(s)
	}
	return held
}

// memoryOf is what a join holds of an original: beside openMemory, a stream with a page unless its key index is small, and 64 bytes for
// each row with a fold that needs all rows of a key.
func memoryOf(s *manifest.Segment, settings manifest.Settings) int64 {
	const stream = 32 << 10
	held := openMemory(s, fold.Of(settings))
	if !isSmall(s) {
		held += stream + min(indexBytes(s), pageMemory) + madePageBytes(s)/128 // the head of the pages that are made
	}
	if fold.Of(settings).NeedsHistory() {
		held += 64 * rowsOf(s)
	}
	return held
}

// workOf is the work of folding an original, in bytes: it is read, and written at most.
func workOf(s *manifest.Segment) int64 { return indexBytes(s) + 2*rowWork(s) }

// rowWork is the work of reading or writing the rows of a segment. Columns are small, but take as long as rows with LZ4.
func rowWork(s *manifest.Segment) int64 {
	if s.Info.Layout == segments.LayoutColumns {
		return max(s.Info.Bytes, s.RowBytes/inflation)
	}
	return s.Info.Bytes
}

// searchWork is the work of searching older segments for a number of new keys: of each segment
// the pages that can have one are read, or all. With fold=partial, a batch is read for each key
// that is found, or all.
func searchWork(older []*manifest.Segment, settings manifest.Settings) func(keys int64) int64 {
	if fold.Of(settings).KeepsAll() {
		older = nil
	}
	var index, data int64
	for _, s := range older {
		index += s.WithLiveIndex().Info.Index.Bytes
		data += rowWork(s)
	}
	return func(keys int64) int64 {
		work := min(index, keys*pageMemory*int64(len(older)))
		if fold.Of(settings).Merges() {
			work += min(data, keys*settings.BatchBytes)
		}
		return work
	}
}

// costOfStep is the work of a step that moves the horizon so far.
func costOfStep(m *version, to Reach) int64 {
	var cost, keys int64
	for _, s := range overlapping(m.originals, segments.Range{After: m.Horizon, Through: to.Through}) {
		cost += workOf(s)
		keys += s.Info.Counts.Rows()
	}
	return cost + searchWork(live(m.compacted), m.Settings)(keys)
}

// minLag: the horizon stops before the first entry that has a row younger than the min_lag of
// the topic, even if those after it are older.
//
// This is the only limit that reads: the headers of the first segment below settled that
// has a young row.
func minLag(ctx context.Context, t *manifest.Topic, m *version, settled Reach, now time.Time) (Reach, error) {
	none := Reach{m.Last, StopMinLag}
	if m.Settings.MinLag == 0 {
		return none, nil
	}
	open := segments.Range{After: m.Horizon, Through: settled.Through}
	through, found, err := youngerThan(m.Manifest, m.Settings.MinLag, now).before(ctx, t, overlapping(m.originals, open), open)
	if !found {
		return none, err
	}
	return Reach{through, StopMinLag}, nil
}

// overlapping lists the segments that have a part of r.
func overlapping(list []*manifest.Segment, r segments.Range) []*manifest.Segment {
	var found []*manifest.Segment
	for _, s := range list {
		if !s.Range.Clip(r).IsEmpty() {
			found = append(found, s)
		}
	}
	return found
}

// withRows lists the segments that have rows. An original has none if all its messages were erased.
func withRows(list []*manifest.Segment) []*manifest.Segment {
	return slices.DeleteFunc(list, func(s *manifest.Segment) bool { return s.Object == "" })
}

// live lists the segments of which the compacted view shows a row.
func live(list []*manifest.Segment) []*manifest.Segment {
	var found []*manifest.Segment
	for _, s := range list {
		if s.LiveRows() > 0 {
			found = append(found, s)
		}
	}
	return found
}

// Left is what a run leaves to the next one because of its time or memory.
type Left struct {
	Through  segments.Position `json:"through"` // the horizon would have moved so far
	Segments int64             `json:"segments"`
	Rows     int64             `json:"rows"` // of these originals, at most
	Bytes    int64             `json:"bytes"`
}

// leftOf adds up the originals that have a part of r.
func leftOf(m *version, r segments.Range) *Left {
	left := &Left{Through: r.Through}
	for _, s := range overlapping(m.originals, r) {
		left.Segments++
		left.Rows += s.Info.Counts.Rows()
		left.Bytes += s.Info.Bytes
	}
	return left
}
