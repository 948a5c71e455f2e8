package jsonscan

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"
)

// Change events have half a dozen numbers of 13 to 19 digits. These functions take eight digits at a time.

const (
	zeroDigits  = 0x3030303030303030
	eightDigits = 100_000_000
	mostDigits  = 19 // cannot overflow a uint64
)

// Natural reads a text of digits as a number from 0 to math.MaxInt64. An empty text is 0.
func Natural(text []byte) (_ int64, ok bool) {
	if len(text) > mostDigits {
		return 0, false
	}
	var n uint64
	for ; len(text) >= 8; text = text[8:] {
		w := binary.LittleEndian.Uint64(text) - zeroDigits
		if (w|(w+0x7676767676767676))&0x8080808080808080 != 0 {
			return 0, false
		}
		w = (w*10 + w>>8) & 0x00ff00ff00ff00ff
		w = (w*100 + w>>16) & 0x0000ffff0000ffff
		n = n*eightDigits + uint64(uint32(w*10_000+w>>32))
	}
	for _, digit := range text {
		if digit-'0' > 9 {
			return 0, false
		}
		n = 10*n + uint64(digit-'0')
	}
	return int64(n), n <= math.MaxInt64
}

// AppendInt is strconv.AppendInt in base 10. It may overwrite the capacity of dst behind the result.
func AppendInt(dst []byte, number int64) []byte {
	if number < 100 {
		return strconv.AppendInt(dst, number, 10)
	}
	n := uint64(number)
	dst = slices.Grow(dst, 3*8)
	switch {
	case n < eightDigits:
		return appendLeading(dst, n)
	case n < eightDigits*eightDigits:
		dst = appendLeading(dst, n/eightDigits)
	default:
		dst = appendLeading(dst, n/(eightDigits*eightDigits))
		dst = binary.LittleEndian.AppendUint64(dst, digitsOf(n/eightDigits%eightDigits)|zeroDigits)
	}
	return binary.LittleEndian.AppendUint64(dst, digitsOf(n%eightDigits)|zeroDigits)
}

// appendLeading adds a number of one to eight digits that is not 0.
func appendLeading(dst []byte, n uint64) []byte {
	digits := digitsOf(n)
	zeros := bits.TrailingZeros64(digits) / 8
	dst = binary.LittleEndian.AppendUint64(dst, (digits|zeroDigits)>>(8*zeros))
	return dst[:len(dst)-zeros]
}

// digitsOf returns the eight digits of a number, with the first in the lowest byte.
func digitsOf(n uint64) uint64 {
	w := n/10_000 | n%10_000<<32
	hundreds := w * 10486 >> 20 & 0x0000007f0000007f
	w = (w-100*hundreds)<<16 | hundreds
	tens := w * 103 >> 10 & 0x000f000f000f000f
	return (w-10*tens)<<8 | tens
}

// BeforeLastNumber returns `{"id":` for `{"id":17}`. It returns nil unless a text ends with a colon, a natural number of up to 19 digits, and a brace. If two
// texts have the same result, both are valid JSON or neither, and they differ only in the value of their last member.
func BeforeLastNumber(text []byte) []byte {
	end := len(text) - 1
	if end < 0 || text[end] != '}' {
		return nil
	}
	from := end
	for from > 0 && text[from-1]-'0' <= 9 {
		from--
	}
	hasLeadingZero := end-from > 1 && text[from] == '0'
	if from == end || end-from > mostDigits || from == 0 || text[from-1] != ':' || hasLeadingZero {
		return nil
	}
	return text[:from]
}
