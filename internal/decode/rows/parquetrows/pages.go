package parquetrows

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// This file reads pages with the library, and makes up for the files that it misreads.

// readPage returns the next page, or the next piece of a large one. It is nil if the page has no values.
func (c *column) readPage() (parquet.Page, error) {
	if c.pieces == nil {
		if err := c.headers.check(c); err != nil {
			return nil, err
		}
		c.dataAt = cmp.Or(c.dataAt, c.headers.nextAt)
		if dictionary := c.headers.dictionary; dictionary != nil {
			c.newBytes += int(storedOrFullBytes(dictionary))
		}
		var err error
		if c.pieces, err = c.budget.admit(c); err != nil {
			return nil, err
		}
		if c.pieces == nil {
			c.newBytes += int(storedOrFullBytes(&c.headers.next))
			return c.readWholePage()
		}
		_ = c.pages.Close() // it only frees memory
		c.pages = c.chunk.PagesFrom(remainder{in: &c.input, from: c.dataAt, to: c.at, end: c.end})
	}
	p, size, err := c.pieces.next()
	c.newBytes += size
	if c.pieces.left == 0 {
		c.pieces.close()
		c.pieces = nil
	}
	return p, err
}

// readWholePage returns the page whose header was checked last.
func (c *column) readWholePage() (parquet.Page, error) {
	header := &c.headers.next
	if header.Type == format.DataPageV2 && header.DataPageHeaderV2.V.NumValues == 0 {
		return nil, c.skipPage()
	}
	if c.described.Type != format.Int32 || encodingOf(header) != format.DeltaBinaryPacked {
		return c.pages.ReadPage()
	}
	if err := c.input.hold(c.headers.nextAt, c.at); err != nil {
		return nil, err
	}
	defer c.input.release()
	p, err := c.pages.ReadPage()
	if err != nil {
		return nil, err
	}
	if err := c.correctDeltas(p); err != nil {
		parquet.Release(p)
		return nil, err
	}
	return p, nil
}

// holdingReader can hold a range of a file in memory. A bucket would have to send a page again that is read twice.
type holdingReader struct {
	in   io.ReaderAt
	at   int64
	held []byte
}

func (r *holdingReader) hold(from, to int64) error {
	r.at, r.held = from, make([]byte, to-from)
	_, err := r.in.ReadAt(r.held, from)
	return err
}

func (r *holdingReader) release() { r.held = nil }

func (r *holdingReader) ReadAt(p []byte, at int64) (int, error) {
	copied := 0
	if r.at <= at && at < r.at+int64(len(r.held)) {
		copied = copy(p, r.held[at-r.at:])
	}
	if copied == len(p) {
		return copied, nil
	}
	read, err := r.in.ReadAt(p[copied:], at+int64(copied))
	return copied + read, err
}

func encodingOf(header *format.PageHeader) format.Encoding {
	if header.Type == format.DataPageV2 {
		return header.DataPageHeaderV2.V.Encoding
	}
	return header.DataPageHeader.V.Encoding
}

// skipPage passes a page of version 2 without values, which pyarrow writes behind a long list. The library reads such a page, and then
// panics because it has no levels.
func (c *column) skipPage() error {
	defer func() { _ = recover() }()
	p, err := c.pages.ReadPage()
	parquet.Release(p)
	return err
}

// correctDeltas decodes the 32-bit integers of a page again, with 64 bits. DuckDB lets no delta overflow, so it packs them in up to 33 bits.
// The library makes wrong numbers of those, without an error.
func (c *column) correctDeltas(p parquet.Page) error {
	data := p.Data()
	numbers := data.Int32()
	if len(numbers) == 0 {
		return nil
	}
	packed, err := c.encodedValues()
	if err != nil {
		return err
	}
	wide, err := parquet.DeltaBinaryPacked.DecodeInt64(nil, packed)
	if err != nil {
		return err
	}
	if len(wide) < len(numbers) {
		return fmt.Errorf("a page has %d values, want %d", len(wide), len(numbers))
	}
	for i := range numbers {
		numbers[i] = int32(wide[i])
	}
	return nil
}

// encodedValues returns what follows the levels of the page that is held. The library has found the page sound.
func (c *column) encodedValues() ([]byte, error) {
	header := &c.headers.next
	page := c.input.held[len(c.input.held)-int(header.CompressedPageSize):]
	compression := parquet.LookupCompressionCodec(c.described.Codec)
	if v2 := &header.DataPageHeaderV2.V; header.Type == format.DataPageV2 {
		page = page[v2.RepetitionLevelsByteLength+v2.DefinitionLevelsByteLength:]
		if v2.IsCompressed.Valid && !v2.IsCompressed.V {
			return page, nil
		}
		return compression.Decode(make([]byte, 0, header.UncompressedPageSize), page)
	}
	page, err := compression.Decode(make([]byte, 0, header.UncompressedPageSize), page)
	if err != nil {
		return nil, err
	}
	for _, hasLevels := range []bool{c.isList, c.defined > 0} {
		if hasLevels {
			page = page[4+binary.LittleEndian.Uint32(page):]
		}
	}
	return page, nil
}

// headers reads the header of a page before the library does, which takes as much memory as a header asks for.
type headers struct {
	in       io.ReaderAt
	maxBytes int // of a row
	buffer   *bufio.Reader
	hasNext  bool              // check has found a page of data
	next     format.PageHeader // of that page
	nextAt   int64             // where it begins in the file

	dictionary *format.PageHeader // that check has found before that page, or nil
}

// check returns an error if the next page of a column, or the dictionary before it, is too large.
func (h *headers) check(c *column) error {
	if h.buffer == nil {
		h.buffer = bufio.NewReaderSize(nil, 512)
	}
	h.next, h.hasNext, h.dictionary = format.PageHeader{}, false, nil
	for c.at < c.end {
		h.nextAt = c.at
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
		size, values := storedOrFullBytes(&page), valuesOf(&page)
		const indexBytes, slack = 4, 1 << 20
		if most := limits.PageBytes(h.maxBytes); max(size, values*indexBytes) > most {
			return fmt.Errorf("a page is %w", limits.TooLong(most))
		}
		if size/max(values, 1) > int64(h.maxBytes)+slack {
			return fmt.Errorf("a value is %w", limits.TooLong(h.maxBytes))
		}
		if page.Type != format.DictionaryPage {
			h.next, h.hasNext = page, true
			break
		}
		if h.dictionary == nil { // the library passes over any further one
			h.dictionary = &page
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
