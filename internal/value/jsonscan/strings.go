package jsonscan

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

const ones, tops = 0x0101010101010101, 0x8080808080808080

// others has the top bit of the first of eight bytes that is not plain. A byte that falls below zero gets that
// bit, and borrows only from later bytes. The first term swaps the quote with the blank, so that it follows the
// control characters.
func others(w uint64) uint64 {
	return (((w ^ ones*2) - ones*'!') | ((w ^ ones*'\\') - ones) | w) & tops
}

// plainWords is PlainEnd for eight bytes at once. It may stop early within the last seven.
func plainWords(text []byte, i int) int {
	for ; i <= len(text)-8; i += 8 {
		if w := others(binary.LittleEndian.Uint64(text[i : i+8])); w != 0 {
			return i + bits.TrailingZeros64(w)>>3
		}
	}
	return i
}

// PlainEnd returns the place of the first byte from i on that is a quote, a backslash, a control
// character or not ASCII, or the length of the text.
func PlainEnd(text []byte, i int) int {
	i = plainWords(text, i)
	for i < len(text) && text[i]-' ' < utf8.RuneSelf-' ' && text[i] != '"' && text[i] != '\\' {
		i++
	}
	return i
}

// IsPlain reports whether a text is ASCII that a string of JSON holds without escapes.
func IsPlain(text []byte) bool {
	if last := len(text) - 8; last >= 0 {
		return plainWords(text, 0) > last && plainWords(text, last) == len(text)
	}
	return PlainEnd(text, 0) == len(text)
}

// stringEnd returns the end of a string whose first quote is before i.
func stringEnd(text []byte, i int) int {
	for i != wrong {
		i = plainWords(text, i)
		switch c := at(text, i); {
		case c == '"':
			return i + 1
		case c == '\\':
			i = escapeEnd(text, i)
		case c < ' ':
			return wrong
		case c < utf8.RuneSelf:
			i++
		}
		for at(text, i) >= utf8.RuneSelf {
			_, n := utf8.DecodeRune(text[i:])
			if n < 2 {
				return wrong
			}
			i += n
		}
	}
	return wrong
}

func escapeEnd(text []byte, i int) int {
	switch at(text, i+1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return i + 2
	}
	switch r := AnyHex.Unit(text[i:]); {
	case r == wrong:
	case !utf16.IsSurrogate(r):
		return i + 6
	case utf16.DecodeRune(r, AnyHex.Unit(text[i+6:])) != utf8.RuneError:
		return i + 12
	}
	return wrong
}

// HexDigits has the value of each byte as a digit, or -1.
type HexDigits [256]int8

// The digits in lower case, in upper case, and in both.
var LowerHex, UpperHex, AnyHex = hexDigits("abcdef"), hexDigits("ABCDEF"), hexDigits("abcdef", "ABCDEF")

func hexDigits(letters ...string) *HexDigits {
	d := new(HexDigits)
	for b := range d {
		d[b] = -1
	}
	for _, some := range letters {
		for value, b := range "0123456789" + some {
			d[b] = int8(value)
		}
	}
	return d
}

// Unit reads \uXXXX with these digits. It returns -1 for any other text.
func (d *HexDigits) Unit(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return wrong
	}
	return max(wrong, rune(d[text[2]])<<12|rune(d[text[3]])<<8|rune(d[text[4]])<<4|rune(d[text[5]]))
}

// AppendPlain adds a text as a string if it IsPlain, and reports whether it is. It checks while it copies, in
// words of which the last overlaps the one before.
func AppendPlain(dst, text []byte) ([]byte, bool) {
	little, n := binary.LittleEndian, len(text)
	if n < 4 || cap(dst)-len(dst) < n+2 {
		if !IsPlain(text) {
			return dst, false
		}
		return append(append(append(dst, '"'), text...), '"'), true
	}
	to, last := dst[len(dst):len(dst)+n+2], uint64(0)
	if n < 8 {
		a, b := little.Uint32(text), little.Uint32(text[n-4:])
		little.PutUint32(to[1:], a)
		little.PutUint32(to[n-3:], b)
		last = uint64(a)<<32 | uint64(b)
	} else {
		for i := 0; i < n-8; i += 8 {
			w := little.Uint64(text[i : i+8])
			if little.PutUint64(to[i+1:i+9], w); others(w) != 0 {
				return dst, false
			}
		}
		last = little.Uint64(text[n-8:])
		little.PutUint64(to[n-7:], last)
	}
	if others(last) != 0 {
		return dst, false
	}
	to[0], to[n+1] = '"', '"'
	return dst[:len(dst)+n+2], true
}

// AppendQuote adds a text as a string, with the fewest escapes. It reports whether the text is UTF-8.
func AppendQuote(dst, text []byte) ([]byte, bool) {
	if dst, ok := AppendPlain(dst, text); ok {
		return dst, true
	}
	dst, err := jsontext.AppendQuote(dst, text)
	return dst, err == nil
}

// QuotedLen is how many bytes AppendQuote adds for a text that is UTF-8.
func QuotedLen(text []byte) int {
	n := len(text) + 2
	for i := PlainEnd(text, 0); i < len(text); i = PlainEnd(text, i+1) {
		switch c := text[i]; {
		case c == '"', c == '\\', c == '\b', c == '\f', c == '\n', c == '\r', c == '\t':
			n++
		case c < ' ':
			n += 5
		}
	}
	return n
}

// Unquote returns the text of a valid string. It lies in the string, or if that has escapes it is
// added to *room. A lone surrogate, which Lenient accepts, becomes U+FFFD.
func Unquote(room *[]byte, quoted []byte) []byte {
	text := quoted[1 : len(quoted)-1 : len(quoted)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	from := len(*room)
	*room, _ = jsontext.AppendUnquote(*room, quoted)
	return (*room)[from:len(*room):len(*room)]
}
