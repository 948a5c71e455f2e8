package segments

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"unicode/utf8"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// ErrNotMessages says that a good Arrow file is not a table of messages: a
// column is missing, or has a type that it cannot have.
var ErrNotMessages = errors.New("not a table of messages")

// ArrowReader reads messages from an Arrow IPC file or stream of any writer: a
// segment, or any table with the columns key and value. It finds the columns of
// Schema by their names and ignores others.
//
// It reads from front to back, one record batch at a time, so a pipe will do. It
// copies a file to a temporary one only if the footer is needed to read it: Polars
// and Arrow for JavaScript write such files.
type ArrowReader struct {
	object string
	in     io.Reader
	max    int64
	limit  limits.Memory
	file   *os.File // the copy, if there is one

	wantsAll bool // columns, see NextBatch
	isFile   bool
	batch    int // the next one; -1 until the schema is read
	schema   []column
	wanted   [columnNanos + 1]int // where each column of a message is in schema; -1 if it is missing
	message  []byte               // the last one, without its body
	body     []byte
	memory   arena        // for decompressed buffers
	pieces   *batchPieces // of the current batch, while some are left

	dictionaries map[int64]*dictionary // of the wanted columns
	left         int64                 // bytes that dictionaries may still take

	values *valueSchema // of a segment with LayoutColumns, which is read as if it had LayoutRows
}

// columnNanos is the number of the optional column event_nanos among fieldsWithNanos.
const columnNanos = columnCount

// fieldsWithNanos returns all columns that a message can have.
func fieldsWithNanos() []arrow.Field { return append(Schema(All).Fields(), nanosField) }

// dictionary is values that a batch refers to by their index.
type dictionary struct {
	column column // of the values
	array  arrow.Array
	bytes  int64 // that count against the maximum

	heldBytes int64 // at least, in memory
}

// NewArrowReader reads in, which errors call object. The body of a record batch,
// what it decompresses to, and all dictionaries take at most maxBytes each.
func NewArrowReader(object string, in io.Reader, maxBytes int64) *ArrowReader {
	r := &ArrowReader{object: object, in: in, max: maxBytes, batch: -1, dictionaries: make(map[int64]*dictionary), left: maxBytes}
	if limited, ok := in.(limits.Input); ok {
		r.limit = limited.Memory
	}
	return r
}

// Next is the rows of the next record batch that has any, or io.EOF at the end.
// Under the memory limit of an import, a large batch comes in several parts.
// They are valid until the next call. An error is a CorruptError, an
// ErrNotMessages, or that of reading.
func (r *ArrowReader) Next() (*ArrowRows, error) {
	rows, err := r.next()
	if err == nil {
		return rows, nil
	}
	if r.file != nil {
		_ = r.file.Close() // nothing was written that matters
	}
	if r.pieces != nil {
		r.pieces.close()
	}
	return nil, r.explain(err)
}

// explain says whose fault err is, and names the object.
func (r *ArrowReader) explain(err error) error {
	read, column := readError{}, &columnError{}
	switch {
	case err == io.EOF:
		return io.EOF
	case errors.As(err, &read):
		return fmt.Errorf("read %s: %w", r.object, read.error)
	case errors.Is(err, ErrNotMessages), errors.As(err, new(limits.NeedsMemory)):
		return fmt.Errorf("%s: %w", r.object, err)
	case errors.As(err, &column):
		return &CorruptError{Object: r.object, Batch: r.batch, Column: column.column, Err: column.err}
	}
	return &CorruptError{Object: r.object, Batch: r.batch, Err: err}
}

func (r *ArrowReader) next() (rows *ArrowRows, err error) {
	defer recoverAs(&err)
	if r.batch < 0 {
		if err := r.begin(); err != nil {
			return nil, err
		}
		r.batch = 0
	}
	if r.pieces != nil {
		l, n, err := r.nextPiece()
		if err != nil {
			return nil, err
		}
		return r.loadRows(l, n)
	}
	for {
		m, err := r.readMessage()
		switch {
		case err == io.EOF && r.isFile:
			return nil, errCut
		case err != nil:
			return nil, err
		case m.kind == messageEnd:
			return nil, r.end()
		case m.kind == messageDictionary:
			if err := r.readDictionary(m); err != nil {
				return nil, err
			}
		case m.kind == messageRecordBatch:
			if rows, err := r.readRows(m); err != nil || rows.Len() > 0 {
				return rows, err
			}
		default:
			return nil, fmt.Errorf("a message is of kind %d, neither a record batch nor a dictionary", m.kind)
		}
	}
}

// readError is an error of reading, which is not the fault of what was read.
type readError struct{ error }

var errCut = errors.New("it ends too early")

// fill reads on until b has n bytes. It makes room as the bytes arrive, so that a
// wrong length costs little. The error is io.EOF if there is no byte more.
func (r *ArrowReader) fill(b []byte, n int64) ([]byte, error) {
	const step = 1 << 20
	for start := len(b); int64(len(b)) < n; {
		more := int(min(n-int64(len(b)), int64(max(len(b), step, cap(b)-len(b)))))
		b = slices.Grow(b, more)
		got, err := io.ReadFull(r.in, b[len(b):len(b)+more])
		b = b[:len(b)+got]
		switch {
		case err == nil:
		case err == io.EOF && len(b) == start:
			return b, io.EOF
		case err == io.EOF, err == io.ErrUnexpectedEOF:
			return b, errCut
		default:
			return b, readError{err}
		}
	}
	return b, nil
}

// readMessage reads the next message without its body.
func (r *ArrowReader) readMessage() (m message, err error) {
	if r.message, err = r.fill(r.message[:0], frameBytes); err != nil {
		return m, err
	}
	if first := binary.LittleEndian.Uint32(r.message); first != continuation {
		return m, fmt.Errorf("a message begins with %08x", first)
	}
	length := int32(binary.LittleEndian.Uint32(r.message[4:]))
	switch {
	case length == 0:
		return message{kind: messageEnd}, nil
	case length < 0 || length > maxMetadata:
		return m, fmt.Errorf("a message's metadata has length %d", length)
	}
	if r.message, err = r.fill(r.message, frameBytes+int64(length)); err != nil {
		return m, cut(err)
	}
	return parseMessage(r.message[frameBytes:])
}

func cut(err error) error {
	if err == io.EOF {
		return errCut
	}
	return err
}

// begin reads the schema.
func (r *ArrowReader) begin() error {
	const magic = fileMagic + "\x00\x00"
	front, err := r.fill(nil, int64(len(magic)))
	if errors.As(err, new(readError)) {
		return err
	}
	r.isFile = string(front) == magic
	if !r.isFile {
		if len(front) == len(magic) && binary.LittleEndian.Uint32(front[4:]) == 16 { // where the flatbuffer has its root
			return errors.New("it is a stream of Arrow before 0.15; write it again with a newer version")
		}
		if len(front) < len(magic) || binary.LittleEndian.Uint32(front) != continuation {
			return errors.New("it does not begin as an Arrow file or stream")
		}
		r.in = io.MultiReader(bytes.NewReader(front), r.in)
	}
	m, err := r.readMessage()
	if r.isFile && !errors.As(err, new(readError)) && (err != nil || m.kind != messageSchema) {
		if err := r.useFooter(front); err != nil {
			return err
		}
		m, err = r.readMessage()
	}
	if err != nil {
		return cut(err)
	}
	if m.kind != messageSchema || m.bodyBytes != 0 {
		return errors.New("it does not begin with a schema")
	}
	stream, err := ipc.NewReader(bytes.NewReader(r.message), ipc.WithEnsureNativeEndian(false))
	if err != nil {
		return err
	}
	if !stream.Schema().IsNativeEndian() {
		return errors.New("it is big-endian")
	}
	if layout, _ := stream.Schema().Metadata().GetValue(MetadataLayout); layout == string(LayoutColumns) && stream.Schema().HasField(shapesColumnName) {
		return r.findValues(columnsOf(stream.Schema().Fields(), m.header.tables(1)))
	}
	return r.findColumns(stream.Schema().Fields(), m.header.tables(1))
}

// useFooter makes a stream of a file whose footer has the schema, and says where
// the dictionaries and the record batches are. The first bytes were read already.
func (r *ArrowReader) useFooter(front []byte) (err error) {
	if r.file, err = os.CreateTemp("", "ledgerfold-arrow-"); err != nil {
		return readError{err}
	}
	_ = os.Remove(r.file.Name()) // it stays until it is closed
	size, err := io.Copy(r.file, io.MultiReader(bytes.NewReader(front), bytes.NewReader(r.message), r.in))
	if err != nil {
		return readError{err}
	}
	const tailBytes = int64(4 + len(fileMagic))
	r.in = io.NewSectionReader(r.file, max(size-tailBytes, 0), tailBytes)
	tail, err := r.fill(nil, tailBytes)
	length := int64(0)
	if err == nil {
		length = int64(binary.LittleEndian.Uint32(tail))
	}
	if length == 0 || length > min(size-tailBytes, maxMetadata) || string(tail[4:]) != fileMagic {
		return errors.New("it has neither a schema in front nor a footer")
	}
	r.in = io.NewSectionReader(r.file, size-tailBytes-length, length)
	footer, err := r.fill(nil, length)
	if err != nil {
		return cut(err)
	}
	root := rootOf(footer)
	schema, _ := root.table(1)
	parts := []io.Reader{bytes.NewReader(schemaMessage(footer, root.GetInt16Slot(4, 0), uint32(schema.Pos)))}
	const blockBytes = 24 // offset, length of the metadata, length of the body
	for _, blocks := range [][]byte{root.vector(2, blockBytes), root.vector(3, blockBytes)} {
		for b := range slices.Chunk(blocks, blockBytes) {
			off, metadata, body := int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint32(b[8:])), int64(binary.LittleEndian.Uint64(b[16:]))
			if size -= metadata; off < 0 || body < 0 || body > size {
				return errors.New("its footer lists more than it has")
			}
			size -= body
			parts = append(parts, io.NewSectionReader(r.file, off, metadata+body))
		}
	}
	r.in, r.isFile = io.MultiReader(parts...), false
	return nil
}

// schemaMessage is a message with the schema at pos in footer. What a flatbuffer
// points at may lie anywhere behind, so the message needs no more than a front.
func schemaMessage(footer []byte, version int16, pos uint32) []byte {
	const frontBytes = 32
	b := binary.LittleEndian.AppendUint32(nil, continuation)
	b = binary.LittleEndian.AppendUint32(b, uint32(frontBytes+len(footer)))
	for _, n := range []uint16{
		16, 0, // the message is at 16
		10, 12, 4, 6, 8, 0, // at 4: bytes of this list and of the message; where the message has its version, kind and header
		12, 0, uint16(version), messageSchema, // at 16: the list is 12 bytes in front
	} {
		b = binary.LittleEndian.AppendUint16(b, n)
	}
	b = binary.LittleEndian.AppendUint32(b, frontBytes-24+pos)
	b = append(b, 0, 0, 0, 0)
	return append(b, footer...)
}

// findColumns finds the columns of a message.
func (r *ArrowReader) findColumns(fields []arrow.Field, tables []table) error {
	if r.schema = columnsOf(fields, tables); r.wantsAll {
		return r.findAll()
	}
	for i, want := range fieldsWithNanos() {
		r.wanted[i] = -1
		for j := range r.schema {
			c := &r.schema[j]
			switch {
			case c.Name != want.Name:
				continue
			case r.wanted[i] >= 0:
				return fmt.Errorf("%w: column %s is there twice", ErrNotMessages, c.Name)
			case !canRead(c.Type, want.Type):
				return fmt.Errorf("%w: column %s is of type %.100s, want %s", ErrNotMessages, c.Name, c.Type, want.Type)
			}
			r.wanted[i] = j
			if err := r.findDictionaries(c); err != nil {
				return err
			}
		}
	}
	isNull := func(i int) bool { return r.schema[r.wanted[i]].Type.ID() == arrow.NULL }
	for _, needs := range [][2]int{
		{columnKey, columnKey}, {columnValue, columnValue},
		{columnLedger, columnEntry}, {columnEntry, columnLedger}, {columnTxnMost, columnTxnLeast}, {columnTxnLeast, columnTxnMost},
		{columnBatchIndex, columnBatchSize}, {columnBatchIndex, columnLedger},
	} {
		if r.wanted[needs[1]] < 0 && (r.wanted[needs[0]] >= 0 || needs[0] == needs[1]) {
			return fmt.Errorf("%w: there is no column %q", ErrNotMessages, Schema(All).Field(needs[1]).Name)
		}
	}
	if isNull(columnKey) && isNull(columnValue) { // a few bytes could stand for any number of rows
		return fmt.Errorf("%w: the columns key and value are both of type null", ErrNotMessages)
	}
	return nil
}

// findDictionaries notes which dictionaries c needs.
func (r *ArrowReader) findDictionaries(c *column) error {
	if t, ok := c.Type.(*arrow.DictionaryType); ok {
		known := r.dictionaries[c.dictionary]
		if known != nil && !arrow.TypeEqual(known.column.Type, t.ValueType) {
			return fmt.Errorf("dictionary %d has values of two types", c.dictionary)
		}
		r.dictionaries[c.dictionary] = &dictionary{column: columnsOf([]arrow.Field{{Name: c.Name, Type: t.ValueType}}, nil)[0]}
		return nil
	}
	for i := range c.children {
		if err := r.findDictionaries(&c.children[i]); err != nil {
			return err
		}
	}
	return nil
}

// canRead reports whether a column of type t can be read as one of type want,
// which is of Schema.
func canRead(t, want arrow.DataType) bool {
	if t.ID() == arrow.NULL {
		return true
	}
	switch want.ID() {
	case arrow.BINARY, arrow.STRING:
		if d, ok := t.(*arrow.DictionaryType); ok {
			t = d.ValueType
		}
		_, ok := t.(arrow.BinaryDataType)
		fixed, isFixed := t.(*arrow.FixedSizeBinaryType)
		return ok || isFixed && fixed.ByteWidth > 0 // or a few bytes could stand for any number of rows
	case arrow.TIMESTAMP:
		return t.ID() == arrow.TIMESTAMP
	case arrow.LIST:
		list, ok := t.(arrow.ListLikeType)
		if !ok || t.ID() == arrow.FIXED_SIZE_LIST {
			return false
		}
		pair, ok := list.Elem().(*arrow.StructType)
		key, value, found := pairFields(t, pair)
		return ok && found && canRead(pair.Field(key).Type, arrow.BinaryTypes.Binary) && pair.Field(key).Type.ID() != arrow.NULL &&
			canRead(pair.Field(value).Type, arrow.BinaryTypes.Binary)
	}
	return arrow.IsInteger(t.ID())
}

// pairFields are the numbers of key and value in the elements of a list or a map.
func pairFields(t arrow.DataType, pair *arrow.StructType) (key, value int, ok bool) {
	if pair == nil || pair.NumFields() != 2 {
		return 0, 0, false
	}
	if t.ID() == arrow.MAP {
		return 0, 1, true
	}
	key, isKey := pair.FieldIdx("key")
	value, isValue := pair.FieldIdx("value")
	return key, value, isKey && isValue
}

// readBody reads the body of m into b.
func (r *ArrowReader) readBody(m message, b []byte) ([]byte, error) {
	if m.bodyBytes > r.max {
		return b, fmt.Errorf("a message's body has %d bytes, more than the %d allowed", m.bodyBytes, r.max)
	}
	b, err := r.fill(b[:0], m.bodyBytes)
	return b, cut(err)
}

// readDictionary reads a dictionary, or more of one. Those of other columns are
// passed over.
func (r *ArrowReader) readDictionary(m message) (err error) {
	d := r.dictionaries[m.header.GetInt64Slot(4, 0)]
	batch, ok := m.header.table(1)
	if d == nil || !ok {
		if _, err = io.CopyN(io.Discard, r.in, m.bodyBytes); err != nil && err != io.EOF {
			return readError{err}
		}
		return cut(err)
	}
	isMore := m.header.GetBoolSlot(8, false) && d.array != nil
	copies, besideBytes := int64(1), r.dictionaryBytes()
	if isMore { // both parts are copied to join them
		copies, besideBytes = 2, besideBytes+d.heldBytes
	}
	body, err := r.readWhole(m, batch, copies, besideBytes, func(l *loader) { l.load(&d.column, true) })
	if err != nil {
		return err
	}
	if !isMore {
		r.left += d.bytes
		d.bytes, d.heldBytes = 0, 0
	}
	l := newLoader(m, batch, body)
	l.allocate, l.left = newBytes, r.left-int64(len(body))
	values, err := l.column(&d.column)
	if err != nil {
		return err
	}
	if isMore {
		if values, err = array.Concatenate([]arrow.Array{d.array, values}, memory.DefaultAllocator); err != nil {
			return &columnError{d.column.Name, err}
		}
	}
	if l.left < 0 {
		return fmt.Errorf("the dictionaries have more than the %d bytes allowed", r.max)
	}
	inflated := r.left - l.left - int64(len(body))
	d.heldBytes += max(inflated, int64(len(body)))
	d.array, d.bytes, r.left = values, d.bytes+r.left-l.left, l.left
	return nil
}

// readRows reads a record batch.
func (r *ArrowReader) readRows(m message) (*ArrowRows, error) {
	if r.values != nil {
		return r.readShredded(m)
	}
	l, n, err := r.beginBatch(m, r.body, func(l *loader) {
		for i := range r.schema {
			l.load(&r.schema[i], r.wantsAll || slices.Contains(r.wanted[:], i))
		}
	})
	if err != nil {
		return nil, err
	}
	if !r.wantsAll {
		r.body = l.body
	}
	return r.loadRows(l, n)
}

// loadRows makes the n rows of a record batch, or of a piece of one.
func (r *ArrowReader) loadRows(l *loader, n int64) (rows *ArrowRows, err error) {
	if r.wantsAll {
		rows, err = r.readAll(l, n)
	} else {
		rows, err = r.readWanted(l, n)
	}
	if err == nil && r.pieces == nil {
		r.batch++
	}
	return rows, err
}

// readWanted makes the arrays of the columns of a message.
func (r *ArrowReader) readWanted(l *loader, n int64) (_ *ArrowRows, err error) {
	r.memory.reset()
	l.allocate, l.left, l.dictionaries = r.memory.take, r.max, r.dictionaries
	rows := &ArrowRows{object: r.object, batch: r.batch, len: int(n), maxBytes: r.max}
	for i := range r.schema {
		to := slices.Index(r.wanted[:], i)
		if to < 0 {
			l.load(&r.schema[i], false)
			continue
		}
		if rows.columns[to], err = l.column(&r.schema[i]); err != nil {
			return nil, err
		}
		if n := rows.columns[to].Len(); n != rows.len {
			return nil, &columnError{r.schema[i].Name, fmt.Errorf("it has %d values, want %d", n, rows.len)}
		}
	}
	return rows, nil
}

// end checks what follows the last message, and returns io.EOF.
func (r *ArrowReader) end() error {
	rest, err := io.ReadAll(io.LimitReader(r.in, maxMetadata))
	switch {
	case err != nil:
		return readError{err}
	case r.isFile && !bytes.HasSuffix(rest, []byte(fileMagic)):
		return errCut
	case !r.isFile && len(rest) > 0:
		return errors.New("something follows the end of the stream")
	}
	return io.EOF
}

// ArrowRows is the rows of one record batch.
type ArrowRows struct {
	object   string
	batch    int
	len      int
	columns  [columnNanos + 1]arrow.Array // nil where the file has none
	maxBytes int64
	all      arrow.RecordBatch // only for NextBatch
}

// Len is the number of rows.
func (r *ArrowRows) Len() int { return r.len }

// Read sets m to what row i, from 0, says. Where the file has no column or a null,
// m stays as it is; but key, value, ordering key and properties become nil. What m
// then holds shares the memory of r. The error is a CorruptError.
//
// Whether the columns go together is for the caller to check.
func (r *ArrowRows) Read(i int, m *Message) error {
	row := rowReader{ArrowRows: r, i: i}
	row.read(m)
	if row.err != nil {
		return &CorruptError{Object: r.object, Batch: r.batch, Column: fieldsWithNanos()[row.column].Name, Err: fmt.Errorf("row %d: %w", i, row.err)}
	}
	return nil
}

// rowReader reads the values of one row. The first error stays, with its column.
type rowReader struct {
	*ArrowRows
	i      int
	column int
	err    error
}

func (r *rowReader) fail(column int, err error) {
	if r.err == nil {
		r.column, r.err = column, err
	}
}

func (r *rowReader) read(m *Message) {
	m.Key, m.Value, m.OrderingKey = r.bytes(columnKey), r.bytes(columnValue), r.bytes(columnOrderingKey)
	if r.columns[columnLedger] != nil {
		ledger, hasLedger := r.integer(columnLedger, 0, math.MaxInt64)
		entry, hasEntry := r.integer(columnEntry, 0, math.MaxInt64)
		if !hasLedger || !hasEntry {
			r.fail(columnLedger, errors.New("ledger or entry is null"))
		}
		m.Position = At(ledger, entry)
		if v, ok := r.integer(columnBatchIndex, -1, math.MaxInt32); ok {
			m.Position.Batch = int32(v)
		}
	}
	if v, ok := r.integer(columnBatchSize, 1, math.MaxInt32); ok {
		m.BatchSize = int32(v)
	}
	if v, ok := r.integer(columnKind, int64(KindMessage), int64(KindAbort)); ok {
		m.Kind = Kind(v)
	}
	if v, ok := r.integer(columnSequence, math.MinInt64, math.MaxInt64); ok {
		m.Sequence = Some(v)
	}
	if v, ok := r.integer(columnEpoch, math.MinInt32, math.MaxInt32); ok {
		m.Epoch = Some(int32(v))
	}
	most, isNegative, ok := integerAt(r.columns[columnTxnMost], r.i)
	least, isNegativeToo, okToo := integerAt(r.columns[columnTxnLeast], r.i)
	switch {
	case ok != okToo:
		r.fail(columnTxnMost, errors.New("half a transaction"))
	case isNegative || isNegativeToo:
		r.fail(columnTxnMost, errors.New("a transaction with a number below 0"))
	case ok:
		m.Txn = Some(TxnID{Most: most, Least: least})
	}
	if t := r.time(columnPublish); t.Valid {
		m.PublishTime = t.V.Millis
	}
	if t := r.time(columnEvent); t.Valid {
		m.SetEventTime(t.V)
		if nanos, ok := r.integer(columnNanos, 0, NanosPerMilli-1); ok {
			m.EventNanos = int32(nanos)
		}
	}
	if producer := r.bytes(columnProducer); producer != nil {
		if !utf8.Valid(producer) {
			r.fail(columnProducer, errors.New("not UTF-8"))
		}
		m.Producer = Some(string(producer))
	}
	m.Properties = r.properties()
}

func (r *rowReader) bytes(column int) []byte { return valueAt(r.columns[column], r.i) }

// valueAt is value i of a column of byte strings of any layout; nil if it is null
// or there is no column.
func valueAt(a arrow.Array, i int) []byte {
	if a == nil || a.IsNull(i) {
		return nil
	}
	var s string
	switch a := a.(type) {
	case *array.Binary:
		s = a.ValueString(i)
	case *array.String:
		s = a.Value(i)
	case *array.LargeBinary:
		s = a.ValueString(i)
	case *array.LargeString:
		s = a.Value(i)
	case *array.BinaryView:
		s = a.ValueString(i)
	case *array.StringView:
		s = a.Value(i)
	case *array.FixedSizeBinary:
		s = unsafe.String(unsafe.SliceData(a.Value(i)), len(a.Value(i)))
	case *array.Dictionary:
		return valueAt(a.Dictionary(), a.GetValueIndex(i))
	case *array.Null:
		return nil
	}
	if s == "" {
		return []byte{}
	}
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// integer is the integer in a column, which must lie in least to most; ok is false
// if it is null or there is no column.
func (r *rowReader) integer(column int, least, most int64) (v int64, ok bool) {
	bits, isNegative, ok := integerAt(r.columns[column], r.i)
	if !ok {
		return 0, false
	}
	v = int64(bits)
	switch {
	case v < 0 && !isNegative:
		r.fail(column, fmt.Errorf("%d is not in %d to %d", bits, least, most))
	case v < least || v > most:
		r.fail(column, fmt.Errorf("%d is not in %d to %d", v, least, most))
	}
	return v, true
}

// integerAt is value i of a column of integers of any type: its 64 bits, and
// whether it is negative.
func integerAt(a arrow.Array, i int) (bits uint64, isNegative, ok bool) {
	if a == nil || a.IsNull(i) {
		return 0, false, false
	}
	var v int64
	switch a := a.(type) {
	case *array.Int8:
		v = int64(a.Value(i))
	case *array.Int16:
		v = int64(a.Value(i))
	case *array.Int32:
		v = int64(a.Value(i))
	case *array.Int64:
		v = a.Value(i)
	case *array.Uint8:
		v = int64(a.Value(i))
	case *array.Uint16:
		v = int64(a.Value(i))
	case *array.Uint32:
		v = int64(a.Value(i))
	case *array.Uint64:
		return a.Value(i), false, true
	default:
		return 0, false, false // a column of nulls
	}
	return uint64(v), v < 0, true
}

// time is the time in a column.
func (r *rowReader) time(column int) Null[Instant] {
	a, ok := r.columns[column].(*array.Timestamp)
	if !ok || a.IsNull(r.i) {
		return Null[Instant]{}
	}
	v, unit := a.Value(r.i), a.DataType().(*arrow.TimestampType).Unit
	if unit == arrow.Second && (v > math.MaxInt64/1000 || v < math.MinInt64/1000) {
		r.fail(column, fmt.Errorf("a time of %d seconds", v))
		return Null[Instant]{}
	}
	return Some(InstantOf(v.ToTime(unit)))
}

// properties is nil where there are none.
func (r *rowReader) properties() []Property {
	lists, ok := r.columns[columnProperties].(array.ListLike)
	if !ok || lists.IsNull(r.i) {
		return nil
	}
	from, to := lists.ValueOffsets(r.i)
	if from == to {
		return nil
	}
	if int64(unsafe.Sizeof(Property{}))*(to-from) > r.maxBytes {
		r.fail(columnProperties, fmt.Errorf("%d properties are more than is allowed", to-from))
		return nil
	}
	pairs := lists.ListValues().(*array.Struct)
	key, value, _ := pairFields(lists.DataType(), pairs.DataType().(*arrow.StructType))
	list := make([]Property, 0, to-from)
	for i := int(from); i < int(to); i++ {
		k := valueAt(pairs.Field(key), i)
		if pairs.IsNull(i) || k == nil || !utf8.Valid(k) {
			r.fail(columnProperties, fmt.Errorf("the key of property %d is null or not UTF-8", i-int(from)))
			return nil
		}
		list = append(list, Property{Key: string(k), Value: valueAt(pairs.Field(value), i)})
	}
	return list
}
