package compactor

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// verdict is the result of resolve tasks. Of most logs few rows of an original win, and
// few rows of an older segment lose, so that is what it has.
type verdict struct {
	rows  []rowSet // by source: of an original those that have won their key, of an older segment those that have lost it
	links []link   // with fold=partial; the keys are in no order
	dirty losses
	older losses

	// In a shuffle, rows has only the older segments. won counts the winners of each original, and winnerFiles names the files that list them.
	won         []int64
	winnerFiles []string

	hasOlderRows bool // see Plan.ChecksOrder

	// winners are not in rows yet. Their bits lie far apart, and a short loop waits for many of them at a time.
	winners []candidate
}

// losses counts the rows that have lost, by the winner of their key.
type losses struct {
	Superseded int64 `json:"superseded"` // by a value
	Deleted    int64 `json:"deleted"`    // by a tombstone
}

func newVerdict(sources []*source) *verdict {
	v := &verdict{rows: make([]rowSet, len(sources))}
	for i, s := range sources {
		v.rows[i].rows = s.rows()
	}
	return v
}

// add adds the verdict on other digests to v, which may take its memory.
func (v *verdict) add(w *verdict) {
	for i, rows := range w.rows {
		v.rows[i].or(rows)
	}
	for i, rows := range w.won {
		v.won[i] += rows
	}
	v.links = append(v.links, w.links...)
	v.winnerFiles = append(v.winnerFiles, w.winnerFiles...)
	v.hasOlderRows = v.hasOlderRows || w.hasOlderRows
	v.dirty.Superseded += w.dirty.Superseded
	v.dirty.Deleted += w.dirty.Deleted
	v.older.Superseded += w.older.Superseded
	v.older.Deleted += w.older.Deleted
}

// resolveAll does all resolve tasks of the plan.
func (w *worker) resolveAll(ctx context.Context, sources []*source) (*verdict, error) {
	tasks := w.plan.of(TaskResolve)
	all := newVerdict(sources)
	left := tasks
	var mu sync.Mutex // of both
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(w.policy.Parallel)
	for index := range tasks {
		g.Go(func() error {
			v, err := w.resolveTask(gctx, sources, index, tasks)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			all.add(v)
			left--
			w.events.emit(Event{Kind: Resolved, Left: left}, "resolved a range of keys, %d are left", left)
			return nil
		})
	}
	return all, g.Wait()
}

// resolveTask does a resolve task, unless a checkpoint has its result. So many run at the same
// time at most.
func (w *worker) resolveTask(ctx context.Context, sources []*source, index, tasks int) (*verdict, error) {
	if w.checkpoint.has(index) {
		return w.checkpoint.loadVerdict(ctx, index, sources)
	}
	return resolve(ctx, sources, w.plan.Tasks[index].Digests, w.m.Settings, w.policy.reading(tasks))
}

// resolve finds the winner of each key with a digest in r. If there are more new keys
// than may be held, it divides r.
func resolve(ctx context.Context, sources []*source, r segments.DigestRange, settings manifest.Settings, how reading) (*verdict, error) {
	all, rule := newVerdict(sources), fold.Of(settings)
	if rule.KeepsAll() {
		return all, nil // no row loses; see settle
	}
	if rule.NeedsHistory() {
		how.bytes = max(1, how.bytes/2) // it holds each row of a key
	}
	for part := range how.parts(sources, r) {
		if rule.NeedsHistory() {
			if err := join(ctx, sources, part, how, newHistories(sources, rule, all)); err != nil {
				return nil, err
			}
			continue
		}
		j := &winners{sources: sources, rule: rule, verdict: all}
		if rule.ByEvent() && !areInEventOrder(sources) { // otherwise the positions give the same winners
			times := newOlderEvents(sources)
			if err := times.find(ctx, part, how); err != nil {
				return nil, err
			}
			j.eventOf = times.of
		}
		choosing := how
		choosing.withEvents = j.eventOf != nil
		if err := join(ctx, sources, part, choosing, j); err != nil {
			return nil, err
		}
	}
	all.addWinners()
	return all, nil
}

// parts divides r so that the new keys of each part can be held. Without older segments
// no keys are held.
func (how reading) parts(sources []*source, r segments.DigestRange) iter.Seq[segments.DigestRange] {
	var entries int64
	older := false
	for _, s := range sources {
		if older = older || s.older; !s.older {
			entries += s.file.AboutEntries(r)
		}
	}
	if !older {
		return divide(r, 1)
	}
	return divide(r, uint64(max(entries*entryBytes*slotShare/how.bytes, 1)))
}

// winners is the joiner for the rules by which the rows of a key can be compared in pairs.
type winners struct {
	sources []*source
	rule    fold.Rule
	eventOf func(candidate) segments.Instant // nil: only the position decides
	verdict *verdict

	mu sync.Mutex // of slots while older rows may win
}

func (w *winners) build(s *slot, c candidate) {
	var event segments.Instant
	if w.eventOf != nil {
		event = w.eventOf(c)
	}
	if !s.taken {
		s.best, s.event, s.taken = c, event, true
		return
	}
	loser := c
	if w.beats(c, event, s) {
		loser = s.best
		s.best, s.event = c, event
	}
	if w.sources[loser.place].older {
		w.verdict.rows[loser.place].add(loser.row)
		s.older.Add(1)
	} else {
		s.dirty++
	}
}

// beats reports whether a row with an event time wins against the best one of its slot.
func (w *winners) beats(c candidate, event segments.Instant, s *slot) bool {
	row, best := fold.Row{Event: event}, fold.Row{Event: s.event}
	if c.after(s.best) {
		return w.rule.Next(best, row) != fold.Keep
	}
	return w.rule.Next(row, best) == fold.Keep
}

// probe lets the older row lose if the position decides: all new rows have greater ones.
func (w *winners) probe(s *slot, c candidate) {
	if !w.rule.IsPlain() {
		w.mu.Lock()
		w.build(s, c)
		w.mu.Unlock()
		return
	}
	w.verdict.rows[c.place].add(c.row)
	s.older.Add(1)
}

func (w *winners) finish(s *slot) {
	w.verdict.count(w.sources[s.best.place], s.best, s.dirty, s.older.Load())
}

// count adds the winner of a key, and how many rows have lost against it.
func (v *verdict) count(in *source, best candidate, dirty, older int64) {
	if !in.older {
		v.winners = append(v.winners, best)
	}
	if len(v.winners) == partitionEntries {
		v.addWinners()
	}
	if dirty+older > 0 {
		v.countLosses(in.tombstones.Contains(best.row), dirty, older)
	}
}

// countLosses adds how many rows have lost against the winner of a key.
func (v *verdict) countLosses(winnerDeletes bool, dirty, older int64) {
	if winnerDeletes {
		v.dirty.Deleted += dirty
		v.older.Deleted += older
		return
	}
	v.dirty.Superseded += dirty
	v.older.Superseded += older
}

func (v *verdict) addWinners() {
	for _, c := range v.winners {
		v.rows[c.place].add(c.row)
	}
	v.winners = v.winners[:0]
}

// after reports whether c has the greater position: sources are in order, and so are the
// rows of each.
func (c candidate) after(d candidate) bool {
	return c.place > d.place || c.place == d.place && c.row > d.row
}

// olderEvents finds the event times of older rows that a new one competes with. No index
// has them, so a first join finds the rows, and then just their blocks are read. It holds 20
// bytes for each such row.
type olderEvents struct {
	sources []*source
	sets    []*roaring.Bitmap    // rows of older segments
	rows    [][]uint32           // the same, when the sets are complete
	events  [][]segments.Instant // of rows
}

func newOlderEvents(sources []*source) *olderEvents {
	o := &olderEvents{sources, make([]*roaring.Bitmap, len(sources)), make([][]uint32, len(sources)), make([][]segments.Instant, len(sources))}
	for i := range o.sets {
		o.sets[i] = roaring.New()
	}
	return o
}

func (o *olderEvents) build(*slot, candidate)       {}
func (o *olderEvents) probe(_ *slot, row candidate) { o.sets[row.place].Add(row.row) }
func (o *olderEvents) finish(*slot)                 {}

// find finds the older rows of the new keys with a digest in r, and reads their event times.
func (o *olderEvents) find(ctx context.Context, r segments.DigestRange, how reading) error {
	if !slices.ContainsFunc(o.sources, func(s *source) bool { return s.older }) {
		return nil
	}
	if err := join(ctx, o.sources, r, how, o); err != nil {
		return err
	}
	for place, set := range o.sets {
		if set.IsEmpty() {
			continue
		}
		o.rows[place], o.sets[place] = set.ToArray(), nil
		events, err := eventTimes(ctx, o.sources[place].file, o.rows[place])
		if err != nil {
			return fmt.Errorf("read event times of %s: %w", o.sources[place].segment.Object, err)
		}
		o.events[place] = events
	}
	return nil
}

// eventTimes reads the event times of rows, which are in order.
func eventTimes(ctx context.Context, file *segments.File, rows []uint32) ([]segments.Instant, error) {
	var blocks []int
	next := 0 // of rows
	for b, block := range file.Blocks() {
		first := next
		for next < len(rows) && rows[next] < block.FirstRow+block.Rows {
			next++
		}
		if next > first {
			blocks = append(blocks, b)
		}
	}
	events := make([]segments.Instant, 0, len(rows))
	for block, err := range file.Scan(ctx, blocks, segments.Headers) {
		if err != nil {
			return nil, err
		}
		end := block.First() + uint32(block.Len())
		for len(events) < len(rows) && rows[len(events)] < end {
			events = append(events, fold.RankAt(block, int(rows[len(events)]-block.First())))
		}
	}
	if len(events) != len(rows) {
		return nil, fmt.Errorf("%d rows are beyond its blocks", len(rows)-len(events))
	}
	return events, nil
}

// of is the event time of a row.
func (o *olderEvents) of(row candidate) segments.Instant {
	if s := o.sources[row.place]; !s.older {
		return s.events.at(row.row)
	}
	i, _ := slices.BinarySearch(o.rows[row.place], row.row)
	return o.events[row.place][i]
}

// folded says which rows of each source are left, and accounts for the others.
type folded struct {
	sources []*source
	left    []*roaring.Bitmap // by source: of an original the rows that stay, of an older segment nil
	died    []*roaring.Bitmap // by source: of an older segment the rows that this run deletes, of an original nil
	older   map[string]int    // places of older segments, by object
	links   []link            // with fold=partial
	merger  valueMerger       // in a shuffle, in place of links; nil: no row gets members of others
	report  manifest.Report

	rewritten map[string]bool // objects of older segments whose rows were written again

	// puts store the objects of moved segments. They wait for the deletion vectors, so that a small run needs one round of requests less.
	puts []func(context.Context) error
	// The live indexes of all moved segments would not fit into memory. Some are made while as many are put.
	indexing chan struct{}
}

// of finds the source of a compacted segment, and what this run deletes of it. The source is
// nil if no row of the segment was live.
func (f *folded) of(object string) (*source, *roaring.Bitmap) {
	if i, found := f.older[object]; found {
		return f.sources[i], f.died[i]
	}
	return nil, roaring.New()
}

// settle decides what becomes of every row: first keys are folded, then messages
// expire. So a message still replaces older ones in the run that drops it.
func settle(sources []*source, v *verdict, p *Plan, settings manifest.Settings) *folded {
	f := &folded{
		sources: sources,
		left:    make([]*roaring.Bitmap, len(sources)),
		died:    make([]*roaring.Bitmap, len(sources)),
		older:   make(map[string]int),
	}
	rows, older := &f.report.Rows, &f.report.Older
	rows.Superseded, rows.Deleted = v.dirty.Superseded, v.dirty.Deleted
	older.Superseded, older.Deleted = v.older.Superseded, v.older.Deleted

	expire := set(p.Expire)
	for i, s := range sources {
		chosen := v.rows[i].bitmap()
		if s.older {
			f.died[i], f.older[s.segment.Object] = chosen, i
			expired := s.tooOld(expire[s.segment.Object])
			expired.AndNot(chosen)
			older.Expired += int64(expired.GetCardinality())
			f.died[i].Or(expired)
			continue
		}
		if fold.Of(settings).KeepsAll() {
			chosen = s.rest()
		}
		rows.In += s.in
		rows.Markers += s.markers
		rows.Aborted += s.aborted
		if settings.DropKeyless {
			rows.KeylessDropped += int64(s.keyless.GetCardinality())
		} else {
			chosen.Or(s.keyless)
		}
		expired := s.tooOld(p.ExpireNew)
		rows.Expired += int64(chosen.AndCardinality(expired))
		chosen.AndNot(expired)
		rows.Kept += int64(chosen.GetCardinality())
		f.left[i] = chosen
	}
	f.link(v.links)
	return f
}

// checkAccount returns an error if a row is missing in an account, or in it twice. To
// commit such a fold would lose the row.
func checkAccount(a manifest.RowAccount) error {
	if sum := a.Kept + a.Superseded + a.Deleted + a.Aborted + a.Markers + a.Expired + a.KeylessDropped; sum != a.In {
		return fmt.Errorf("%w: %d rows went in, but %d are accounted for: %+v", manifest.ErrInvariant, a.In, sum, a)
	}
	return nil
}
