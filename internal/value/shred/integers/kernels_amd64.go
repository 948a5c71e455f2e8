//go:build !purego

package integers

import (
	"math"

	"golang.org/x/sys/cpu"
)

// whole returns how many of some numbers a kernel can take. Its counters have 32 bits.
func whole(numbers []int64) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return min(len(numbers), 1<<28) / groupSize * groupSize
}

// unionVectorized is union for the first numbers, and returns the others.
func unionVectorized(numbers []int64) (all uint64, rest []int64) {
	n := whole(numbers)
	if n == 0 {
		return 0, numbers
	}
	return unionAVX2(&numbers[0], n), numbers[n:]
}

// packVectorized is pack for the first numbers, and returns how many.
func packVectorized(room []byte, numbers []int64, width int) int {
	n := whole(numbers)
	if n == 0 || width == 8 {
		return 0
	}
	packAVX2(&room[:n*width][0], &numbers[0], n, width)
	return n
}

// textBytesVectorized is textBytes for the first numbers, and returns the others.
func textBytesVectorized(numbers []int64, leastDigits int) (size int, rest []int64) {
	n := whole(numbers)
	all, _ := unionVectorized(numbers)
	if n == 0 || all >= 1<<30 {
		return 0, numbers
	}
	// A number has one more digit for each power of ten that it reaches.
	size = n * leastDigits
	for digits := leastDigits; ; digits += 4 {
		var bounds [4]int32
		for i := range bounds {
			bounds[i] = int32(min(PowersOfTen[min(digits+i, 10)]-1, math.MaxInt32))
		}
		above, negative := countAVX2(&numbers[0], n, &bounds)
		size += int(above)
		if uint64(bounds[3]) > all {
			return size + int(negative), numbers[n:]
		}
	}
}

func parseVectorized(digits []int64, decimals []uint8, texts *Texts, least uint8) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return parseAVX2(&digits[0], &decimals[0], len(digits), texts, least)
}

// parseAVX2 takes a positive multiple of four texts.
//
//go:noescape
func parseAVX2(digits *int64, decimals *uint8, count int, texts *Texts, least uint8) int

// In the other kernels, count is a positive multiple of groupSize.

//go:noescape
func unionAVX2(numbers *int64, count int) uint64

// packAVX2 takes a width of 1, 2 or 4.
//
//go:noescape
func packAVX2(room *byte, numbers *int64, count, width int)

// countAVX2 counts the pairs of a number and a bound in which the magnitude of the number is larger, and the negative numbers. The
// magnitudes are below 2^31.
//
//go:noescape
func countAVX2(numbers *int64, count int, bounds *[4]int32) (above, negative uint32)
