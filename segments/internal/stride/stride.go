// Package stride compresses arrays of fixed-width numbers into standard Zstandard frames (RFC 8878).
//
// Arrow has no delta encoding. Offsets, positions and counters differ from their predecessor in the lowest byte, which a frame can
// say with one literal and a match of three bytes. General encoders look for matches of at least four, and need about 2.7 bytes
// for each offset of a string. This one compares each byte only with that of the number before. It needs about 1.2 bytes,
// and a fraction of the time. Any Zstandard decoder reads its frames.
package stride

import (
	"bytes"
	"encoding/binary"
	"math/bits"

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
	huffman   huff0.Scratch
	tables    [3]table
}

// sequence is some literals, and then bytes that equal those of the number before.
type sequence struct{ literals, match uint32 }

const (
	windowLog  = 17
	blockBytes = 1 << windowLog
	minMatch   = 3

	blockRaw, blockCompressed                 = 0, 2
	literalsRaw, literalsRLE, literalsHuffman = 0, 1, 2
)

// AppendFrame adds a frame with an array of numbers, which has less than 4 GiB. width is the bytes of a number, from 1 to 1,000.
func (e *Encoder) AppendFrame(dst, array []byte, width int) []byte {
	const magic, sizeInFourBytes = 0xFD2FB528, 2 << 6
	dst = append(little.AppendUint32(dst, magic), sizeInFourBytes, (windowLog-10)<<3)
	dst = little.AppendUint32(dst, uint32(len(array)))
	for isLast := false; !isLast; {
		block := array[:min(len(array), blockBytes)]
		array = array[len(block):]
		isLast = len(array) == 0

		start, kind := len(dst)+3, blockCompressed
		e.findMatches(block, width)
		dst = e.appendSequences(e.appendLiterals(append(dst, 0, 0, 0)), width)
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

// findMatches divides a block into sequences, and collects its literals. Each sequence has at least one literal, which gives
// the code of a repeated offset its plain meaning.
func (e *Encoder) findMatches(block []byte, width int) {
	const lowBits = 0x7F7F7F7F7F7F7F7F
	if cap(e.literals) < len(block)+8 {
		e.literals = make([]byte, len(block)+8)
	}
	literals, sequences := e.literals[:cap(e.literals)], e.sequences[:0]
	if rest := len(block) - width; rest >= minMatch && bytes.Equal(block[width:], block[:rest]) { // as most headers are
		e.literals, e.sequences = append(literals[:0], block[:width]...), append(sequences, sequence{uint32(width), uint32(rest)})
		return
	}
	count, done := 0, 0
	for i, last := width, len(block)-8; i <= last; {
		differs := little.Uint64(block[i:]) ^ little.Uint64(block[i-width:])
		equal := ^(differs&lowBits + lowBits | differs | lowBits) // the top bit of each byte that is equal
		starts := equal & (equal >> 8) & (equal >> 16)
		if starts == 0 {
			i += 8 - (minMatch - 1)
			continue
		}
		start := i + bits.TrailingZeros64(starts)>>3
		end := start + minMatch
		for ; end <= last; end += 8 {
			if differs = little.Uint64(block[end:]) ^ little.Uint64(block[end-width:]); differs != 0 {
				end += bits.TrailingZeros64(differs) >> 3
				break
			}
		}
		if start-done <= 8 {
			little.PutUint64(literals[count:], little.Uint64(block[done:]))
		} else {
			copy(literals[count:], block[done:start])
		}
		sequences = append(sequences, sequence{uint32(start - done), uint32(end - start)})
		count += start - done
		done, i = end, end+1
	}
	count += copy(literals[count:], block[done:])
	e.literals, e.sequences = literals[:count], sequences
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
