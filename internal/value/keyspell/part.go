package keyspell

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// part says how a column of the key is written.
type part struct {
	Name      string `json:"name,omitempty"`
	IsLiteral bool   `json:"literal,omitzero"` // numbers, true and false have no quotes
	IsMixed   bool   `json:"mixed,omitzero"`   // they have them if their input has: "12a" does not show how it writes 12
	Zeros     int    `json:"zeros,omitzero"`   // after the point of a whole number, or anyZeros
	Time      string `json:"time,omitempty"`   // of timestamps: the byte after the date, then the zone, as in "TZ"; or dateOnly
	Digits    int    `json:"digits,omitzero"`  // that a fraction of a second has at least
	IsUnsure  bool   `json:"unsure,omitzero"`  // other times of the first input may be written otherwise
	Case      string `json:"case,omitempty"`   // of booleans: how true is written
	Type      Type   `json:"type,omitempty"`   // see Spelling.WithTypes
}

const (
	anyZeros  = -1  // numbers stay as they are written: 1.5 does not show whether 2 is written as 2.0
	maxDigits = 100 // that are written out for an exponent, or after a point
)

func partOf(v value, format string) part {
	p := part{Name: string(v.name), IsLiteral: !v.isString}
	if jsonscan.IsNumber(v.text) {
		_, fraction, _ := bytes.Cut(v.text, []byte("."))
		if p.Zeros = len(fraction); !isZero(fraction) || hasExponent(v.text) || p.Zeros > maxDigits {
			p.Zeros = anyZeros
		}
	}
	p.Case, _ = caseOf(v.text)
	p.setTime(v.text, format == "parquet" || format == "arrow" || format == ofEvents)
	if s, _ := stampOf(v.text); format == ofEvents && string(s.zone) == "Z" && len(s.fraction) == 6 {
		p.Digits, p.IsUnsure = 6, false // Debezium pads a timestamp with a zone to the precision of its column
	}
	return p
}

// append adds the text of a value, and reports whether it is a string. Two strings of a typed input stay
// two keys, unless they are the same time: "1.0" is not "1".
func (p *part) append(dst []byte, v *value, isUntyped, isForeign bool) (_ []byte, isString bool) {
	if words, ok := booleans[p.Case]; ok && isForeign {
		if written, truth := caseOf(v.text); written != "" {
			return append(dst, words[truth]...), !p.IsLiteral
		}
	}
	if !isLiteral(v.text) {
		return p.appendTime(dst, v.text, isForeign), v.isString
	}
	if p.IsMixed {
		return append(dst, v.text...), v.isString
	}
	if v.isString && (!p.IsLiteral || hasExponent(v.text)) { // 1e5 in a cell is a code
		return append(dst, v.text...), true
	}
	spelled := p.appendLiteral(dst, v.text)
	if v.isString && !isUntyped && !bytes.Equal(spelled[len(dst):], v.text) {
		return append(dst, v.text...), true
	}
	return spelled, !p.IsLiteral
}

// readEvent converts the value of an event without a schema, which has times as numbers and decimals as base64. It reports
// false if the value cannot meet those of the part.
func (p *part) readEvent(v *value) bool {
	switch {
	case v.isString:
		isOfNumbers := p.IsLiteral && p.Case == "" || p.Zeros != 0
		return !isOfNumbers || !bytes.HasSuffix(v.text, []byte("="))
	case jsonscan.IsNumber(v.text):
		return p.Time == "" || p.readDays(v) || p.readEpoch(v)
	}
	return !bytes.HasPrefix(v.text, []byte(`{"scale":`))
}

// booleans are the words of JSON, of Python and of spreadsheets.
var booleans = map[string][2]string{"true": {"false", "true"}, "True": {"False", "True"}, "TRUE": {"FALSE", "TRUE"}}

// caseOf returns the place of a text in booleans, or "".
func caseOf(text []byte) (written string, truth int) {
	for written, words := range booleans {
		if i := slices.Index(words[:], string(text)); i >= 0 {
			return written, i
		}
	}
	return "", 0
}

func isLiteral(text []byte) bool { return jsonscan.IsNumber(text) || isBoolean(text) }
func isBoolean(text []byte) bool { return string(text) == "true" || string(text) == "false" }
func isZero(digits []byte) bool  { return len(bytes.TrimLeft(digits, "0")) == 0 }

func hasExponent(literal []byte) bool { return !isBoolean(literal) && bytes.ContainsAny(literal, "eE") }

// appendLiteral adds a whole number with the zeros of the part, and all else as it is.
func (p *part) appendLiteral(dst, text []byte) []byte {
	if p.Zeros < 0 || isBoolean(text) {
		return append(dst, text...)
	}
	mantissa, shift := text, 0
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		var err error
		mantissa = text[:i]
		if shift, err = strconv.Atoi(string(text[i+1:])); err != nil || shift < 0 || shift > maxDigits || bytes.TrimPrefix(text, []byte("-"))[0] == '0' {
			return append(dst, text...)
		}
	}
	whole, fraction, _ := bytes.Cut(mantissa, []byte("."))
	moved := min(shift, len(fraction))
	if !isZero(fraction[moved:]) {
		return append(dst, text...)
	}
	dst = appendZeros(append(append(dst, whole...), fraction[:moved]...), shift-moved)
	if p.Zeros > 0 {
		dst = appendZeros(append(dst, '.'), p.Zeros)
	}
	return dst
}

func appendZeros(dst []byte, n int) []byte {
	for range n {
		dst = append(dst, '0')
	}
	return dst
}
