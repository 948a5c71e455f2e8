// Package pgtype turns the text of a value of Postgres into JSON, and tells its declared type. Changes arrive as text,
// and a value of a snapshot is defined by its text too, so both get identical values. The text must be that of a session with Settings.
package pgtype

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Settings returns those of a session that decide the text of values. They override the settings of the database and the role.
func Settings() map[string]string {
	return map[string]string{
		"client_encoding": "UTF8", "datestyle": "ISO, YMD", "intervalstyle": "postgres", "timezone": "UTC", "extra_float_digits": "3",
		"bytea_output": "hex", "search_path": "pg_catalog", "quote_all_identifiers": "off",
	}
}

// Money is the OID of that type. Its text follows the lc_monetary of the database, which also decides its scale.
const Money = 790

// Definition is what the catalog says of a domain, an array or money. It is zero for other types.
type Definition struct {
	Base       uint32 // OID of the type below a domain
	Modifier   int32  // that the domain gives it
	Dimensions int    // likewise

	Element   uint32 // OID of the elements of an array
	Delimiter byte   // between them

	Scale int // of money

	// Labels has the labels of all enums in the type, in the encoding of the database. With each is the transaction that has added or
	// renamed it, or 0 if that was long ago.
	Labels map[string]pgoutput.Xid
	IsEnum bool
}

// Definitions has types by their OIDs.
type Definitions map[uint32]Definition

// kinds has the built-in types that are more than text, by their OIDs.
var kinds = map[uint32]declared.Kind{
	16: declared.Boolean, 17: declared.Base64, 20: declared.Long, 21: declared.Int, 23: declared.Int, 26: declared.Long,
	700: declared.Float, 701: declared.Double, 1700: declared.Decimal,
	1082: declared.Date, 1083: declared.Time, 1114: declared.LocalTimestamp, 1184: declared.Timestamp,
}

// Type is the type of a column, with its domains resolved.
type Type struct {
	Declared  declared.Type
	IsBuiltIn bool // and no array

	element   *Type // of an array, whatever its dimensions are
	delimiter byte
	isMoney   bool
	binary    binaryForm

	labels map[string]pgoutput.Xid // see Definition
	isEnum bool
}

// Of returns the type with an OID and a modifier. dimensions are those that an array was declared with, or 0.
func (d Definitions) Of(oid uint32, modifier int32, dimensions int) Type {
	definition := d[oid]
	switch {
	case definition.Base != 0:
		return d.Of(definition.Base, definition.Modifier, definition.Dimensions)
	case definition.Element != 0:
		element := d.Of(definition.Element, modifier, 0)
		list := element.Declared
		for range max(dimensions, 1) {
			list = declared.Type{Kind: declared.List, Fields: []declared.Field{{Type: list}}}
		}
		return Type{Declared: list, element: &element, delimiter: definition.Delimiter, labels: definition.Labels}
	}
	if _, hasScale := d[Money]; oid == Money && hasScale {
		const digits = 19 // it is an integer of 64 bits
		return Type{Declared: declared.Type{Kind: declared.Decimal, Precision: digits, Scale: definition.Scale}, IsBuiltIn: true, isMoney: true}
	}
	kind, isKnown := kinds[oid]
	switch {
	case !isKnown:
		kind = declared.String
	case kind == declared.Decimal && modifier >= 4:
		return Type{Declared: decimal(modifier - 4), IsBuiltIn: true, binary: binaryForms[oid]}
	}
	const firstUserOID = 10000
	return Type{Declared: declared.Type{Kind: kind}, IsBuiltIn: oid < firstUserOID, binary: binaryForms[oid], labels: definition.Labels, isEnum: definition.IsEnum}
}

// Base returns a type without its domains.
func (d Definitions) Base(oid uint32) uint32 {
	for d[oid].Base != 0 {
		oid = d[oid].Base
	}
	return oid
}

// Family returns the same OID for types that store a value alike and spell it alike, whatever their modifiers are.
func (d Definitions) Family(oid uint32) uint32 {
	const text, varchar = 25, 1043
	if oid = d.Base(oid); oid == varchar {
		return text
	}
	return oid
}

// Spelling returns the same text for types that spell every value alike which they both can hold.
func (d Definitions) Spelling(oid uint32, modifier int32) string {
	if definition := d[oid]; definition.Base != 0 {
		return d.Spelling(definition.Base, definition.Modifier)
	}
	const text = 25
	switch t := d.Of(oid, modifier, 0); {
	case t.Declared.Kind == declared.Int, t.Declared.Kind == declared.Long:
		return "integer"
	case d.Family(oid) == text:
		return "text"
	case t.Declared.Kind == declared.Decimal && t.Declared.Precision > 0:
		return "decimal " + strconv.Itoa(t.Declared.Scale)
	}
	return fmt.Sprint(oid, modifier)
}

// decimal returns the type of numeric(p,s). Postgres 15 and later allow a scale below 0 or above the precision.
func decimal(packed int32) declared.Type {
	precision := int(packed >> 16)
	scale := int(packed&0x7ff^0x400) - 0x400 // 11 bits with a sign
	if scale < 0 {
		return declared.Type{Kind: declared.Decimal, Precision: precision - scale}
	}
	return declared.Type{Kind: declared.Decimal, Precision: max(precision, scale), Scale: scale}
}

// AppendJSON adds a value, or null if text is nil. What its declared type cannot hold is added as the string that Postgres has
// written: NaN, infinity, and dates before the year 1 or after 9999.
func (t *Type) AppendJSON(dst, text []byte) []byte {
	if text == nil {
		return append(dst, "null"...)
	}
	switch t.Declared.Kind {
	case declared.Int, declared.Long:
		return append(dst, text...)
	case declared.Boolean:
		if string(text) == "t" {
			return append(dst, "true"...)
		}
		return append(dst, "false"...)
	case declared.Float:
		return appendFloat(dst, text, 32)
	case declared.Double:
		return appendFloat(dst, text, 64)
	case declared.Decimal:
		if t.isMoney {
			return appendMoney(dst, text, t.Declared.Scale)
		}
		if endsWithDigit(text) {
			return append(dst, text...)
		}
	case declared.LocalTimestamp:
		if isPlainTime(text) {
			return append(appendTime(dst, text), '"')
		}
	case declared.Timestamp:
		if local, isUTC := bytes.CutSuffix(text, []byte("+00")); isUTC && isPlainTime(local) {
			return append(appendTime(dst, local), 'Z', '"')
		}
	case declared.Base64:
		if digits, isHex := bytes.CutPrefix(text, []byte(`\x`)); isHex {
			return appendBytes(dst, digits)
		}
	case declared.List:
		if list, ok := t.appendArray(dst, text); ok {
			return list
		}
	}
	dst, _ = jsonscan.AppendQuote(dst, text) // the server or a server.Decoder has checked that it is UTF-8
	return dst
}

// appendMoney adds an amount in the format of any locale, such as -$1,234.50, (1.234,50 €) or ￥1,980. Postgres always writes
// all digits of the fraction, and at least one before it.
func appendMoney(dst, text []byte, scale int) []byte {
	if bytes.ContainsAny(text, "-(−") {
		dst = append(dst, '-')
	}
	from := len(dst)
	for _, c := range text {
		if c-'0' <= 9 {
			dst = append(dst, c)
		}
	}
	if scale == 0 || len(dst)-from <= scale {
		return dst
	}
	return slices.Insert(dst, len(dst)-scale, '.')
}

// appendFloat spells a number as the other sources do. Postgres also writes the fewest digits, but uses exponents sooner.
func appendFloat(dst, text []byte, bits int) []byte {
	if endsWithDigit(text) && bytes.IndexByte(text, 'e') < 0 {
		return append(dst, text...)
	}
	f, _ := strconv.ParseFloat(string(text), bits) // it reads NaN and Infinity, too
	return jsonvalue.AppendFloat(dst, f, bits)
}

func endsWithDigit(text []byte) bool { return len(text) > 0 && text[len(text)-1]-'0' <= 9 }

const dateLength = len("2026-01-02")

// isPlainTime reports whether a timestamp without a zone lies in the years 1 to 9999.
func isPlainTime(text []byte) bool {
	return len(text) > dateLength && text[dateLength] == ' ' && endsWithDigit(text)
}

// appendTime leaves the string open for a zone.
func appendTime(dst, text []byte) []byte {
	dst = append(dst, '"')
	dst = append(dst, text[:dateLength]...)
	dst = append(dst, 'T')
	return append(dst, text[dateLength+1:]...)
}

func appendBytes(dst, digits []byte) []byte {
	var room [768]byte // a multiple of 3, so that only the last piece is padded
	dst = append(dst, '"')
	for len(digits) > 0 {
		piece := digits[:min(len(digits), 2*len(room))]
		size, _ := hex.Decode(room[:], piece)
		dst = base64.StdEncoding.AppendEncode(dst, room[:size])
		digits = digits[len(piece):]
	}
	return append(dst, '"')
}
