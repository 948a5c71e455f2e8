package arrowrows

import (
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal"
	"github.com/apache/arrow-go/v18/arrow/float16"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// value is a place in an array that holds its values itself.
type value struct {
	array arrow.Array // nil for null
	i     int
	end   int // the most bytes that the buffer may get. Writing panics with errTooLong beyond it
}

var errTooLong = errors.New("too long")

// resolve looks through the arrays that refer to others.
func resolve(a arrow.Array, i, end int) value {
	if a.IsNull(i) {
		return value{end: end}
	}
	switch a := a.(type) {
	case *array.Null:
		return value{end: end}
	case *array.Dictionary:
		return resolve(a.Dictionary(), a.GetValueIndex(i), end)
	case *array.RunEndEncoded:
		return resolve(a.Values(), a.GetPhysicalIndex(i), end)
	case array.ExtensionArray:
		return resolve(a.Storage(), i, end)
	}
	return value{a, i, end}
}

func get[T any](v value) T { return v.array.(interface{ Value(int) T }).Value(v.i) }

func (v value) bytes() []byte {
	if a, ok := v.array.(interface{ Value(int) string }); ok {
		s := a.Value(v.i)
		return unsafe.Slice(unsafe.StringData(s), len(s))
	}
	return get[[]byte](v)
}

// field says how the values of a column, or of a part of one, become JSON.
type field struct {
	declared.Type
	write            func(dst []byte, v value) []byte // which is not null
	isBytes          bool                             // they are base64 if they are not UTF-8
	label            string
	name, binaryName []byte  // see rows.MemberName
	members          []field // of a struct
}

func (f *field) nameOf(v value) []byte {
	if f.isBytes && v.array != nil && !utf8.Valid(v.bytes()) {
		return f.binaryName
	}
	return f.name
}

func (f *field) append(dst []byte, v value) []byte {
	if v.array == nil {
		dst = append(dst, "null"...)
	} else {
		dst = f.write(dst, v)
	}
	if len(dst) > v.end {
		panic(errTooLong)
	}
	return dst
}

func fieldsOf(columns []arrow.Field) (fields []field, all declared.Type, err error) {
	all.Kind = declared.Struct
	for _, c := range columns {
		extension, _ := c.Metadata.GetValue(ipc.ExtensionTypeKeyName)
		f, err := fieldOf(c.Type, extension)
		if err == nil && !utf8.ValidString(c.Name) {
			err = errors.New("its name is not UTF-8")
		}
		if err != nil {
			return nil, all, fmt.Errorf("column %.64q: %w", c.Name, err)
		}
		f.label = c.Name
		f.name, f.binaryName = rows.MemberName(c.Name), rows.MemberName(c.Name+jsonvalue.BinarySuffix)
		fields, all.Fields = append(fields, f), append(all.Fields, declared.Field{Name: c.Name, Type: f.Type})
	}
	return fields, all, nil
}

func of[T any](kind declared.Kind, write func([]byte, T) []byte) field {
	return field{Type: declared.Type{Kind: kind}, write: func(dst []byte, v value) []byte { return write(dst, get[T](v)) }}
}

func ofInteger[T int8 | int16 | int32 | ~int64 | uint8 | uint16 | uint32](kind declared.Kind) field {
	return of(kind, func(dst []byte, n T) []byte { return strconv.AppendInt(dst, int64(n), 10) })
}

func ofTime[T arrow.Time32 | arrow.Time64](unit arrow.TimeUnit) field {
	return of(declared.Time, func(dst []byte, n T) []byte {
		return jsonvalue.AppendTimeOfDay(dst, time.Duration(n)*unit.Multiplier())
	})
}

func ofBytes(kind declared.Kind, write func(dst, b []byte) []byte) field {
	return field{Type: declared.Type{Kind: kind}, isBytes: true, write: func(dst []byte, v value) []byte {
		b := v.bytes()
		dst, fits := rows.Reserve(dst, b, v.end)
		if !fits {
			panic(errTooLong)
		}
		return write(dst, b)
	}}
}

// simple has the types without parameters that matter. A duration is a number of its unit, as in Parquet.
var simple = map[arrow.Type]field{
	arrow.NULL: {},
	arrow.BOOL: of(declared.Boolean, strconv.AppendBool),

	arrow.INT8: ofInteger[int8](declared.Int), arrow.INT16: ofInteger[int16](declared.Int), arrow.INT32: ofInteger[int32](declared.Int),
	arrow.UINT8: ofInteger[uint8](declared.Long), arrow.UINT16: ofInteger[uint16](declared.Long), arrow.UINT32: ofInteger[uint32](declared.Long),
	arrow.INT64: ofInteger[int64](declared.Long), arrow.DURATION: ofInteger[arrow.Duration](declared.Long),
	arrow.UINT64: {Type: rows.Uint64, write: func(dst []byte, v value) []byte { return strconv.AppendUint(dst, get[uint64](v), 10) }},

	arrow.FLOAT16: of(declared.Float, func(dst []byte, n float16.Num) []byte { return jsonvalue.AppendFloat(dst, float64(n.Float32()), 32) }),
	arrow.FLOAT32: of(declared.Float, func(dst []byte, n float32) []byte { return jsonvalue.AppendFloat(dst, float64(n), 32) }),
	arrow.FLOAT64: of(declared.Double, func(dst []byte, n float64) []byte { return jsonvalue.AppendFloat(dst, n, 64) }),

	arrow.DATE32: of(declared.Date, func(dst []byte, n arrow.Date32) []byte { return rows.AppendDate(dst, int64(n)) }),
	arrow.DATE64: of(declared.Date, func(dst []byte, n arrow.Date64) []byte {
		return jsonvalue.AppendTime(dst, time.UnixMilli(int64(n)), jsonvalue.Date)
	}),
	arrow.INTERVAL_MONTHS: of(declared.String, func(dst []byte, n arrow.MonthInterval) []byte { return rows.AppendInterval(dst, int64(n), 0, 0) }),
	arrow.INTERVAL_DAY_TIME: of(declared.String, func(dst []byte, n arrow.DayTimeInterval) []byte {
		return rows.AppendInterval(dst, 0, int64(n.Days), time.Duration(n.Milliseconds)*time.Millisecond)
	}),
	arrow.INTERVAL_MONTH_DAY_NANO: of(declared.String, func(dst []byte, n arrow.MonthDayNanoInterval) []byte {
		return rows.AppendInterval(dst, int64(n.Months), int64(n.Days), time.Duration(n.Nanoseconds))
	}),
}

func fieldOf(t arrow.DataType, extension string) (field, error) {
	switch t := t.(type) {
	case arrow.ExtensionType:
		return fieldOf(t.StorageType(), t.ExtensionName())
	case *arrow.DictionaryType:
		return fieldOf(t.ValueType, extension)
	case *arrow.RunEndEncodedType:
		return fieldOf(t.Encoded(), extension)
	case *arrow.FixedSizeBinaryType:
		if extension == "arrow.uuid" {
			return of(declared.String, jsonvalue.AppendUUID), nil
		}
		return ofBytes(declared.Binary, rows.AppendBytes), nil
	case arrow.BinaryDataType:
		if extension == "arrow.json" {
			return ofBytes(declared.Any, rows.AppendJSON), nil
		} else if t.IsUtf8() {
			return ofBytes(declared.String, rows.AppendBytes), nil
		}
		return ofBytes(declared.Binary, rows.AppendBytes), nil
	case *arrow.Time32Type:
		return ofTime[arrow.Time32](t.Unit), nil
	case *arrow.Time64Type:
		return ofTime[arrow.Time64](t.Unit), nil
	case *arrow.TimestampType:
		kind := declared.Timestamp
		if t.TimeZone == "" {
			kind = declared.LocalTimestamp
		}
		return of(kind, func(dst []byte, n arrow.Timestamp) []byte {
			return rows.AppendTimestamp(dst, n.ToTime(t.Unit), t.TimeZone != "")
		}), nil
	case arrow.DecimalType:
		return ofDecimal(t), nil
	case *arrow.StructType:
		return ofStruct(t)
	case *arrow.MapType:
		return ofCollection(declared.Map, "{}", t.KeyField(), t.ItemField())
	case arrow.ListLikeType:
		return ofCollection(declared.List, "[]", t.ElemField())
	}
	f, ok := simple[t.ID()]
	if !ok {
		return f, fmt.Errorf("values of the type %s cannot be read; cast the column to another one", t.Name())
	}
	return f, nil
}

func ofDecimal(t arrow.DecimalType) field {
	scale := int(t.GetScale())
	return field{Type: declared.Type{Kind: declared.Decimal, Precision: int(t.GetPrecision()), Scale: scale}, write: func(dst []byte, v value) []byte {
		switch t.ID() {
		case arrow.DECIMAL32:
			return rows.AppendDecimal(dst, int64(get[decimal.Decimal32](v)), scale)
		case arrow.DECIMAL64:
			return rows.AppendDecimal(dst, int64(get[decimal.Decimal64](v)), scale)
		case arrow.DECIMAL256:
			return jsonvalue.AppendDecimal(dst, get[decimal.Decimal256](v).BigInt(), scale)
		}
		n := get[decimal.Decimal128](v)
		if low := int64(n.LowBits()); n.HighBits() == low>>63 {
			return rows.AppendDecimal(dst, low, scale)
		}
		return jsonvalue.AppendDecimal(dst, n.BigInt(), scale)
	}}
}

func ofStruct(t *arrow.StructType) (field, error) {
	fields, all, err := fieldsOf(t.Fields())
	return field{Type: all, members: fields, write: func(dst []byte, v value) []byte {
		dst = append(dst, '{')
		for i := range fields {
			if i > 0 {
				dst = append(dst, ',')
			}
			member := resolve(v.array.(*array.Struct).Field(i), v.i, v.end)
			dst = fields[i].append(append(dst, fields[i].nameOf(member)...), member)
		}
		return append(dst, '}')
	}}, err
}

// ofCollection is a list of one part, or a map of two.
func ofCollection(kind declared.Kind, brackets string, parts ...arrow.Field) (field, error) {
	fields, _, err := fieldsOf(parts)
	var types []declared.Type
	for _, f := range fields {
		types = append(types, f.Type)
	}
	return field{Type: rows.Collection(kind, types...), write: func(dst []byte, v value) []byte {
		list := v.array.(array.ListLike)
		from, to := list.ValueOffsets(v.i)
		dst = append(dst, brackets[0])
		for i := int(from); i < int(to); i++ {
			if i > int(from) {
				dst = append(dst, ',')
			}
			elements := list.ListValues()
			if kind == declared.Map {
				pairs := elements.(*array.Struct)
				dst, elements = rows.AsName(fields[0].append(dst, resolve(pairs.Field(0), i, v.end)), len(dst)), pairs.Field(1)
			}
			dst = fields[len(fields)-1].append(dst, resolve(elements, i, v.end))
		}
		return append(dst, brackets[1])
	}}, err
}
