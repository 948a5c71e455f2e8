// Package stride compresses arrays of numbers and of similar texts into standard Zstandard frames (RFC 8878).
//
// Arrow has no delta encoding. Offsets, positions and counters differ from their predecessor in the lowest byte, which a frame can
// say with one literal and a match of three bytes. General encoders look for matches of at least four, and need about 2.7 bytes
// for each offset of a string. This one compares each byte only with that of the element before. It needs about 1.2 bytes,
// and a fraction of the time. Any Zstandard decoder reads its frames.
package stride

import (
	"encoding/binary"
	"slices"

	"github.com/klauspost/compress/huff0"
)

var little = binary.LittleEndian

// Suits reports whether an array of numbers with width bytes each is better compressed here than by a general encoder. That finds
// numbers which come again after others, so a sample must have few of them.
func Suits(array []byte, width int) bool { return width >= 4 && hasFewRepeats(array, width, 256, 4) }

// SuitsTexts is Suits for texts of one length. A general encoder gains much more from each repeat, also from a distant one.
func SuitsTexts(array []byte, width int) bool {
	return width >= 4 && hasFewRepeats(array, width, 1024, 128)
}

// SuitsPrefixed is Suits for texts of any length. They must be short, and differ from their predecessors only in the last few bytes, as
// "order-4711" does. A match for such an end would cost as much as its literals.
func SuitsPrefixed(data []byte, offsets []int32) bool {
	const samples, mostLiterals = 64, 7
	if len(offsets) < 4*samples {
		return false
	}
	literals, step := 0, (len(offsets)-2)/samples
	for i := 1; i <= samples*step; i += step {
		before, text := data[offsets[i-1]:offsets[i]], data[offsets[i]:offsets[i+1]]
		common := 0
		for common < min(len(before), len(text), maxPrefix) && before[common] == text[common] {
			common++
		}
		if common < minMatch {
			return false
		}
		literals += len(text) - common
	}
	return literals <= mostLiterals*samples
}

// hasFewRepeats reports whether at most one in so many of the first elements repeats one that is not its predecessor.
func hasFewRepeats(array []byte, width, sample, oneIn int) bool {
	var seen [2048]uint32
	var last uint32
	count, repeats := min(len(array)/width, sample), 0
	for i := range count {
		var hash uint64
		for element := array[i*width : (i+1)*width]; len(element) > 0; element = element[min(4, len(element)):] {
			word := array[(i+1)*width-max(4, len(element)):] // the last word can overlap the one before
			hash = (hash ^ uint64(little.Uint32(word))) * 0x9E3779B97F4A7C15
		}
		slot, mark := &seen[hash>>53], uint32(hash>>21)
		if *slot == mark && mark != last && mark != 0 {
			repeats++
		}
		*slot, last = mark, mark
	}
	return repeats <= count/oneIn
}

// Encoder has the memory for making frames. The zero value is ready to use. It is not safe for concurrent use.
type Encoder struct {
	literals  []byte
	sequences []sequence
	coded     []codedSequence
	huffman   huff0.Scratch
	tables    [3]table
}

// sequence is some literals, and then a match: bytes that equal those at a distance before them.
type sequence struct{ literals, match, distance uint32 }

const (
	windowLog  = 17
	blockBytes = 1 << windowLog
	minMatch   = 3
	slack      = 16 // bytes behind the literals, which are copied in whole words

	blockRaw, blockCompressed                 = 0, 2
	literalsRaw, literalsRLE, literalsHuffman = 0, 1, 2
)

// AppendNumbers adds a frame with an array of little-endian numbers, which has less than 4 GiB. width is the bytes of a number: 4, 8 or 16.
func (e *Encoder) AppendNumbers(dst, array []byte, width int) []byte {
	return e.appendFrame(dst, array, func(from, to int) { e.matchNumbers(array[from:to], width) })
}

// AppendRecords is AppendNumbers for elements that can differ in any of their bytes, such as texts of one length. width is from 1 to 1,000.
func (e *Encoder) AppendRecords(dst, array []byte, width int) []byte {
	return e.appendFrame(dst, array, func(from, to int) { e.matchRecords(array[from:to], width) })
}

// AppendPrefixed is AppendNumbers for texts of any length. Text i is data[offsets[i]:offsets[i+1]], and the offsets do not decrease.
func (e *Encoder) AppendPrefixed(dst, data []byte, offsets []int32) []byte {
	return e.appendFrame(dst, data, func(from, to int) {
		first, _ := slices.BinarySearch(offsets, int32(from))
		e.matchPrefixes(data[from:to], offsets[first:], int32(from))
	})
}

// appendFrame adds the blocks of an array. match finds the sequences and the literals of one.
func (e *Encoder) appendFrame(dst, array []byte, match func(from, to int)) []byte {
	const magic, sizeInFourBytes = 0xFD2FB528, 2 << 6
	dst = append(little.AppendUint32(dst, magic), sizeInFourBytes, (windowLog-10)<<3)
	dst = little.AppendUint32(dst, uint32(len(array)))
	for from, isLast := 0, false; !isLast; from += blockBytes {
		to := min(len(array), from+blockBytes)
		block := array[from:to]
		isLast = to == len(array)

		start, kind := len(dst)+3, blockCompressed
		e.literals = slices.Grow(e.literals[:0], len(block)+slack)
		e.sequences = slices.Grow(e.sequences[:0], len(block)/minMatch+1)
		match(from, to)
		dst = e.appendSequences(e.appendLiterals(append(dst, 0, 0, 0)))
		if len(dst)-start >= len(block) {
			dst, kind = append(dst[:start], block...), blockRaw
		}
		header := kind<<1 | (len(dst)-start)<<3
		if isLast {
			header |= 1
		}
		dst[start-3], dst[start-2], dst[start-1] = byte(header), byte(header>>8), byte(header>>16)
	}
	return dst
}

func (e *Encoder) appendLiterals(dst []byte) []byte {
	const longSizes, leastCoded = 3 << 2, 64
	n := len(e.literals)
	kind, plain := literalsRaw, e.literals
	if n >= leastCoded {
		e.huffman.Reuse, e.huffman.WantLogLess = huff0.ReusePolicyNone, 4
		coded, _, err := huff0.Compress4X(e.literals, &e.huffman)
		if err == nil {
			header := uint64(literalsHuffman|longSizes) | uint64(n)<<4 | uint64(len(coded))<<22
			return append(little.AppendUint64(dst, header)[:len(dst)+5], coded...)
		}
		if err == huff0.ErrUseRLE { // other errors say that coding saves nothing
			kind, plain = literalsRLE, plain[:1]
		}
	}
	return append(little.AppendUint32(dst, uint32(kind|longSizes|n<<4))[:len(dst)+3], plain...)
}
