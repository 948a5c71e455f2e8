package values

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/go-mysql-org/go-mysql/mysql"
)

// The log has a JSON column in the binary form of MySQL. Each value is a type and its bytes. An object or an array has a count and a size,
// a table of keys if it is an object, and a table of values. The tables have offsets from the count on, and short values in place of these.
const (
	smallObject byte = iota
	largeObject
	smallArray
	largeArray
	literal
	int16Value
	uint16Value
	int32Value
	uint32Value
	int64Value
	uint64Value
	doubleValue
	stringValue
	opaqueValue = 15
)

// appendBinaryJSON adds a document as a text that appendDocument spells like the text of the server.
func appendBinaryJSON(dst, value []byte) ([]byte, error) {
	if len(value) == 0 { // what a column that must not be null gets for a null
		return append(dst, "null"...), nil
	}
	w := jsonWriter{text: dst}
	w.value(value[0], value[1:], 0)
	return w.text, w.err
}

type jsonWriter struct {
	text []byte
	err  error
}

// bytes returns a part of data. If there is none, it sets the error.
func (w *jsonWriter) bytes(data []byte, from, size int) []byte {
	if from < 0 || size < 0 || from+size > len(data) {
		w.err = ErrImage
		return nil
	}
	return data[from : from+size]
}

func (w *jsonWriter) number(data []byte, from, size int) int {
	return int(littleEndian(w.bytes(data, from, size)))
}

// sized returns the bytes behind a length of variable size.
func (w *jsonWriter) sized(data []byte) []byte {
	size, from := binary.Uvarint(data)
	return w.bytes(data, from, int(min(size, math.MaxInt32)))
}

func (w *jsonWriter) value(kind byte, data []byte, depth int) {
	const maxDepth = 200 // twice that of the server
	switch {
	case kind <= largeArray && depth < maxDepth:
		w.container(kind, data, depth)
	case kind == literal:
		w.text = append(w.text, []string{"null", "true", "false"}[w.number(data, 0, 1)%3]...)
	case kind >= int16Value && kind <= uint64Value:
		size, isUnsigned := 2<<((kind-int16Value)/2), (kind-int16Value)%2 == 1
		n, unused := littleEndian(w.bytes(data, 0, size)), 64-8*size
		if isUnsigned {
			w.text = strconv.AppendUint(w.text, n, 10)
		} else {
			w.text = strconv.AppendInt(w.text, int64(n<<unused)>>unused, 10)
		}
	case kind == doubleValue:
		w.text = strconv.AppendFloat(w.text, math.Float64frombits(littleEndian(w.bytes(data, 0, 8))), 'e', -1, 64)
	case kind == stringValue:
		w.quote(w.sized(data))
	case kind == opaqueValue && len(data) > 0:
		w.opaque(data[0], w.sized(data[1:]))
	default:
		w.err = ErrImage
	}
}

func (w *jsonWriter) quote(text []byte) {
	quoted, err := appendText(w.text, text)
	if err != nil {
		w.err = err
		return
	}
	w.text = quoted
}

func (w *jsonWriter) container(kind byte, data []byte, depth int) {
	offsetBytes, isObject := 2<<(kind%2), kind <= largeObject
	count := w.number(data, 0, offsetBytes)
	keys, keyBytes, brackets := 2*offsetBytes, 0, "[]"
	if isObject {
		keyBytes, brackets = offsetBytes+2, "{}"
	}
	w.text = append(w.text, brackets[0])
	for i := 0; i < count && w.err == nil; i++ {
		if i > 0 {
			w.text = append(w.text, ',')
		}
		if key := keys + i*keyBytes; isObject {
			w.quote(w.bytes(data, w.number(data, key, offsetBytes), w.number(data, key+offsetBytes, 2)))
			w.text = append(w.text, ':')
		}
		entry := keys + count*keyBytes + i*(1+offsetBytes)
		kind, from := byte(w.number(data, entry, 1)), entry+1
		isInline := kind >= literal && (kind <= uint16Value || (kind <= uint32Value && offsetBytes == 4))
		if !isInline {
			from = w.number(data, from, offsetBytes)
		}
		w.value(kind, w.bytes(data, from, len(data)-from), depth+1)
	}
	w.text = append(w.text, brackets[1])
}

// opaque adds a value of an SQL type.
func (w *jsonWriter) opaque(kind byte, data []byte) {
	const microBits, lineBytes = 24, 76
	var text []byte
	switch kind {
	case mysql.MYSQL_TYPE_NEWDECIMAL:
		digits, scale := w.number(data, 0, 1), w.number(data, 1, 1)
		if value := w.bytes(data, 2, decimalBytes(digits-scale)+decimalBytes(scale)); len(value) > 0 && scale <= digits {
			w.text = appendDecimal(w.text, value, digits, scale)
		}
		return
	case mysql.MYSQL_TYPE_DATE:
		text = appendPackedDate(nil, littleEndian(w.bytes(data, 0, 8))>>microBits)
	case mysql.MYSQL_TYPE_DATETIME, mysql.MYSQL_TYPE_TIMESTAMP:
		n := littleEndian(w.bytes(data, 0, 8))
		text = appendFraction(appendPackedDatetime(nil, n>>microBits), n&(1<<microBits-1), 6)
	case mysql.MYSQL_TYPE_TIME:
		n := int64(littleEndian(w.bytes(data, 0, 8)))
		if n < 0 {
			text, n = []byte("-"), -n
		}
		text = appendFraction(appendPackedClock(text, uint64(n>>microBits)), uint64(n&(1<<microBits-1)), 6)
	case mysql.MYSQL_TYPE_VAR_STRING:
		text = data
	default:
		text = fmt.Appendf(nil, "base64:type%d:", kind)
		separator := ""
		for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, data), lineBytes) {
			text = append(append(text, separator...), line...)
			separator = "\n"
		}
	}
	w.quote(text)
}
