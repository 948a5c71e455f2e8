package shred

import (
	"bytes"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// The form of a string says which characters its writer escapes, and how. With form 0 it has no escapes, and is copied.
const (
	escapesRequired = 1 << iota // quotes, backslashes and control characters; all other forms have this bit too
	escapesSlash                // as PHP does
	escapesHTML                 // <, >, &, U+2028 and U+2029, as Go does
	escapesUnicode              // all that is not ASCII, as Python does
	upperCaseHex                // \u00E9
	longControls                // \u0008 and \u000c for \b and \f
	textForms
)

// classes has for each byte the bits of a form under which it needs a look.
var classes = func() (c [256]uint8) {
	for b := range c {
		switch {
		case b < ' ', b == '"', b == '\\':
			c[b] = escapesRequired
		case b == '/':
			c[b] = escapesSlash
		case b == '<', b == '>', b == '&':
			c[b] = escapesHTML
		case b >= utf8.RuneSelf:
			c[b] = escapesRequired
		}
	}
	return c
}()

// runEnd returns the place of the first byte from i on that a form may escape, or the length of the text.
func runEnd(text []byte, i int, form uint8) int {
	if form&(escapesSlash|escapesHTML) == 0 {
		return jsonscan.PlainEnd(text, i)
	}
	for i < len(text) && classes[text[i]]&form == 0 {
		i++
	}
	return i
}

// readText returns the content and the length of the string with which a text begins. The length is wrong unless appendText
// makes the same bytes of the content. That lies in the text or in room.
func readText(room *[]byte, text []byte, form uint8) (content []byte, length int) {
	if at(text, 0) != '"' {
		return nil, wrong
	}
	i := runEnd(text, 1, form)
	if at(text, i) == '"' {
		return text[1:i], i + 1
	}
	// The content is never longer than the string. Most runs between escapes are short, so bytes are copied one by one.
	*room = slices.Grow((*room)[:0], len(text))
	content = (*room)[:len(text)]
	n := copy(content, text[1:i])
	for special := form | escapesRequired; i < len(text); {
		c := text[i]
		if classes[c]&special == 0 {
			content[n] = c
			n++
			i++
			continue
		}
		r, width := rune(0), wrong
		switch {
		case c == '"':
			return content[:n], i + 1
		case c == '\\':
			if short := shortEscaped[at(text, i+1)]; classes[short]&form != 0 && short != 0 && form&longControls == 0 {
				content[n] = short
				n++
				i += 2
				continue
			}
			r, width = readEscape(text[i:], form)
		case c >= utf8.RuneSelf:
			r, width = utf8.DecodeRune(text[i:])
			if width < 2 || isEscaped(r, form) {
				width = wrong
			}
		}
		if width == wrong {
			break
		}
		n += utf8.EncodeRune(content[n:], r)
		i += width
	}
	return nil, wrong
}

// readEscape returns the character and the length of the escape with which a text begins. The length is wrong unless a form
// writes the character in just this way.
func readEscape(text []byte, form uint8) (r rune, length int) {
	if c := shortEscaped[at(text, 1)]; c != 0 {
		if classes[c]&form == 0 || !isShort(rune(c), form) {
			return 0, wrong
		}
		return rune(c), 2
	}
	const unitBytes = len(`\u0000`)
	digits := jsonscan.LowerHex
	if form&upperCaseHex != 0 {
		digits = jsonscan.UpperHex
	}
	r, length = digits.Unit(text), unitBytes
	if utf16.IsSurrogate(r) {
		r, length = utf16.DecodeRune(r, digits.Unit(text[unitBytes:])), 2*unitBytes
		if r == utf8.RuneError {
			return 0, wrong
		}
	}
	if r < 0 || !isEscaped(r, form) || isShort(r, form) {
		return 0, wrong
	}
	return r, length
}

// appendText adds the content of a string, with its quotes.
func appendText(dst, content []byte, form uint8) []byte {
	dst = append(dst, '"')
	copied := 0
	for i := 0; form != 0; {
		if i = runEnd(content, i, form); i == len(content) {
			break
		}
		r, n := utf8.DecodeRune(content[i:])
		if isEscaped(r, form) {
			dst = appendEscape(append(dst, content[copied:i]...), r, form)
			copied = i + n
		}
		i += n
	}
	return append(append(dst, content[copied:]...), '"')
}

func isEscaped(r rune, form uint8) bool {
	if r < utf8.RuneSelf {
		return classes[r]&form != 0
	}
	return form&escapesUnicode != 0 || form&escapesHTML != 0 && (r == '\u2028' || r == '\u2029')
}

// The characters that have an escape of two bytes, and the second bytes.
var (
	shortEscapes = [utf8.RuneSelf]byte{'"': '"', '\\': '\\', '/': '/', '\b': 'b', '\f': 'f', '\n': 'n', '\r': 'r', '\t': 't'}
	shortEscaped = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}
)

// isShort reports whether a form writes a character that it escapes with two bytes.
func isShort(r rune, form uint8) bool {
	return r < utf8.RuneSelf && shortEscapes[r] != 0 && (form&longControls == 0 || r != '\b' && r != '\f')
}

func appendEscape(dst []byte, r rune, form uint8) []byte {
	if isShort(r, form) {
		return append(dst, '\\', shortEscapes[r])
	}
	if r > 0xFFFF {
		high, low := utf16.EncodeRune(r)
		return appendUnit(appendUnit(dst, high, form), low, form)
	}
	return appendUnit(dst, r, form)
}

func appendUnit(dst []byte, r rune, form uint8) []byte {
	digits := "0123456789abcdef"
	if form&upperCaseHex != 0 {
		digits = "0123456789ABCDEF"
	}
	return append(dst, '\\', 'u', digits[r>>12&15], digits[r>>8&15], digits[r>>4&15], digits[r&15])
}

// escapesOf returns the lowest form that explains the escapes of the string with which a text begins.
func escapesOf(text []byte) (form uint8) {
	for i := 1; i < len(text) && text[i] != '"'; i++ {
		if text[i] != '\\' {
			continue
		}
		form |= escapesRequired
		switch r := jsonscan.AnyHex.Unit(text[i:]); {
		case at(text, i+1) == '/':
			form |= escapesSlash
		case r < 0:
		case r == '\b', r == '\f':
			form |= longControls
		case r == '<', r == '>', r == '&', r == '\u2028', r == '\u2029':
			form |= escapesHTML
		case r >= utf8.RuneSelf:
			form |= escapesUnicode
		}
		if at(text, i+1) == 'u' && bytes.ContainsAny(text[i+2:min(i+6, len(text))], "ABCDEF") {
			form |= upperCaseHex
		}
		i++
	}
	return form
}
