package columns

import (
	"bytes"
	"math"
	"math/bits"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

// Any number of so many digits fits a double, or an int64.
const (
	exactDigits = 15
	shortDigits = 18
)

var powersOfTen = [shortDigits + 1]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

func isInt53(n int64) bool { return -1<<53 <= n && n <= 1<<53 }

// shortNumber returns the digits of a JSON number, and how many of them are after the point. It refuses any
// other text, a long number, an exponent, and -0.
func shortNumber(text []byte) (n int64, fraction int, ok bool) {
	isNegative := len(text) > 0 && text[0] == '-'
	if isNegative {
		text = text[1:]
	}
	if len(text) == 0 || len(text) > shortDigits || text[0] == '0' && len(text) > 1 && text[1] != '.' {
		return 0, 0, false
	}
	for i, c := range text {
		switch {
		case c-'0' < 10:
			n = n*10 + int64(c-'0')
		case c == '.' && fraction == 0 && 0 < i && i < len(text)-1:
			fraction = len(text) - 1 - i
		default:
			return 0, 0, false
		}
	}
	if isNegative {
		return -n, fraction, n != 0
	}
	return n, fraction, true
}

// numberType returns the lowest type that has exactly the value of a JSON number.
func numberType(text []byte) Type {
	isWhole, hasExponent := true, false
	for _, c := range text {
		isWhole = isWhole && c != '.' && c != 'e' && c != 'E'
		hasExponent = hasExponent || c == 'e' || c == 'E'
	}
	switch {
	case len(text) <= exactDigits && isWhole:
		return Int53
	case len(text) <= exactDigits && !hasExponent:
		return Double
	case isWhole:
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
			if isInt53(n) {
				return Int53
			}
			return Long
		}
	}
	// A whole number with more digits than a double needs is rather an id than a double, even if a double has its value.
	if _, spelled := parseFloat(text, 64); spelled == shortest || spelled == faithful && !isWhole {
		return Double
	}
	return String
}

// spelling says how the digits of a number relate to the nearest float.
type spelling int

const (
	rounded  spelling = iota // the float loses digits of the number
	lengthy                  // as faithful, but with over 17 digits and no exponent, as decimals are written: 1234567890123456.25
	faithful                 // the float has these digits, if it is printed with as many: 19.989999999999998 for 19.99
	shortest                 // the fewest digits that tell the float from its neighbours
)

// parseFloat returns the float of so many bits that is nearest to a JSON number.
func parseFloat(text []byte, size int) (float64, spelling) {
	f, err := strconv.ParseFloat(string(text), size)
	if err != nil || math.IsInf(f, 0) {
		return 0, rounded
	}
	if bytes.Equal(strconv.AppendFloat(new(digitRoom)[:0], f, 'g', -1, size), text) { // as most programs print most numbers
		return f, shortest
	}
	digits, exponent := decimal(text, new(digitRoom))
	printsAs := func(precision int) bool {
		printed, e := decimal(strconv.AppendFloat(new(digitRoom)[:0], f, 'e', precision, size), new(digitRoom))
		return e == exponent && bytes.Equal(printed, digits)
	}
	const (
		printedDigits = 17  // tell any two doubles apart
		longestDouble = 767 // digits of its exact value
	)
	switch {
	case printsAs(-1):
		return f, shortest
	case len(digits) > longestDouble || !printsAs(len(digits)-1):
		return f, rounded
	case len(digits) > printedDigits && !bytes.ContainsAny(text, "eE"):
		return f, lengthy
	}
	return f, faithful
}

func isFloat(text []byte, size int) bool {
	_, ok := floatOf(text, size)
	return ok
}

// floatOf reads a number, and reports whether it is one that a program prints for a float of so many bits. Others
// have more digits than it keeps.
func floatOf(text []byte, size int) (float64, bool) {
	f, spelled := parseFloat(text, size)
	return f, spelled != rounded
}

// digitRoom is memory for the digits of a usual number, which stays on the stack.
type digitRoom [MaxDigits + 2]byte

// decimal returns a number as digits, without zeros at either end, and the exponent of the
// first digit.
func decimal(text []byte, room *digitRoom) (digits []byte, exponent int) {
	text = bytes.TrimPrefix(text, []byte("-"))
	if i := max(bytes.IndexByte(text, 'e'), bytes.IndexByte(text, 'E')); i >= 0 {
		e, _ := strconv.ParseInt(string(text[i+1:]), 10, 31) // or the nearest one, with which sums do not overflow
		text, exponent = text[:i], int(e)
	}
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	digits = append(append(room[:0], whole...), fraction...)
	exponent += len(whole)
	significant := bytes.TrimLeft(digits, "0")
	exponent -= len(digits) - len(significant)
	if significant = bytes.TrimRight(significant, "0"); len(significant) == 0 {
		exponent = 0
	}
	return significant, exponent
}

// unscaled returns a number times 10^scale, if that is a whole number with at most so many digits.
func unscaled(number []byte, scale, digits int) (n decimal128.Num, ok bool) {
	significant, exponent := decimal(number, new(digitRoom))
	zeros := exponent + scale - len(significant)
	if len(significant) == 0 {
		return n, true
	}
	if zeros < 0 || len(significant)+zeros > digits {
		return n, false
	}
	var high, low uint64 // package decimal128 would allocate
	for i := range len(significant) + zeros {
		var over, carry uint64
		if over, low = bits.Mul64(low, 10); i < len(significant) {
			low, carry = bits.Add64(low, uint64(significant[i]-'0'), 0)
		}
		high = high*10 + over + carry
	}
	if n = decimal128.New(int64(high), low); number[0] == '-' {
		n = n.Negate()
	}
	return n, true
}

func hasExactDigits(n int64) bool {
	return -powersOfTen[exactDigits] < n && n < powersOfTen[exactDigits]
}

// isWholeNumber reports whether a JSON number is written without a point and an exponent.
func isWholeNumber(text []byte) bool { return !bytes.ContainsAny(text, ".eE") }
