package parquet

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"math"
	"math/bits"
	"slices"
	"sort"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
	"github.com/ledgerfold/ledgerfold/segments/internal/stride"
)

// chunk is what a row group has of a leaf. It has only what every reader knows: pages of version 1, whose values are plain or in a
// dictionary. Its offsets count from its beginning until moveTo.
type chunk struct {
	format.ColumnMetaData
	parts   [][]byte // headers and bodies of the pages
	pages   []format.PageLocation
	bounds  *format.ColumnIndex // of the pages; can be nil
	summary summary

	// Until it is finished.
	column       parquet.LeafColumn
	physical     *physical
	indexer      parquet.ColumnIndexer
	rows         int64
	indexedPages int
}

func newChunk(column parquet.LeafColumn, codec format.CompressionCodec) *chunk {
	t := column.Node.Type()
	return &chunk{
		ColumnMetaData: format.ColumnMetaData{Type: *t.PhysicalType(), Codec: codec, Encoding: []format.Encoding{format.Plain, format.RLE}},
		column:         column, physical: physicals[t.Kind()], indexer: t.NewColumnIndexer(0),
	}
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

// A page ends with the row in which it reaches one of these, at the latest.
const (
	pageBytes  = 256 << 10
	pageValues = 20_000
)

// encoder has the memory for making pages.
type encoder struct {
	// Of one leaf of a batch.
	levels         levels
	loaded, picked values
	indexes        []int32

	found  []int32  // the entries of the values of some pages
	seen   []uint64 // a bitmap
	isUsed []bool   // for each entry of a dictionary
	used   []int32
	bounds values

	page, runs, packed []byte
	offsets            []int32 // of the texts in page
	stride             stride.Encoder
	zstd               *zstd.Encoder
}

var encoders = sync.Pool{New: func() any {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithEncoderCRC(false), zstd.WithAllLitEntropyCompression(true), zstd.WithWindowSize(2*pageBytes), zstd.WithLowerEncoderMem(true))
	if err != nil {
		panic(err) // the options are constants
	}
	return &encoder{zstd: z}
}}

func (e *encoder) release() {
	if max(cap(e.page), cap(e.picked.data)) <= 4*maxDictionaryBytes { // else it has had long values
		encoders.Put(e)
	}
}

// addPlainPages adds pages with some whole rows.
func (e *encoder) addPlainPages(c *chunk, l *levels, v *values) error {
	fitting := func(first int) int {
		rest := v.slice(first, v.len())
		return sort.Search(min(rest.len(), pageValues), func(n int) bool { return rest.plainBytes(n+1) > pageBytes })
	}
	for from, to := range c.cuts(l, v.len(), fitting) {
		if err := e.beginPage(c, l, from, to); err != nil {
			return err
		}
		some := v.slice(from.value, to.value)
		if err := e.addDataPage(c, format.Plain, from, to, e.addPlain(c.physical, some), summarize(some, c.physical)); err != nil {
			return err
		}
	}
	return nil
}

// addIndexPages is addPlainPages for the entries of a dictionary.
func (e *encoder) addIndexPages(c *chunk, l *levels, indexes []int32, entries *values) error {
	for from, to := range c.cuts(l, len(indexes), func(int) int { return pageValues }) {
		some := indexes[from.value:to.value]
		if err := cmp.Or(e.beginPage(c, l, from, to), e.addIndexes(some, entries.len())); err != nil {
			return err
		}
		if err := e.addDataPage(c, format.RLEDictionary, from, to, stride.Array{}, e.summarizeEntries(entries, some, c.physical)); err != nil {
			return err
		}
		c.indexedPages++
	}
	return nil
}

// cut is a place between two rows, by what is before it.
type cut struct{ row, level, value int }

// cuts divides rows with so many values into pages of about equal size. fitting returns how many values fit into a page that begins with one.
func (c *chunk) cuts(l *levels, values int, fitting func(first int) int) iter.Seq2[cut, cut] {
	return func(yield func(from, to cut) bool) {
		for from := (cut{}); from.level < len(l.defined); {
			left, most := max(values-from.value, 1), max(fitting(from.value), 1)
			pages := (left + most - 1) / most
			most = (left + pages - 1) / pages
			var to cut
			switch isFlat := c.column.MaxRepetitionLevel == 0; {
			case isFlat && pages == 1:
				to = cut{len(l.defined), len(l.defined), values}
			case isFlat && values == len(l.defined):
				to = cut{from.row + most, from.level + most, from.value + most}
			default:
				to = l.next(from, most, byte(c.column.MaxDefinitionLevel))
			}
			if !yield(from, to) {
				return
			}
			from = to
		}
	}
}

// next returns the end of a page that should have at most so many values. These have the level present.
func (l *levels) next(at cut, values int, present byte) cut {
	for end := at.value + values; at.level < len(l.defined); at.level++ {
		isValue := l.defined[at.level] == present
		if len(l.repeated) == 0 || l.repeated[at.level] == 0 {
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
func (e *encoder) beginPage(c *chunk, l *levels, from, to cut) error {
	e.page = e.page[:0]
	return cmp.Or(
		e.addLevels(l.repeated, from, to, c.column.MaxRepetitionLevel),
		e.addLevels(l.defined, from, to, c.column.MaxDefinitionLevel),
	)
}

func (e *encoder) addLevels(levels []byte, from, to cut, highest int) (err error) {
	if highest > 0 {
		e.packed = append(e.packed[:0], levels[from.level:to.level]...) // the library reads words, which must be aligned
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
func (e *encoder) addPlain(p *physical, v *values) stride.Array {
	a := stride.Array{Start: len(e.page), Width: p.width}
	if p.plain != nil {
		e.page = p.plain(e.page, v)
		return a
	}
	count := v.len()
	e.offsets = append(slices.Grow(e.offsets[:0], count+1), int32(a.Start))[:count+1]
	e.page = textcopy.AppendWithLengths(slices.Grow(e.page, v.plainBytes(count)+textcopy.Slack), e.offsets[1:], v.data, v.offsets)
	if count > 0 && len(e.page) <= math.MaxInt32 {
		a.Offsets = e.offsets
	}
	return a
}

// addDataPage adds the page with the rows between two cuts to a chunk. s is the summary of its values.
func (e *encoder) addDataPage(c *chunk, encoding format.Encoding, from, to cut, elements stride.Array, s summary) error {
	offset, count := c.TotalCompressedSize, int64(to.level-from.level)
	s.nulls = count - int64(to.value-from.value)
	header := format.DataPageHeader{
		NumValues: int32(count), Encoding: encoding, DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
		Statistics: format.Statistics{NullCount: s.nulls},
	}
	page, err := e.compress(c, elements, format.PageHeader{Type: format.DataPage, DataPageHeader: thrift.New(header)})
	if err != nil {
		return err
	}
	c.parts = append(c.parts, page...)
	c.pages = append(c.pages, format.PageLocation{Offset: offset, CompressedPageSize: int32(c.TotalCompressedSize - offset), FirstRowIndex: c.rows})
	c.rows += int64(to.row - from.row)
	c.NumValues += count
	lower, upper := pageBounds(s.stored())
	c.indexer.IndexPage(count, s.nulls, lower, upper)
	c.summary.add(s, c.column.Node.Type())
	return nil
}

// finish puts the page of the dictionary before the others if these need it, and completes the metadata.
func (e *encoder) finish(c *chunk, entries *values) error {
	count := func(t format.PageType, encoding format.Encoding, pages int) {
		if pages > 0 {
			c.EncodingStats = append(c.EncodingStats, format.PageEncodingStats{PageType: t, Encoding: encoding, Count: int32(pages)})
		}
	}
	if c.indexedPages > 0 {
		before := c.TotalCompressedSize
		e.page = e.page[:0]
		header := format.DictionaryPageHeader{NumValues: int32(entries.len()), Encoding: format.Plain}
		page, err := e.compress(c, e.addPlain(c.physical, entries), format.PageHeader{Type: format.DictionaryPage, DictionaryPageHeader: thrift.New(header)})
		if err != nil {
			return err
		}
		c.parts = append(page, c.parts...)
		for i := range c.pages {
			c.pages[i].Offset += c.TotalCompressedSize - before
		}
		c.Encoding = append(c.Encoding, format.RLEDictionary)
		count(format.DictionaryPage, format.Plain, 1)
	}
	count(format.DataPage, format.RLEDictionary, c.indexedPages)
	count(format.DataPage, format.Plain, len(c.pages)-c.indexedPages)
	c.setBounds()
	c.indexer = nil
	return nil
}

// compress returns the header and the body of the page, and counts them in a chunk. elements is what addPlain has returned, if the
// page has plain values.
func (e *encoder) compress(c *chunk, elements stride.Array, h format.PageHeader) (parts [][]byte, _ error) {
	elements.Bytes = e.page
	roomBytes := e.zstd.MaxEncodedSize(len(e.page))
	if len(e.page) > reusedBytes && c.Codec != format.Uncompressed {
		roomBytes = stride.Room(e.page)
	}
	room := slices.Grow(e.packed[:0], roomBytes)
	if c.Codec == format.Uncompressed {
		e.packed = append(room, e.page...)
	} else {
		e.packed = e.stride.Append(room, elements)
	}
	if e.packed == nil {
		e.packed = e.zstd.EncodeAll(e.page, room)
	}
	if max(len(e.page), len(e.packed)) > math.MaxInt32 {
		return nil, fmt.Errorf("a page has %d bytes, which is more than Parquet allows", len(e.page))
	}
	h.UncompressedPageSize, h.CompressedPageSize, h.CRC = int32(len(e.page)), int32(len(e.packed)), int32(crc32.ChecksumIEEE(e.packed))
	header, err := thrift.Marshal(new(thrift.CompactProtocol), &h)
	c.TotalUncompressedSize += int64(len(header) + len(e.page))
	c.TotalCompressedSize += int64(len(header) + len(e.packed))
	return [][]byte{header, e.takePacked()}, err
}

// reusedBytes is the size of the largest page whose memory is kept for another.
const reusedBytes = 8 << 20

// takePacked returns the compressed page in memory of its own. The encoder keeps no memory of a page with a large value.
func (e *encoder) takePacked() []byte {
	packed := e.packed
	if len(e.page) <= reusedBytes {
		return slices.Clone(packed)
	}
	e.page, e.packed = nil, nil
	if len(packed) < cap(packed)/2 {
		return slices.Clone(packed)
	}
	return packed
}
