package parquet

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/parquet-go/parquet-go"
)

// physical is a type of Parquet.
type physical struct {
	plain func(dst []byte, v *values) []byte // appends them in the encoding PLAIN; nil for texts
	width int                                // of a plain integer in bytes, for package stride; 0 for other types

	// One of these makes a bound.
	number func(int64) parquet.Value
	text   func([]byte) parquet.Value

	// magnitude has the bits of a float beside its sign. It is 0 for other types.
	magnitude int64

	lacksDictionary bool // old readers know none of the type
}

var physicals = map[parquet.Kind]*physical{
	parquet.Boolean: {plain: plainBooleans, lacksDictionary: true, number: func(n int64) parquet.Value { return parquet.BooleanValue(n != 0) }},
	parquet.Int32:   {plain: plain32, width: 4, number: func(n int64) parquet.Value { return parquet.Int32Value(int32(n)) }},
	parquet.Int64:   {plain: plain64, width: 8, number: parquet.Int64Value},
	parquet.Float: {
		plain: plain32, magnitude: math.MaxInt32,
		number: func(n int64) parquet.Value { return parquet.FloatValue(math.Float32frombits(uint32(n))) },
	},
	parquet.Double: {
		plain: plain64, magnitude: math.MaxInt64,
		number: func(n int64) parquet.Value { return parquet.DoubleValue(math.Float64frombits(uint64(n))) },
	},
	parquet.ByteArray: {
		text: func(text []byte) parquet.Value {
			return parquet.ByteArrayValue(append([]byte{}, text[:min(len(text), BoundBytes)]...))
		},
	},
	parquet.FixedLenByteArray: {
		plain: plainDecimals, lacksDictionary: true,
		text: func(text []byte) parquet.Value { return parquet.FixedLenByteArrayValue(appendDecimal(nil, text)) },
	},
}

// ordered turns the bits of a float into an integer of the same order, and back. -0 is below 0. It leaves other numbers as they are.
func (p *physical) ordered(bits int64) int64 { return bits ^ bits>>63&p.magnitude }

func (p *physical) isNaN(bits int64) bool {
	const infinite32, infinite64 = 0x7F80_0000, 0x7FF0_0000_0000_0000
	if p.magnitude == math.MaxInt32 {
		return bits&p.magnitude > infinite32
	}
	return bits&p.magnitude > infinite64
}

func plain64(dst []byte, v *values) []byte { return append(dst, arrow.GetBytes(v.numbers)...) }

func plain32(dst []byte, v *values) []byte {
	dst = slices.Grow(dst, 4*len(v.numbers))
	for _, n := range v.numbers {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	}
	return dst
}

func plainBooleans(dst []byte, v *values) []byte {
	for eight := range slices.Chunk(v.numbers, 8) {
		var bits byte
		for i, n := range eight {
			bits |= byte(n) << (i & 7)
		}
		dst = append(dst, bits)
	}
	return dst
}

func plainDecimals(dst []byte, v *values) []byte {
	for i := range v.len() {
		dst = appendDecimal(dst, v.text(i))
	}
	return dst
}

func appendDecimal(dst, text []byte) []byte { return append(append(dst, text[0]^signBit), text[1:]...) }
