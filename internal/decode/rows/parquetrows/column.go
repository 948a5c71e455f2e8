package parquetrows

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// column reads the values of a leaf in a row group. It reads the pages from the first on and never seeks, because
// only then does the library compare the checksum of the dictionary.
type column struct {
	index  int // among the leaves
	leaf   *parquet.Column
	budget *budget

	chunk     *parquet.FileColumnChunk
	described *format.ColumnMetaData
	groupRows int64
	pages     parquet.Pages
	input     holdingReader // of pages
	at, end   int64         // in the file: the next page, and the end of the last
	dataAt    int64         // in the file: the first page of data, once it has been found
	pieces    *pieces       // of the current page, while some are left

	held     []parquet.Page      // on which values lie; the last is the current one
	reader   parquet.ValueReader // of that; nil at its end
	newBytes int                 // of the pages that no chunk has yet
	isAtEnd  bool
	headers  headers

	// A column in a list is read value by value, because only the levels tell where its rows end.
	isList bool
	values []parquet.Value // read, and in no chunk yet
	onPage int             // values that were read of the current page
	starts int             // of rows among the values

	// Any other has a value or a null for each row, so a chunk can take a part of a page unread.
	defined byte  // the definition level of a value
	runs    []run // in no chunk yet
	runRows int
	book    *codebook // of the last page that has a dictionary
}

func (c *column) name() string { return strings.Join(c.described.PathInSchema, ".") }

func (c *column) open(chunk parquet.ColumnChunk, described *format.ColumnMetaData, groupRows int64) {
	at := firstPageAt(described)
	*c = column{
		index: c.index, leaf: c.leaf, budget: c.budget, chunk: chunk.(*parquet.FileColumnChunk),
		described: described, input: holdingReader{in: c.headers.in}, at: at, end: at + described.TotalCompressedSize, values: c.values[:0],
		isAtEnd: described.NumValues == 0, isList: c.isList, defined: c.defined, headers: c.headers, groupRows: groupRows,
	}
	c.pages = c.chunk.PagesFrom(&c.input)
}

func firstPageAt(described *format.ColumnMetaData) int64 {
	return cmp.Or(described.DictionaryPageOffset, described.DataPageOffset)
}

func (c *column) close() {
	if c.pages != nil {
		_ = c.pages.Close() // it only frees memory
	}
	if c.pieces != nil {
		c.pieces.close()
	}
	c.pages, c.pieces = nil, nil
	c.release(len(c.held))
}

func (c *column) release(pages int) {
	for _, p := range c.held[:pages] {
		parquet.Release(p)
	}
	c.held = slices.Delete(c.held, 0, pages)
}

// rows is how many whole rows the values have. A list is whole when the next one has begun.
func (c *column) rows() int {
	switch {
	case !c.isList:
		return c.runRows
	case c.isAtEnd:
		return c.starts
	}
	return max(0, c.starts-1)
}

// needsMore reports whether fill has to read for n rows.
func (c *column) needsMore(n int) bool {
	const enoughBytes = 4 << 20
	return c.rows() < n && !c.isAtEnd && (c.rows() == 0 || len(c.values) < chunkValues && c.newBytes < enoughBytes)
}

// fill reads the values of n rows, or of fewer if they are large, and returns how many. It is 0 at the end.
func (c *column) fill(n int) (int, error) {
	for c.needsMore(n) {
		if len(c.values) > limits.ListValues {
			return 0, fmt.Errorf("a row has more than %d values in it, which is the limit", limits.ListValues)
		}
		if c.reader == nil {
			if err := c.nextPage(); err != nil {
				return 0, err
			}
			continue
		}
		from := len(c.values)
		more := min(max(n-c.rows(), from), chunkValues)
		if cap(c.values)-from < more {
			c.values = slices.Grow(c.values, max(more, from))
		}
		got, err := c.reader.ReadValues(c.values[from : from+more])
		c.values, c.onPage = c.values[:from+got], c.onPage+got
		for i := from; i < len(c.values); i++ {
			if c.values[i].RepetitionLevel() == 0 {
				c.starts++
			}
		}
		if err == io.EOF {
			c.reader = nil
		} else if err != nil || got == 0 {
			return 0, cmp.Or(err, io.ErrNoProgress)
		}
	}
	return min(n, c.rows()), nil
}

const hugePage = 128 << 20 // bytes

func (c *column) nextPage() error {
	if len(c.values) == 0 && c.runRows == 0 {
		c.release(len(c.held))
	}
	p, err := c.readPage()
	if err == io.EOF && c.headers.hasNext { // the last list would pass for whole
		return io.ErrUnexpectedEOF
	}
	if c.isAtEnd = err == io.EOF; c.isAtEnd {
		return nil
	}
	if err != nil || p == nil {
		return err
	}
	if c.newBytes > hugePage { // the library has a second copy in a sync.Pool, which keeps it through one collection
		runtime.GC()
		debug.FreeOSMemory()
	}
	c.held = append(c.held, p)
	if c.isList {
		c.reader, c.onPage = p.Values(), 0
	} else if rows := int(p.NumValues()); rows > 0 {
		c.runs, c.runRows = append(c.runs, run{page: p, book: c.bookOf(p), to: rows, hasNulls: p.NumNulls() > 0}), c.runRows+rows
	}
	return nil
}

// bookOf returns the codebook of a page, or nil if that has no dictionary.
func (c *column) bookOf(p parquet.Page) *codebook {
	d := p.Dictionary()
	if d == nil {
		return nil
	}
	if c.book == nil || c.book.dictionary != d {
		c.book = &codebook{dictionary: d}
	}
	return c.book
}

// take moves the values of n rows to a column of a chunk.
func (c *column) take(n int, to *chunk, index int) {
	for _, p := range c.held {
		parquet.Retain(p)
		to.pages = append(to.pages, p)
	}
	to.bytes, c.newBytes = to.bytes+c.newBytes, 0
	if c.isList {
		c.takeValues(n, to, index)
	} else {
		to.runs[index] = c.takeRuns(n, to.runs[index][:0])
	}
}

func (c *column) takeValues(n int, to *chunk, index int) {
	end := 0
	for c.starts -= n; end < len(c.values); end++ {
		if c.values[end].RepetitionLevel() == 0 {
			if n--; n < 0 {
				break
			}
		}
	}
	const valueBytes = 24
	to.values[index], c.values = c.values[:end], append(to.values[index][:0], c.values[end:]...)
	to.bytes += end * valueBytes

	needed := len(c.held) - 1
	for left := int64(len(c.values) - c.onPage); left > 0; left -= c.held[needed].NumValues() {
		needed--
	}
	c.release(needed)
}

// run is some rows of a page of a column that is in no list.
type run struct {
	page     parquet.Page
	book     *codebook // nil without a dictionary
	from, to int

	hasNulls    bool // the page has
	nullsBefore int  // in the page
}

// takeRuns adds the runs of the next n rows to a list.
func (c *column) takeRuns(n int, list []run) []run {
	c.runRows -= n
	for n > 0 {
		first := &c.runs[0]
		taken := min(n, first.to-first.from)
		list = append(list, run{first.page, first.book, first.from, first.from + taken, first.hasNulls, first.nullsBefore})
		if first.hasNulls {
			first.nullsBefore += taken - bytes.Count(first.page.DefinitionLevels()[first.from:][:taken], []byte{c.defined})
		}
		first.from += taken
		n -= taken
		if first.from == first.to {
			c.runs = c.runs[1:]
		}
	}
	needed := len(c.held)
	if len(c.runs) > 0 {
		needed = slices.Index(c.held, c.runs[0].page)
	}
	c.release(needed)
	return list
}

// appendValues adds the values and nulls of a run to a list.
func (r run) appendValues(list []parquet.Value) ([]parquet.Value, error) {
	part := r.page.Slice(int64(r.from), int64(r.to))
	defer parquet.Release(part)
	end := len(list) + r.to - r.from
	list = slices.Grow(list, r.to-r.from)
	for reader := part.Values(); len(list) < end; {
		n, err := reader.ReadValues(list[len(list):end])
		list = list[:len(list)+n]
		if n == 0 {
			return list, cmp.Or(err, io.ErrNoProgress)
		}
	}
	return list, nil
}

// cellBytes returns about how many bytes a value of the column has.
func (c *column) cellBytes() int {
	if c.isList || len(c.runs) == 0 {
		return int(c.described.TotalUncompressedSize / max(c.groupRows, 1))
	}
	page := c.runs[0].page
	if d := page.Dictionary(); d != nil {
		return int(d.Size()) / max(d.Len(), 1)
	}
	return int(page.Size() / page.NumValues())
}
