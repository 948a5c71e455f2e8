package compactor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// divide decides, from the counts of a verdict, which files are spared, and cuts the originals into even ranges for the write tasks.
// There are fewer ranges than tasks if there is little to write.
func (sh *shuffle) divide(v *verdict) *division {
	var files []tierFile
	for i, s := range sh.older {
		files = append(files, tierFile{s.segment, s.segment.LiveRows() - int64(v.rows[i].bitmap().GetCardinality()), s.segment.Moved})
	}
	for i, s := range sh.originals {
		live := v.won[i] + s.Info.Counts.Keyless
		if sh.rule.KeepsAll() {
			live = rowsOf(s)
		}
		files = append(files, tierFile{s, live, s.Range.Clip(sh.plan.Range()) == s.Range})
	}
	isSpared := spared(files, sh.m)
	d := &division{Spared: slices.Sorted(maps.Keys(isSpared))}

	var work []int64 // through each original
	var all, written int64
	for _, f := range files[len(sh.older):] {
		size := sizeOf(f.Segment, f.live)
		size.isSpared = isSpared[f.Object]
		all += 1 + f.live*entryBytes
		if f.live > 0 && (size.isWaste(sh.m.Settings.MaxDeadShare) || size.tier(sh.m.Settings.SegmentBytes) >= 0 || sh.rule.Merges()) {
			all += rowWork(f.Segment) + size.size/inflation
			written += int64(float64(f.Info.Bytes) * float64(f.live) / float64(size.rows))
		}
		work = append(work, all)
	}
	n, rest := sh.plan.writeRanges(float64(written)), sh.plan.Range()
	for i := 1; i < n; i++ {
		last, _ := slices.BinarySearch(work, all/int64(n)*int64(i))
		if end := sh.originals[last].Range.Through; last < len(work)-1 && end.After(rest.After) {
			d.Ranges = append(d.Ranges, segments.Range{After: rest.After, Through: end})
			rest.After = end
		}
	}
	d.Ranges = append(d.Ranges, rest)
	return d
}

// originalsIn returns the originals of a range of a division.
func (sh *shuffle) originalsIn(r segments.Range) group {
	from := slices.IndexFunc(sh.originals, func(s *manifest.Segment) bool { return s.Range.Through.After(r.After) })
	return group{from, from + len(overlapping(sh.originals[from:], r))}
}

// stretch is as many neighbouring originals as can be open at once, and the positions that their compacted segments cover.
type stretch struct {
	group
	covers segments.Range
}

// stretchesOf divides a range of a division.
func (sh *shuffle) stretchesOf(r segments.Range) []stretch {
	all := sh.originalsIn(r)
	var list []stretch
	held := func(s *manifest.Segment) int64 { return openMemory(s, 0) }
	for _, g := range cut(sh.originals[all.from:all.to], sh.policy.FoldBytes/4, held) {
		next := stretch{group{all.from + g.from, all.from + g.to}, r}
		if next.to < all.to {
			next.covers.Through = sh.originals[next.to-1].Range.Through
		}
		list = append(list, next)
		r.After = next.covers.Through
	}
	return list
}

// foldStretch opens the originals of a stretch, and finds which of their rows are left.
func (w *stretchWriter) foldStretch(ctx context.Context, st stretch) (*folded, error) {
	sh := w.shuffle
	sources := sh.sourcesOf(st.group)
	if err := sh.ordering(false).openAll(ctx, sources, false); err != nil {
		return nil, err
	}
	v := newVerdict(sources)
	batches := sh.batchesOf(st.group)
	for read, err := range readAll(ctx, w.winners, group{batches.from - w.firstBatch, batches.to - w.firstBatch}, sh.policy) {
		if err != nil {
			return nil, err
		}
		for winners := read.bytes; len(winners) >= markedRowBytes; winners = winners[markedRowBytes:] {
			c, merges := markedRow(winners)
			if i := sh.originalAt(c.place) - st.from; 0 <= i && i < len(sources) {
				v.rows[i].add(c.row)
				sources[i].merges = sources[i].merges || merges
			}
		}
	}
	for _, s := range sources {
		s.isSpared = w.isSpared[s.segment.Object]
	}
	return sh.settleSources(ctx, sources, v)
}

// ordering returns a worker that opens originals with or without their event times, which only the runs need.
func (w *worker) ordering(byEventTime bool) *worker {
	m, v := *w.m.Manifest, *w.m
	m.Settings.EventTimeOrder = byEventTime
	v.Settings.EventTimeOrder = byEventTime
	v.Manifest = &m
	return &worker{run: w.run, m: &v, plan: w.plan, policy: w.policy}
}

// stretchWriter writes ranges of a division, in order.
type stretchWriter struct {
	*shuffle
	isSpared map[string]bool
	within   group   // the originals of all its ranges
	donors   *donors // nil until a row needs them

	stored     []sectionFile // all files of winners
	winners    []sectionFile // the same, or what was fetched of them
	firstBatch int           // of the first section of winners
	disk       keypages.Store
}

// newStretchWriter returns a writer for the ranges in r, which the caller must close.
func (sh *shuffle) newStretchWriter(d *division, r segments.Range, winnerFiles []string) *stretchWriter {
	w := &stretchWriter{shuffle: sh, isSpared: set(d.Spared), within: sh.originalsIn(r)}
	for _, name := range winnerFiles {
		w.stored = append(w.stored, sh.files.open(name))
	}
	w.winners = w.stored
	return w
}

func (w *stretchWriter) close() {
	w.disk.Close()
	if w.donors != nil {
		w.donors.close()
	}
}

// fetchWinners copies the winners of all stretches to a temporary file, if there is room.
func (w *stretchWriter) fetchWinners(ctx context.Context) error {
	w.disk.Close()
	w.winners, w.firstBatch = w.stored, 0
	batches := w.batchesOf(w.within)
	copies, err := fetch(ctx, w.stored, batches, w.policy, &w.disk)
	if errors.Is(err, errNoDisk) {
		w.disk.Close()
		return nil
	}
	w.winners, w.firstBatch = copies, batches.from
	return err
}

func (w *stretchWriter) writeRange(ctx context.Context, r segments.Range) (*written, error) {
	all := new(written)
	stretches := w.stretchesOf(r)
	if w.isShared && len(stretches) > directReads {
		if err := w.fetchWinners(ctx); err != nil {
			return nil, err
		}
	}
	for _, st := range stretches {
		one, err := w.writeStretch(ctx, st)
		if err != nil {
			return nil, err
		}
		all.join(one)
	}
	if r.After == w.plan.From {
		r.After = segments.None // earlier runs may have left some
	}
	var err error
	all.RolledUp, err = w.rollUp(ctx, r, nil)
	return all, err
}

func (w *stretchWriter) writeStretch(ctx context.Context, st stretch) (*written, error) {
	f, err := w.foldStretch(ctx, st)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(f.sources, func(s *source) bool { return s.merges }) {
		if w.donors == nil {
			if w.donors, err = w.gatherDonors(ctx, w.stored, group{st.from, w.within.to}); err != nil {
				return nil, err
			}
		}
		f.merger = w.donors
	}
	if err := w.indexMoved(ctx, st, f); err != nil {
		return nil, err
	}
	one, err := w.write(ctx, f, st.covers)
	if err != nil {
		return nil, err
	}
	one.Account = f.report.Rows
	return one, w.flushPuts(ctx, f)
}

// indexMoved puts the live indexes of the originals that are moved. It takes their entries from the runs, so no key is hashed again.
func (sh *shuffle) indexMoved(ctx context.Context, st stretch, f *folded) error {
	if sh.rule.KeepsAll() {
		return nil // there are no runs
	}
	moving := f.moving(st.covers, sh.m.Settings)
	batches := sh.batchesOf(st.group)
	for b := batches.from; b < batches.to; b++ {
		moved := make(map[int32]*liveEntries)
		var list []*liveEntries
		for i := max(sh.batches[b].from, st.from) - st.from; i < min(sh.batches[b].to, st.to)-st.from; i++ {
			if s := f.sources[i]; moving[i] && s.segment.Info.Index.HasNoPages {
				s.liveIndex = sh.objects.newLiveIndex(s.segment)
				keyed := int(f.left[i].GetCardinality() - f.left[i].AndCardinality(s.keyless))
				moved[s.place] = &liveEntries{s, f.left[i].ToDense(), keyed, make(segments.IndexPage, 0, keyed*entryBytes)}
				list = append(list, moved[s.place])
			}
		}
		if len(list) == 0 {
			continue
		}
		if err := sh.pickEntries(ctx, b, moved); err != nil {
			return err
		}
		put := func(ctx context.Context, i int) error { return list[i].put(ctx, &sh.objects) }
		if err := inParallel(ctx, len(list), sh.policy.Parallel, put); err != nil {
			return err
		}
	}
	return nil
}

// liveEntries become the live index of an original.
type liveEntries struct {
	of      *source
	isLive  []uint64 // a bit for each row
	count   int      // of the live rows that have keys
	entries segments.IndexPage
}

// pickEntries adds the entries of a run to the originals with some places.
func (sh *shuffle) pickEntries(ctx context.Context, batch int, byPlace map[int32]*liveEntries) error {
	run := sh.files.open(runName(batch))
	sections, err := run.locate(ctx, group{0, len(sh.parts)})
	if err != nil {
		return err
	}
	size := runEntryBytes(sh.ranking)
	reads := func(yield func(sectionRead) bool) {
		for some := range slices.Chunk(sections, max(1, len(sections)/smallReads)) {
			if !yield(sectionRead{run, some}) {
				return
			}
		}
	}
	var to *liveEntries
	place := int32(-1) // of to
	for entries, err := range readSections(ctx, reads, sh.policy) {
		if err != nil {
			return err
		}
		for ; len(entries) >= size; entries = entries[size:] {
			c, _ := runEntry(entries).row()
			if c.place != place {
				place, to = c.place, byPlace[c.place]
			}
			if to != nil && int(c.row/64) < len(to.isLive) && to.isLive[c.row/64]>>(c.row%64)&1 != 0 {
				to.entries = little.AppendUint32(append(to.entries, entries[:digestBytes]...), c.row)
			}
		}
	}
	return nil
}

func (l *liveEntries) put(ctx context.Context, to *objects) error {
	if l.entries.Len() != l.count {
		return fmt.Errorf("%w: %s has %d live keys, but its run has %d", manifest.ErrInvariant, l.of.segment.Object, l.count, l.entries.Len())
	}
	body, info, err := l.of.file.IndexOf(ctx, l.entries)
	if err != nil {
		return fmt.Errorf("index the live rows of %s: %w", l.of.segment.Object, err)
	}
	l.of.liveIndex.Info = info
	return to.put(ctx, l.of.liveIndex.Object, body)
}
