package parquet

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/parquet-go/parquet-go"
)

// physical is a type of Parquet. Its values are held as integers or strings that have the order of the type.
type physical[T cmp.Ordered] struct {
	plain  func(dst []byte, values []T) []byte // appends them in the encoding PLAIN
	fit    func(values []T, bytes int) int     // how many of the first ones have at most so many bytes
	bounds func(values []T) (lower, upper T)
	value  func(T) parquet.Value
	hash   func(T) uint64 // nil: old readers know no dictionaries of the type
	isNaN  func(T) bool   // nil: none is

	// Where the plain values lie, for package stride: each has a width in bytes, or offsets appends where each ends.
	width   int
	offsets func(dst []int32, values []T) []int32
}

// ordered turns the bits of a float into an integer of the same order, and back. -0 is below 0.
func ordered[T int32 | int64](bits, highest T) T {
	if bits < 0 {
		return bits ^ highest
	}
	return bits
}

func floatOf(n int64) float32  { return math.Float32frombits(uint32(ordered(int32(n), math.MaxInt32))) }
func doubleOf(n int64) float64 { return math.Float64frombits(uint64(ordered(n, math.MaxInt64))) }

// appendEach appends what f makes of each value.
func appendEach[T, U any](dst []U, values []T, f func(T) U) []U {
	dst = slices.Grow(dst, len(values))
	for _, v := range values {
		dst = append(dst, f(v))
	}
	return dst
}

func loadNumbers(dst []int64, a arrow.Array) []int64 {
	if a.Len() == 0 {
		return dst
	}
	switch a := a.(type) {
	case *array.Int64, *array.Timestamp:
		return append(dst, arrow.GetValues[int64](a.Data(), 1)...)
	case *array.Int32, *array.Date32:
		return appendEach(dst, arrow.GetValues[int32](a.Data(), 1), func(n int32) int64 { return int64(n) })
	case *array.Float32:
		return appendEach(dst, arrow.GetValues[int32](a.Data(), 1), func(n int32) int64 { return int64(ordered(n, math.MaxInt32)) })
	case *array.Float64:
		return appendEach(dst, arrow.GetValues[int64](a.Data(), 1), func(n int64) int64 { return ordered(n, math.MaxInt64) })
	case *array.Decimal128:
		for _, n := range a.Values() {
			dst = append(dst, int64(n.LowBits()))
		}
		return dst
	case *array.Boolean:
		for i := range a.Len() {
			if dst = append(dst, 0); a.Value(i) {
				dst[len(dst)-1] = 1
			}
		}
		return dst
	}
	panic(fmt.Sprintf("no Parquet value for %v", a.DataType()))
}

// signBit is flipped in the first byte of a long decimal, so that its bytes have its order.
const signBit = 0x80

// loadTexts appends strings that share the memory of the array.
func loadTexts(dst []string, a arrow.Array) []string {
	switch a := a.(type) {
	case *array.String:
		for i := range a.Len() {
			dst = append(dst, a.Value(i))
		}
	case *array.Binary:
		for i := range a.Len() {
			dst = append(dst, a.ValueString(i))
		}
	case *array.Decimal128:
		size, b := decimalBytes(a.DataType().(*arrow.Decimal128Type)), make([]byte, 0, 16*a.Len())
		for _, n := range a.Values() {
			b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(n.HighBits())), n.LowBits())
			b[len(b)-size] ^= signBit
		}
		for all := string(b); all != ""; all = all[16:] {
			dst = append(dst, all[16-size:16])
		}
	}
	return dst
}

// The seeds keep an input from making a dictionary slow. They do not change the file.
var (
	textSeed   = maphash.MakeSeed()
	numberSeed = maphash.String(textSeed, "numbers")
)

// hashNumber gives each number a different hash, because each of its steps can be reversed. A collision would cost
// the chunk its dictionary, with some seeds and not with others.
func hashNumber(n int64) uint64 {
	const golden = 0x9e3779b97f4a7c15
	product := (uint64(n) ^ numberSeed) * golden
	return (product ^ product>>32) * golden
}

func fitNumbers(values []int64, bytes int) int { return min(len(values), bytes/8) }

func fitTexts(values []string, bytes int) int {
	for i, v := range values {
		if bytes -= 4 + len(v); bytes < 0 {
			return i
		}
	}
	return len(values)
}

// plainNumbers returns the encoding of numbers of 4 or 8 bytes. flipped is the argument of ordered, or 0 for integers.
func plainNumbers(size int, flipped int64) func([]byte, []int64) []byte {
	return func(dst []byte, values []int64) []byte {
		if size == 8 && flipped == 0 {
			return append(dst, arrow.GetBytes(values)...)
		}
		dst = slices.Grow(dst, size*len(values)+8)
		room := dst[len(dst):cap(dst)]
		for i, n := range values {
			binary.LittleEndian.PutUint64(room[i*size:], uint64(n^n>>63&flipped))
		}
		return dst[:len(dst)+size*len(values)]
	}
}

func plainBooleans(dst []byte, values []int64) []byte {
	for i, n := range values {
		if i%8 == 0 {
			dst = append(dst, 0)
		}
		dst[len(dst)-1] |= byte(n) << (i % 8)
	}
	return dst
}

func plainTexts(dst []byte, values []string) []byte {
	size := 4 * len(values)
	for _, v := range values {
		size += len(v)
	}
	dst = slices.Grow(dst, size)
	room := dst[len(dst):][:size]
	for _, v := range values {
		binary.LittleEndian.PutUint32(room, uint32(len(v)))
		room = room[4+copy(room[4:], v):]
	}
	return dst[:len(dst)+size]
}

func textOffsets(dst []int32, values []string) []int32 {
	end := dst[len(dst)-1]
	dst = slices.Grow(dst, len(values))
	for _, v := range values {
		end += 4 + int32(len(v))
		dst = append(dst, end)
	}
	return dst
}

func plainDecimals(dst []byte, values []string) []byte {
	for _, v := range values {
		dst = append(append(dst, v[0]^signBit), v[1:]...)
	}
	return dst
}

var numberTypes = map[parquet.Kind]*physical[int64]{
	parquet.Boolean: {plain: plainBooleans, fit: fitNumbers, bounds: numberBounds, value: func(n int64) parquet.Value { return parquet.BooleanValue(n != 0) }},
	parquet.Int32:   {plain: plainNumbers(4, 0), width: 4, fit: fitNumbers, bounds: numberBounds, hash: hashNumber, value: func(n int64) parquet.Value { return parquet.Int32Value(int32(n)) }},
	parquet.Int64:   {plain: plainNumbers(8, 0), width: 8, fit: fitNumbers, bounds: numberBounds, hash: hashNumber, value: parquet.Int64Value},
	parquet.Float: {
		plain: plainNumbers(4, math.MaxInt32), fit: fitNumbers, bounds: numberBounds, hash: hashNumber,
		value: func(n int64) parquet.Value { return parquet.FloatValue(floatOf(n)) },
		isNaN: func(n int64) bool { return math.IsNaN(float64(floatOf(n))) },
	},
	parquet.Double: {
		plain: plainNumbers(8, math.MaxInt64), fit: fitNumbers, bounds: numberBounds, hash: hashNumber,
		value: func(n int64) parquet.Value { return parquet.DoubleValue(doubleOf(n)) },
		isNaN: func(n int64) bool { return math.IsNaN(doubleOf(n)) },
	},
}

var textTypes = map[parquet.Kind]*physical[string]{
	parquet.ByteArray: {
		plain: plainTexts, offsets: textOffsets, fit: fitTexts, bounds: textBounds, hash: func(v string) uint64 { return maphash.String(textSeed, v) },
		value: func(v string) parquet.Value { return parquet.ByteArrayValue([]byte(v[:min(len(v), BoundBytes)])) },
	},
	parquet.FixedLenByteArray: {
		plain: plainDecimals, fit: fitTexts, bounds: textBounds,
		value: func(v string) parquet.Value { return parquet.FixedLenByteArrayValue(plainDecimals(nil, []string{v})) },
	},
}
