package parquetrows

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// pieces reads a large page of plain values as a series of small pages.
//
// The page is first decompressed into a temporary file. So the input is read once and in order, and a damaged page is noticed before
// any of its rows is used. Each piece takes the next levels and values from that file:
//
//	temporary file   | repetition levels | definition levels | values                  |
//	                     ^^^                 ^^^                 ^^^^^^^
//	piece            header, and these three parts
//
// The library makes a parquet.Page only from the bytes of a file, so a piece is encoded as a page of version 1, which may begin
// within a list.
type pieces struct {
	file   *spill.File
	chunk  *parquet.FileColumnChunk // decodes a piece; see pieceChunk
	memory limits.Memory

	repetitions, definitions levelReader
	defined                  byte
	values                   *bufio.Reader
	width                    int   // of a value in bytes, or 0 if each begins with its length
	left                     int64 // values and nulls
	leftBytes                int64 // of values

	data, body []byte // reused
}

// A piece ends at so many bytes of values, or at so many values and nulls.
const pieceBytes, pieceValues = 512 << 10, 64 << 10

// errNotDivided says that a page may be sound, but has to be read whole.
var errNotDivided = errors.New("the page cannot be read in pieces")

// canDivide reports whether a page can be read in pieces, and whether that helps: it does not if the values themselves are large.
func (c *column) canDivide(page *format.PageHeader) bool {
	if page.Type != format.DataPage && page.Type != format.DataPageV2 {
		return false
	}
	if v1 := &page.DataPageHeader.V; page.Type == format.DataPage {
		hasOldRepetitions := c.isList && v1.RepetitionLevelEncoding != format.RLE
		hasOldDefinitions := c.defined > 0 && v1.DefinitionLevelEncoding != format.RLE
		if hasOldRepetitions || hasOldDefinitions {
			return false
		}
	}
	hasSmallValues := int64(page.UncompressedPageSize) <= valuesOf(page)*pieceBytes
	return hasSmallValues && encodingOf(page) == format.Plain && c.described.Type != format.Boolean && inflaters[c.described.Codec] != nil
}

// divide prepares to read the page whose header a column has just read.
func (f *File) divide(c *column) (_ *pieces, err error) {
	p := &pieces{memory: f.memory, defined: c.defined, left: valuesOf(&c.headers.next)}
	if p.chunk, err = f.pieceChunk(c); err != nil {
		return nil, err
	}
	if p.file, err = spill.NewFile(); err != nil {
		return nil, fmt.Errorf("%w: %v", errNotDivided, err)
	}
	if err := p.load(c); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// load fills the temporary file, and finds the levels and the values in it.
func (p *pieces) load(c *column) error {
	page := &c.headers.next
	v2, isV2 := &page.DataPageHeaderV2.V, page.Type == format.DataPageV2
	size, stored := int64(page.UncompressedPageSize), int64(page.CompressedPageSize)

	// Decompress the page. In version 2, the levels are never compressed.
	sum := crc32.NewIEEE()
	in := bufio.NewReaderSize(io.TeeReader(io.NewSectionReader(c.headers.in, c.at-stored, stored), sum), 1<<20)
	out := &window{file: p.file, left: size}
	inflate := inflaters[c.described.Codec]
	if isV2 {
		if _, err := io.CopyN(out, in, int64(v2.RepetitionLevelsByteLength)+int64(v2.DefinitionLevelsByteLength)); err != nil {
			return fmt.Errorf("the levels of a page: %w", unexpected(err))
		}
		if v2.IsCompressed.Valid && !v2.IsCompressed.V {
			inflate = inflaters[format.Uncompressed]
		}
	}
	if err := inflate(out, in, p.memory); err != nil {
		return fmt.Errorf("decompress a page: %w", unexpected(err))
	}
	if err := out.flush(); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return err
	}
	if page.CRC != 0 && uint32(page.CRC) != sum.Sum32() {
		return errors.New("a page does not match its checksum")
	}
	size = out.flushed

	// Find its parts. In version 1, each kind of levels begins with its length.
	leaf := c.leaf
	var at int64
	for _, part := range []struct {
		reader *levelReader
		max    int
		bytes  int64
	}{
		{&p.repetitions, leaf.MaxRepetitionLevel(), int64(v2.RepetitionLevelsByteLength)},
		{&p.definitions, leaf.MaxDefinitionLevel(), int64(v2.DefinitionLevelsByteLength)},
	} {
		if !isV2 && part.max > 0 {
			var length [4]byte
			if _, err := p.file.ReadAt(length[:], at); err != nil {
				return unexpected(err)
			}
			at, part.bytes = at+4, int64(binary.LittleEndian.Uint32(length[:]))
		}
		if part.bytes < 0 || part.bytes > size-at {
			return fmt.Errorf("a page of %d bytes has %d bytes of levels", size, part.bytes)
		}
		*part.reader = levelReader{in: bufio.NewReader(io.NewSectionReader(p.file, at, part.bytes)), width: bits.Len(uint(part.max))}
		at += part.bytes
	}
	p.values, p.leftBytes = bufio.NewReaderSize(io.NewSectionReader(p.file, at, size-at), 64<<10), size-at
	switch leaf.Type().Kind() {
	case parquet.Int32, parquet.Float:
		p.width = 4
	case parquet.Int64, parquet.Double:
		p.width = 8
	case parquet.Int96:
		p.width = 12
	case parquet.FixedLenByteArray:
		p.width = leaf.Type().Length()
	}
	return nil
}

// next returns the next piece and its size in bytes. Values must be left.
func (p *pieces) next() (parquet.Page, int, error) {
	p.data, p.repetitions.levels, p.definitions.levels = p.data[:0], p.repetitions.levels[:0], p.definitions.levels[:0]
	var count int32
	for ; p.left > 0 && count < pieceValues && len(p.data) < pieceBytes; p.left, count = p.left-1, count+1 {
		if _, err := p.repetitions.next(); err != nil {
			return nil, 0, fmt.Errorf("the repetition levels of a page: %w", unexpected(err))
		}
		level, err := p.definitions.next()
		if err != nil {
			return nil, 0, fmt.Errorf("the definition levels of a page: %w", unexpected(err))
		}
		if level != p.defined {
			continue
		}
		if err := p.addValue(); err != nil {
			return nil, 0, unexpected(err)
		}
	}

	var levels []byte
	for _, r := range []*levelReader{&p.repetitions, &p.definitions} {
		if r.width == 0 {
			continue
		}
		encoded, err := (&rle.Encoding{BitWidth: r.width}).EncodeLevels(nil, r.levels)
		if err != nil {
			return nil, 0, err
		}
		levels = append(binary.LittleEndian.AppendUint32(levels, uint32(len(encoded))), encoded...)
	}
	size := len(levels) + len(p.data)
	header := format.PageHeader{Type: format.DataPage, UncompressedPageSize: int32(size), CompressedPageSize: int32(size)}
	header.DataPageHeader.Valid = true
	header.DataPageHeader.V = format.DataPageHeader{
		NumValues: count, Encoding: format.Plain, DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
	}
	front, err := thrift.Marshal(new(thrift.CompactProtocol), &header)
	if err != nil {
		return nil, 0, err
	}
	p.body = append(append(append(p.body[:0], front...), levels...), p.data...)

	pages := p.chunk.PagesFrom(bytes.NewReader(p.body))
	defer pages.Close()
	page, err := pages.ReadPage()
	return page, size, unexpected(err)
}

// addValue appends the next value to the piece.
func (p *pieces) addValue() error {
	size := int64(p.width)
	if size == 0 {
		length, err := p.values.Peek(4)
		if err != nil {
			return err
		}
		size = 4 + int64(binary.LittleEndian.Uint32(length))
	}
	if p.leftBytes -= size; p.leftBytes < 0 {
		return fmt.Errorf("a value of %d bytes does not fit into its page", size)
	}
	if size > p.memory.HoldBytes() {
		return limits.NeedsMemory{What: limits.Page, Bytes: size, Limit: p.memory}
	}
	from := len(p.data)
	p.data = slices.Grow(p.data, int(size))[:from+int(size)]
	_, err := io.ReadFull(p.values, p.data[from:])
	return err
}

func (p *pieces) close() { _ = p.file.Close() } // nothing in it is needed any more

// unexpected keeps the end of a part of a page from passing for the end of the column.
func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// levelReader decodes levels one by one. They are stored as runs of one level, and as bit-packed groups of eight.
type levelReader struct {
	in     *bufio.Reader
	width  int    // in bits, or 0 if the column has no such levels
	levels []byte // of the current piece

	left     uint64 // levels of the current run, or of its groups
	isPacked bool
	bits     uint // the level of a run, or the bits that are left of a byte
	bitCount int
}

func (r *levelReader) next() (byte, error) {
	if r.width == 0 {
		return 0, nil
	}
	for r.left == 0 {
		header, err := binary.ReadUvarint(r.in)
		if err != nil {
			return 0, err
		}
		r.left, r.isPacked, r.bits, r.bitCount = header>>1, header&1 == 1, 0, 0
		if r.isPacked {
			r.left *= 8
			continue
		}
		level, err := r.in.ReadByte()
		if err != nil {
			return 0, err
		}
		r.bits = uint(level)
	}
	if r.isPacked && r.bitCount < r.width {
		b, err := r.in.ReadByte()
		if err != nil {
			return 0, err
		}
		r.bits, r.bitCount = r.bits|uint(b)<<r.bitCount, r.bitCount+8
	}
	level := byte(r.bits & (1<<r.width - 1))
	if r.isPacked {
		r.bits, r.bitCount = r.bits>>r.width, r.bitCount-r.width
	}
	r.left--
	r.levels = append(r.levels, level)
	return level, nil
}

// pieceChunk returns a column chunk that reads one uncompressed page at offset 0, whatever the codec of the column is. It belongs to
// a second parquet.File, whose codecs only copy.
func (f *File) pieceChunk(c *column) (*parquet.FileColumnChunk, error) {
	if f.pieceFile == nil {
		var copying []compress.Codec
		for _, c := range codecs() {
			copying = append(copying, copyingCodec{c})
		}
		second, err := openFile(&f.in, f.file.Size(), copying)
		if err != nil {
			return nil, err
		}
		for _, group := range second.Metadata().RowGroups {
			for i := range group.Columns {
				described := &group.Columns[i].MetaData
				described.DictionaryPageOffset, described.DataPageOffset, described.TotalCompressedSize = 0, 0, math.MaxInt32
			}
		}
		f.pieceFile = second
	}
	return f.pieceFile.RowGroups()[f.group-1].ColumnChunks()[c.index].(*parquet.FileColumnChunk), nil
}

type copyingCodec struct{ compress.Codec }

func (copyingCodec) Decode(dst, src []byte) ([]byte, error) { return append(dst[:0], src...), nil }

// remainder shows the library a column without the data pages that have been read, because the library cannot pass over a page.
type remainder struct {
	in       io.ReaderAt
	from, to int64 // the range that is left out
	end      int64 // of the column
}

func (r remainder) ReadAt(p []byte, at int64) (int, error) {
	var n int
	if at < r.from {
		var err error
		if n, err = r.in.ReadAt(p[:min(int64(len(p)), r.from-at)], at); err != nil || n == len(p) {
			return n, err
		}
	}
	rest, err := io.NewSectionReader(r.in, r.to, r.end-r.to).ReadAt(p[n:], at+int64(n)-r.from)
	return n + rest, err
}
