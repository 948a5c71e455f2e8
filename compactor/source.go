package compactor

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// source is a segment that takes part in a fold, with all that must be known of its rows
// before any winner is chosen. A compressed bitmap takes at most an eighth of a byte for
// each row.
type source struct {
	topic   *manifest.Topic
	segment *manifest.Segment
	file    *segments.File
	paged   *segments.File     // with the pages that the step has made, if the index of file has none
	index   segments.IndexPage // all of a small key index
	older   bool               // a compacted segment, and not a new original
	place   int32              // among the sources of a fold

	// out are the rows that take no part, so that they never replace another row: of an
	// older segment the deleted ones; of an original those outside of the plan's range,
	// markers, and rows of aborted transactions.
	//
	// Of an older segment, load reads these sets.
	loading    sync.Mutex
	out        *roaring.Bitmap
	tombstones *roaring.Bitmap // among the others
	keyless    *roaring.Bitmap // among the others of an original
	expired    *roaring.Bitmap // values among the others that the plan drops because of their age

	// lookup is nil unless the new keys are looked up in a locator in place of an older segment. If nothing else of its file is read,
	// that is opened only by openLate.
	lookup      *lookup
	needsNoFile bool

	events   *ranks // event times of an original's rows, where they decide
	isSpared bool   // see spare.go
	mustCopy bool   // an original is not moved, because the fold is a step of a rebuild
	merges   bool   // a row of an original that is left gets members of older ones

	liveIndex *manifest.LiveIndex // of an original that is moved, if a shuffle has put it

	deleteTimes map[uint32]segments.Instant // that a rebuild gives to the copies of some rows; see selection

	in, markers, aborted int64 // rows of an original in the plan's range, and some among them
}

// rows is the number of rows of the segment.
func (s *source) rows() uint64 { return uint64(s.segment.Info.Counts.Rows()) }

// rest are the rows that are not out. The caller may change the set.
func (s *source) rest() *roaring.Bitmap {
	rows := roaring.New()
	rows.AddRange(0, s.rows())
	rows.AndNot(s.out)
	return rows
}

// sources lists the segments that the plan is about, in order of position.
func (w *worker) sources() []*source {
	sources := w.olderSources()
	for _, s := range overlapping(w.m.originals, w.plan.Range()) {
		sources = append(sources, &source{topic: w.topic, segment: s, place: int32(len(sources))})
	}
	return sources
}

// olderSources lists the first of the sources: the compacted segments that show a row.
func (w *worker) olderSources() (sources []*source) {
	for _, s := range live(w.m.compacted) {
		sources = append(sources, &source{topic: w.topic, segment: s.WithLiveIndex(), older: true, place: int32(len(sources))})
	}
	if len(w.m.Locators) > 0 {
		w.useLocators(sources)
	}
	return sources
}

// open opens the segments that the plan is about. The caller closes w.pages when it has done with them.
func (w *worker) open(ctx context.Context) ([]*source, error) {
	sources, hasToResolve := w.sources(), false
	for index := range w.plan.of(TaskResolve) {
		hasToResolve = hasToResolve || !w.checkpoint.has(index)
	}
	return sources, w.openAll(ctx, sources, hasToResolve)
}

// Most segments need a small read or two to be opened, so many are opened at the same
// time. Headers need memory: those of an original of up to smallScan bytes are a small
// read, too, but those of larger ones may take 16 MiB with what is read ahead.
const (
	maxOpens  = 128
	maxScans  = 16
	smallScan = 1 << 20
)

// eachSource calls do for many sources at a time, and for no more after an error. Of several damaged ones
// it reports the first: a run plans again up to that one, and would else do so for each of them.
func eachSource(ctx context.Context, sources []*source, do func(context.Context, *source) error) error {
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(maxOpens)
	errs := make([]error, len(sources))
	var hasFailed atomic.Bool
	for i := 0; i < len(sources) && !hasFailed.Load(); i++ {
		g.Go(func() error {
			if errs[i] = do(gctx, sources[i]); errs[i] != nil {
				hasFailed.Store(true)
			}
			if isUnreadable(errs[i]) {
				return nil // those before it go on
			}
			return errs[i]
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return cmp.Or(errs...)
}

// openAll opens sources. withPages gives the originals all pages that their indexes lack.
func (w *worker) openAll(ctx context.Context, sources []*source, withPages bool) error {
	small, large := make(chan struct{}, maxScans), make(chan struct{}, w.policy.Parallel)
	// Scans get their places in the order of the sources, so that a simulation can repeat a run.
	type turn struct{ scans, before, begun chan struct{} }
	turns, last := make(map[*source]turn), make(map[chan struct{}]chan struct{})
	for _, s := range sources {
		if !s.older && (withPages && s.segment.Info.Index.HasNoPages || needsHeaders(s.segment, w.m.Settings, w.plan.Range(), w.plan.ValuesSince)) {
			scans := small
			if s.segment.Info.Bytes+madePageBytes(s.segment) > smallScan {
				scans = large
			}
			turns[s] = turn{scans, last[scans], make(chan struct{})}
			last[scans] = turns[s].begun
		}
	}
	return eachSource(ctx, sources, func(ctx context.Context, s *source) error {
		if s.needsNoFile || (s.older && fold.Of(w.m.Settings).KeepsAll()) {
			return nil // it is not searched, and load opens it if it changes
		}
		if s.older {
			return s.open(ctx)
		}
		if t, scans := turns[s]; scans {
			if t.before != nil {
				<-t.before
			}
			t.scans <- struct{}{}
			close(t.begun)
			defer func() { <-t.scans }()
		}
		err := s.openOriginal(ctx, w.m.Manifest, w.plan.Range(), w.plan.ValuesSince)
		if err == nil && withPages {
			err = s.complete(ctx, &w.pages, segments.AllDigests(), w.policy)
		}
		if err == nil {
			w.events.emit(Event{Kind: Scanned}, "scanned %s: %d rows", s.segment.Object, s.in)
		}
		return err
	})
}

// smallIndex is the size of a key index up to which it is read at once, and kept. It would take
// more memory and time to read it as a stream. That of an original may be eight times as large:
// a step holds only as many originals as fit into its memory.
var smallIndex int64 = 8 << 10 // tests change it

func isSmall(s *manifest.Segment) bool {
	most := smallIndex
	if s.CompactedAt.IsZero() {
		most *= 8
	}
	return !s.Info.Index.HasNoPages && 0 < s.Info.Index.Bytes && s.Info.Index.Bytes <= most
}

// open opens the file, and reads a small key index.
func (s *source) open(ctx context.Context) (err error) {
	if isSmall(s.segment) {
		err = s.openSmall(ctx)
	} else {
		s.file, err = s.topic.OpenSegment(ctx, s.segment)
	}
	if err != nil {
		return s.failed(err)
	}
	return nil
}

func (s *source) openSmall(ctx context.Context) (err error) {
	data, index := s.topic.Object(s.segment.Object), &indexAhead{Object: s.topic.Object(s.segment.Index)}
	ahead := make([]byte, s.segment.Info.Index.Bytes)
	if err := index.Object.ReadAt(ctx, ahead, 0); err != nil {
		return err
	}
	index.bytes = ahead
	if s.file, err = segments.Open(ctx, data.String(), data, index, s.segment.Info); err != nil {
		return err
	}
	if s.tombstones, err = s.file.Tombstones(ctx); err != nil {
		return err
	}
	for page, err := range s.file.Pages(ctx, segments.AllDigests(), math.MaxInt64) {
		if err != nil {
			return err
		}
		s.index = append(s.index, page...)
	}
	index.bytes = nil
	return nil
}

// indexed returns the file whose key index has pages.
func (s *source) indexed() *segments.File { return cmp.Or(s.paged, s.file) }

// pages yields the entries of the key index in r, like segments.File.
func (s *source) pages(ctx context.Context, r segments.DigestRange, most int64) iter.Seq2[segments.IndexPage, error] {
	if !isSmall(s.segment) {
		return s.indexed().Pages(ctx, r, most)
	}
	return func(yield func(segments.IndexPage, error) bool) {
		if page := s.index.Clip(r); page.Len() > 0 {
			yield(page, nil)
		}
	}
}

// load reads which rows of an older segment are deleted, and which others are tombstones, unless
// that was done. A run needs neither of a segment that has none of the new keys.
func (s *source) load(ctx context.Context) error {
	s.loading.Lock()
	defer s.loading.Unlock()
	if s.out != nil {
		return nil
	}
	if s.file == nil && (!s.needsNoFile || s.segment.LiveTombstones > 0) {
		if err := s.open(ctx); err != nil {
			return err
		}
	}
	out, err := s.topic.Deletions(ctx, s.segment)
	if err != nil {
		return s.failed(err)
	}
	if s.segment.LiveTombstones == 0 {
		s.tombstones = roaring.New()
	}
	if s.tombstones == nil {
		if s.tombstones, err = s.file.Tombstones(ctx); err != nil {
			return s.failed(err)
		}
	}
	s.tombstones.AndNot(out)
	s.out = out
	return nil
}

// openLate opens an older segment that was not opened with the others.
func (s *source) openLate(ctx context.Context) error {
	s.loading.Lock()
	defer s.loading.Unlock()
	if s.file != nil {
		return nil
	}
	loaded := s.tombstones // which lack the deleted ones
	err := s.open(ctx)
	s.tombstones = cmp.Or(loaded, s.tombstones)
	return err
}

// loadAll calls load for some older segments.
func loadAll(ctx context.Context, older []*source) error {
	return eachSource(ctx, older, func(ctx context.Context, s *source) error { return s.load(ctx) })
}

func (s *source) failed(err error) error { return fmt.Errorf("read %s: %w", s.segment.Object, err) }

// openOriginal opens an original of m, of which the rows in r take part. Values that were published
// before since are expired.
func (s *source) openOriginal(ctx context.Context, m *manifest.Manifest, r segments.Range, since segments.Millis) (err error) {
	if err := s.open(ctx); err != nil {
		return err
	}
	s.out, s.keyless, s.expired = roaring.New(), roaring.New(), roaring.New()
	aborted, err := m.AbortedOf(ctx, s.segment)
	if err != nil {
		return s.failed(err)
	}
	if fold.Of(m.Settings).ByEvent() {
		s.events = &ranks{millis: make([]segments.Millis, s.rows())}
	}
	if len(aborted) > 0 || hasSpecialRows(s.segment, r, since) {
		err = s.scan(ctx, m, aborted, r, since)
	} else {
		err = s.takeAllRows(ctx)
	}
	if err != nil {
		return s.failed(err)
	}
	return nil
}

// takeAllRows is scan for an original of which each row takes part, and has a key.
func (s *source) takeAllRows(ctx context.Context) (err error) {
	s.in = s.segment.Info.Counts.Rows()
	if s.tombstones == nil {
		s.tombstones, err = s.file.Tombstones(ctx)
	}
	if err != nil || s.events == nil {
		return err
	}
	return s.file.EachEventTime(ctx, func(row uint32, at segments.Null[segments.Millis], nanos int32) {
		s.events.set(row, fold.RankOf(at, nanos))
	})
}

// needsHeaders reports whether the counts of an original do not tell enough of its rows.
// Most originals lie in the range as a whole, and have only young messages with keys and
// tombstones, which the key index knows.
func needsHeaders(s *manifest.Segment, settings manifest.Settings, r segments.Range, since segments.Millis) bool {
	return s.Info.Counts.InTxn > 0 || fold.Of(settings).ByEvent() || hasSpecialRows(s, r, since)
}

// hasSpecialRows reports whether an original may have markers, messages without a key, expired values, or rows outside of a range.
func hasSpecialRows(s *manifest.Segment, r segments.Range, since segments.Millis) bool {
	c := s.Info.Counts
	return s.Range.Clip(r) != s.Range || s.Info.MinPublish < since || c.Commits+c.Aborts+c.Keyless > 0
}

// scan reads the header columns of an original, and sorts its rows into the sets.
func (s *source) scan(ctx context.Context, m *manifest.Manifest, aborted txnfilter.IDs, r segments.Range, since segments.Millis) error {
	s.tombstones = roaring.New()
	rule := fold.Of(m.Settings)
	var inside []int
	for b, block := range s.file.Blocks() {
		if overlaps(block, r) {
			inside = append(inside, b)
		} else {
			s.out.AddRange(uint64(block.FirstRow), uint64(block.FirstRow)+uint64(block.Rows))
		}
	}
	for rows, err := range s.file.Scan(ctx, inside, segments.Headers) {
		if err != nil {
			return err
		}
		for i := range rows.Len() {
			s.sort(rows, i, r, aborted, rule, since)
		}
	}
	s.out.RunOptimize()
	return nil
}

// indexAhead is a key index that was read as a whole, until bytes is nil.
type indexAhead struct {
	manifest.Object
	bytes []byte
}

// ReadAt implements segments.Source.
func (x *indexAhead) ReadAt(ctx context.Context, p []byte, off int64) error {
	if off+int64(len(p)) > int64(len(x.bytes)) {
		return x.Object.ReadAt(ctx, p, off)
	}
	copy(p, x.bytes[off:])
	return nil
}

// overlaps reports whether a block has an entry in r.
func overlaps(b segments.Block, r segments.Range) bool {
	return b.Last.EntryPosition().After(r.After) && !b.First.EntryPosition().After(r.Through)
}

// sort puts row i of rows into the sets that it belongs to.
func (s *source) sort(rows *segments.Rows, i int, r segments.Range, aborted txnfilter.IDs, rule fold.Rule, since segments.Millis) {
	row := rows.First() + uint32(i)
	if !r.Contains(rows.Position(i)) {
		s.out.Add(row)
		return
	}
	s.in++
	kind := rows.Kind(i)
	if kind.IsMarker() {
		s.markers++
		s.out.Add(row)
		return
	}
	if aborted.Hides(kind, rows.Txn(i)) {
		s.aborted++
		s.out.Add(row)
		return
	}
	switch {
	case kind == segments.KindTombstone:
		s.tombstones.Add(row)
	case rows.Key(i) == nil:
		s.keyless.Add(row)
	}
	if (kind == segments.KindMessage || rule.KeepsAll()) && fold.IsOld(rows.PublishTime(i), since) {
		s.expired.Add(row)
	}
	if s.events != nil {
		s.events.set(row, fold.RankAt(rows, i))
	}
}

// ranks has a fold.Rank for each row of a segment.
type ranks struct {
	millis []segments.Millis
	nanos  []int32 // nil while all are 0

	// Of the rows that were set.
	first, last segments.Null[segments.Instant]
	goesBack    bool // one is earlier than the row before it
}

// set takes the rows in their order.
func (r *ranks) set(row uint32, rank segments.Instant) {
	if !r.first.Valid {
		r.first = segments.Some(rank)
	} else if rank.Before(r.last.V) {
		r.goesBack = true
	}
	r.last = segments.Some(rank)
	r.millis[row] = rank.Millis
	if rank.Nanos == 0 {
		return
	}
	if r.nanos == nil {
		r.nanos = make([]int32, len(r.millis))
	}
	r.nanos[row] = rank.Nanos
}

func (r *ranks) at(row uint32) segments.Instant {
	rank := segments.Instant{Millis: r.millis[row]}
	if r.nanos != nil {
		rank.Nanos = r.nanos[row]
	}
	return rank
}

// areInEventOrder reports whether some sources are all originals, and no row that takes part has an earlier event time than one before it.
func areInEventOrder(sources []*source) bool {
	var last segments.Null[segments.Instant]
	for _, s := range sources {
		if s.events == nil || s.events.goesBack {
			return false
		}
		if !s.events.first.Valid {
			continue
		}
		if last.Valid && s.events.first.V.Before(last.V) {
			return false
		}
		last = s.events.last
	}
	return true
}

// rowSet is a set of rows of one segment, with a bit for each of its rows as soon as
// there is one in it. Rows are added in order of key digest, which is random. Compressed
// bitmaps are slow at that.
type rowSet struct {
	rows uint64
	bits []uint64 // nil: none
}

func (s *rowSet) add(row uint32) {
	if s.bits == nil {
		s.bits = grow.Table[uint64](int((s.rows + 63) / 64))
	}
	s.bits[row/64] |= 1 << (row % 64)
}

func (s *rowSet) or(t rowSet) {
	if s.bits == nil {
		s.bits = t.bits
		return
	}
	for i, bits := range t.bits {
		s.bits[i] |= bits
	}
}

// bitmap is the set as a compressed bitmap of its own.
func (s *rowSet) bitmap() *roaring.Bitmap { return roaring.FromDense(s.bits, true) }
