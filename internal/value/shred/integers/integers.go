// Package integers parses, measures and packs columns of integers. It takes several at a time, with vector instructions where the processor
// has them.
package integers

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// groupSize is how many numbers a kernel takes in one step.
const groupSize = 8

// Bits returns how many bits the largest of some numbers needs in two's complement, without its sign.
func Bits(numbers []int64) int {
	all, rest := unionVectorized(numbers)
	return bits.Len64(all | union(rest))
}

// union returns all bits that differ from the sign in some number.
func union(numbers []int64) (all uint64) {
	for _, n := range numbers {
		all |= uint64(n ^ n>>63)
	}
	return all
}

// Width returns the bytes of the narrowest integer type that holds some numbers: 1, 2, 4 or 8.
func Width(numbers []int64) int { return 1 << bits.Len(uint(Bits(numbers)/8)) }

// Append adds numbers that fit into a width, in little-endian order.
func Append(dst []byte, numbers []int64, width int) []byte {
	size := len(dst) + len(numbers)*width
	dst = slices.Grow(dst, len(numbers)*width+8)
	room := dst[len(dst):cap(dst)]
	done := packVectorized(room, numbers, width)
	pack(room[done*width:], numbers[done:], width)
	return dst[:size]
}

// pack writes each number with 8 bytes, of which the next one overwrites some.
func pack(room []byte, numbers []int64, width int) {
	for i, n := range numbers {
		binary.LittleEndian.PutUint64(room[i*width:], uint64(n))
	}
}

// TextBytes returns the size of some numbers as decimal text with their signs, if each is padded with zeros to at least so many digits.
func TextBytes(numbers []int64, leastDigits int) int {
	size, rest := textBytesVectorized(numbers, leastDigits)
	return size + textBytes(rest, leastDigits)
}

func textBytes(numbers []int64, leastDigits int) (size int) {
	for _, n := range numbers {
		size += Length(n, leastDigits)
	}
	return size
}

// Length is TextBytes for one number, which is not math.MinInt64.
func Length(n int64, leastDigits int) int {
	sign := n >> 63
	size := uint64(n^sign-sign) | 1
	// The exponent of a double tells the bits sooner than bits.Len64 does on processors of AMD. 1233/4096 is the logarithm of 2.
	lower := min(int(math.Float64bits(float64(int64(size)))>>52-1022)*1233>>12, len(PowersOfTen)-1)
	_, isLower := bits.Sub64(size, PowersOfTen[lower], 0)
	return max(lower+1-int(isLower), leastDigits) - int(sign)
}

// PowersOfTen has those that fit into an int64.
var PowersOfTen = func() (p [19]uint64) {
	p[0] = 1
	for i := 1; i < len(p); i++ {
		p[i] = 10 * p[i-1]
	}
	return p
}()
