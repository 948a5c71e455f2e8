package segments

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// batchPieces reads a large record batch as a series of small ones.
//
// A batch stores one column after the other, so its first row is complete only at its end. Its buffers are therefore decompressed into
// a temporary file. A piece takes a range of rows from each buffer, and has the form of an uncompressed batch, so that the usual loader
// makes and checks its arrays.
type batchPieces struct {
	file   *spill.File
	size   int64 // of file
	memory limits.Memory

	schema       []column
	version      int16
	nodes, views []byte // the lists of the batch
	buffers      []*io.SectionReader
	row, rows    int64 // the next row, and the number of rows
	step         int64 // rows of a piece of average values
}

// A piece has about pieceBytes, and more than mostPieceBytes only if it is a single row. No smaller batch is divided.
const pieceBytes, mostPieceBytes = 1 << 20, 4 << 20

// errNotDivided says that a batch may be sound, but has to be read whole.
var errNotDivided = errors.New("the batch cannot be read in pieces")

// canDivide reports whether a range of rows of each column lies in a range of its children. That does not hold for unions, list views
// and run-end encoding.
func canDivide(columns []column) bool {
	for _, c := range columns {
		switch t := storageOf(c.Type); t.ID() {
		case arrow.LIST, arrow.LARGE_LIST, arrow.MAP, arrow.FIXED_SIZE_LIST, arrow.STRUCT:
			if c.Type.ID() == arrow.EXTENSION || !canDivide(c.children) {
				return false
			}
		default:
			if _, isNested := t.(arrow.NestedType); isNested {
				return false
			}
		}
	}
	return true
}

func storageOf(t arrow.DataType) arrow.DataType {
	if extension, ok := t.(arrow.ExtensionType); ok {
		return extension.StorageType()
	}
	return t
}

// newPieces returns the pieces of a batch, without its buffers yet.
func (r *ArrowReader) newPieces(m message) (*batchPieces, error) {
	l := newLoader(m, m.header, nil)
	file, err := spill.NewFile()
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNotDivided, err)
	}
	return &batchPieces{
		file: file, memory: r.limit, schema: r.schema, version: m.version,
		nodes: l.nodes, views: l.views, rows: m.header.GetInt64Slot(4, 0),
	}, nil
}

// Write appends to the temporary file.
func (p *batchPieces) Write(b []byte) (int, error) {
	n, err := p.file.Write(b)
	p.size += int64(n)
	if err != nil {
		return n, fmt.Errorf("%w: %v", errNotDivided, err)
	}
	return n, nil
}

func (p *batchPieces) close() { _ = p.file.Close() } // nothing in it is needed any more

// spool copies a body to the temporary file. If that fails, unwritten is what it has read beyond the end of the file.
func (p *batchPieces) spool(r *ArrowReader, bodyBytes int64) (unwritten []byte, err error) {
	var b []byte
	for p.size < bodyBytes {
		if b, err = r.fill(b[:0], min(bodyBytes-p.size, pieceBytes)); err != nil {
			return nil, cut(err)
		}
		if n, err := p.Write(b); err != nil {
			return b[n:], err
		}
	}
	return nil, nil
}

// findBuffers finds the buffers of a body, and decompresses up to maxBytes into the temporary file.
func (p *batchPieces) findBuffers(m message, body io.ReaderAt, maxBytes int64) error {
	l := newLoader(m, m.header, nil)
	var total int64
	for i := range len(l.buffers) / pairBytes {
		off, size := pair(l.buffers, i)
		if off < 0 || size < 0 || off > m.bodyBytes || size > m.bodyBytes-off {
			return fmt.Errorf("a buffer has %d bytes at %d, in a body of %d", size, off, m.bodyBytes)
		}
		buffer := io.NewSectionReader(body, off, size)
		if size > 0 && l.codec != codecNone {
			var length int64
			if err := binary.Read(buffer, binary.LittleEndian, &length); err != nil {
				return fmt.Errorf("the length of a buffer: %v", err)
			}
			buffer = io.NewSectionReader(body, off+lengthBytes, size-lengthBytes)
			if length > maxBytes {
				return fmt.Errorf("%w: %v", errNotDivided, errBatchTooLarge) // the columns that are wanted may be smaller
			}
			if length != notCompressed {
				at := p.size
				if err := p.inflate(l.codec, buffer, length); err != nil {
					return fmt.Errorf("decompress a buffer: %w", err)
				}
				buffer, maxBytes = io.NewSectionReader(p.file, at, length), maxBytes-length
			}
		}
		p.buffers, total = append(p.buffers, buffer), total+buffer.Size()
	}
	if p.rows < 0 || p.rows > math.MaxInt32 {
		return fmt.Errorf("it has %d rows", p.rows)
	}
	p.step = max(1, p.rows*pieceBytes/max(total, pieceBytes))
	return nil
}

// inflate appends what a buffer decompresses to, which must have a length, to the temporary file.
func (p *batchPieces) inflate(codec byte, buffer io.Reader, length int64) error {
	var in io.Reader
	switch codec {
	case codecLZ4:
		r := lz4Readers.Get().(*lz4.Reader)
		defer lz4Readers.Put(r)
		r.Reset(bufio.NewReader(buffer))
		in = r
	case codecZstd:
		maxWindow := uint64(max(8<<20, p.memory/2))
		r, err := zstd.NewReader(bufio.NewReader(buffer), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return err
		}
		defer r.Close()
		in = r
	default:
		return fmt.Errorf("codec %d is unknown", codec)
	}
	n, err := io.Copy(p, io.LimitReader(in, length+1))
	switch {
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return fmt.Errorf("%w: its Zstandard window is too large", errNotDivided)
	case err == nil && n != length:
		return fmt.Errorf("it does not decompress to %d bytes", length)
	}
	return err
}

// next returns a loader of the next piece, and its number of rows.
func (p *batchPieces) next() (*loader, int64, error) {
	for rows := min(p.step, p.rows-p.row); ; rows /= 2 {
		c := cutter{batch: *p, maxBytes: mostPieceBytes, piece: loader{codec: codecNone, version: p.version}}
		if rows <= 1 {
			c.maxBytes = p.memory.HoldBytes()
		}
		err := c.cutRows(p.row, p.row+rows)
		if err == nil {
			p.row += rows
			return &c.piece, rows, nil
		}
		if rows <= 1 || !errors.As(err, new(limits.NeedsMemory)) {
			return nil, 0, err
		}
	}
}

// cutter makes one piece. As a loader does, it consumes the lists of the batch in the order of the columns, and panics with an error
// where the batch is wrong.
type cutter struct {
	batch    batchPieces // a copy, whose lists get shorter
	piece    loader
	maxBytes int64
}

func (c *cutter) cutRows(from, to int64) error {
	for i := range c.batch.schema {
		if err := c.cutColumn(&c.batch.schema[i], from, to); err != nil {
			return &columnError{c.batch.schema[i].Name, err}
		}
	}
	return nil
}

func (c *cutter) cutColumn(col *column, from, to int64) (err error) {
	defer recoverAs(&err)
	if length, _ := pair(c.batch.nodes, 0); length != c.batch.rows {
		return fmt.Errorf("it has %d values, want %d", length, c.batch.rows)
	}
	c.cut(col, from, to)
	return nil
}

// cut adds the values [from, to) of the next array to the piece.
func (c *cutter) cut(col *column, from, to int64) {
	length, nulls := pair(c.batch.nodes, 0)
	c.batch.nodes = c.batch.nodes[pairBytes:]
	if from < 0 || to < from || to > length || length > math.MaxInt32 {
		panic(fmt.Errorf("an array of %d values lacks those from %d to %d", length, from, to))
	}
	n, t := to-from, storageOf(col.Type)
	if t.ID() == arrow.NULL {
		c.piece.nodes = appendPair(c.piece.nodes, n, n)
		return
	}

	var validity []byte
	if bitmap := c.nextBuffer(); nulls > 0 {
		validity = c.cutBits(bitmap, from, to)
		nulls = n - int64(bitutil.CountSetBits(validity, 0, int(n)))
	} else {
		c.addBuffer(0)
	}
	c.piece.nodes = appendPair(c.piece.nodes, n, nulls)

	switch t.ID() {
	case arrow.STRUCT:
		for i := range col.children {
			c.cut(&col.children[i], from, to)
		}
	case arrow.FIXED_SIZE_LIST:
		size := int64(t.(*arrow.FixedSizeListType).Len())
		c.cut(&col.children[0], from*size, to*size)
	case arrow.LIST, arrow.LARGE_LIST, arrow.MAP:
		first, end := c.cutOffsets(col.layout.Buffers[1].ByteWidth, from, to)
		c.cut(&col.children[0], first, end)
	case arrow.BINARY, arrow.STRING, arrow.LARGE_BINARY, arrow.LARGE_STRING:
		first, end := c.cutOffsets(col.layout.Buffers[1].ByteWidth, from, to)
		c.cutBytes(c.nextBuffer(), first, end)
	case arrow.BINARY_VIEW, arrow.STRING_VIEW:
		c.cutViews(validity, from, to)
	case arrow.BOOL:
		c.cutBits(c.nextBuffer(), from, to)
	default: // values of a fixed width, or the indexes of a dictionary
		width := int64(t.(arrow.FixedWidthDataType).BitWidth() / 8)
		c.cutBytes(c.nextBuffer(), from*width, to*width)
	}
}

func (c *cutter) nextBuffer() *io.SectionReader {
	buffer := c.batch.buffers[0]
	c.batch.buffers = c.batch.buffers[1:]
	return buffer
}

// addBuffer adds a buffer of zeros to the piece. The result can be written until the next call.
func (c *cutter) addBuffer(size int64) []byte {
	at := int64(len(c.piece.body))
	c.checkRoom(size)
	c.piece.buffers = appendPair(c.piece.buffers, at, size)
	c.piece.body = append(c.piece.body, make([]byte, size+-size&7)...)
	return c.piece.body[at : at+size]
}

func (c *cutter) checkRoom(size int64) {
	if needed := int64(len(c.piece.body)) + size; needed > c.maxBytes {
		panic(limits.NeedsMemory{What: limits.Record, Bytes: needed, Limit: c.batch.memory})
	}
}

func (c *cutter) cutBytes(buffer *io.SectionReader, from, to int64) []byte {
	checkRange(buffer, from, to)
	b := c.addBuffer(to - from)
	readRange(buffer, b, from)
	return b
}

func (c *cutter) cutBits(buffer *io.SectionReader, from, to int64) []byte {
	checkRange(buffer, from/8, (to+7)/8)
	b := c.addBuffer((to - from + 7) / 8)
	stored := make([]byte, (to+7)/8-from/8)
	readRange(buffer, stored, from/8)
	bitutil.CopyBitmap(stored, int(from%8), int(to-from), b, 0)
	return b
}

// cutOffsets adds offsets of a width in bytes, moved to begin at 0, and returns the range that they covered.
func (c *cutter) cutOffsets(width int, from, to int64) (first, end int64) {
	buffer := c.nextBuffer()
	if from == to { // an empty array need not have offsets
		c.addBuffer(int64(width))
		return 0, 0
	}
	b := c.cutBytes(buffer, from*int64(width), (to+1)*int64(width))
	if width == 4 {
		return rebase(arrow.GetData[int32](b))
	}
	return rebase(arrow.GetData[int64](b))
}

func rebase[T int32 | int64](offsets []T) (first, end int64) {
	base, last := offsets[0], offsets[len(offsets)-1]
	for i := range offsets {
		offsets[i] -= base
	}
	return int64(base), int64(last)
}

// cutViews adds views, and gathers their values into one buffer. A view has a length, and then either a short value, or a prefix, the
// number of a buffer and an offset in that buffer.
func (c *cutter) cutViews(validity []byte, from, to int64) {
	const viewBytes, inlineBytes = 16, 12
	viewsAt := len(c.piece.body)
	views := bytes.Clone(c.cutBytes(c.nextBuffer(), from*viewBytes, to*viewBytes))
	count := binary.LittleEndian.Uint64(c.batch.views)
	buffers := c.batch.buffers[:count]
	c.batch.views, c.batch.buffers = c.batch.views[8:], c.batch.buffers[count:]

	// Values that follow each other in their buffer are read together.
	type span struct {
		buffer   *io.SectionReader
		from, to int64
	}
	var spans []span
	var size int64
	i := 0
	for view := range slices.Chunk(views, viewBytes) {
		if validity != nil && bitutil.BitIsNotSet(validity, i) {
			clear(view)
		}
		i++
		length := int64(binary.LittleEndian.Uint32(view))
		if length <= inlineBytes {
			continue
		}
		buffer, off := buffers[binary.LittleEndian.Uint32(view[8:])], int64(binary.LittleEndian.Uint32(view[12:]))
		checkRange(buffer, off, off+length)
		if last := len(spans) - 1; last >= 0 && spans[last].buffer == buffer && spans[last].to == off {
			spans[last].to += length
		} else {
			spans = append(spans, span{buffer, off, off + length})
		}
		binary.LittleEndian.PutUint64(view[8:], uint64(size)<<32)
		size += length
	}
	copy(c.piece.body[viewsAt:], views)
	c.piece.views = binary.LittleEndian.AppendUint64(c.piece.views, 1)
	values := c.addBuffer(size)
	for _, s := range spans {
		readRange(s.buffer, values[:s.to-s.from], s.from)
		values = values[s.to-s.from:]
	}
}

func checkRange(buffer *io.SectionReader, from, to int64) {
	if from < 0 || to < from || to > buffer.Size() {
		panic(fmt.Errorf("a buffer of %d bytes lacks those from %d to %d", buffer.Size(), from, to))
	}
}

func readRange(buffer *io.SectionReader, b []byte, at int64) {
	if n, err := buffer.ReadAt(b, at); n < len(b) {
		panic(readError{err})
	}
}
