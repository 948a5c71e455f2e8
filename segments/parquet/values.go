package parquet

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

// values are some values of a leaf: numbers or texts. The zero value has none.
type values struct {
	numbers []int64 // integers, booleans, or the bits of floats
	offsets []int32 // of the texts in data, and their end; the first need not be 0
	data    []byte
}

func (v *values) isText() bool { return len(v.offsets) > 0 }

func (v *values) len() int { return max(len(v.numbers), len(v.offsets)-1) }

func (v *values) text(i int) []byte { return v.data[v.offsets[i]:v.offsets[i+1]] }

// plainBytes returns at least the size of the first n values in the encoding PLAIN.
func (v *values) plainBytes(n int) int {
	if v.isText() {
		return textcopy.LengthBytes*n + int(v.offsets[n]-v.offsets[0])
	}
	return 8 * n
}

// slice returns some of the values, in the same memory.
func (v *values) slice(from, to int) *values {
	if v.isText() {
		return &values{offsets: v.offsets[from : to+1], data: v.data}
	}
	return &values{numbers: v.numbers[from:to]}
}

func (v *values) reset() { v.numbers, v.offsets, v.data = v.numbers[:0], v.offsets[:0], v.data[:0] }

// addAll appends copies of other values.
func (v *values) addAll(from *values) {
	if !from.isText() {
		v.numbers = append(grow.Room(v.numbers, len(from.numbers)), from.numbers...)
		return
	}
	ends := v.moreOffsets(from.len())
	shift := int32(len(v.data)) - from.offsets[0]
	for i, end := range from.offsets[1:] {
		ends[i] = end + shift
	}
	texts := from.data[from.offsets[0]:from.offsets[from.len()]]
	v.data = append(grow.Room(v.data, len(texts)+textcopy.Slack), texts...)
}

// addPicked appends copies of some other values.
func (v *values) addPicked(from *values, picked []int32) {
	if !from.isText() {
		v.numbers = grow.Room(v.numbers, len(picked))
		for _, i := range picked {
			v.numbers = append(v.numbers, from.numbers[i])
		}
		return
	}
	ends := v.moreOffsets(len(picked))
	for n, i := range picked {
		text := from.text(int(i))
		v.data = append(grow.Room(v.data, len(text)+textcopy.Slack), text...)
		ends[n] = int32(len(v.data))
	}
}

// moreOffsets adds so many texts, and returns their ends for the caller to set.
func (v *values) moreOffsets(n int) []int32 {
	if !v.isText() {
		v.offsets = append(v.offsets, 0)
	}
	had := len(v.offsets)
	v.offsets = grow.Room(v.offsets, n)[:had+n]
	return v.offsets[had:]
}

// signBit is flipped in the first byte of a long decimal, so that its bytes have its order.
const signBit = 0x80

// valuesOf returns all slots of an array that is not empty, also those of nulls. They lie in the array or in room.
func valuesOf(a arrow.Array, room *values) *values {
	room.reset()
	room.numbers = slices.Grow(room.numbers, a.Len())
	switch a := a.(type) {
	case *array.Int64, *array.Timestamp, *array.Float64:
		return &values{numbers: arrow.GetValues[int64](a.Data(), 1)}
	case *array.String:
		return &values{offsets: a.ValueOffsets(), data: textBuffer(a)}
	case *array.Binary:
		return &values{offsets: a.ValueOffsets(), data: textBuffer(a)}
	case *array.Int32, *array.Date32, *array.Float32:
		for _, n := range arrow.GetValues[int32](a.Data(), 1) {
			room.numbers = append(room.numbers, int64(n))
		}
	case *array.Boolean:
		room.numbers = room.numbers[:a.Len()]
		bits, first := a.Data().Buffers()[1].Bytes(), a.Data().Offset()
		for i := range room.numbers {
			room.numbers[i] = int64(bits[(first+i)>>3] >> ((first + i) & 7) & 1)
		}
	case *array.Decimal128:
		room.addDecimals(a)
	default:
		panic(fmt.Sprintf("no Parquet value for %v", a.DataType()))
	}
	return room
}

func textBuffer(a arrow.Array) []byte {
	if buffer := a.Data().Buffers()[2]; buffer != nil {
		return buffer.Bytes()
	}
	return nil
}

// addDecimals appends short decimals as numbers, and long ones as texts.
func (v *values) addDecimals(a *array.Decimal128) {
	t := a.DataType().(*arrow.Decimal128Type)
	if t.Precision <= longestShortDecimal {
		for _, n := range a.Values() {
			v.numbers = append(v.numbers, int64(n.LowBits()))
		}
		return
	}
	size, ends := decimalBytes(t), v.moreOffsets(a.Len())
	for i, n := range a.Values() {
		var whole [16]byte
		binary.BigEndian.PutUint64(whole[:], uint64(n.HighBits()))
		binary.BigEndian.PutUint64(whole[8:], n.LowBits())
		whole[len(whole)-size] ^= signBit
		v.data = append(v.data, whole[len(whole)-size:]...)
		ends[i] = int32(len(v.data))
	}
}
