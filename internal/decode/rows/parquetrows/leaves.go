package parquetrows

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// leaf says how the values of a type become JSON, with all of their digits.
type leaf struct {
	declared.Type
	append  appendValue
	isBytes bool      // they are base64 if they are not UTF-8
	add     addValues // is faster than append for a batch; can be nil
}

type appendValue func(dst []byte, v *parquet.Value) []byte

func of(kind declared.Kind, append appendValue) leaf {
	return leaf{Type: declared.Type{Kind: kind}, append: append}
}

func ofBytes(kind declared.Kind, append func(dst, b []byte) []byte) leaf {
	return leaf{declared.Type{Kind: kind}, func(dst []byte, v *parquet.Value) []byte { return append(dst, v.ByteArray()) }, true, nil}
}

func leafOf(t parquet.Type) leaf {
	var logical format.LogicalTypeValue
	if annotated := t.LogicalType(); annotated != nil {
		logical = annotated.Value
	}
	switch l := logical.(type) {
	case *format.DecimalType:
		return leaf{
			Type:   declared.Type{Kind: declared.Decimal, Precision: int(l.Precision), Scale: int(l.Scale)},
			append: func(dst []byte, v *parquet.Value) []byte { return appendDecimal(dst, v, int(l.Scale)) },
		}
	case *format.DateType:
		return of(declared.Date, func(dst []byte, v *parquet.Value) []byte { return rows.AppendDate(dst, int64(v.Int32())) })
	case *format.TimeType:
		return of(declared.Time, func(dst []byte, v *parquet.Value) []byte {
			at := time.UnixMilli(int64(v.Int32()))
			if v.Kind() == parquet.Int64 {
				at = timeAt(v.Int64(), l.Unit)
			}
			return jsonvalue.AppendTimeOfDay(dst, at.Sub(time.Unix(0, 0)))
		})
	case *format.TimestampType:
		kind := declared.LocalTimestamp
		if l.IsAdjustedToUTC {
			kind = declared.Timestamp
		}
		return of(kind, func(dst []byte, v *parquet.Value) []byte {
			return rows.AppendTimestamp(dst, timeAt(v.Int64(), l.Unit), l.IsAdjustedToUTC)
		})
	case *format.IntType:
		if !l.IsSigned && t.Kind() == parquet.Int32 {
			return of(declared.Long, func(dst []byte, v *parquet.Value) []byte { return strconv.AppendUint(dst, uint64(v.Uint32()), 10) })
		}
		if !l.IsSigned {
			return leaf{Type: rows.Uint64, append: func(dst []byte, v *parquet.Value) []byte { return strconv.AppendUint(dst, v.Uint64(), 10) }}
		}
	case *format.UUIDType:
		return of(declared.String, func(dst []byte, v *parquet.Value) []byte { return jsonvalue.AppendUUID(dst, v.ByteArray()) })
	case *format.Float16Type:
		return of(declared.Float, func(dst []byte, v *parquet.Value) []byte {
			return jsonvalue.AppendFloat(dst, float16(binary.LittleEndian.Uint16(v.ByteArray())), 32)
		})
	case *format.JsonType:
		return ofBytes(declared.Any, rows.AppendJSON)
	case *format.StringType, *format.EnumType:
		return ofBytes(declared.String, rows.AppendBytes)
	case *format.NullType:
		return of(declared.Any, func(dst []byte, _ *parquet.Value) []byte { return append(dst, "null"...) })
	}
	switch t.Kind() {
	case parquet.Boolean:
		return of(declared.Boolean, func(dst []byte, v *parquet.Value) []byte { return strconv.AppendBool(dst, v.Boolean()) })
	case parquet.Int32:
		return of(declared.Int, func(dst []byte, v *parquet.Value) []byte { return strconv.AppendInt(dst, int64(v.Int32()), 10) })
	case parquet.Int64:
		return of(declared.Long, func(dst []byte, v *parquet.Value) []byte { return strconv.AppendInt(dst, v.Int64(), 10) })
	case parquet.Int96:
		return of(declared.Timestamp, func(dst []byte, v *parquet.Value) []byte {
			return rows.AppendTimestamp(dst, timeOfInt96(v.Int96()), true)
		})
	case parquet.Float:
		return of(declared.Float, func(dst []byte, v *parquet.Value) []byte { return jsonvalue.AppendFloat(dst, float64(v.Float()), 32) })
	case parquet.Double:
		return of(declared.Double, func(dst []byte, v *parquet.Value) []byte { return jsonvalue.AppendFloat(dst, v.Double(), 64) })
	}
	return ofBytes(declared.Binary, rows.AppendBytes)
}

func isInterval(t parquet.Type) bool {
	return t.ConvertedType() != nil && *t.ConvertedType() == deprecated.Interval
}

// interval is months, days and milliseconds.
var interval = of(declared.String, func(dst []byte, v *parquet.Value) []byte {
	part := func(i int) int64 { return int64(binary.LittleEndian.Uint32(v.ByteArray()[4*i:])) }
	return rows.AppendInterval(dst, part(0), part(1), time.Duration(part(2))*time.Millisecond)
})

// timeOfInt96 reads the nanoseconds of a day, and its Julian number: how Spark and old programs write times.
func timeOfInt96(n deprecated.Int96) time.Time {
	const julian1970 = 2440588
	seconds, nanos := (int64(int32(n[2]))-julian1970)*24*60*60, int64(uint64(n[1])<<32|uint64(n[0]))
	if int32(n[2]) < 0 { // Spark counts microseconds, which overflow for its last years, and do so again on the way back
		return time.UnixMicro(seconds*1e6 + nanos/1e3)
	}
	return time.Unix(seconds, nanos)
}

func appendDecimal(dst []byte, v *parquet.Value, scale int) []byte {
	var n int64
	switch v.Kind() {
	case parquet.Int32:
		n = int64(v.Int32())
	case parquet.Int64:
		n = v.Int64()
	default:
		for i, b := range v.ByteArray() {
			if n<<8>>8 != n {
				return jsonvalue.AppendDecimal(dst, jsonvalue.Unscaled(v.ByteArray()), scale)
			}
			if n = n<<8 | int64(b); i == 0 {
				n = int64(int8(b))
			}
		}
	}
	return rows.AppendDecimal(dst, n, scale)
}

func timeAt(n int64, unit format.TimeUnit) time.Time {
	switch unit.Value.(type) {
	case *format.MilliSeconds:
		return time.UnixMilli(n)
	case *format.MicroSeconds:
		return time.UnixMicro(n)
	}
	return time.Unix(0, n)
}

// float16 is the number that has these bits.
func float16(bits uint16) float64 {
	sign, exponent, fraction := 1-2*float64(bits>>15), int(bits>>10&0x1f), float64(bits&0x3ff)
	switch {
	case exponent == 0x1f && fraction != 0:
		return math.NaN()
	case exponent == 0x1f:
		return math.Inf(int(sign))
	case exponent == 0:
		return sign * math.Ldexp(fraction, -24)
	}
	return sign * math.Ldexp(1024+fraction, exponent-25)
}
