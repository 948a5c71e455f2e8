package shred

import (
	"math"
	"math/bits"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/value/shred/integers"
)

// number is digits / 10^decimals, as it was written.
type number struct {
	digits   int64
	decimals uint8
}

// maxDecimals leaves room for 19 more digits in a decimal of Arrow, so any two numbers can share a column.
const maxDecimals = 18

var powersOfTen = integers.PowersOfTen

// parseNumber reads the number with which a text begins, and returns its length. That is wrong for a number with an exponent,
// a negative zero, and digits that do not fit into an int64.
func parseNumber(text []byte) (n number, length int) {
	const maxDigits = 19 // cannot overflow a uint64
	first := 0
	if at(text, 0) == '-' {
		first = 1
	}
	var digits uint64
	i := first
	for ; i < len(text) && text[i]-'0' <= 9; i++ {
		digits = 10*digits + uint64(text[i]-'0')
	}
	count := i - first
	if count == 0 || count > 1 && text[first] == '0' {
		return n, wrong
	}
	if at(text, i) == '.' {
		point := i
		for i++; i < len(text) && text[i]-'0' <= 9; i++ {
			digits = 10*digits + uint64(text[i]-'0')
		}
		decimals := i - point - 1
		if decimals == 0 || decimals > maxDecimals {
			return n, wrong
		}
		n.decimals, count = uint8(decimals), count+decimals
	}
	if count > maxDigits || digits > math.MaxInt64 || at(text, i)|0x20 == 'e' || first == 1 && digits == 0 {
		return n, wrong
	}
	n.digits = int64(digits)
	if first == 1 {
		n.digits = -n.digits
	}
	return n, i
}

// hasForm reports whether appendNumber writes n as it was written. The form of a number is how many decimals it has at least;
// zeros at the end of any others are left out.
func (n number) hasForm(form uint8) bool {
	return n.decimals == form || n.decimals > form && n.digits%10 != 0
}

// form returns the lowest form of n.
func (n number) form() uint8 {
	if n.digits%10 == 0 {
		return n.decimals
	}
	return 0
}

// asWritten returns n without the zeros at its end that a form leaves out.
func (n number) asWritten(form uint8) number {
	for n.decimals > form && n.digits%10 == 0 {
		n.digits /= 10
		n.decimals--
	}
	return n
}

// int128 is a value of a decimal column, in two's complement.
type int128 struct{ lo, hi uint64 }

func widen(n int64) int128 { return int128{uint64(n), uint64(n >> 63)} }

// scaled returns n * 10^exponent.
func (n int128) scaled(exponent uint8) int128 {
	hi, lo := bits.Mul64(n.lo, powersOfTen[exponent])
	return int128{lo, hi + n.hi*powersOfTen[exponent]}
}

// appendNumber adds n / 10^scale. It reports false for a number that parseNumber cannot have read.
func appendNumber(dst []byte, n int128, scale, form uint8) ([]byte, bool) {
	if int64(n.hi) < 0 {
		dst = append(dst, '-')
		lo, borrow := bits.Sub64(0, n.lo, 0)
		n = int128{lo, -n.hi - borrow}
	}
	if n.hi >= powersOfTen[scale] || form > scale {
		return dst, false
	}
	if scale == 0 {
		return strconv.AppendUint(dst, n.lo, 10), true
	}
	whole, fraction := bits.Div64(n.hi, n.lo, powersOfTen[scale])
	dst = strconv.AppendUint(dst, whole, 10)
	point := len(dst)
	dst = strconv.AppendUint(dst, powersOfTen[scale]+fraction, 10) // the 1 in front keeps the zeros behind it
	dst[point] = '.'
	end := len(dst)
	for end > point+1+int(form) && dst[end-1] == '0' {
		end--
	}
	if end == point+1 {
		end = point
	}
	return dst[:end], true
}
