package segments

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	flatbuffers "github.com/google/flatbuffers/go"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/ledgerfold/ledgerfold/segments/internal/stride"
)

// An Arrow file or stream is a sequence of messages:
//
//	FFFFFFFF | int32 length | metadata, a flatbuffer | body
//
// arrow-go decodes them, and trusts the metadata. Wrong metadata can make it panic, which
// can be recovered, or recurse and allocate without a limit, which ends the process. So the
// metadata of every message is checked here first. Buffers are decompressed here too:
// arrow-go decompresses Zstandard in goroutines of its own, whose panics cannot be
// recovered, and with as much memory as the data asks for.

const (
	fileMagic       = "ARROW1" // begins and ends a file; padded to 8 bytes at the beginning
	magicBytes      = 8
	continuation    = 0xFFFFFFFF // begins a message
	frameBytes      = 8          // continuation and length
	maxMetadata     = 16 << 20   // bytes in one message
	maxSchemaFields = 1 << 16    // with all nested ones
	maxSchemaDepth  = 60         // arrow-go refuses batches with more than 64 levels
)

// Of Arrow's Message.fbs and Schema.fbs.
const (
	messageEnd         = 0 // a message without metadata
	messageSchema      = 1
	messageDictionary  = 2
	messageRecordBatch = 3

	typeTimestamp = 10
	typeUnion     = 14

	codecLZ4  = 0
	codecZstd = 1
	codecNone = 255

	metadataV5 = 4
)

// recoverAs makes an error of a panic.
func recoverAs(err *error) {
	switch p := recover().(type) {
	case nil:
	case error:
		*err = p
	default:
		*err = fmt.Errorf("%v", p)
	}
}

// table is a table of a flatbuffer. Its methods panic where the flatbuffer
// points outside of itself.
type table struct{ flatbuffers.Table }

// rootOf is the table that the flatbuffer b is about.
func rootOf(b []byte) table {
	b = b[:len(b):len(b)]
	return table{flatbuffers.Table{Bytes: b, Pos: flatbuffers.GetUOffsetT(b)}}
}

// field is where field i lies, counted from the table; 0 where it is left out.
func (t table) field(i int) flatbuffers.UOffsetT {
	return flatbuffers.UOffsetT(t.Offset(flatbuffers.VOffsetT(4 + 2*i)))
}

// table is the table in field i, and whether there is one.
func (t table) table(i int) (table, bool) {
	o := t.field(i)
	if o == 0 {
		return table{}, false
	}
	return table{flatbuffers.Table{Bytes: t.Bytes, Pos: t.Indirect(t.Pos + o)}}, true
}

// vector is the elements of size bytes in field i.
func (t table) vector(i, size int) []byte {
	o := t.field(i)
	if o == 0 {
		return nil
	}
	start := int(t.Vector(o))
	return t.Bytes[start : start+size*t.VectorLen(o)]
}

// tables are the tables that the vector in field i lists.
func (t table) tables(i int) []table {
	list := make([]table, len(t.vector(i, 4))/4)
	for j := range list {
		at := t.Vector(t.field(i)) + flatbuffers.UOffsetT(4*j)
		list[j] = table{flatbuffers.Table{Bytes: t.Bytes, Pos: t.Indirect(at)}}
	}
	return list
}

// message is the metadata of a message.
type message struct {
	version   int16
	kind      byte
	header    table // of that kind
	bodyBytes int64
}

// parseMessage reads metadata and checks all that arrow-go trusts in it, but for
// the lists of a record batch, which loader checks.
func parseMessage(metadata []byte) (m message, err error) {
	defer recoverAs(&err)
	root := rootOf(metadata)
	m = message{version: root.GetInt16Slot(4, 0), kind: root.GetByteSlot(6, 0), bodyBytes: root.GetInt64Slot(10, 0)}
	var ok bool
	if m.header, ok = root.table(2); !ok {
		return m, errors.New("a message has no header")
	}
	if m.bodyBytes < 0 {
		return m, fmt.Errorf("a message's body has length %d", m.bodyBytes)
	}
	check := schemaCheck{fields: maxSchemaFields, bytes: 2 * len(metadata)}
	check.pairs(root, 4)
	if m.kind == messageSchema {
		check.pairs(m.header, 2)
		check.children(m.header, 1, 0)
	}
	return m, check.err
}

// schemaCheck bounds what arrow-go allocates for a schema. A flatbuffer can list
// the same field or text many times, so a few bytes can describe any number.
type schemaCheck struct {
	fields, bytes int // that may still come
	err           error
}

func (c *schemaCheck) spend(fields, bytes int) {
	c.fields -= fields
	c.bytes -= bytes
	if c.err == nil && (c.fields < 0 || c.bytes < 0) {
		c.err = errors.New("the schema is too large")
	}
}

// pairs checks the list of keys and values in field i.
func (c *schemaCheck) pairs(t table, i int) {
	const pairLeast = 24 // bytes that a pair takes at least
	if c.spend(0, len(t.vector(i, 4))/4*pairLeast); c.err != nil {
		return
	}
	for _, pair := range t.tables(i) {
		c.spend(0, len(pair.vector(0, 1))+len(pair.vector(1, 1)))
		if c.err != nil {
			return
		}
	}
}

// children checks the columns that field i lists, and what is nested in them.
func (c *schemaCheck) children(t table, i, depth int) {
	if c.spend(len(t.vector(i, 4))/4, 0); depth > maxSchemaDepth {
		c.err = errors.New("the schema nests too deep")
	}
	if c.err != nil {
		return
	}
	for _, column := range t.tables(i) {
		c.spend(0, len(column.vector(0, 1))) // the name
		typ, _ := column.table(3)
		switch column.GetByteSlot(8, 0) {
		case typeTimestamp: // its time zone
			c.spend(0, len(typ.vector(1, 1)))
		case typeUnion: // the ids of its types
			c.spend(0, len(typ.vector(1, 4)))
		}
		c.pairs(column, 6)
		c.children(column, 5, depth+1)
		if c.err != nil {
			return
		}
	}
}

// pairBytes is the size of an element of a record batch's lists: the length and
// the number of nulls of an array; the offset and the length of a buffer.
const pairBytes = 16

// pair is pair i of a list.
func pair(pairs []byte, i int) (a, b int64) {
	p := pairs[i*pairBytes:]
	return int64(binary.LittleEndian.Uint64(p)), int64(binary.LittleEndian.Uint64(p[8:]))
}

// column is a column, or one that is nested in it.
type column struct {
	arrow.Field
	layout     arrow.DataTypeLayout
	children   []column
	dictionary int64 // its id, where Type is a dictionary
}

// columnsOf are the columns of fields. tables describe them in the schema's
// flatbuffer; without them there is no dictionary.
func columnsOf(fields []arrow.Field, tables []table) []column {
	columns := make([]column, len(fields))
	for i, f := range fields {
		c := column{Field: f, layout: f.Type.Layout()}
		var children []table
		if tables != nil {
			children = tables[i].tables(5)
		}
		if t, ok := f.Type.(*arrow.DictionaryType); ok {
			dictionary, _ := tables[i].table(4)
			c.dictionary = dictionary.GetInt64Slot(4, 0)
			f.Type = t.ValueType
		}
		if t, ok := f.Type.(arrow.NestedType); ok {
			c.children = columnsOf(t.Fields(), children)
		}
		columns[i] = c
	}
	return columns
}

// loader makes the arrays of a record batch, in the order of its columns. It
// panics with an error where the batch is wrong.
type loader struct {
	nodes, buffers, views []byte // the batch's lists: of arrays, of buffers, and of how many buffers arrays of views have
	codec                 byte
	version               int16
	body                  []byte

	left         int64 // bytes that its buffers may still decompress to
	allocate     func(int64) []byte
	dictionaries map[int64]*dictionary
	note         func(extent) // if set, it is told of each wanted buffer, and none is loaded

	// The first buffers that were decompressed. Those of the keys are among them, and a column of the values can share these.
	first []decompressed
}

type decompressed struct {
	off, size int64
	*memory.Buffer
}

func newLoader(m message, batch table, body []byte) *loader {
	l := &loader{
		nodes: batch.vector(1, pairBytes), buffers: batch.vector(2, pairBytes), views: batch.vector(4, 8),
		codec: codecNone, version: m.version, body: body,
	}
	if compression, ok := batch.table(3); ok {
		l.codec = compression.GetByteSlot(4, codecLZ4)
	}
	return l
}

// column makes the array of c, and checks it, so that none of its methods panics.
func (l *loader) column(c *column) (a arrow.Array, err error) {
	defer func() {
		if err != nil {
			err = &columnError{c.Name, err}
		}
	}()
	defer recoverAs(&err)
	a = array.MakeFromData(l.load(c, true))
	return a, validateArray(a)
}

// columnError is an error about one column of a batch.
type columnError struct {
	column string
	err    error
}

func (e *columnError) Error() string { return "column " + e.column + ": " + e.err.Error() }
func (e *columnError) Unwrap() error { return e.err }

// zeros stands for the values of arrays without any.
var zeros [256 << 10]byte

// load makes the next array, which is of column c. Where it is not wanted, it is
// passed over, and the result is nil.
func (l *loader) load(c *column, wanted bool) arrow.ArrayData {
	length, nulls := pair(l.nodes, 0)
	l.nodes = l.nodes[pairBytes:]
	if length < 0 || length > math.MaxInt32 || nulls < 0 || nulls > length {
		panic(fmt.Errorf("%d of %d values are null", nulls, length))
	}
	buffers := make([]*memory.Buffer, 0, 3)
	for i, spec := range c.layout.Buffers {
		if spec.Kind == arrow.KindAlwaysNull {
			if l.version < metadataV5 && c.Type.ID() != arrow.NULL {
				l.next(false)
			}
			buffers = append(buffers, nil)
			continue
		}
		if i > 0 && nulls == length && length < int64(len(zeros)/max(spec.ByteWidth, 8)) {
			// Most optional columns are all null. Nobody looks at their values.
			l.next(false)
			size := max(spec.ByteWidth, 0) * int(length+1)
			if spec.Kind == arrow.KindBitmap {
				size = int(length+7) / 8
			}
			buffers = append(buffers, memory.NewBufferBytes(zeros[:size]))
			continue
		}
		buffers = append(buffers, l.next(wanted && (i > 0 || nulls > 0)))
	}
	if c.layout.VariadicSpec != nil {
		for range binary.LittleEndian.Uint64(l.views) {
			buffers = append(buffers, l.next(wanted))
		}
		l.views = l.views[8:]
	}
	var children []arrow.ArrayData
	if !c.layout.HasDict {
		for i := range c.children {
			children = append(children, l.load(&c.children[i], wanted))
		}
	}
	if !wanted {
		return nil
	}
	data := array.NewData(c.Type, int(length), buffers, children, int(nulls), 0)
	if c.layout.HasDict && length > 0 {
		dictionary := l.dictionaries[c.dictionary]
		if dictionary == nil || dictionary.array == nil {
			panic(errors.New("its dictionary is missing"))
		}
		data.SetDictionary(dictionary.array.Data())
	}
	return data
}

// A compressed buffer begins with the length that it has when decompressed, in 8
// bytes; or with notCompressed, if the rest is stored as it is.
const (
	lengthBytes   = 8
	notCompressed = -1
)

// next is the next buffer, decompressed; nil where it is not wanted.
func (l *loader) next(wanted bool) *memory.Buffer {
	off, size := pair(l.buffers, 0)
	l.buffers = l.buffers[pairBytes:]
	if !wanted {
		return nil
	}
	if l.note != nil {
		l.note(extent{off, size})
		return nil
	}
	if off < 0 || size < 0 || off > int64(len(l.body)) || size > int64(len(l.body))-off {
		panic(fmt.Errorf("a buffer has %d bytes at %d, in a body of %d", size, off, len(l.body)))
	}
	b := l.body[off : off+size : off+size]
	if size == 0 || l.codec == codecNone {
		return memory.NewBufferBytes(b)
	}
	length, b := int64(binary.LittleEndian.Uint64(b)), b[lengthBytes:]
	if length == notCompressed {
		return memory.NewBufferBytes(b)
	}
	for _, d := range l.first {
		if d.off == off && d.size == size {
			return d.Buffer
		}
	}
	// A codec makes only so much of a byte. LZ4 needs one for each 255 bytes of a
	// match, Zstandard a block of 4 to repeat a byte 128 Ki times.
	ratio := int64(255)
	if l.codec == codecZstd {
		ratio = 128 << 10 / 4
	}
	if length < 0 || length > ratio*int64(len(b)) {
		panic(fmt.Errorf("a buffer of %d bytes says that it decompresses to %d", len(b), length))
	}
	if l.left -= length; l.left < 0 {
		panic(errBatchTooLarge)
	}
	to := l.allocate(length + zstdSlack)[: length : length+zstdSlack]
	if err := decompress(l.codec, to, b); err != nil {
		panic(fmt.Errorf("decompress a buffer: %w", err))
	}
	buffer := memory.NewBufferBytes(to[:length:length])
	if len(l.first) < 2*(columnKey+1) {
		l.first = append(l.first, decompressed{off, size, buffer})
	}
	return buffer
}

// With so much room behind its output, the decoder of Zstandard copies whole words.
const zstdSlack = 32

var (
	runDecoders = sync.Pool{New: func() any { return new(stride.Decoder) }}
	lz4Readers  = sync.Pool{New: func() any { return lz4.NewReader(nil) }}

	// The decoder has a channel. If it were made at its first use, it could belong to a bubble of testing/synctest, and end
	// the tests of a program at its next use. Only wrong options are an error.
	zstdDecoder, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderLowmem(true), zstd.WithDecodeAllCapLimit(true))
)

// decompress fills to with what from decompresses to. It may use all of its capacity.
func decompress(codec byte, to, from []byte) error {
	switch codec {
	case codecLZ4:
		r := lz4Readers.Get().(*lz4.Reader)
		defer lz4Readers.Put(r)
		r.Reset(bytes.NewReader(from))
		if _, err := io.ReadFull(r, to); err != nil {
			return err
		}
		if n, err := r.Read(make([]byte, 1)); n > 0 || err != io.EOF { // which also checks what stands at the end
			return fmt.Errorf("it has more than %d bytes: %w", len(to), err)
		}
		return nil
	case codecZstd:
		runs := runDecoders.Get().(*stride.Decoder)
		defer runDecoders.Put(runs)
		if runs.Decode(to, from) {
			return nil
		}
		got, err := zstdDecoder.DecodeAll(from, to[:0])
		if err == nil && len(got) != len(to) {
			err = fmt.Errorf("it decompresses to %d bytes, not %d", len(got), len(to))
		}
		return err
	}
	return fmt.Errorf("codec %d is unknown", codec)
}
