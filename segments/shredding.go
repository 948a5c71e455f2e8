package segments

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// With LayoutColumns, a batch passes five stages:
//
//	shred     side by side
//	fields    one batch after the other, since they share fields. This takes little time
//	index     side by side, but one batch after the other at each dictionary
//	encode    side by side: each column is compressed in the narrowest type that holds this batch
//	Seal      the types of the segment are known. The few columns with another type are encoded again,
//	          and a batch gets nulls for the fields that it lacks

// storedField is a column of the values of a segment.
type storedField struct {
	*shred.Field
	typ    shred.Type
	leaves int
}

// encodedValues is the columns of the shredded values of one batch.
type encodedValues struct {
	shapes encodedArray
	fields map[int]*encodedField // by Field.Number
}

type encodedField struct {
	encodedArray
	typ shred.Type

	// isKey says that each leaf equals the key of its row. The column then has no offsets and texts of its own: Arrow gives each
	// buffer an offset, so it refers to those of the keys.
	isKey bool
}

// takeFields gives the columns of a batch their fields, after those of the batches before it. If the segment has no room for them,
// nested objects become JSON text. If that does not help, the values stay whole.
func (w *Writer) takeFields(b *batch) {
	defer close(b.hasFields)
	if b.before != nil {
		<-b.before
	}
	most := shred.MaxColumns(w.settings.BatchBytes)
	if b.values == nil || w.fields.Take(b.values, most) {
		return
	}
	b.unshred()
	b.shred(shred.Options{MaxColumns: most, IsFlat: true})
	if b.values != nil && !w.fields.Take(b.values, most) {
		b.unshred()
	}
}

// encodeShredded is encode for LayoutColumns.
func (w *Writer) encodeShredded(b *batch, isOnly bool) (*encodedBatch, error) {
	if !b.isShredded {
		b.shred(shred.Options{MaxColumns: shred.MaxColumns(w.settings.BatchBytes)})
	}
	w.takeFields(b)
	shredded, c := b.values, b.columns

	compression, size := w.settings.Compression, b.bytes
	if shredded != nil {
		shredded.Index(isOnly)
		size -= int64(shredded.Bytes())
		if compression == CompressionLZ4 && shredded.Bytes() >= len(c.arrays[columnValue].data) {
			compression = CompressionZstd // LZ4 has no entropy coder, and leaves columns twice as large
		}
	}
	message, err := encode(c, size, compression, b.window, LayoutColumns)
	if err != nil {
		return nil, err
	}
	if shredded != nil {
		message.valueBytes = shredded.Bytes()
		message.values, err = encodeValues(shredded, c, message.codec)
	}
	return message, err
}

// sharedBytes is the size of the values that are worth another core.
const sharedBytes = 512 << 10

func encodeValues(shredded *shred.Batch, c *columns, codec byte) (*encodedValues, error) {
	values := &encodedValues{fields: make(map[int]*encodedField, len(shredded.Columns))}
	var shapes buffers
	shapes.field = &shapesField
	addText(&shapes, 0, shredded.StoredShapes())
	var err error
	e := newEncoder(columnWindow)
	values.shapes, err = e.array(c.rows, c.rows-1, offsetBytes, codec, shapes.finish(c.rows, 0)...)
	encoders.Put(e)
	if err != nil {
		return nil, fmt.Errorf("compress column %s: %w", shapesColumnName, err)
	}
	fields, errs := make([]*encodedField, len(shredded.Columns)), make([]error, len(shredded.Columns))
	ahead.Share(len(fields), 1+shredded.Bytes()/sharedBytes, func(i int) {
		e := newEncoder(columnWindow)
		defer encoders.Put(e)
		a := shredded.Columns[i].Array()
		fields[i], errs[i] = e.field(a, hasKeys(a, &c.arrays[columnKey]), codec)
	})
	for i, column := range shredded.Columns {
		if errs[i] != nil {
			return nil, fmt.Errorf("compress the column of %q: %w", column.Path, errs[i])
		}
		values.fields[column.Field.Number] = fields[i]
	}
	return values, nil
}

// hasKeys reports whether a column can use the buffers of the keys. A null can have any text, as long as that is UTF-8.
func hasKeys(a *shred.Array, keys *buffers) bool {
	if a.Type != (shred.Type{Kind: shred.Text}) || len(a.Data) > len(keys.data) {
		return false
	}
	if a.Nulls == 0 && keys.set == a.Length {
		return bytes.Equal(a.Data, keys.data) && bytes.Equal(arrow.GetBytes(a.Offsets), keys.offsets)
	}
	for i := range a.Length {
		key := keys.text(i)
		if a.IsValid(i) && !bytes.Equal(a.Text(i), key) || !a.IsValid(i) && !utf8.Valid(key) {
			return false
		}
	}
	return true
}

func (e *encoder) field(a *shred.Array, isKey bool, codec byte) (*encodedField, error) {
	list, width := [][]byte{a.Valid, a.Data}, a.Width
	switch {
	case isKey:
		list = list[:1]
	case a.Offsets != nil:
		list, width = [][]byte{a.Valid, arrow.GetBytes(a.Offsets), a.Data}, offsetBytes
	}
	encoded, err := e.array(a.Length, a.Nulls, width, codec, list...)
	return &encodedField{encoded, a.Type, isKey}, err
}

// settleTypes returns the fields of the segment, and gives the columns of all batches their types.
func (w *Writer) settleTypes() ([]*storedField, error) {
	var fields []*storedField
	for _, f := range w.fields.Fields() {
		stored := &storedField{Field: f}
		for _, b := range w.batches {
			column := b.message.values.field(f.Number)
			if column == nil {
				continue
			}
			if stored.leaves == 0 {
				stored.typ = column.typ
			}
			stored.typ = stored.typ.Join(column.typ)
			stored.leaves += column.length - column.nulls
		}
		fields = append(fields, stored)
	}
	var settling errgroup.Group
	settling.SetLimit(runtime.GOMAXPROCS(0))
	for _, b := range w.batches {
		settling.Go(func() error { return b.message.settle(fields) })
	}
	return fields, settling.Wait()
}

// field returns a column, or nil. v can be nil.
func (v *encodedValues) field(number int) *encodedField {
	if v == nil {
		return nil
	}
	return v.fields[number]
}

// settle gives a batch all columns of its segment, with their types.
func (b *encodedBatch) settle(fields []*storedField) (err error) {
	e := newEncoder(columnWindow)
	defer encoders.Put(e)
	nulls := make(map[shred.Type]*encodedField) // columns without a leaf share their buffers
	nullsOf := func(t shred.Type) (*encodedField, error) {
		var err error
		if nulls[t] == nil {
			nulls[t], err = e.field(shred.Nulls(t, b.rows), false, b.codec)
		}
		return nulls[t], err
	}
	if b.values == nil {
		shapes, err := nullsOf(shred.Type{Kind: shred.Text})
		if err != nil {
			return err
		}
		b.values = &encodedValues{shapes: shapes.encodedArray, fields: make(map[int]*encodedField)}
	}
	for _, f := range fields {
		column := b.values.fields[f.Number]
		switch {
		case column == nil:
			column, err = nullsOf(f.typ)
		case column.typ != f.typ:
			column, err = e.convert(column, f, b.codec)
		}
		if err != nil {
			return fmt.Errorf("compress the column of %q: %w", f.Path, err)
		}
		b.values.fields[f.Number] = column
	}
	return nil
}

// convert encodes a column of numbers or indexes again, with the type of its field.
func (e *encoder) convert(column *encodedField, f *storedField, codec byte) (_ *encodedField, err error) {
	a := &shred.Array{Type: column.typ, Length: column.length, Nulls: column.nulls}
	if a.IsIndexed() {
		a.Dictionary = f.Dictionary()
	}
	if a.Valid, err = column.buffers[0].decode(codec); err != nil {
		return nil, err
	}
	if a.Data, err = column.buffers[1].decode(codec); err != nil {
		return nil, err
	}
	return e.field(a.To(f.typ), false, codec)
}

// addValues adds the columns of the shredded values to the message of a batch that is settled.
func (m *batchMessage) addValues(v *encodedValues) {
	const keyOffsets = 2*columnKey + 1 // each column before the key has two buffers
	m.addArray(v.shapes)
	for number := range len(v.fields) {
		m.addArray(v.fields[number].encodedArray)
		if v.fields[number].isKey {
			m.places = append(m.places, m.places[2*keyOffsets:2*keyOffsets+4]...)
		}
	}
}

// dictionaryMessages returns the dictionaries of a segment, in the order of its fields.
func dictionaryMessages(fields []*storedField, compression Compression) (messages []*batchMessage, _ error) {
	e := newEncoder(columnWindow)
	defer encoders.Put(e)
	codec := byte(codecZstd)
	if compression == CompressionNone {
		codec = codecNone
	}
	for _, f := range slices.DeleteFunc(slices.Clone(fields), func(f *storedField) bool { return !f.typ.IsIndexed() }) {
		texts, err := e.field(f.Dictionary(), false, codec)
		if err != nil {
			return nil, fmt.Errorf("compress the dictionary of %q: %w", f.Path, err)
		}
		m := &batchMessage{rows: texts.length, codec: codec, dictionary: Some(int64(len(messages)))}
		m.addArray(texts.encodedArray)
		messages = append(messages, m)
	}
	return messages, nil
}

// batchLimit returns the size at which the batch that begins with a message is closed.
func (w *Writer) batchLimit(first *Message) int64 {
	if w.fields == nil {
		return w.settings.BatchBytes
	}
	return min(shred.BatchBytesOf(w.settings.BatchBytes, first.Value), maxBatchBytes)
}
