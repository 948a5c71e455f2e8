package parquetrows

import (
	"errors"
	"fmt"
	"sync"

	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// budget decides how the pages of a file are read under a memory limit. A row needs a page and the dictionary of every column at
// once, so the budget counts all columns together. A page is
//
//   - read whole if it is small, or if all pages together take little of the limit;
//   - otherwise read in pieces, if its encoding and its codec allow that;
//   - otherwise read whole if that can fit, and refused if not.
//
// The counts are the least that the library takes, so nothing is refused that could be read within the limit.
type budget struct {
	memory limits.Memory
	file   *File

	mu      sync.Mutex // columns are filled concurrently
	columns []usage    // in the current row group
	total   int64      // of columns
}

// usage is the bytes that a column holds.
type usage struct{ dictionary, page int64 }

// ordinaryPageBytes is the size up to which a page is always read whole. Most writers aim at 1 MiB.
const ordinaryPageBytes = 4 << 20

// longValueBytes is the mean size from which a page is large because of its values. Such a page needs the memory of a large record.
const longValueBytes = 64 << 10

func (b *budget) startGroup() {
	b.columns, b.total = make([]usage, len(b.file.columns)), 0
}

func (b *budget) set(c *column, u usage) {
	old := b.columns[c.index]
	b.columns[c.index] = u
	b.total += u.dictionary + u.page - old.dictionary - old.page
}

// admit decides about the page whose header a column has just read, and about the dictionary before that page. It returns the pieces
// of the page, nil if the page is to be read whole, or a limits.NeedsMemory.
func (b *budget) admit(c *column) (*pieces, error) {
	if b.memory <= 0 {
		return nil, nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	u := b.columns[c.index]
	if dictionary := c.headers.dictionary; dictionary != nil {
		u.dictionary = int64(dictionary.UncompressedPageSize)
		if err := b.check(c, dictionary); err != nil {
			return nil, err
		}
		b.set(c, u)
	}
	if !c.headers.hasNext {
		return nil, nil
	}

	// The total still has the column's previous page, because the library keeps that until it has read the next one.
	page := &c.headers.next
	isTight := page.UncompressedPageSize > ordinaryPageBytes && b.total+c.peakBytes(page) > int64(b.memory)/3
	var obstacle error
	if isTight && c.canDivide(page) {
		divided, err := b.file.divide(c)
		if err == nil {
			u.page = pieceBytes
			b.set(c, u)
			return divided, nil
		}
		if !errors.Is(err, errNotDivided) {
			return nil, err
		}
		obstacle = err
	}
	if err := b.check(c, page); err != nil {
		if obstacle != nil {
			return nil, fmt.Errorf("%v: %w", obstacle, err)
		}
		return nil, err
	}
	u.page = c.decodedBytes(page)
	b.set(c, u)
	return nil, nil
}

// check returns a limits.NeedsMemory if a page cannot be read whole beside what the columns hold.
func (b *budget) check(c *column, page *format.PageHeader) error {
	peak, size := c.peakBytes(page), storedOrFullBytes(page)
	switch {
	case c.decodedBytes(page) <= ordinaryPageBytes, b.total+peak <= b.memory.HoldBytes():
		return nil
	case size/max(valuesOf(page), 1) >= longValueBytes && peak > b.memory.HoldBytes():
		return limits.NeedsMemory{What: limits.Page, Bytes: size, Limit: b.memory}
	}

	// The limit that the error names must also do for the columns that have not been read yet.
	needed := b.total + peak
	for i := range b.file.columns {
		if other := &b.file.columns[i]; other != c && b.columns[i] == (usage{}) {
			needed += other.firstPageBytes()
		}
	}
	return limits.NeedsMemory{What: limits.Pages, Bytes: needed, Limit: b.memory}
}

// firstPageBytes returns the peakBytes of a column's dictionary and first page. It uses only what is constant in a row group.
func (c *column) firstPageBytes() (n int64) {
	at := firstPageAt(c.described)
	h := headers{in: c.headers.in, maxBytes: c.headers.maxBytes}
	if h.check(&column{at: at, end: c.end}) != nil {
		return 0 // the column reports that when it is read
	}
	if h.dictionary != nil {
		n = c.peakBytes(h.dictionary)
	}
	return n + c.peakBytes(&h.next)
}

// peakBytes returns the least memory that it takes to read a page whole. Both of its forms exist while it is decompressed, and the
// library copies a dictionary.
func (c *column) peakBytes(page *format.PageHeader) int64 {
	size := int64(page.UncompressedPageSize)
	switch {
	case page.Type == format.DictionaryPage:
		return 2 * size
	case c.described.Codec == format.Uncompressed:
		return c.decodedBytes(page)
	case page.DataPageHeaderV2.V.IsCompressed.Valid && !page.DataPageHeaderV2.V.IsCompressed.V:
		return c.decodedBytes(page)
	}
	return int64(page.CompressedPageSize) + c.decodedBytes(page)
}

// decodedBytes returns the least memory that a page takes once it has been read. Runs and deltas can make that far more than its size.
func (c *column) decodedBytes(page *format.PageHeader) int64 {
	size, values := int64(page.UncompressedPageSize), valuesOf(page)
	if page.Type == format.DictionaryPage {
		return size
	}
	var present int64 // values that are surely not null
	switch statistics := &c.described.Statistics; {
	case c.defined == 0, page.Type == format.DataPageV2:
		present = values - int64(page.DataPageHeaderV2.V.NumNulls)
	case !c.isList && (statistics.NullCount > 0 || len(statistics.MaxValue) > 0): // without statistics, the count is 0 too
		present = values - statistics.NullCount
	}
	var width int64
	switch encoding := encodingOf(page); {
	//lint:ignore SA1019 older writers still use this encoding
	case encoding == format.RLEDictionary, encoding == format.PlainDictionary, c.described.Type == format.ByteArray:
		width = 4 // of an index or an offset
	case c.described.Type == format.Int32:
		width = 4
	case c.described.Type == format.Int64:
		width = 8
	}
	return max(size, present*width)
}

func storedOrFullBytes(page *format.PageHeader) int64 {
	return int64(max(page.UncompressedPageSize, page.CompressedPageSize))
}

func valuesOf(page *format.PageHeader) int64 {
	return int64(max(page.DataPageHeader.V.NumValues, page.DataPageHeaderV2.V.NumValues, page.DictionaryPageHeader.V.NumValues))
}
