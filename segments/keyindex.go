package segments

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/bits"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/ledgerfold/ledgerfold/segments/internal/highway"
)

// A page is pageEntries entries, the last one maybe less. An entry is stored
// as the digest's bytes and the row, little-endian.
const (
	pageEntries = 4096
	entryBytes  = 20

	// With LayoutColumns, a page has fewer. A compaction of a few new keys reads one page for each.
	smallPageEntries = 1024
)

// PageBytes is the size of a full page in the key index of a segment with this layout.
func (l Layout) PageBytes() int64 {
	if l == LayoutColumns {
		return smallPageEntries * entryBytes
	}
	return pageEntries * entryBytes
}

// entry is an IndexEntry as it is sorted: two comparisons of words instead of
// one of bytes.
type entry struct {
	hi, lo uint64
	row    uint32
}

func newEntry(d Digest, row uint32) entry {
	return entry{hi: binary.BigEndian.Uint64(d[:8]), lo: binary.BigEndian.Uint64(d[8:]), row: row}
}

func (e entry) digest() (d Digest) {
	binary.BigEndian.PutUint64(d[:8], e.hi)
	binary.BigEndian.PutUint64(d[8:], e.lo)
	return d
}

// storedEntry is the entry that b begins with.
func storedEntry(b []byte) IndexEntry {
	return IndexEntry{Digest: Digest(b[:16]), Row: binary.LittleEndian.Uint32(b[16:])}
}

func compareEntries(a, b entry) int {
	if c := cmp.Compare(a.hi, b.hi); c != 0 {
		return c
	}
	if c := cmp.Compare(a.lo, b.lo); c != 0 {
		return c
	}
	return cmp.Compare(a.row, b.row)
}

func (e *entry) hasLowerDigest(than *entry) bool {
	return e.hi < than.hi || e.hi == than.hi && e.lo < than.lo
}

// indexPart is what a key index has of some neighbouring rows, such as those of a
// record batch. The parts of a segment can be filled at the same time.
type indexPart struct {
	entries    []entry // in order of row
	tombstones []uint32
	inexact    []uint32
	isSorted   bool // it is the only part, and its entries are in order of digest instead
}

// keyColumn has the buffers of the keys of a block.
type keyColumn struct {
	valid   []byte // nil if each row has a key
	offsets []int32
	data    []byte
}

func keyColumnOf(keys *array.Binary) keyColumn {
	c := keyColumn{offsets: keys.ValueOffsets(), data: keys.Data().Buffers()[2].Bytes()}
	if keys.NullN() > 0 {
		c.valid = keys.NullBitmapBytes()
	}
	return c
}

// addBlock notes the rows of a block, of which the first has a number in the segment.
func (p *indexPart) addBlock(h *Hasher, keys keyColumn, kinds []byte, first uint32) {
	if keys.valid != nil && bitutil.CountSetBits(keys.valid, 0, len(kinds)) == 0 {
		return // a tombstone has a key, too
	}
	const group = 256
	var digests [group][16]byte
	p.entries = slices.Grow(p.entries, len(kinds))
	for from := 0; from < len(kinds); from += group {
		some := digests[:min(group, len(kinds)-from)]
		highway.Sum128(some, keys.data, keys.offsets[from:], &h.secret)
		for i := range some {
			if keys.valid == nil || bitutil.BitIsSet(keys.valid, from+i) {
				p.entries = append(p.entries, newEntry(some[i], first+uint32(from+i)))
			}
		}
	}
	if bytes.IndexByte(kinds, byte(KindTombstone)) < 0 {
		return
	}
	for i, kind := range kinds {
		if Kind(kind) == KindTombstone {
			p.tombstones = append(p.tombstones, first+uint32(i))
		}
	}
}

func countEntries(parts []indexPart) (n int) {
	for _, p := range parts {
		n += len(p.entries)
	}
	return n
}

// sorter is the memory in which the entries of a segment are sorted.
type sorter struct {
	entries []entry
	ends    []uint32 // of the buckets
}

var sorters = sync.Pool{New: func() any { return new(sorter) }}

// sort returns the entries of parts in order, until its next call. Digests are spread evenly,
// so a counting sort by their first bits leaves one or two keys in each bucket.
func (s *sorter) sort(parts []indexPart) []entry {
	n := countEntries(parts)
	width := bits.Len(uint(n / 2))
	buckets, shift := 1<<width, 64-width
	s.entries, s.ends = slices.Grow(s.entries[:0], n), slices.Grow(s.ends[:0], buckets+1)
	sorted, ends := s.entries[:n], s.ends[:buckets+1]
	clear(ends)
	for _, p := range parts {
		for i := range p.entries {
			ends[p.entries[i].hi>>shift+1]++
		}
	}
	for b := range buckets {
		ends[b+1] += ends[b]
	}
	for _, p := range parts {
		for _, e := range p.entries {
			b := e.hi >> shift
			sorted[ends[b]] = e
			ends[b]++
		}
	}
	// The rows of a key have kept their order, so only digests can be out of place.
	for i := 1; i < n; i++ {
		if a, b := &sorted[i-1], &sorted[i]; !b.hasLowerDigest(a) {
			continue
		}
		bucket, begin := sorted[i].hi>>shift, uint32(0)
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

// indexStyle says what a key index has beside its head and the tombstones.
type indexStyle int

const (
	pagesAndFilter indexStyle = iota
	onlyFilter
	onlyPages // for an index that is not stored
)

// writeIndex makes the key index of a segment from its parts, which are in order of row, and the outline of its head.
func writeIndex(parts []indexPart, h head, style indexStyle) (*Buffer, IndexInfo, error) {
	var sorted []entry
	if len(parts) == 1 && parts[0].isSorted {
		sorted = parts[0].entries
	} else if style != onlyFilter {
		memory := sorters.Get().(*sorter)
		defer sorters.Put(memory)
		sorted = memory.sort(parts)
	}
	layout := LayoutRows
	if h.Front.Bytes > 0 {
		layout = LayoutColumns
	}
	h.Format, h.Entries, h.Fences = formatOf(layout), int64(countEntries(parts)), []fence{}
	perPage := int(layout.PageBytes() / entryBytes)
	for i := range h.Blocks {
		h.Rows += int64(h.Blocks[i].Rows)
	}
	var end int64
	pages := storePage(nil, sorted)
	for entries := range slices.Chunk(sorted, perPage) {
		page := pages[end:][:len(entries)*entryBytes]
		h.Fences = append(h.Fences, fence{
			Digest: entries[0].digest(),
			Offset: end,
			Count:  int64(len(entries)),
			CRC:    crc32c(page),
		})
		end += int64(len(page))
	}
	rows := roaring.New()
	for _, p := range parts {
		rows.AddMany(p.tombstones)
	}
	var tombstones bytes.Buffer
	if !rows.IsEmpty() {
		rows.RunOptimize()
		if _, err := rows.WriteTo(&tombstones); err != nil {
			return nil, IndexInfo{}, fmt.Errorf("write tombstones: %w", err)
		}
	}
	h.Tombstones = headTombstones{Offset: end, Bytes: int64(tombstones.Len()), CRC: crc32c(tombstones.Bytes())}

	end += int64(tombstones.Len())
	var filter Filter
	switch {
	case h.Entries == 0:
	case style == pagesAndFilter:
		filter = newFilter(sorted)
	case style == onlyFilter:
		filter = newFilterOfParts(parts)
	}
	if filter != nil {
		h.Filter = headFilter{Offset: end, Bytes: int64(len(filter)), CRC: crc32c(filter)}
	}

	var err error
	h.Inexact, err = storeInexact(parts)
	if err != nil {
		return nil, IndexInfo{}, fmt.Errorf("write inexact rows: %w", err)
	}

	text, err := h.marshal()
	if err != nil {
		return nil, IndexInfo{}, err
	}
	index := new(Buffer)
	index.Write(text)
	if len(pages) > 0 {
		index.adopt(slices.Clip(pages))
	}
	index.Write(tombstones.Bytes())
	index.Write(filter)

	sum := sha256.Sum256(text)
	return index, IndexInfo{
		Bytes:      int64(len(text)) + end,
		HeadBytes:  int64(len(text)),
		HeadSHA256: hex.EncodeToString(sum[:]),

		FilterBytes: int64(len(filter)),
		HasNoPages:  style == onlyFilter,
	}, nil
}

// storePage returns entries as they are stored, in the memory of page if that is large enough.
func storePage(page []byte, entries []entry) []byte {
	page = slices.Grow(page[:0], len(entries)*entryBytes)[:len(entries)*entryBytes]
	for i, e := range entries {
		b := (*[entryBytes]byte)(page[i*entryBytes:])
		binary.BigEndian.PutUint64(b[:], e.hi)
		binary.BigEndian.PutUint64(b[8:], e.lo)
		binary.LittleEndian.PutUint32(b[16:], e.row)
	}
	return page
}
