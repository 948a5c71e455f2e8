// Package colname is the one rule for whether two names are the same column. Databases, their exports and their change events
// spell one name in different ways: ID and id, "Order ID", order_id and orderId.
//
// Two names are the same if they differ only in case and in separators: white space, "_", "-" and the characters ,;{}()= that no
// table allows in a name. A separator counts only where it tells things apart:
//
//	"_" or "-" at the beginning    _id is not id, which MongoDB has beside it
//	"-" at the end                 A- is not A
//	between two digits             x_1_0 is not x_10
//
// All users apply the rule in the same order: the very name comes first, and another spelling counts only if that is missing. So
// a row that has both a and A has two columns.
//
// A name in an option, such as key or drop, is looked up and merges nothing. It finds a column more freely; see Finds.
package colname

import (
	"unicode"
	"unicode/utf8"
)

type text interface{ ~string | ~[]byte }

// end follows the last character of a name.
const end rune = -1

// Same reports whether two names are the same column. An empty name is no column. It does not allocate.
func Same[A, B text](a A, b B) bool {
	x, i := next(a, 0)
	y, j := next(b, 0)
	if x == end { // it has only separators
		return len(a) > 0 && string(a) == string(b)
	}
	for x == y && x != end {
		x, i = next(a, i)
		y, j = next(b, j)
	}
	return x == y
}

// Finds reports whether a name that a user has given and that of a column match, in either order. They do if they are the Same, or
// also differ in a "-" at either end or in a separator between digits: drop=q12 must not let Q1_2 through. It does not allocate.
func Finds[A, B text](a A, b B) bool {
	if len(a) == 0 || len(b) == 0 || (a[0] == '_') != (b[0] == '_') {
		return false
	}
	x, i := nextLetter(a, 0)
	y, j := nextLetter(b, 0)
	if x == end { // it has only separators
		return string(a) == string(b)
	}
	for x == y && x != end {
		x, i = nextLetter(a, i)
		y, j = nextLetter(b, j)
	}
	return x == y
}

// nextLetter is next without any separator.
func nextLetter[T text](name T, from int) (rune, int) {
	for {
		r, i := next(name, from)
		if r != '_' && r != '-' {
			return r, i
		}
		from = i
	}
}

// Key returns a text that two names share exactly if they are the same column.
func Key[T text](name T) string { return string(AppendKey(nil, name)) }

// AppendKey appends the Key of a name to dst.
func AppendKey[T text](dst []byte, name T) []byte {
	r, i := next(name, 0)
	if r == end {
		return append(dst, name...)
	}
	for ; r != end; r, i = next(name, i) {
		dst = utf8.AppendRune(dst, r)
	}
	return dst
}

// next returns the next character that counts from an offset on, in lower case, and the offset to continue at.
func next[T text](name T, from int) (rune, int) {
	for i := from; i < len(name); {
		r, size := rune(name[i]), 1
		if r >= utf8.RuneSelf {
			r, size = utf8.DecodeRuneInString(string(name[i:min(i+utf8.UTFMax, len(name))]))
		}
		switch {
		case isSeparator(r):
			i += size
		case i > from && from == 0 && (name[0] == '_' || name[0] == '-'):
			return rune(name[0]), i
		case i > from && from > 0 && isDigit(rune(name[from-1])) && isDigit(r):
			return '_', i
		case r == 'ς': // the form of σ at the end of a word
			return 'σ', i + size
		default:
			return unicode.ToLower(r), i + size
		}
	}
	if 0 < from && from < len(name) && name[len(name)-1] == '-' {
		return '-', len(name)
	}
	return end, len(name)
}

func isSeparator(r rune) bool {
	switch r {
	case '_', '-', ',', ';', '{', '}', '(', ')', '=':
		return true
	}
	return unicode.IsSpace(r) || unicode.IsControl(r)
}

func isDigit(r rune) bool { return '0' <= r && r <= '9' }
