package keyspell

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// The first key of a topic cannot show how all values of a type are written. An export may have 1.50 and 17 where the
// events have 1.5 and 17.0, "t" for true, or \x00ff for AP8=. And a cell 1.50 may just as well be a text.
//
// Change events with a schema tell the type. From then on, a key from any other input is first rewritten as an event
// would have it, and then gets the spelling of the topic, as the keys of events do.

// Type is the type of a key column in change events. Types that give a row the same key, such as int and bigint, are one
// Type. The zero value is unknown.
type Type string

// The types.
const (
	Integer     Type = "integer"
	Decimal     Type = "decimal" // each value has its own scale; a fixed one follows in parentheses
	Float       Type = "float"
	Double      Type = "double"
	Boolean     Type = "boolean"
	Text        Type = "text"
	Bytes       Type = "bytes"
	Time        Type = "time"
	Date        Type = "date"
	Timestamp   Type = "timestamp"
	TimestampTZ Type = "timestamptz"

	// decoded follows the types that Avro and Protobuf write otherwise than the JSON of Kafka Connect does.
	decoded Type = " decoded"
)

var types = map[declared.Kind]Type{
	declared.Boolean: Boolean, declared.Int: Integer, declared.Long: Integer, declared.Float: Float, declared.Double: Double,
	declared.String: Text, declared.Binary: Bytes, declared.Base64: Bytes, declared.Time: Time,
	declared.Date: Date, declared.LocalTimestamp: Timestamp, declared.Timestamp: TimestampTZ,
}

// Schema is what change events declare of their rows.
type Schema struct {
	Row       *declared.Type // nil if they declare nothing
	IsDecoded bool           // from Avro or Protobuf
}

// TypeOf returns the type of a column.
func (s Schema) TypeOf(column string) Type {
	if s.Row == nil {
		return ""
	}
	i := slices.IndexFunc(s.Row.Fields, func(f declared.Field) bool { return f.Name == column })
	if i < 0 {
		i = slices.IndexFunc(s.Row.Fields, func(f declared.Field) bool { return colname.Finds(f.Name, column) })
	}
	if i < 0 {
		return ""
	}
	switch t := s.Row.Fields[i].Type; {
	case t.Kind == declared.Decimal && t.Precision == 0:
		return Decimal
	case t.Kind == declared.Decimal && t.Scale == 0:
		return Integer
	case t.Kind == declared.Decimal:
		return Type(fmt.Sprintf("%s(%d)", Decimal, t.Scale))
	case s.IsDecoded && slices.Contains([]Type{Float, Double, Bytes}, types[t.Kind]):
		return types[t.Kind] + decoded
	default:
		return types[t.Kind]
	}
}

// Is reports whether t is a type, however it is encoded.
func (t Type) Is(other Type) bool { return t == other || t == other+decoded }

// IsExact reports whether t is an integer or a decimal.
func (t Type) IsExact() bool { return t == Integer || strings.HasPrefix(string(t), string(Decimal)) }

// IsNumber reports whether events have the values as JSON numbers.
func (t Type) IsNumber() bool { return t.IsExact() || t.Is(Float) || t.Is(Double) }

// IsTime reports whether t is a date or a timestamp.
func (t Type) IsTime() bool { return t == Date || t == Timestamp || t == TimestampTZ }

// WithTypes returns the spelling with the type of each column. A nil typeOf removes the types. A topic stores its spelling
// without them, because earlier releases would refuse it.
func (s Spelling) WithTypes(typeOf func(column string) Type) Spelling {
	s.Parts = slices.Clone(s.Parts)
	for i := range s.Parts {
		p := &s.Parts[i]
		p.Type = ""
		if typeOf != nil && typeOf(p.Name) != Text {
			p.Type = typeOf(p.Name)
		}
	}
	return s
}

// AsEvent returns the key that a change event would have for a stored key, in a spelling with types. It is valid until the
// next call. isOfFile says that the key certainly comes from a file in the format of the first key. It returns false
// if a value is not of its type.
func (w *Speller) AsEvent(key []byte, isOfFile bool) ([]byte, bool) {
	k := Key{Bytes: key, IsUntyped: true}
	if w.Shape != bare {
		k = w.Stored(key)
	}
	k.Format = ofUser
	if isOfFile {
		k.Format = w.Format
	}
	w.isOfOtherType = false
	spelled, fits := w.spell(k)
	return spelled, fits && !w.isOfOtherType
}

// rewrite makes a value of some format what an event has for it. If it is not of the type, it stays, and the result is false.
func (t Type) rewrite(v *value, format string, isWholeKey bool) bool {
	var text []byte
	switch {
	case t.IsTime():
		_, ok := stampOf(v.text) // part.appendTime knows the rest
		return ok
	case t.IsExact():
		text = t.exact(v.text)
	case t.IsNumber():
		text = t.floating(v.text)
	case t == Boolean:
		text = truthOf(v.text)
	case t == Time:
		text = clockOf(v.text)
	case t.Is(Bytes):
		text = t.encoded(v, isWholeKey && (format == "parquet" || format == "arrow"))
	}
	if text != nil {
		v.text, v.isString = text, t == Time || t.Is(Bytes)
	}
	return text != nil
}

// exact returns a number with the scale of t, or nil if that would round it.
func (t Type) exact(text []byte) []byte {
	if t == Integer && len(text) > 0 && text[0] != '0' && len(bytes.Trim(text, "0123456789")) == 0 {
		return text
	}
	_, exponent, _ := bytes.Cut(bytes.ToLower(text), []byte("e"))
	if len(text) > maxDigits || len(exponent) > len("+99") || len(bytes.Trim(text, "0123456789+-.eE")) > 0 {
		return nil
	}
	n, ok := new(big.Rat).SetString(string(text))
	if !ok {
		return nil
	}
	scale, _ := n.FloatPrec() // Debezium sends no zeros at the end if the column has no scale
	if t != Decimal {
		fixed, _ := strconv.Atoi(strings.Trim(strings.TrimPrefix(string(t), string(Decimal)), "()")) // 0 for Integer
		if fixed < scale {
			return nil
		}
		scale = fixed
	}
	return []byte(n.FloatString(scale))
}

// floating returns a number as the events write it, or nil. Kafka Connect's JSON has that of Java: 17.0 and 1.0E21.
func (t Type) floating(text []byte) []byte {
	bits := 64
	if t.Is(Float) {
		bits = 32
	}
	f, err := strconv.ParseFloat(string(text), bits)
	switch size := math.Abs(f); {
	case err != nil || math.IsInf(f, 0) || math.IsNaN(f):
		return nil
	case t != Float && t != Double:
		return jsonvalue.AppendFloat(nil, f, bits)
	case size == 0 || 1e-3 <= size && size < 1e7:
		return []byte(withPoint(strconv.FormatFloat(f, 'f', -1, bits)))
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, bits), "e")
	power, _ := strconv.Atoi(exponent)
	return fmt.Appendf(nil, "%sE%d", withPoint(digits), power)
}

func withPoint(digits string) string {
	if strings.Contains(digits, ".") {
		return digits
	}
	return digits + ".0"
}

// truthOf returns true or false for the booleans of databases, or nil.
func truthOf(text []byte) []byte {
	switch strings.ToLower(string(text)) {
	case "true", "t", "1", "yes", "y":
		return []byte("true")
	case "false", "f", "0", "no", "n":
		return []byte("false")
	}
	return nil
}

// clockOf returns a time of day without zeros at the end of its fraction, or nil.
func clockOf(text []byte) []byte {
	if !fits(text, "00:00:00") {
		return nil
	}
	if bytes.Contains(text, []byte(".")) {
		return bytes.TrimSuffix(bytes.TrimRight(text, "0"), []byte("."))
	}
	return text
}

// encoded returns bytes as the events write them. Kafka Connect's JSON has base64. Decoded keys have that only if the bytes
// are not UTF-8. isRaw says that the input has the bytes themselves, if its column has that type.
func (t Type) encoded(v *value, isRaw bool) []byte {
	const minPlainHex = 16 // digits that base64 does not have by chance
	raw := v.text
	digits, hasPrefix := bytes.CutPrefix(raw, []byte(`\x`))
	if !hasPrefix {
		digits, hasPrefix = bytes.CutPrefix(raw, []byte("0x"))
		hasPrefix = hasPrefix && len(raw)%4 != 0 || hasPrefix && len(digits) > 4 // "0xab" is also base64
	}
	fromHex, err := hex.AppendDecode([]byte{}, digits)
	_, errOfBase64 := base64.StdEncoding.Strict().AppendDecode(nil, raw)
	switch isHex := err == nil && !isRaw; {
	case isHex && (hasPrefix || t == Bytes && len(digits) >= minPlainHex):
		raw = fromHex
	case t == Bytes && errOfBase64 == nil && (!isRaw || bytes.HasSuffix(raw, []byte("="))):
		return raw
	}
	if t != Bytes && utf8.Valid(raw) {
		return raw
	}
	v.hasSuffix = t != Bytes
	return base64.StdEncoding.AppendEncode([]byte{}, raw)
}
