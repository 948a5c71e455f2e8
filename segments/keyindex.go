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

// hasLowerDigest has no branch that depends on whether a key has several rows.
func (e *entry) hasLowerDigest(than *entry) bool {
	_, borrow := bits.Sub64(e.lo, than.lo, 0)
	_, borrow = bits.Sub64(e.hi, than.hi, borrow)
	return borrow != 0
}

// indexPart is what a key index has of the rows of one record batch. The parts of a segment can be filled at the same time.
type indexPart struct {
	entries    []entry // in order of group, then row; see keysort.go
	tombstones []uint32
	inexact    []uint32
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

// fill makes p the part of a block, whose first row has a number in the segment. It uses the memory that p has.
func (p *indexPart) fill(h *Hasher, keys keyColumn, kinds []byte, first uint32) {
	p.entries, p.tombstones = p.entries[:0], p.tombstones[:0]
	if keys.valid != nil && bitutil.CountSetBits(keys.valid, 0, len(kinds)) == 0 {
		return // a tombstone has a key, too
	}
	memory := sorters.Get().(*sorter)
	defer sorters.Put(memory)
	memory.digests = slices.Grow(memory.digests[:0], len(kinds))[:len(kinds)]
	highway.Sum128(memory.digests, keys.data, keys.offsets, &h.secret)
	p.entries = groupEntries(p.entries, memory.digests, keys.valid, first)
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

// indexStyle says what a key index has beside its head and the tombstones.
type indexStyle int

const (
	pagesAndFilter indexStyle = iota
	onlyFilter
	onlyPages // for an index that is not stored
)

// writeIndex makes the key index of a segment from its parts, which are in order of row, and the outline of its head.
func writeIndex(parts []indexPart, h head, style indexStyle) (*Buffer, IndexInfo, error) {
	var pages IndexPage
	if style != onlyFilter {
		pages = sortEntries(parts)
	}
	return writeSortedIndex(pages, countEntries(parts), parts, h, style)
}

// writeSortedIndex is writeIndex for so many entries that are sorted already. It takes their memory over.
func writeSortedIndex(pages IndexPage, entries int, parts []indexPart, h head, style indexStyle) (*Buffer, IndexInfo, error) {
	layout := LayoutRows
	if h.Front.Bytes > 0 {
		layout = LayoutColumns
	}
	h.Format, h.Entries, h.Fences = formatOf(layout), int64(entries), []fence{}
	for i := range h.Blocks {
		h.Rows += int64(h.Blocks[i].Rows)
	}
	var end int64
	for page := range slices.Chunk(pages, int(layout.PageBytes())) {
		h.Fences = append(h.Fences, fence{
			Digest: page.Entry(0).Digest,
			Offset: end,
			Count:  int64(page.Len()),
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
		filter = newFilter(pages)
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
