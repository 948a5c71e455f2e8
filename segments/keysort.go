package segments

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"sort"
	"sync"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// Digests are spread evenly, so entries are sorted by counting. That takes two steps, each of which stays in the cache of a core:
//
//  1. The entries of a block are put into groups by the first bits of their digests, right after its keys were hashed.
//  2. Each group is collected from all blocks and sorted by the next bits, which leave few keys in a bucket.
const groupBits, groups = 6, 1 << groupBits

func groupOf(hi uint64) int { return int(hi >> (64 - groupBits)) }

// sorter is the memory for either step.
type sorter struct {
	digests [][16]byte
	entries []entry
	ends    []uint32 // of the buckets
}

var sorters = sync.Pool{New: func() any { return new(sorter) }}

// groupEntries returns the entries of the rows from first on, in order of group and row, in the memory of dst. valid has a bit for each row
// with a key, or is nil if all have one.
func groupEntries(dst []entry, digests [][16]byte, valid []byte, first uint32) []entry {
	var next [groups + 1]int
	for i := range digests {
		if valid == nil || bitutil.BitIsSet(valid, i) {
			next[digests[i][0]>>(8-groupBits)+1]++
		}
	}
	for g := range groups {
		next[g+1] += next[g]
	}
	dst = slices.Grow(dst[:0], next[groups])[:next[groups]]
	for i := range digests {
		if valid != nil && !bitutil.BitIsSet(valid, i) {
			continue
		}
		hi, lo := binary.BigEndian.Uint64(digests[i][:]), binary.BigEndian.Uint64(digests[i][8:])
		at := &next[groupOf(hi)]
		dst[*at] = entry{hi, lo, first + uint32(i)}
		*at++
	}
	return dst
}

// sortEntries returns the entries of some parts, which are in order of row, as pages store them.
func sortEntries(parts []indexPart) IndexPage {
	const leastShared = 16 << 10 // entries; fewer take less time than waking another core
	count := countEntries(parts)
	pages, cores := make(IndexPage, count*entryBytes), 1+count/leastShared
	ahead.Share(groups, cores, func(group int) {
		memory := sorters.Get().(*sorter)
		defer sorters.Put(memory)
		lists, before := groupLists(parts, group)
		storeEntries(pages[before*entryBytes:], memory.sort(lists))
	})
	return pages
}

// groupLists returns the entries that each part has of a group, and how many entries all parts have of lower groups.
func groupLists(parts []indexPart, group int) (lists [][]entry, before int) {
	lists = make([][]entry, len(parts))
	for i, p := range parts {
		from, to := p.beginOf(group), p.beginOf(group+1)
		lists[i] = p.entries[from:to]
		before += from
	}
	return lists, before
}

// beginOf returns how many entries belong to lower groups.
func (p *indexPart) beginOf(group int) int {
	return sort.Search(len(p.entries), func(i int) bool { return groupOf(p.entries[i].hi) >= group })
}

// sort returns the entries of one group in order, until its next call. The lists are in order of row.
func (s *sorter) sort(lists [][]entry) []entry {
	n := 0
	for _, list := range lists {
		n += len(list)
	}
	width := bits.Len(uint(n + n/2))
	bucketOf := func(e *entry) uint64 { return e.hi << groupBits >> 1 >> ((63 - width) & 63) }
	s.entries, s.ends = slices.Grow(s.entries[:0], n), slices.Grow(s.ends[:0], 1<<width)
	sorted, ends := s.entries[:n], s.ends[:1<<width]
	clear(ends)
	for _, list := range lists {
		for i := range list {
			ends[bucketOf(&list[i])]++
		}
	}
	var sum uint32
	for b, count := range ends {
		ends[b] = sum
		sum += count
	}
	for _, list := range lists {
		for i := range list {
			end := &ends[bucketOf(&list[i])]
			sorted[*end] = list[i]
			*end++
		}
	}
	// The rows of a key have kept their order, so only digests can be out of place.
	for i := 1; i < n; i++ {
		if !sorted[i].hasLowerDigest(&sorted[i-1]) {
			continue
		}
		bucket, begin := bucketOf(&sorted[i]), uint32(0)
		if bucket > 0 {
			begin = ends[bucket-1]
		}
		sortBucket(sorted[begin:ends[bucket]])
		i = int(ends[bucket])
	}
	return sorted
}

// sortBucket sorts entries that are in order of row. Most buckets have so few that an insertion sort without calls
// is several times as fast as the library.
func sortBucket(entries []entry) {
	const few = 12
	if len(entries) > few {
		slices.SortFunc(entries, compareEntries)
		return
	}
	for i := 1; i < len(entries); i++ {
		for j := i; j > 0 && entries[j].hasLowerDigest(&entries[j-1]); j-- {
			entries[j], entries[j-1] = entries[j-1], entries[j]
		}
	}
}

// storeEntries writes entries to the beginning of a page.
func storeEntries(page IndexPage, entries []entry) {
	for i := range entries {
		b, e := (*[entryBytes]byte)(page[i*entryBytes:]), &entries[i]
		binary.BigEndian.PutUint64(b[:], e.hi)
		binary.BigEndian.PutUint64(b[8:], e.lo)
		binary.LittleEndian.PutUint32(b[16:], e.row)
	}
}
