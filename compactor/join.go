package compactor

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"math/bits"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A candidate is a row that may be the newest of its key.
type candidate struct {
	place int32 // of its segment among the sources, which are in order of position
	row   uint32
}

// A joiner looks at all rows of each key that a new original has.
type joiner interface {
	// build adds a row of a new original to the slot of its key. Rows of one segment
	// come in order of position, segments in any order.
	build(s *slot, c candidate)
	// probe adds a row of an older segment, after all calls of build for the key.
	// Several segments are probed at the same time, each in order of position.
	probe(s *slot, c candidate)
	// finish is called after the last row of a key.
	finish(s *slot)
}

// reading is how a join reads key indexes.
type reading struct {
	bytes int64 // to hold of the new ones, but a page of each at least
	older int   // how many older ones are read at the same time

	withEvents bool // the joiner reads the event times of the new rows
}

// reading is how each of some resolve tasks reads that run at the same time.
func (p Policy) reading(tasks int) reading {
	return reading{bytes: p.RangeBytes, older: max(1, p.smallRequests()/max(1, min(tasks, p.Parallel)))}
}

const (
	partitionEntries = 4096 // so few that their slots stay in the cache of a processor
	slotShare        = 4    // bytes of a slot for each byte that its entry has in a key index
	entryBytes       = 20   // of a row in a key index
)

// join is a hash join of the key indexes of sources, for the digests in r. The new
// originals are the build side: each key that they have gets a slot in a hash table.
// Then the older segments are the probe side: each entry looks for the slot of its key, or
// a few new keys are looked up (see search.go).
// Keys that only older segments have stay as they are, and take no memory.
//
// Key indexes are sorted by digest, so the table is made in partitions, one for each
// range of digests, and a large index is read as a stream. The entries of small
// ones are put into the partitions first.
//
//	            partition 0   partition 1
//	new         [d1 d1 d4   |  d7 ...    ]     build: d1, d4, d7 get slots
//	            [d1 d2      |  d6 ...    ]            d2, d6
//	older       [d1 d2 d3   |  d7 d8 ... ]     probe: d3 and d8 find none
//
// The memory grows with the new entries of r if there are older segments, and else with
// nothing: not with the number of keys or of older segments, nor with the rows of a key.
func join(ctx context.Context, sources []*source, r segments.DigestRange, how reading, j joiner) error {
	var dirty []*stream
	for place, s := range sources {
		if !s.older {
			dirty = append(dirty, &stream{source: s, place: int32(place), all: s.out.IsEmpty(), withEvents: how.withEvents})
		}
	}
	parts, err := build(ctx, dirty, r, how.bytes, len(dirty) < len(sources), j)
	if err != nil || len(parts) == 0 {
		return err
	}
	if err := probeOlder(ctx, sources, r, parts, how, j); err != nil {
		return err
	}
	for _, p := range parts {
		p.finish(j)
	}
	return nil
}

// probeOlder looks for the keys of some tables in the older ones among sources.
func probeOlder(ctx context.Context, sources []*source, r segments.DigestRange, parts []partition, how reading, j joiner) error {
	var older []*stream
	for place, s := range sources {
		if s.older {
			older = append(older, &stream{source: s, place: int32(place)})
		}
	}
	news := newTables(parts)
	located := make(map[*lookup]map[int32][]hit) // nil for one that is damaged
	for _, s := range older {
		if _, isDone := located[s.lookup]; s.lookup != nil && !isDone {
			var err error
			located[s.lookup], err = s.lookup.find(ctx, news.sorted())
			if err != nil {
				return err
			}
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(how.older)
	for _, s := range older {
		if hits := located[s.lookup]; hits != nil {
			g.Go(func() error { return s.probeHits(ctx, hits[s.place], news, j) })
		} else {
			g.Go(func() error { return s.probe(ctx, r, news, len(older), j) })
		}
	}
	return g.Wait()
}

// partition is the table for the digests after the partition before whose first words
// go up to through.
type partition struct {
	through uint64
	*table
}

// build makes the tables of r. It returns them if they are needed for a probe side, and
// have any slot; else it finishes each one.
func build(ctx context.Context, dirty []*stream, r segments.DigestRange, bytes int64, keep bool, j joiner) ([]partition, error) {
	var entries int64
	for _, s := range dirty {
		entries += s.file.AboutEntries(r)
	}
	ends := slices.Collect(partitions(r, uint64(ceil(entries, partitionEntries))))
	small, err := smallEntries(ctx, dirty, r, ends)
	if err != nil {
		return nil, err
	}
	dirty = slices.DeleteFunc(dirty, func(s *stream) bool { return isSmall(s.segment) })
	for _, s := range dirty {
		next, stop := iter.Pull2(s.pages(ctx, r, bytes/int64(len(dirty))))
		defer stop()
		s.next = next
	}
	if dirty, err = nextPages(dirty); err != nil {
		return nil, err
	}
	var tables []partition
	any := false
	t := newTable()
	for i, through := range ends {
		if dirty, err = buildOne(dirty, through, t, j); err != nil {
			return nil, err
		}
		for _, e := range small[i] {
			j.build(t.findOrAdd(e.hi, e.lo), e.candidate)
		}
		small[i] = nil
		any = any || len(t.slots) > 0
		if keep {
			tables = append(tables, partition{through, t})
			t = newTable()
			continue
		}
		t.finish(j)
		t.clear()
	}
	if !any {
		return nil, nil // older keys stay as they are
	}
	return tables, nil
}

// entry is a row that takes part, with the digest of its key.
type entry struct {
	hi, lo uint64
	candidate
}

// smallEntries are the entries in r of the small segments among dirty, by partition. There may
// be a hundred thousand such segments with a few rows each. To read each as a stream would
// take far more memory and time than its entries.
func smallEntries(ctx context.Context, dirty []*stream, r segments.DigestRange, ends []uint64) ([][]entry, error) {
	all := make([][]entry, len(ends))
	for _, s := range dirty {
		if !isSmall(s.segment) {
			continue
		}
		n := 0 // entries of one segment are in order of digest
		for page, err := range s.pages(ctx, r, math.MaxInt64) {
			if err != nil {
				return nil, s.indexFailed(err)
			}
			for i := range page.Len() {
				hi, lo := page.Digest(i)
				for hi > ends[n] {
					n++
				}
				if row := page.Row(i); s.takesPart(row) {
					all[n] = append(all[n], entry{hi, lo, candidate{s.place, row}})
				}
			}
		}
	}
	return all, nil
}

// buildOne adds what large segments have to the table of a partition, and returns the streams that go on after it.
func buildOne(streams []*stream, through uint64, t *table, j joiner) ([]*stream, error) {
	for now := streams; len(now) > 0; {
		var ended []*stream
		for _, s := range now {
			if s.build(through, t, j); s.isAtEnd() {
				ended = append(ended, s)
			}
		}
		if len(ended) == 0 {
			break
		}
		var err error
		if streams, err = nextPages(streams); err != nil {
			return nil, err
		}
		now = slices.DeleteFunc(ended, (*stream).isAtEnd)
	}
	return streams, nil
}

// partitions yields the first words of the last digests of n even ranges that together
// are r.
func partitions(r segments.DigestRange, n uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		from, through := binary.BigEndian.Uint64(r.From[:8]), binary.BigEndian.Uint64(r.Through[:8])
		for i := uint64(1); i < n; i++ {
			hi, lo := bits.Mul64(through-from, i)
			end, _ := bits.Div64(hi, lo, n)
			if !yield(from + end) {
				return
			}
		}
		yield(math.MaxUint64)
	}
}

// divide yields n even ranges of digests that together are r.
func divide(r segments.DigestRange, n uint64) iter.Seq[segments.DigestRange] {
	return func(yield func(segments.DigestRange) bool) {
		rest := r
		for through := range partitions(r, n) {
			part := rest
			if through < math.MaxUint64 { // there is another one
				binary.BigEndian.PutUint64(part.Through[:8], through)
				binary.BigEndian.PutUint64(part.Through[8:], math.MaxUint64)
				rest.From = segments.Digest{}
				binary.BigEndian.PutUint64(rest.From[:8], through+1)
			}
			if !yield(part) {
				return
			}
		}
	}
}

// stream is what is left of one key index.
type stream struct {
	*source
	place int32
	all   bool // every row takes part

	loaded bool // of the probe side: load was called

	// Of the build side:
	page  segments.IndexPage
	at    int                // the next entry of the page
	ahead segments.IndexPage // what comes after the page, if it was read
	next  func() (segments.IndexPage, error, bool)

	withEvents bool            // see reading
	prefetched segments.Millis // nothing reads it; it keeps the compiler from dropping the loads
}

const (
	maxPageReads = 128      // at the same time; each stream holds a page anyway
	nearEnd      = 4096 / 8 // an eighth of the entries of a page
)

// nextPages reads the next page of each stream that is at the end of one, or near it, and
// returns the streams that go on. Digests are random, so the pages of many streams end
// near each other. Read one after the other, each would take as long as the store takes to
// answer.
func nextPages(streams []*stream) ([]*stream, error) {
	var g errgroup.Group
	g.SetLimit(maxPageReads)
	for _, s := range streams {
		if s.page.Len()-s.at > nearEnd || s.ahead != nil {
			continue
		}
		g.Go(func() error {
			s.page, s.at = s.page.Rest(s.at), 0 // so that the memory of the page is free
			page, err, _ := s.next()
			if err != nil {
				return s.indexFailed(err)
			}
			s.ahead = page
			return nil
		})
	}
	err := g.Wait()
	return slices.DeleteFunc(slices.Clone(streams), (*stream).isAtEnd), err
}

// isAtEnd reports whether all entries that were read are used.
func (s *stream) isAtEnd() bool { return s.at == s.page.Len() && s.ahead == nil }

// takesPart reports whether a row can win or lose.
func (s *stream) takesPart(row uint32) bool { return s.all || !s.out.Contains(row) }

// build adds the entries that were read to t, as long as the first words of their digests
// are not above through.
func (s *stream) build(through uint64, t *table, j joiner) {
	for !s.isAtEnd() {
		if s.withEvents {
			s.prefetchEvents(through)
		}
		for n := s.page.Len(); s.at < n; s.at++ {
			hi, lo := s.page.Digest(s.at)
			if hi > through {
				return
			}
			if row := s.page.Row(s.at); s.takesPart(row) {
				j.build(t.findOrAdd(hi, lo), candidate{s.place, row})
			}
		}
		s.page, s.at, s.ahead = s.ahead, 0, nil
	}
}

// prefetchEvents brings the event times of the entries that build takes of the page into the cache. Their rows are in random order, and
// only in a loop without other work does the processor wait for many of them at once.
func (s *stream) prefetchEvents(through uint64) {
	var sum segments.Millis
	for i, n := s.at, s.page.Len(); i < n; i++ {
		if hi, _ := s.page.Digest(i); hi > through {
			break
		}
		sum += s.events.millis[s.page.Row(i)]
	}
	s.prefetched = sum
}

func (s *source) indexFailed(err error) error {
	return fmt.Errorf("read the key index of %s: %w", s.segment.Object, err)
}

// slot is what a joiner keeps of one key.
type slot struct {
	hi, lo uint64 // the digest
	n      int    // number of the slot in its partition

	best  candidate
	event segments.Instant // of best
	dirty int64            // rows of new originals that have lost
	older atomic.Int64     // rows of older segments that have lost
	taken bool             // there is a best one
	tail  uint8            // nothing writes it, so any goroutine may read it to bring the end of the slot into the cache

	listed uint32 // of the joiner histories: the row that was added last
}

// table is a hash table of slots with open addressing. The last bits of a digest are its
// hash.
type table struct {
	slots []slot

	// index has the numbers of the slots, from 1. Its length is a power of two. The bits that a number does not need are those of the
	// digest's first word, so most other slots are passed without a look at them.
	index []uint32

	// seen has a bit for the first bits of the second word of each digest that has a slot.
	// Most entries of the probe side find none, and this answers from the nearest cache.
	seen [16 * partitionEntries / 64]uint64
}

// seenBit is the word of seen that a digest has its bit in, and the bit.
func seenBit(lo uint64) (word, bit uint64) { return lo >> 54, 1 << (lo >> 48 & 63) }

func newTable() *table { return &table{index: grow.Table[uint32](4 * partitionEntries)} }

// find is the slot of a digest, or nil.
func (t *table) find(hi, lo uint64) *slot {
	if word, bit := seenBit(lo); t.seen[word]&bit == 0 {
		return nil
	}
	mask := uint32(len(t.index) - 1)
	tag := uint32(hi) &^ mask
	for at := uint32(lo); ; at++ {
		n := t.index[at&mask]
		if n == 0 {
			return nil
		}
		if n&^mask != tag {
			continue
		}
		if s := &t.slots[n&mask-1]; s.lo == lo && s.hi == hi {
			return s
		}
	}
}

// findOrAdd is the slot of a digest, a new one if it has none. It is valid until the next
// call.
func (t *table) findOrAdd(hi, lo uint64) *slot {
	if s := t.find(hi, lo); s != nil {
		return s
	}
	if 2*len(t.slots) >= len(t.index) {
		t.index = grow.Table[uint32](2 * len(t.index))
		for i := range t.slots {
			t.insert(i)
		}
	}
	n := len(t.slots)
	t.slots = grow.Room(t.slots, 1)[:n+1]
	s := &t.slots[n]
	*s = slot{} // a literal with fields would be built beside it, and copied
	s.hi, s.lo, s.n = hi, lo, n
	t.insert(n)
	return s
}

// insert adds slot i to the index.
func (t *table) insert(i int) {
	at := t.slots[i].lo
	word, bit := seenBit(at)
	t.seen[word] |= bit
	for t.index[at&uint64(len(t.index)-1)] != 0 {
		at++
	}
	t.index[at&uint64(len(t.index)-1)] = uint32(t.slots[i].hi)&^uint32(len(t.index)-1) | uint32(i+1)
}

func (t *table) finish(j joiner) {
	for i := range t.slots {
		j.finish(&t.slots[i])
	}
}

func (t *table) clear() {
	t.slots = t.slots[:0]
	clear(t.index)
	clear(t.seen[:])
}
