// Package stride compresses arrays of numbers and of similar texts into standard Zstandard frames (RFC 8878).
//
// Arrow has no delta encoding. Offsets, positions and counters differ from their predecessor in the lowest byte, which a frame can
// say with one literal and a match of three bytes. General encoders look for matches of at least four, and need about 2.7 bytes
// for each offset of a string. This one knows where the elements are, so it needs no hash table: a sample shows which bytes an
// element shares with its predecessor. It needs about 1.2 bytes for an offset, and a fraction of the time. Any Zstandard decoder
// reads its frames.
//
//	choose.go     samples an array, and chooses its matcher
//	match.go      the matchers, which divide an array into literals and matches; anchor.go has that for texts of any length
//	literals.go   the entropy coding of literals
//	sequences.go  the entropy coding of matches; runs.go is for those that are alike, and fse.go has the tables
//	decode.go     a faster way back for frames of runs
package stride

import (
	"bytes"
	"encoding/binary"
	"slices"
)

var little = binary.LittleEndian

// Array is a buffer of less than 2 GiB with elements: numbers if Width is set, and texts if Offsets is.
type Array struct {
	Bytes []byte
	Start int // where the first element begins. The bytes before it are only entropy coded

	Width   int     // of a little-endian number, in bytes
	Offsets []int32 // text i is Bytes[Offsets[i]:Offsets[i+1]]. They begin with Start, do not decrease, and end with len(Bytes)
}

// Encoder has the memory for making frames. The zero value is ready to use. It is not safe for concurrent use.
type Encoder struct {
	literals  []byte // of the current block
	sequences sequences
	huffman   huffman
}

const (
	windowLog  = 17
	blockBytes = 1 << windowLog
	minMatch   = 3
	slack      = 64 // bytes behind the literals, which are copied in whole words

	blockRaw, blockRLE, blockCompressed = 0, 1, 2
)

// A matcher finds the literals and the sequences of the block that begins at a byte of its array, and returns where the block
// ends. The encoder has room for the literals of blockBytes, and has none yet.
type matcher func(e *Encoder, from int) (to int)

// Append adds a frame with an array. It returns nil if a general encoder would make a much smaller one. The frame depends only
// on the array.
func (e *Encoder) Append(dst []byte, a Array) []byte {
	if len(a.Bytes) > 1 && bytes.Equal(a.Bytes[1:], a.Bytes[:len(a.Bytes)-1]) {
		return appendEqualBytes(dst, a.Bytes[0], len(a.Bytes))
	}
	match := choose(&a)
	if match == nil {
		return nil
	}
	return e.appendFrame(dst, a, match)
}

func (e *Encoder) appendFrame(dst []byte, a Array, match matcher) []byte {
	dst = appendHeader(dst, len(a.Bytes))
	most := min(len(a.Bytes), blockBytes)
	e.literals = slices.Grow(e.literals[:0], most+slack)
	e.sequences.beginFrame()
	head := onlyLiterals(a.Bytes[:a.Start])
	for from, to := 0, 0; from == 0 || from < len(a.Bytes); from = to {
		e.literals = e.literals[:0]
		e.sequences.beginBlock()
		if from < a.Start {
			to = head(e, from)
		} else {
			to = match(e, from)
		}
		dst = e.appendBlock(dst, a.Bytes[from:to], to == len(a.Bytes))
		if to == 0 {
			break // an empty array has one empty block
		}
	}
	return dst
}

// appendEqualBytes adds a frame that has one byte many times, as the columns without a value do.
func appendEqualBytes(dst []byte, b byte, count int) []byte {
	dst = appendHeader(dst, count)
	for ; count > 0; count -= blockBytes {
		dst = append(appendBlockHeader(dst, blockRLE, min(count, blockBytes), count <= blockBytes), b)
	}
	return dst
}

const blockHeaderBytes = 3

func appendBlockHeader(dst []byte, kind, size int, isLast bool) []byte {
	return appendNumber(dst, uint64(boolToInt(isLast)|kind<<1|size<<3), blockHeaderBytes)
}

// appendHeader begins a frame whose content has a size.
func appendHeader(dst []byte, size int) []byte {
	const magic, sizeInFourBytes = 0xFD2FB528, 2 << 6
	dst = append(little.AppendUint32(dst, magic), sizeInFourBytes, (windowLog-10)<<3)
	return little.AppendUint32(dst, uint32(size))
}

// appendBlock adds the block that a matcher has just divided.
func (e *Encoder) appendBlock(dst, block []byte, isLast bool) []byte {
	start, kind := len(dst)+blockHeaderBytes, blockCompressed
	dst = e.huffman.appendLiterals(append(dst, 0, 0, 0), e.literals)
	dst = e.sequences.appendTo(dst)
	if len(dst)-start >= len(block) {
		dst, kind = append(dst[:start], block...), blockRaw
	} else {
		e.sequences.keepBlock()
	}
	appendBlockHeader(dst[:start-blockHeaderBytes], kind, len(dst)-start, isLast)
	return dst
}
