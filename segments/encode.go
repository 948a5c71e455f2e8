package segments

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"

	flatbuffers "github.com/google/flatbuffers/go"
	"github.com/klauspost/compress/zstd"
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
const reusedBytes = 4 << 20

// encoder makes the messages of record batches.
type encoder struct {
	body bytes.Buffer
	lz4  *lz4Encoder
	zstd map[int]*zstd.Encoder // by window

	window int // of Zstandard, for this batch
}

var encoders = sync.Pool{New: func() any { return &encoder{zstd: make(map[int]*zstd.Encoder)} }}

var codecs = map[Compression]byte{CompressionNone: codecNone, CompressionLZ4: codecLZ4, CompressionZstd: codecZstd}

// The windows of Zstandard. Its fast encoder takes any match. In short rows of numbers and ids the far ones
// are chance, and cost more than they save. Texts that repeat need them.
const (
	nearWindow = 16 << 10
	farWindow  = DefaultBatchBytes
)

// bestWindow returns the window with which the values of a batch become smaller.
func bestWindow(values []byte) int {
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	sizeWith := func(window int) int {
		e.body.Reset()
		e.window = window
		_ = e.compress(values[:min(len(values), farWindow)], codecZstd) // encode reports it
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
}

// parts returns the message of the batch, in pieces.
func (b *encodedBatch) parts(hasNanos bool) ([][]byte, error) {
	if hasNanos {
		return b.partsWithNanos()
	}
	return [][]byte{batchMetadata(b.rows, b.nodes, b.places, b.codec, len(b.body)), b.body}, nil
}

// encode compresses a record batch, whose rows have a size (Message.Bytes).
func encode(c *columns, size int64, compression Compression, window int) (*encodedBatch, error) {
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
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	e.window = window
	if e.body.Reset(); size > reusedBytes {
		e.body = *bytes.NewBuffer(make([]byte, 0, size+size/64)) // pages that are never written cost nothing
	}
	for i := range arrayCount {
		if i == headerColumns {
			out.payload = len(out.places)
		}
		b, list := c.finish(i)
		out.nodes = append(out.nodes, int64(b.length), int64(b.nulls()))
		for _, buffer := range list {
			from := e.body.Len()
			if err := e.add(buffer, codec); err != nil {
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

// add appends a buffer to the body.
func (e *encoder) add(buffer []byte, codec byte) error {
	addLength := func(n int) { e.body.Write(little.AppendUint64(e.body.AvailableBuffer(), uint64(n))) }
	if from := e.body.Len(); codec != codecNone && len(buffer) >= minCompressed {
		addLength(len(buffer))
		if err := e.compress(buffer, codec); err != nil || float64(e.body.Len()-from-lengthBytes) <= (1-minSavings)*float64(len(buffer)) {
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

func (e *encoder) compress(buffer []byte, codec byte) (err error) {
	if codec == codecLZ4 {
		if e.lz4 == nil {
			e.lz4 = new(lz4Encoder)
		}
		e.body.Write(e.lz4.appendFrame(e.body.AvailableBuffer(), buffer))
		return nil
	}
	z := e.zstd[e.window]
	if z == nil {
		z, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithWindowSize(e.window),
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true))
		if err != nil {
			return err
		}
		e.zstd[e.window] = z
	}
	z.ResetContentSize(&e.body, int64(len(buffer)))
	_, err = z.Write(buffer)
	return cmp.Or(err, z.Close())
}

// batchMetadata is the frame and the metadata of a record batch, as Arrow's Message.fbs describes it.
func batchMetadata(rows int, nodes, places []int64, codec byte, bodyBytes int) []byte {
	b := flatbuffers.NewBuilder(1200)
	nodeList, placeList := addPairs(b, nodes), addPairs(b, places)
	var compression flatbuffers.UOffsetT
	if codec != codecNone {
		b.StartObject(2)
		b.PrependByteSlot(0, codec, codecLZ4)
		compression = b.EndObject()
	}
	b.StartObject(4)
	b.PrependInt64Slot(0, int64(rows), 0)
	b.PrependUOffsetTSlot(1, nodeList, 0)
	b.PrependUOffsetTSlot(2, placeList, 0)
	b.PrependUOffsetTSlot(3, compression, 0)
	batch := b.EndObject()

	b.StartObject(4)
	b.PrependInt16Slot(0, metadataV5, 0)
	b.PrependByteSlot(1, messageRecordBatch, 0)
	b.PrependUOffsetTSlot(2, batch, 0)
	b.PrependInt64Slot(3, int64(bodyBytes), 0)
	b.Finish(b.EndObject())
	metadata := b.FinishedBytes() // a multiple of 8 bytes, as its largest numbers have
	return append(little.AppendUint32(little.AppendUint32(nil, continuation), uint32(len(metadata))), metadata...)
}

// addPairs adds a list of pairs.
func addPairs(b *flatbuffers.Builder, numbers []int64) flatbuffers.UOffsetT {
	b.StartVector(pairBytes, len(numbers)/2, 8)
	for _, n := range slices.Backward(numbers) {
		b.PrependInt64(n)
	}
	return b.EndVector(len(numbers) / 2)
}
