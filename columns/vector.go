package columns

import (
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// vector collects the values of a column, or of a part of one. Unlike the builders of Arrow, it keeps its
// memory for the next batch, and adds a value without a call.
type vector struct {
	typ   arrow.DataType
	id    arrow.Type
	len   int
	nulls []byte // a bitmap, up to the last null

	numbers []int64 // for a float the bits of its double; two for a decimal
	starts  []int32 // of each text in bytes, or of each list in its first part
	bytes   []byte
	parts   []*vector

	spare spareBuffers

	// While all texts are entries of one dictionary of a segment, starts has their indexes and bytes is empty.
	dictionary *shred.Array
	lent       arrow.ArrayData // the last dictionary that was lent, so that a writer recognizes it
}

// spareBuffers is the memory of the last batch that a vector has lent. It fills that again after the next one.
type spareBuffers struct {
	numbers []int64
	starts  []int32
	bytes   []byte
}

func newVector(t arrow.DataType) *vector {
	v := &vector{typ: t, id: t.ID()}
	switch t := t.(type) {
	case *arrow.MapType:
		v.parts = []*vector{newVector(t.KeyType()), newVector(t.ItemType())}
	case arrow.NestedType:
		for _, f := range t.Fields() {
			v.parts = append(v.parts, newVector(f.Type))
		}
	}
	return v
}

func (v *vector) addNumber(n int64) {
	v.numbers = append(grow.Room(v.numbers, 1), n)
	v.len++
}

// room returns v.numbers with the capacity for so many more.
func (v *vector) room(n int) []int64 { return grow.Room(v.numbers, n) }

// extendTo takes the result of appending to v.numbers, one number for each row, and returns how many rows were added.
func (v *vector) extendTo(numbers []int64) int {
	added := len(numbers) - len(v.numbers)
	v.numbers = numbers
	v.len += added
	return added
}

func (v *vector) addFloat(f float64) { v.addNumber(int64(math.Float64bits(f))) }

func (v *vector) addDecimal(low, high int64) {
	v.numbers = append(v.numbers, low, high)
	v.len++
}

func (v *vector) addBytes(b []byte) {
	v.expand()
	v.starts = append(grow.Room(v.starts, 1), int32(len(v.bytes)))
	v.bytes = append(grow.Room(v.bytes, len(b)), b...)
	v.len++
}

// addTexts adds some texts of an array with the buffers of Arrow.
func (v *vector) addTexts(offsets []int32, data []byte, picked []int) {
	v.expand()
	// Each text begins where the one before ends. The last end stays behind the length.
	v.starts = append(grow.Room(v.starts, len(picked)+1), int32(len(v.bytes)))
	v.bytes = textcopy.AppendRows(v.bytes, v.starts[len(v.starts):][:len(picked)], data, offsets, picked)
	v.starts = v.starts[:len(v.starts)-1+len(picked)]
	v.len += len(picked)
}

// addRows is addTexts for rows that ascend.
func (v *vector) addRows(offsets []int32, data []byte, rows []int) {
	if len(rows) == 0 || rows[len(rows)-1]-rows[0] >= len(rows) {
		v.addTexts(offsets, data, rows)
		return
	}
	v.expand()
	offsets = offsets[rows[0]:][:len(rows)+1]
	v.starts = grow.Room(v.starts, len(rows))[:len(v.starts)+len(rows)]
	starts, shift := v.starts[len(v.starts)-len(rows):], int32(len(v.bytes))-offsets[0]
	for i := range starts {
		starts[i] = offsets[i] + shift
	}
	texts := data[offsets[0]:offsets[len(rows)]]
	v.bytes = append(grow.Room(v.bytes, len(texts)), texts...)
	v.len += len(rows)
}

// addEntries is addTexts for some rows of an array with a dictionary.
func (v *vector) addEntries(from *shred.Array, rows []int) {
	if v.dictionary == nil && len(v.bytes) == 0 && v.countNulls() == v.len {
		v.dictionary = from.Dictionary
	}
	if v.dictionary != nil && &v.dictionary.Offsets[0] == &from.Dictionary.Offsets[0] {
		v.starts = grow.Room(v.starts, len(rows))
		for _, row := range rows {
			v.starts = append(v.starts, int32(from.Integer(row)))
		}
		v.len += len(rows)
		return
	}
	var entries [64]int
	for some := range slices.Chunk(rows, len(entries)) {
		for i, row := range some {
			entries[i] = int(from.Integer(row))
		}
		v.addTexts(from.Dictionary.Offsets, from.Dictionary.Data, entries[:len(some)])
	}
}

// expand replaces the indexes of a vector with their texts.
func (v *vector) expand() {
	if v.dictionary != nil {
		v.expandEntries()
	}
}

func (v *vector) expandEntries() {
	for row, entry := range v.starts {
		v.starts[row] = int32(len(v.bytes))
		if !v.isNull(row) {
			text := v.dictionary.Text(int(entry))
			v.bytes = append(grow.Room(v.bytes, len(text)), text...)
		}
	}
	v.dictionary = nil
}

func (v *vector) isNull(row int) bool {
	return row>>3 < len(v.nulls) && v.nulls[row>>3]&(1<<(row&7)) != 0
}

func (v *vector) countNulls() int { return bitutil.CountSetBits(v.nulls, 0, 8*len(v.nulls)) }

// truncate removes the values from a row on.
func (v *vector) truncate(length int) {
	if length >= v.len {
		return
	}
	for _, p := range v.parts {
		if v.id == arrow.STRUCT {
			p.truncate(length)
		} else {
			p.truncate(int(v.starts[length]))
		}
	}
	if len(v.bytes) > 0 {
		v.bytes = v.bytes[:v.starts[length]]
	}
	v.starts = v.starts[:min(len(v.starts), length)]
	v.numbers = v.numbers[:len(v.numbers)/v.len*length]
	if length/8 < len(v.nulls) {
		v.nulls[length/8] &= 1<<(length%8) - 1
		v.nulls = v.nulls[:(length+7)/8]
	}
	v.len = length
}

// addNull is add(&null), and quicker for a vector that is not nested.
func (v *vector) addNull() {
	switch v.id {
	case arrow.STRING, arrow.BINARY:
		v.starts = append(grow.Room(v.starts, 1), int32(len(v.bytes)))
	case arrow.INT32, arrow.INT64, arrow.TIMESTAMP, arrow.FLOAT64:
		v.numbers = append(grow.Room(v.numbers, 1), 0)
	default:
		v.add(&null)
		return
	}
	v.markNull()
	v.len++
}

// fillWithNulls adds nulls until the vector has a length.
func (v *vector) fillWithNulls(length int) {
	count := length - v.len
	if count <= 0 {
		return
	}
	switch v.id {
	case arrow.STRING, arrow.BINARY:
		v.starts = grow.Room(v.starts, count)
		for range count {
			v.starts = append(v.starts, int32(len(v.bytes)))
		}
	case arrow.INT32, arrow.INT64, arrow.TIMESTAMP, arrow.FLOAT64:
		v.numbers = append(v.room(count), make([]int64, count)...)
	default:
		for range count {
			v.add(&null)
		}
		return
	}
	v.nulls = append(v.nulls, make([]byte, (length+7)/8-len(v.nulls))...)
	bitutil.SetBitsTo(v.nulls, int64(v.len), int64(count), true)
	v.len = length
}

// markNull notes that the next value is null.
func (v *vector) markNull() {
	for len(v.nulls) <= v.len>>3 {
		v.nulls = append(v.nulls, 0)
	}
	v.nulls[v.len>>3] |= 1 << (v.len & 7)
}

var null = value{isNull: true}

// add adds a value of any type. What a nested one has inside is added to the parts afterwards.
func (v *vector) add(x *value) {
	if x.isNull {
		v.markNull()
		x = &null
	}
	switch v.id {
	case arrow.STRING, arrow.BINARY:
		v.addBytes(x.bytes)
	case arrow.FLOAT32, arrow.FLOAT64:
		v.addFloat(x.float)
	case arrow.DECIMAL128:
		v.addDecimal(int64(x.decimal.LowBits()), x.decimal.HighBits())
	case arrow.LIST, arrow.MAP:
		v.starts = append(v.starts, int32(v.parts[0].len))
		v.len++
	case arrow.STRUCT:
		if v.len++; x.isNull {
			for _, p := range v.parts {
				p.add(x)
			}
		}
	default:
		v.addNumber(x.n)
	}
}

// take returns the values, and empties the vector.
func (v *vector) take() arrow.ArrayData { return v.takeAs(copied) }

// lend is take without a copy: the result is valid until the next call has returned. Strings can stay indexes into a dictionary.
func (v *vector) lend() arrow.ArrayData {
	if v.dictionary == nil {
		return v.takeAs(lent)
	}
	texts := v.dictionary
	if v.lent == nil || &arrow.GetData[int32](v.lent.Buffers()[1].Bytes())[0] != &texts.Offsets[0] {
		buffers := []*memory.Buffer{nil, memory.NewBufferBytes(arrow.GetBytes(texts.Offsets)), memory.NewBufferBytes(texts.Data)}
		v.lent = array.NewData(v.typ, texts.Length, buffers, nil, 0, 0)
	}
	valid, nulls := v.takeValidity()
	t := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: v.typ}
	data := array.NewData(t, v.len, []*memory.Buffer{valid, takeBuffer(&v.starts, &v.spare.starts, lent)}, nil, nulls, 0)
	data.SetDictionary(v.lent)
	v.len, v.dictionary = 0, nil
	return data
}

// handover says whether the arrays of a batch get memory of their own.
type handover int

const (
	copied handover = iota
	lent
)

func (v *vector) takeAs(how handover) arrow.ArrayData {
	v.expand()
	valid, nulls := v.takeValidity()
	buffers := []*memory.Buffer{valid}
	switch v.id {
	case arrow.STRING, arrow.BINARY:
		v.starts = append(v.starts, int32(len(v.bytes)))
		buffers = append(buffers, takeBuffer(&v.starts, &v.spare.starts, how), takeBuffer(&v.bytes, &v.spare.bytes, how))
	case arrow.LIST, arrow.MAP:
		v.starts = append(v.starts, int32(v.parts[0].len))
		buffers = append(buffers, takeBuffer(&v.starts, &v.spare.starts, how))
	case arrow.BOOL:
		bits := make([]byte, (v.len+7)/8)
		for i, n := range v.numbers {
			bits[i/8] |= byte(n) << (i % 8)
		}
		buffers = append(buffers, memory.NewBufferBytes(bits))
	case arrow.INT32, arrow.DATE32:
		buffers = append(buffers, narrowed(v.numbers, func(n int64) int32 { return int32(n) }))
	case arrow.FLOAT32:
		buffers = append(buffers, narrowed(v.numbers, func(n int64) float32 { return float32(math.Float64frombits(uint64(n))) }))
	case arrow.STRUCT:
	default:
		buffers = append(buffers, takeBuffer(&v.numbers, &v.spare.numbers, how))
	}
	var parts []arrow.ArrayData
	for _, p := range v.parts {
		parts = append(parts, p.takeAs(how))
	}
	if t, ok := v.typ.(*arrow.MapType); ok {
		parts = []arrow.ArrayData{array.NewData(t.Elem(), parts[0].Len(), []*memory.Buffer{nil}, parts, 0, 0)}
	}
	data := array.NewData(v.typ, v.len, buffers, parts, nulls, 0)
	v.len, v.numbers = 0, v.numbers[:0]
	return data
}

func (v *vector) takeValidity() (valid *memory.Buffer, nulls int) {
	if len(v.nulls) == 0 {
		return nil, 0
	}
	bits := make([]byte, (v.len+7)/8)
	bitutil.SetBitsTo(bits, 0, int64(v.len), true)
	for i, b := range v.nulls {
		bits[i] &^= b
	}
	v.nulls = v.nulls[:0]
	return memory.NewBufferBytes(bits), v.len - bitutil.CountSetBits(bits, 0, v.len)
}

// takeBuffer empties values. It keeps their memory, unless that is much, or far more than they have needed.
func takeBuffer[T byte | int32 | int64](values, spare *[]T, how handover) *memory.Buffer {
	all := *values
	*values = nil
	if len(all) <= 2*batchBytes && cap(all) <= 4*len(all) {
		*values = all[:0]
	}
	if how == lent {
		*values, *spare = *spare, *values
	}
	if len(all) <= 2*batchBytes && how == copied {
		all = slices.Clone(all)
	}
	return memory.NewBufferBytes(arrow.GetBytes(all))
}

func narrowed[T int32 | float32](numbers []int64, narrow func(int64) T) *memory.Buffer {
	all := make([]T, len(numbers))
	for i, n := range numbers {
		all[i] = narrow(n)
	}
	return memory.NewBufferBytes(arrow.GetBytes(all))
}
