package jsonscan

import (
	"bytes"
	"math"
	"unicode/utf16"
	"unicode/utf8"
)

// Lenient is a Scanner for the values of messages. Common producers write texts that are almost JSON, and a reader
// that refused them would lose all their fields:
//
//	{"score":NaN}         Python, also with Infinity and -Infinity
//	{"note":"cut \ud83d"} JavaScript, for a text that was cut inside a surrogate pair
//	U+FEFF {"id":1}       .NET, which begins with a byte order mark
//
// Valid JSON costs no more than with a Scanner. For any other text, Lenient scans a copy in which these tokens are
// replaced by valid ones of the same length. So Members are places in the original text, which keeps its bytes.
type Lenient struct {
	Scanner
	IsIrregular bool // the last value has a token that JSON forbids; see AppendStrict

	// OnlyNumbers accepts NaN and the infinities, and no half of a surrogate pair.
	OnlyNumbers bool
}

// Value is Scanner.Value for a text that may have irregular tokens.
func (l *Lenient) Value(text []byte) (int, error) {
	n, err := l.Scanner.Value(text)
	l.IsIrregular = false
	if err != ErrSyntax {
		return n, err
	}
	masked, count := appendReplaced(nil, text, appendMask, !l.OnlyNumbers)
	if count == 0 {
		return n, err
	}
	l.IsIrregular = true
	return l.Scanner.Value(masked)
}

// MaskNumbers returns the value with which text begins, with a valid token of the same length for each NaN and infinity.
// A strict parser then finds what else is wrong, at the same places.
func MaskNumbers(text []byte) []byte {
	if masked, count := appendReplaced(nil, text, appendMask, false); count > 0 {
		return masked
	}
	return text
}

// Split finds the Members of a message's value. It returns the object in which they lie, or false if the value is
// anything but one object. It accepts any number of members.
func (l *Lenient) Split(value []byte) (object []byte, ok bool) {
	object = TrimStart(value)
	if at(object, 0) != '{' {
		return nil, false
	}
	l.MaxMembers = math.MaxInt32
	n, err := l.Value(object)
	if err != nil || l.skip(object, n) < len(object) {
		return nil, false
	}
	return object[:n], true
}

const byteOrderMark = "\ufeff"

// TrimStart returns a text without the byte order mark and the white space at its beginning.
func TrimStart(text []byte) []byte {
	if at(text, 0) == byteOrderMark[0] {
		text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	}
	for IsSpace(at(text, 0)) {
		text = text[1:]
	}
	return text
}

// IsNonFinite reports whether a value that Lenient has accepted is NaN, Infinity or -Infinity.
func IsNonFinite(value []byte) bool {
	last := value[len(value)-1]
	return last == 'N' || last == 'y'
}

// AppendStrict adds a value that Lenient has accepted as valid JSON. NaN and the infinities become strings, and a lone
// surrogate becomes U+FFFD, as in Unquote.
func AppendStrict(dst, value []byte) []byte {
	all, count := appendReplaced(dst, value, func(dst, word []byte) []byte {
		return append(append(append(dst, '"'), word...), '"')
	}, true)
	if count == 0 {
		return append(dst, value...)
	}
	return all
}

// appendMask adds an empty list as long as word. Unlike a number or a string, a list is valid only where a value
// begins, so neither 1NaN nor {NaN:1} is accepted.
func appendMask(dst, word []byte) []byte {
	dst = append(dst, '[')
	for range len(word) - 2 {
		dst = append(dst, ' ')
	}
	return append(dst, ']')
}

// appendReplaced adds the value with which text begins, with its irregular tokens replaced, and counts these. If there
// are none, it adds nothing. It checks no syntax, and stops at the end of the value, so the elements of a long list
// can be read one by one.
func appendReplaced(dst, text []byte, appendWord func(dst, word []byte) []byte, withSurrogates bool) (_ []byte, count int) {
	i, copied, depth, inString := 0, 0, 0, false
	for IsSpace(at(text, i)) {
		i++
	}
	for i < len(text) {
		size := 1
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			var isLone bool
			if size, isLone = escapeSize(text[i:]); isLone && withSurrogates {
				dst = append(append(dst, text[copied:i]...), `\ufffd`...)
				copied, count = i+size, count+1
			}
		case inString:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		case c == 'N' || c == 'I' || c == '-':
			if n := nonFiniteSize(text[i:]); n > 0 {
				dst = appendWord(append(dst, text[copied:i]...), text[i:i+n])
				size, copied, count = n, i+n, count+1
			}
		}
		if i += size; depth <= 0 && !inString {
			break
		}
	}
	if count == 0 {
		return dst, 0
	}
	return append(dst, text[copied:min(i, len(text))]...), count
}

// escapeSize returns the length of the escape with which text begins, and reports whether it is a lone surrogate.
func escapeSize(text []byte) (size int, isLone bool) {
	switch r := AnyHex.Unit(text); {
	case r == wrong || !utf16.IsSurrogate(r):
		return 2, false
	case utf16.DecodeRune(r, AnyHex.Unit(text[6:])) != utf8.RuneError:
		return 12, false
	}
	return 6, true
}

// nonFiniteSize returns the length of the NaN or infinity with which text begins, or 0.
func nonFiniteSize(text []byte) int {
	for _, word := range [...]string{"NaN", "Infinity", "-Infinity"} {
		if wordEnd(text, 0, word) != wrong {
			return len(word)
		}
	}
	return 0
}
