package rows

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// The values of typed files are written as package jsonvalue says. These functions do so without allocating.

// AppendBytes adds bytes as text, or as base64 if they are not UTF-8.
func AppendBytes(dst, b []byte) []byte {
	if dst, ok := jsonscan.AppendPlain(dst, b); ok {
		return dst
	}
	dst, _ = jsonvalue.AppendBytes(dst, b)
	return dst
}

// Reserve makes room in dst for AppendBytes of a long value. It reports false, and takes no memory, if dst would
// grow beyond end.
func Reserve(dst, b []byte, end int) ([]byte, bool) {
	if len(b) < chunkBytes || len(dst)+len(b) > end {
		return dst, len(b) < chunkBytes
	}
	size := base64.StdEncoding.EncodedLen(len(b))
	if utf8.Valid(b) {
		size = jsonscan.QuotedLen(b)
	}
	if len(dst)+size > end {
		return dst, false
	}
	return slices.Grow(dst, size+chunkBytes), true
}

// AppendJSON adds the value of a column of JSON without its spaces. What is no JSON becomes a string.
func AppendJSON(dst, b []byte) []byte {
	if jsontext.Value(b).IsValid(jsontext.AllowDuplicateNames(true)) {
		return jsonscan.AppendCompact(dst, b)
	}
	return AppendBytes(dst, b)
}

// AsName makes a string of the value with which dst ends, as the key of a map must be one.
func AsName(dst []byte, from int) []byte {
	if dst[from] != '"' {
		dst, _ = jsontext.AppendQuote(dst[:from], string(dst[from:]))
	}
	return append(dst, ':')
}

// AppendTimestamp adds a time in UTC, with or without its zone.
func AppendTimestamp(dst []byte, t time.Time, hasZone bool) []byte {
	if hasZone {
		return jsonvalue.AppendTime(dst, t, jsonvalue.Timestamp)
	}
	return jsonvalue.AppendTime(dst, t, jsonvalue.Local)
}

// AppendDate adds a day since 1970.
func AppendDate(dst []byte, day int64) []byte {
	return jsonvalue.AppendTime(dst, time.Unix(day*24*60*60, 0), jsonvalue.Date)
}

// AppendDecimal adds n with scale digits after its point.
func AppendDecimal(dst []byte, n int64, scale int) []byte {
	if scale < 0 || scale > 38 {
		return jsonvalue.AppendDecimal(dst, big.NewInt(n), scale)
	}
	from := len(dst)
	if dst = strconv.AppendInt(dst, n, 10); n < 0 {
		from++
	}
	for len(dst)-from <= scale {
		dst = slices.Insert(dst, from, '0')
	}
	if scale > 0 {
		dst = slices.Insert(dst, len(dst)-scale, '.')
	}
	return dst
}

// AppendInterval adds a duration of ISO 8601, as in "P14M3DT4.5S". Months and days have no fixed length, so they stay apart.
func AppendInterval(dst []byte, months, days int64, rest time.Duration) []byte {
	dst = AppendDecimal(fmt.Appendf(dst, `"P%dM%dDT`, months, days), int64(rest), 9)
	for dst[len(dst)-1] == '0' {
		dst = dst[:len(dst)-1]
	}
	if dst[len(dst)-1] == '.' {
		dst = dst[:len(dst)-1]
	}
	return append(dst, `S"`...)
}

// Uint64 is the type that holds integers of 64 bits without a sign.
var Uint64 = declared.Type{Kind: declared.Decimal, Precision: 20}

// Collection is the type of a list or a map. Bytes in it are declared as strings: they have no name that could
// say which of them are base64.
func Collection(kind declared.Kind, parts ...declared.Type) declared.Type {
	t := declared.Type{Kind: kind}
	for _, part := range parts {
		if part.Kind == declared.Binary {
			part.Kind = declared.String
		}
		t.Fields = append(t.Fields, declared.Field{Type: part})
	}
	return t
}
