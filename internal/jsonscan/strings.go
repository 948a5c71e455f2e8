package jsonscan

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json/jsontext"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

const ones, tops = 0x0101010101010101, 0x8080808080808080

// plainWords is plainEnd for eight bytes at once. It may stop early within the last seven.
func plainWords(text []byte, i int) int {
	for ; i <= len(text)-8; i += 8 {
		// A byte that falls below zero gets its top bit. It borrows only from later bytes. The first
		// term swaps the quote with the blank, so that it follows the control characters.
		w := binary.LittleEndian.Uint64(text[i : i+8])
		if w = (((w ^ ones*2) - ones*'!') | ((w ^ ones*'\\') - ones) | w) & tops; w != 0 {
			return i + bits.TrailingZeros64(w)>>3
		}
	}
	return i
}

// plainEnd returns the place of the first byte from i on that is a quote, a backslash, a control
// character or not ASCII, or the length of the text.
func plainEnd(text []byte, i int) int {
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
	return plainEnd(text, 0) == len(text)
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
	switch r := escaped(text[i:]); {
	case r == wrong:
	case !utf16.IsSurrogate(r):
		return i + 6
	case utf16.DecodeRune(r, escaped(text[i+6:])) != utf8.RuneError:
		return i + 12
	}
	return wrong
}

// escaped reads \uXXXX.
func escaped(text []byte) rune {
	var b [2]byte
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return wrong
	}
	if _, err := hex.Decode(b[:], text[2:6]); err != nil {
		return wrong
	}
	return rune(binary.BigEndian.Uint16(b[:]))
}

// AppendQuote adds a text as a string, with the fewest escapes. It reports whether the text is UTF-8.
func AppendQuote(dst, text []byte) ([]byte, bool) {
	if IsPlain(text) {
		return append(append(append(dst, '"'), text...), '"'), true
	}
	dst, err := jsontext.AppendQuote(dst, text)
	return dst, err == nil
}

// QuotedLen is how many bytes AppendQuote adds for a text that is UTF-8.
func QuotedLen(text []byte) int {
	n := len(text) + 2
	for i := plainEnd(text, 0); i < len(text); i = plainEnd(text, i+1) {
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
// added to *room.
func Unquote(room *[]byte, quoted []byte) []byte {
	text := quoted[1 : len(quoted)-1 : len(quoted)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	from := len(*room)
	*room, _ = jsontext.AppendUnquote(*room, quoted)
	return (*room)[from:len(*room):len(*room)]
}
