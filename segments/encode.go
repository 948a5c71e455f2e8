package segments

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/klauspost/compress/zstd"

	"github.com/ledgerfold/ledgerfold/segments/internal/stride"
)

// The writer of arrow-go compresses one batch after the other, and only behind the schema, which a segment
// knows last. So the messages of record batches are made here.

// minSavings is the share of a buffer that compression has to save. Else the
// buffer is stored as it is, and reading it takes neither time nor a copy: values
// that are compressed already, or encrypted, are most of such a segment.
const minSavings = 1.0 / 16

// minCompressed is the size of a buffer below which the frame of a codec takes what it could save.
const minCompressed = 32

// reusedBytes is the size of the largest batch whose memory is kept for another.
const reusedBytes = 6 << 20

// encoder makes the messages of record batches.
type encoder struct {
	body   bytes.Buffer
	lz4    *lz4Encoder
	stride stride.Encoder
	frame  []byte // which needs more room while it is made than the body has

	window int // of Zstandard, for this batch
}

var encoders = sync.Pool{New: func() any { return new(encoder) }}

// zstdEncoders are those of the library, by window. Each has a large table, and is held only for one buffer, so few are made.
var zstdEncoders = map[int]*sync.Pool{nearWindow: {}, farWindow: {}}

// newEncoder returns an encoder with an empty body. The caller puts it back into encoders.
func newEncoder(window int) *encoder {
	e := encoders.Get().(*encoder)
	e.body.Reset()
	e.window = window
	return e
}

var codecs = map[Compression]byte{CompressionNone: codecNone, CompressionLZ4: codecLZ4, CompressionZstd: codecZstd}

// The windows of Zstandard. Its fast encoder takes any match. In short rows of numbers and ids the far ones
// are chance, and cost more than they save. Texts that repeat need them.
const (
	nearWindow = 16 << 10
	farWindow  = DefaultBatchBytes

	columnWindow = farWindow
)

// bestWindow returns the window with which the values of a batch become smaller.
func bestWindow(values []byte) int {
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	sizeWith := func(window int) int {
		e.body.Reset()
		e.window = window
		_ = e.compress(stride.Array{Bytes: values[:min(len(values), farWindow)]}, codecZstd) // encode reports it
		return e.body.Len()
	}
	if near, far := sizeWith(nearWindow), sizeWith(farWindow); near < far-far/64 {
		return nearWindow
	}
	return farWindow
}

// encodedBatch is a record batch whose metadata is not written yet.
type encodedBatch struct {
	rows          int
	codec         byte
	nodes, places []int64 // pairs, as the metadata lists them
	payload       int     // index in places of the first buffer of the payload
	body          []byte
	nanos         []byte // see nanos.go; nil if all are 0

	// Only with LayoutColumns.
	values     *encodedValues // nil until it is settled, if all values are whole
	valueBytes int            // of the shredded values
}

// message puts the batch together.
func (b *encodedBatch) message(hasNanos bool) (*batchMessage, error) {
	m := &batchMessage{rows: b.rows, codec: b.codec, nodes: b.nodes, places: b.places}
	if !hasNanos {
		m.addToBody(b.body)
	} else if err := m.addWithNanos(b); err != nil {
		return nil, err
	}
	if b.values != nil {
		m.addValues(b.values)
	}
	return m, nil
}

// encode compresses a record batch, whose rows have a size (Message.Bytes).
func encode(c *columns, size int64, compression Compression, window int, layout Layout) (*encodedBatch, error) {
	codec, ok := codecs[compression]
	if !ok {
		return nil, fmt.Errorf("compression %q is none of none, lz4, zstd", compression)
	}
	out := &encodedBatch{rows: c.rows, codec: codec}
	if len(c.nanos) > 0 {
		var err error
		if out.nanos, err = encodeNanos(c.nanos, c.rows, codec); err != nil {
			return nil, err
		}
	}
	e := newEncoder(window)
	defer encoders.Put(e)
	if size > reusedBytes {
		values := c.arrays[columnValue].data
		others := max(0, int(size)-len(values))
		e.body = *bytes.NewBuffer(make([]byte, 0, others+others/64+roomFor(values, codec)))
	}
	if len(c.changes) > 0 {
		if err := e.addChangeList(c.changes, c.rows, codec); err != nil {
			return nil, err
		}
	}
	for i := range arrayCount {
		if i == headerColumns {
			out.payload = len(out.places)
		}
		b, list := c.finish(i)
		out.nodes = append(out.nodes, int64(b.length), int64(b.nulls()))
		for n, buffer := range list {
			from, of := e.body.Len(), stride.Array{Bytes: buffer}
			if layout == LayoutColumns && len(buffer) > 0 {
				of = elementsAt(list, n, b.width())
			}
			if err := e.addArray(of, codec); err != nil {
				return nil, fmt.Errorf("compress column %s: %w", b.field.Name, err)
			}
			out.places = append(out.places, int64(from), int64(e.body.Len()-from))
			e.body.Write(zeros[:-e.body.Len()&7])
		}
	}
	out.body = e.body.Bytes()
	if size <= reusedBytes || len(out.body) < cap(out.body)/2 {
		out.body = bytes.Clone(out.body)
	}
	if size > reusedBytes {
		e.body = bytes.Buffer{}
	}
	return out, nil
}

// roomFor returns how many bytes to reserve for the stored form of a buffer.
func roomFor(buffer []byte, codec byte) int {
	if codec == codecNone {
		return len(buffer) + len(buffer)/64
	}
	return stride.Room(buffer)
}

// elementsAt describes buffer n of an array, so that package stride can compress it. width is that of the second buffer.
func elementsAt(buffers [][]byte, n, width int) stride.Array {
	switch n {
	case 0: // a bitmap
		return stride.Array{Bytes: buffers[n], Width: 1}
	case 1:
		return stride.Array{Bytes: buffers[n], Width: width}
	}
	return stride.Array{Bytes: buffers[n], Offsets: arrow.GetData[int32](buffers[1])}
}

// array compresses the buffers of an array into memory of their own. width is that of the second one.
func (e *encoder) array(length, nulls, width int, codec byte, buffers ...[]byte) (encodedArray, error) {
	a := encodedArray{length: length, nulls: nulls}
	for i := range buffers {
		e.body.Reset()
		isLarge := len(buffers[i]) > 2*reusedBytes
		if isLarge {
			e.body.Grow(roomFor(buffers[i], codec))
		}
		if err := e.addArray(elementsAt(buffers, i, width), codec); err != nil {
			return a, err
		}
		size := e.body.Len()
		e.body.Write(zeros[:-size&7])
		stored := e.body.Bytes()
		if !isLarge || len(stored) < cap(stored)/2 {
			stored = bytes.Clone(stored)
		}
		if isLarge {
			e.body = bytes.Buffer{}
		}
		a.buffers = append(a.buffers, &encodedBuffer{stored, size})
	}
	return a, nil
}

// add appends a buffer to the body.
func (e *encoder) add(buffer []byte, codec byte) error {
	return e.addArray(stride.Array{Bytes: buffer}, codec)
}

// addArray is add for a buffer whose elements may be known.
func (e *encoder) addArray(a stride.Array, codec byte) error {
	buffer := a.Bytes
	addLength := func(n int) { e.body.Write(little.AppendUint64(e.body.AvailableBuffer(), uint64(n))) }
	if from := e.body.Len(); codec != codecNone && len(buffer) >= minCompressed {
		addLength(len(buffer))
		if err := e.compress(a, codec); err != nil || float64(e.body.Len()-from-lengthBytes) <= (1-minSavings)*float64(len(buffer)) {
			return err
		}
		e.body.Truncate(from)
	}
	if codec != codecNone && len(buffer) > 0 {
		addLength(notCompressed)
	}
	e.body.Write(buffer)
	return nil
}

func (e *encoder) compress(a stride.Array, codec byte) (err error) {
	buffer := a.Bytes
	if codec == codecLZ4 {
		if e.lz4 == nil {
			e.lz4 = new(lz4Encoder)
		}
		e.body.Write(e.lz4.appendFrame(e.body.AvailableBuffer(), buffer))
		return nil
	}
	if frame := e.stride.Append(e.frame[:0], a); frame != nil {
		e.body.Write(frame)
		if cap(frame) <= reusedBytes {
			e.frame = frame
		}
		return nil
	}
	z, _ := zstdEncoders[e.window].Get().(*zstd.Encoder)
	if z == nil {
		z, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithWindowSize(e.window),
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true))
		if err != nil {
			return err
		}
	}
	defer zstdEncoders[e.window].Put(z)
	z.ResetContentSize(&e.body, int64(len(buffer)))
	_, err = z.Write(buffer)
	return cmp.Or(err, z.Close())
}
