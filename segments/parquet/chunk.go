package parquet

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/segments/internal/stride"
)

// leafColumn is a column of a file: one of the table, or a part of a nested one.
type leafColumn struct {
	parquet.LeafColumn
	summary summary // of all row groups
}

// chunk is what a row group has of a leaf. It has only what every reader knows: pages of version 1, whose values
// are all plain or all in a dictionary. Its offsets count from its beginning until moveTo.
type chunk struct {
	format.ColumnMetaData
	parts   [][]byte // headers and bodies of the pages
	pages   []format.PageLocation
	bounds  *format.ColumnIndex // of the pages; can be nil
	summary summary
}

// moveTo gives a chunk its place in the file.
func (c *chunk) moveTo(offset int64, path []string) {
	c.PathInSchema, c.pages = path, slices.Clone(c.pages)
	if c.pages[0].Offset > 0 {
		c.DictionaryPageOffset = offset
	}
	for i := range c.pages {
		c.pages[i].Offset += offset
	}
	c.DataPageOffset = c.pages[0].Offset
}

// A page ends with the row in which it reaches one of these.
const (
	pageBytes  = 256 << 10
	pageValues = 20_000
)

// encoder has the memory for making a chunk.
type encoder struct {
	levels
	numbers            values[int64]
	texts              values[string]
	page, runs, packed []byte
	offsets            []int32 // of the texts in page
	stride             stride.Encoder
	zstd               *zstd.Encoder
}

type values[T cmp.Ordered] struct {
	all []T
	dictionary[T]
}

var encoders = sync.Pool{New: func() any {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithEncoderCRC(false), zstd.WithAllLitEntropyCompression(true), zstd.WithWindowSize(2*pageBytes), zstd.WithLowerEncoderMem(true))
	if err != nil {
		panic(err) // the options are constants
	}
	return &encoder{zstd: z}
}}

func (l *leafColumn) encode(sources []source) (*chunk, error) {
	e := encoders.Get().(*encoder)
	defer e.release()
	e.defined, e.repeated = e.defined[:0], e.repeated[:0]
	kind := l.Node.Type().Kind()
	if p := numberTypes[kind]; p != nil {
		e.numbers.all = gather(e.numbers.all[:0], &e.levels, sources, loadNumbers)
		return e.numbers.encode(e, l, p)
	}
	e.texts.all = gather(e.texts.all[:0], &e.levels, sources, loadTexts)
	defer func() { // they would keep the batches in memory
		clear(e.texts.all)
		clear(e.texts.entries)
	}()
	return e.texts.encode(e, l, textTypes[kind])
}

func (e *encoder) release() {
	if cap(e.page) <= 4*maxDictionary { // else it has had a long value
		encoders.Put(e)
	}
}

func (v *values[T]) encode(e *encoder, l *leafColumn, p *physical[T]) (*chunk, error) {
	t, encoding := l.Node.Type(), format.Plain
	c := &chunk{ColumnMetaData: format.ColumnMetaData{
		Type: *t.PhysicalType(), Codec: format.Zstd, NumValues: int64(len(e.defined)), Encoding: []format.Encoding{format.Plain, format.RLE},
	}}
	if v.build(v.all, p) {
		encoding, e.page = format.RLEDictionary, e.page[:0]
		elements := addPlain(e, p, v.entries)
		c.Encoding = append(c.Encoding, encoding)
		c.EncodingStats = append(c.EncodingStats, format.PageEncodingStats{PageType: format.DictionaryPage, Encoding: format.Plain, Count: 1})
		header := format.DictionaryPageHeader{NumValues: int32(len(v.entries)), Encoding: format.Plain}
		if err := e.addPage(c, elements, format.PageHeader{Type: format.DictionaryPage, DictionaryPageHeader: thrift.New(header)}); err != nil {
			return nil, err
		}
	}
	index := t.NewColumnIndexer(pageBoundBytes)
	for from := (cut{}); from.level < len(e.defined); {
		most := min(pageValues, len(v.all)-from.value)
		if encoding == format.Plain {
			most = p.fit(v.all[from.value:][:most], pageBytes)
		}
		most = max(most, 1)
		to := cut{from.row + most, from.level + most, from.value + most}
		if l.MaxRepetitionLevel > 0 || len(v.all) < len(e.defined) {
			to = e.next(from, most, byte(l.MaxDefinitionLevel))
		}
		err := e.beginPage(l, from, to)
		var elements stride.Array
		if encoding == format.Plain {
			elements = addPlain(e, p, v.all[from.value:to.value])
		} else if err == nil {
			err = e.addIndexes(v.indexes[from.value:to.value], len(v.entries))
		}
		offset, count := c.TotalCompressedSize, to.level-from.level
		s := summarize(v.all[from.value:to.value], count, p)
		header := format.DataPageHeader{
			NumValues: int32(count), Encoding: encoding, DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
			Statistics: format.Statistics{NullCount: s.nulls},
		}
		if err = cmp.Or(err, e.addPage(c, elements, format.PageHeader{Type: format.DataPage, DataPageHeader: thrift.New(header)})); err != nil {
			return nil, err
		}
		c.pages = append(c.pages, format.PageLocation{Offset: offset, CompressedPageSize: int32(c.TotalCompressedSize - offset), FirstRowIndex: int64(from.row)})
		lower, upper := s.stored()
		index.IndexPage(int64(count), s.nulls, lower, upper)
		c.summary.add(s, t)
		from = to
	}
	c.EncodingStats = append(c.EncodingStats, format.PageEncodingStats{PageType: format.DataPage, Encoding: encoding, Count: int32(len(c.pages))})
	c.setBounds(index)
	return c, nil
}

// cut is a place between two rows of a chunk, by what is before it.
type cut struct{ row, level, value int }

// next returns the end of a page that should have at most so many values. These have the level present.
func (l *levels) next(at cut, values int, present byte) cut {
	for end := at.value + values; at.level < len(l.defined); at.level++ {
		isValue := l.defined[at.level] == present
		if l.repeated[at.level] == 0 {
			if at.value > end || at.value == end && isValue {
				break
			}
			at.row++
		}
		if isValue {
			at.value++
		}
	}
	return at
}

// beginPage makes the page one that has only its levels.
func (e *encoder) beginPage(l *leafColumn, from, to cut) error {
	e.page = e.page[:0]
	return cmp.Or(e.addLevels(e.repeated[from.level:to.level], l.MaxRepetitionLevel), e.addLevels(e.defined[from.level:to.level], l.MaxDefinitionLevel))
}

func (e *encoder) addLevels(levels []byte, highest int) (err error) {
	if highest > 0 {
		e.packed = append(e.packed[:0], levels...) // the library reads words, which must be aligned
		e.runs, err = (&rle.Encoding{BitWidth: bits.Len(uint(highest))}).EncodeLevels(e.runs, e.packed)
		e.page = append(binary.LittleEndian.AppendUint32(e.page, uint32(len(e.runs))), e.runs...)
	}
	return err
}

func (e *encoder) addIndexes(indexes []int32, entries int) (err error) {
	width := max(1, bits.Len(uint(entries-1)))
	e.runs, err = (&rle.Encoding{BitWidth: width}).EncodeInt32(e.runs, indexes)
	e.page = append(append(e.page, byte(width)), e.runs...)
	return err
}

// addPlain ends the page with values in the encoding PLAIN, and returns where they lie.
func addPlain[T cmp.Ordered](e *encoder, p *physical[T], values []T) stride.Array {
	a := stride.Array{Start: len(e.page), Width: p.width}
	e.page = p.plain(e.page, values)
	if p.offsets != nil && len(e.page) <= math.MaxInt32 {
		e.offsets = p.offsets(append(e.offsets[:0], int32(a.Start)), values)
		a.Offsets = e.offsets
	}
	return a
}

// addPage compresses the page, and adds it to a chunk. elements is what addPlain has returned, if the page has plain values.
func (e *encoder) addPage(c *chunk, elements stride.Array, h format.PageHeader) error {
	elements.Bytes = e.page
	room := slices.Grow(e.packed[:0], e.zstd.MaxEncodedSize(len(e.page)))
	e.packed = e.stride.Append(room, elements)
	if e.packed == nil {
		e.packed = e.zstd.EncodeAll(e.page, room)
	}
	if max(len(e.page), len(e.packed)) > math.MaxInt32 {
		return fmt.Errorf("a page has %d bytes, which is more than Parquet allows", len(e.page))
	}
	h.UncompressedPageSize, h.CompressedPageSize, h.CRC = int32(len(e.page)), int32(len(e.packed)), int32(crc32.ChecksumIEEE(e.packed))
	header, err := thrift.Marshal(new(thrift.CompactProtocol), &h)
	c.parts = append(c.parts, header, slices.Clone(e.packed))
	c.TotalUncompressedSize += int64(len(header) + len(e.page))
	c.TotalCompressedSize += int64(len(header) + len(e.packed))
	return err
}
