package parquetrows

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/limits"
)

// column reads the values of a leaf in a row group. It reads the pages from the first on and never seeks, because
// only then does the library compare the checksum of the dictionary.
type column struct {
	described *format.ColumnMetaData
	pages     parquet.Pages
	at, end   int64 // in the file: the next page, and the end of the last

	held     []parquet.Page      // on which values lie; the last is the current one
	reader   parquet.ValueReader // of that; nil at its end
	newBytes int                 // of the pages that no chunk has yet
	values   []parquet.Value     // read, and in no chunk yet
	onPage   int                 // values that were read of the current page
	isList   bool
	starts   int // of rows among the values of a list
	isAtEnd  bool
}

func (c *column) name() string { return strings.Join(c.described.PathInSchema, ".") }

func (c *column) open(chunk parquet.ColumnChunk, described *format.ColumnMetaData) {
	at := cmp.Or(described.DictionaryPageOffset, described.DataPageOffset)
	*c = column{
		described: described, pages: chunk.Pages(), at: at, end: at + described.TotalCompressedSize, values: c.values[:0],
		isAtEnd: described.NumValues == 0,
	}
}

func (c *column) close() {
	if c.pages != nil {
		_ = c.pages.Close() // it only frees memory
	}
	c.pages = nil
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
		return len(c.values)
	case c.isAtEnd:
		return c.starts
	}
	return max(0, c.starts-1)
}

// fill reads the values of n rows, or of fewer if they are large, and returns how many. It is 0 at the end.
func (c *column) fill(n int, h *headers) (int, error) {
	const enoughBytes = 4 << 20
	for c.rows() < n && !c.isAtEnd && (c.rows() == 0 || len(c.values) < chunkValues && c.newBytes < enoughBytes) {
		if len(c.values) > limits.ListValues {
			return 0, fmt.Errorf("a row has more than %d values in it, which is the limit", limits.ListValues)
		}
		if c.reader == nil {
			if err := c.nextPage(h); err != nil {
				return 0, err
			}
			continue
		}
		from, more := len(c.values), n-c.rows()
		if c.isList {
			more = min(max(more, from), chunkValues)
		}
		if cap(c.values)-from < more {
			c.values = slices.Grow(c.values, max(more, from))
		}
		got, err := c.reader.ReadValues(c.values[from : from+more])
		c.values, c.onPage = c.values[:from+got], c.onPage+got
		for i := from; c.isList && i < len(c.values); i++ {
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

func (c *column) nextPage(h *headers) error {
	if err := h.check(c); err != nil {
		return err
	}
	if len(c.values) == 0 {
		c.release(len(c.held))
	}
	p, err := c.pages.ReadPage()
	if c.isAtEnd = err == io.EOF; c.isAtEnd {
		return nil
	}
	if err != nil {
		return err
	}
	if c.newBytes > hugePage { // the library has a second copy in a sync.Pool, which keeps it through one collection
		runtime.GC()
		debug.FreeOSMemory()
	}
	c.held, c.reader, c.onPage = append(c.held, p), p.Values(), 0
	c.isList = c.isList || len(p.RepetitionLevels()) > 0
	return nil
}

// take moves the values of n rows to a column of a chunk.
func (c *column) take(n int, to *chunk, index int) {
	end := n
	if c.isList {
		for end, c.starts = 0, c.starts-n; end < len(c.values); end++ {
			if c.values[end].RepetitionLevel() == 0 {
				if n--; n < 0 {
					break
				}
			}
		}
	}
	const valueBytes = 24
	to.values[index], c.values = c.values[:end], append(to.values[index][:0], c.values[end:]...)
	to.columns[index] = to.values[index]
	to.bytes, c.newBytes = to.bytes+c.newBytes+end*valueBytes, 0
	for _, p := range c.held {
		parquet.Retain(p)
		to.pages = append(to.pages, p)
	}
	needed := len(c.held) - 1
	for left := int64(len(c.values) - c.onPage); left > 0; left -= c.held[needed].NumValues() {
		needed--
	}
	c.release(needed)
}

// headers reads the header of a page before the library does, which takes as much memory as a header asks for.
type headers struct {
	in       io.ReaderAt
	maxBytes int // of a row
	buffer   *bufio.Reader
}

// check returns an error if the next page of a column, or the dictionary before it, is too large.
func (h *headers) check(c *column) error {
	if h.buffer == nil {
		h.buffer = bufio.NewReaderSize(nil, 512)
	}
	for c.at < c.end {
		in := io.NewSectionReader(h.in, c.at, c.end-c.at)
		h.buffer.Reset(in)
		var page format.PageHeader
		if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(h.buffer)).Decode(&page); err != nil {
			return fmt.Errorf("the header of a page: %v", err)
		}
		read, _ := in.Seek(0, io.SeekCurrent)
		if c.at += read - int64(h.buffer.Buffered()) + int64(page.CompressedPageSize); c.at > c.end || page.CompressedPageSize < 0 {
			return fmt.Errorf("a page of %d bytes does not fit into the column", page.CompressedPageSize)
		}
		size := int64(max(page.UncompressedPageSize, page.CompressedPageSize))
		values := int64(max(page.DataPageHeader.V.NumValues, page.DataPageHeaderV2.V.NumValues, page.DictionaryPageHeader.V.NumValues))
		const indexBytes, slack = 4, 1 << 20
		if most := limits.PageBytes(h.maxBytes); max(size, values*indexBytes) > most {
			return fmt.Errorf("a page is %w", limits.TooLong(most))
		}
		if size/max(values, 1) > int64(h.maxBytes)+slack {
			return fmt.Errorf("a value is %w", limits.TooLong(h.maxBytes))
		}
		if c.newBytes += int(size); page.Type != format.DictionaryPage {
			break
		}
	}
	return nil
}

// codec reads no bytes as no bytes. That is how Spark writes a page of version 2 that has only nulls.
type codec struct{ compress.Codec }

func (c codec) Decode(dst, src []byte) ([]byte, error) {
	if len(src) == 0 {
		return dst[:0], nil
	}
	return c.Codec.Decode(dst, src)
}

func codecs() (list []compress.Codec) {
	for _, c := range []format.CompressionCodec{format.Snappy, format.Gzip, format.Brotli, format.Zstd, format.Lz4, format.Lz4Raw} {
		list = append(list, codec{parquet.LookupCompressionCodec(c)})
	}
	return list
}
