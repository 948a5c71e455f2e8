package compactor

import (
	"context"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A new key may be in any older segment. There are three ways to search one for some keys:
//
//	keys    read                                     of a segment with 200,000 keys
//	few     the pages that can have them             a page for each key
//	more    the filter, and the pages of those that  400 KB, and a page for each key
//	        the segment probably has                 that it has
//	many    all pages                                4 MB
//
// A page has 20 KiB with layout=columns, and else 80. The costs are compared in bytes. A request counts as requestBytes: it takes about as
// long, and costs more. Those for single pages overlap, so they count as less.
const (
	requestBytes     = 256 << 10
	pageRequestBytes = 64 << 10
	streamBytes      = 1 << 20 // of a read of all pages
	filterBytes      = 2       // of a filter, for each key, about
	falseHits        = 1000    // of so many keys that a segment does not have, a filter lets one pass
	manyKeys         = 1 << 14 // from which the time that a search takes for each key matters
	sparseShare      = 4       // entries for each new key, from which a merge is faster than a look into the hash table
)

// search describes the part of a key index that is searched.
type search struct {
	bytes, pageBytes int64 // of all its pages, and of one
}

func searchOf(s *manifest.Segment) search {
	index := s.Info.Index
	return search{index.Bytes - index.HeadBytes, s.Info.Layout.PageBytes()}
}

// pagesCost is what it takes to read the pages that can have some keys. all reports whether it takes less to read all pages.
func (s search) pagesCost(keys int64) (cost int64, all bool) {
	stream := s.bytes + ceil(s.bytes, streamBytes)*requestBytes
	few := min(keys, ceil(s.bytes, s.pageBytes)) * (s.pageBytes + pageRequestBytes)
	return min(few, stream), stream <= few
}

// filterPays reports whether to read the filter of a segment, of so many bytes, before the pages
// for some keys. It expects that the segment has its share of them among a number of segments.
func (s search) filterPays(filter, keys, among int64) bool {
	without, _ := s.pagesCost(keys)
	with, _ := s.pagesCost(ceil(keys, among) + keys/falseHits)
	return filter+requestBytes+with < without
}

// tables are the keys of the build side of a join.
type tables struct {
	parts  []partition
	keys   int64                    // their number
	sorted func() []segments.Digest // the keys in order; not to be changed
	words  func() []uint64          // their first words in order, and then the highest that there is
}

func newTables(parts []partition) *tables {
	t := &tables{parts: parts}
	for _, p := range parts {
		t.keys += int64(len(p.slots))
	}
	t.words = sync.OnceValue(func() []uint64 {
		all := make([]uint64, 0, t.keys+1)
		for _, p := range parts {
			for i := range p.slots {
				all = append(all, p.slots[i].hi)
			}
		}
		slices.Sort(all)
		return append(all, math.MaxUint64)
	})
	t.sorted = sync.OnceValue(func() []segments.Digest {
		all := make([]segments.Digest, 0, t.keys)
		for _, p := range parts {
			for i := range p.slots {
				var d segments.Digest
				binary.BigEndian.PutUint64(d[:8], p.slots[i].hi)
				binary.BigEndian.PutUint64(d[8:], p.slots[i].lo)
				all = append(all, d)
			}
		}
		slices.SortFunc(all, segments.Digest.Compare)
		return all
	})
	return t
}

// probe looks for the new keys in an older segment, which is one among some.
func (s *stream) probe(ctx context.Context, r segments.DigestRange, t *tables, among int, j joiner) error {
	if err := s.openLate(ctx); err != nil {
		return err
	}
	// The other two ways sort the keys and look for each, which takes longer than a pass over fewer entries.
	if isSmall(s.segment) || t.keys >= max(s.file.AboutEntries(r), manyKeys) {
		return s.probeAll(ctx, r, t, j)
	}
	search, n, keys := searchOf(s.segment), t.keys, t.sorted
	search.bytes = s.file.AboutEntries(r) * entryBytes
	if search.filterPays(s.file.FilterBytes(), n, int64(among)) {
		passed, err := s.filter(ctx, t.sorted())
		if err != nil {
			return err
		}
		n, keys = int64(len(passed)), func() []segments.Digest { return passed }
	}
	if _, all := search.pagesCost(n); all {
		return s.probeAll(ctx, r, t, j)
	}
	return s.probeFor(ctx, keys(), t, j)
}

// filter returns the keys that an older segment may have.
func (s *stream) filter(ctx context.Context, keys []segments.Digest) ([]segments.Digest, error) {
	filter, err := s.file.Filter(ctx)
	if err != nil {
		return nil, s.indexFailed(err)
	}
	return slices.DeleteFunc(slices.Clone(keys), func(d segments.Digest) bool { return !filter.MayHold(d) }), nil
}

// probeFor looks up some new keys in the key index of an older segment.
func (s *stream) probeFor(ctx context.Context, keys []segments.Digest, t *tables, j joiner) error {
	rows, err := s.file.Lookup(ctx, keys)
	if err != nil {
		return s.indexFailed(err)
	}
	var hits []hit
	for i, d := range keys {
		for _, row := range rows[i] {
			hits = append(hits, hit{d, row})
		}
	}
	return s.probeHits(ctx, hits, t, j)
}

// probeHits adds rows of an older segment, in the order of their digests, to the slots of their keys.
func (s *stream) probeHits(ctx context.Context, hits []hit, t *tables, j joiner) error {
	parts := t.parts
	for _, h := range hits {
		hi, lo := binary.BigEndian.Uint64(h.digest[:8]), binary.BigEndian.Uint64(h.digest[8:])
		for hi > parts[0].through {
			parts = parts[1:]
		}
		if err := s.found(ctx, parts[0].find(hi, lo), h.row, j); err != nil {
			return err
		}
	}
	return nil
}

// probeAll looks for the slot of each entry of an older segment in r. If the new keys are far fewer
// than the entries, it goes through both in order, and looks only where their first words are equal.
func (s *stream) probeAll(ctx context.Context, r segments.DigestRange, t *tables, j joiner) error {
	parts, pages := t.parts, s.file.ScanPages(ctx, r)
	if isSmall(s.segment) {
		pages = s.pages(ctx, r, math.MaxInt64)
	}
	var words []uint64
	var batch lookups
	if sparseShare*t.keys <= s.file.AboutEntries(r) {
		words = t.words()
	}
	for page, err := range pages {
		if err != nil {
			return s.indexFailed(err)
		}
		for i, n := 0, page.Len(); i < n; {
			end := n
			if words != nil {
				i, words = nextMatch(page, i, words)
				end = i + 1
			}
			if i == n {
				break
			}
			for hi, _ := page.Digest(i); hi > parts[0].through; {
				parts = parts[1:]
			}
			i = batch.load(parts[0], page, i, end)
			for _, at := range batch.entries[:batch.n] {
				slot := parts[0].find(page.Digest(int(at)))
				if slot == nil {
					continue
				}
				if err := s.found(ctx, slot, page.Row(int(at)), j); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// lookups are some entries of a page that a partition may have. Each older segment passes over all partitions, so their memory is
// not in the processor's cache, and a lookup waits for it three times. Short loops over many entries wait for all of them at once.
type lookups struct {
	n       int
	entries [128]int32
	numbers [128]uint32 // of the slots that find looks at first
	loaded  uint64      // keeps the compiler from removing the loads
}

// load selects entries from i on and before end, and brings their slots into the cache. It returns the first entry that it has not
// looked at.
func (l *lookups) load(p partition, page segments.IndexPage, i, end int) int {
	n := 0
	for end = min(end, i+len(l.entries)); i < end; i++ {
		hi, lo := page.Digest(i)
		if hi > p.through {
			break
		}
		word, bit := seenBit(lo)
		l.entries[n], l.numbers[n] = int32(i), uint32(lo)
		n += bits.OnesCount64(p.seen[word] & bit)
	}
	mask := uint32(len(p.index) - 1)
	for k, at := range l.numbers[:n] {
		l.numbers[k] = p.index[at&mask] & mask
	}
	var loaded uint64
	for _, number := range l.numbers[:n] {
		slot := &p.slots[max(number, 1)-1]
		loaded += slot.hi + uint64(slot.tail)
	}
	l.n, l.loaded = n, loaded
	return i
}

// nextMatch returns the first entry from i on whose digest begins with one of words, or the length of
// the page, and the words that later entries can have.
func nextMatch(page segments.IndexPage, i int, words []uint64) (int, []uint64) {
	for n, next := page.Len(), words[0]; i < n; i++ {
		hi, _ := page.Digest(i)
		if hi < next {
			continue
		}
		for ; next < hi; next = words[0] {
			words = words[1:]
		}
		if hi == next {
			break
		}
	}
	return i, words
}

// found adds a row of an older segment to the slot of its key, unless it is deleted.
func (s *stream) found(ctx context.Context, to *slot, row uint32, j joiner) error {
	if !s.loaded {
		if err := s.load(ctx); err != nil {
			return err
		}
		s.loaded, s.all = true, s.out.IsEmpty()
	}
	if s.takesPart(row) {
		j.probe(to, candidate{s.place, row})
	}
	return nil
}
