// Package bytemask finds certain bytes in a large text at once. Scanners of CSV and JSON then step from one to the next without
// looking at the bytes between them, and without a branch that depends on the length of a cell.
package bytemask

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf8"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

// Set is the bytes that are looked for.
type Set struct {
	Bytes [3]byte // of ASCII; one can be there several times
	// HasUnprintable adds the control characters below the space, and all bytes that are not ASCII.
	HasUnprintable bool
}

// Of returns the set of one byte.
func Of(b byte) Set { return Set{Bytes: [3]byte{b, b, b}} }

// Mask has a bit for each byte of a text, the lowest bit first. At least 8 bytes of zeros follow.
type Mask []byte

// blockBytes is how much of a text a kernel takes in one step.
const blockBytes = 64

// Find returns the mask of the bytes of a text that are in the set. It reuses the memory of m.
func (s Set) Find(m Mask, text []byte) Mask { return s.FindFrom(m, text, 0) }

// FindFrom is Find for a mask that is right for the first bytes of the text already, of which there are so many.
func (s Set) FindFrom(m Mask, text []byte, known int) Mask {
	known, whole := known/blockBytes*blockBytes, len(text)/blockBytes*blockBytes
	size := whole/8 + blockBytes/8 + 8
	m = slices.Grow(m[:known/8], size-known/8)[:size]
	find(m[known/8:], text[known:whole], s)
	clear(m[whole/8:])
	for i := whole; i < len(text); i++ {
		if s.has(text[i]) {
			m[i/8] |= 1 << (i % 8)
		}
	}
	return m
}

// IsIn reports whether a text has a byte of the set.
func (s Set) IsIn(text []byte) bool {
	const partBytes = 4 << 10
	var mask, none [partBytes / 8]byte
	for len(text) >= blockBytes {
		size := min(len(text)/blockBytes*blockBytes, partBytes)
		find(mask[:], text[:size], s)
		if mask != none {
			return true
		}
		text = text[size:]
	}
	return slices.ContainsFunc(text, s.has)
}

func (s Set) has(b byte) bool {
	return b == s.Bytes[0] || b == s.Bytes[1] || b == s.Bytes[2] || (s.HasUnprintable && int8(b) < ' ')
}

// Reach is how far Distance looks.
const Reach = 56

// Distance returns how many bytes lie between a place and the first one of the set from there on, or Reach if that is at least so many.
func (m Mask) Distance(at int) int {
	return bits.TrailingZeros64(binary.LittleEndian.Uint64(m[at>>3:])>>(at&7) | 1<<Reach)
}

// Word returns the bits of the 64 bytes from 64*n on.
func (m Mask) Word(n int) uint64 { return binary.LittleEndian.Uint64(m[8*n:]) }

// Count returns how many bytes were found.
func (m Mask) Count() (n int) {
	for ; len(m) >= 32; m = m[32:] {
		words := Mask(m[:32:32])
		n += bits.OnesCount64(words.Word(0)) + bits.OnesCount64(words.Word(1)) + bits.OnesCount64(words.Word(2)) + bits.OnesCount64(words.Word(3))
	}
	for _, b := range m {
		n += bits.OnesCount8(b)
	}
	return n
}

// ASCIIPrefix returns how many bytes at the beginning of a text are ASCII.
func ASCIIPrefix(text []byte) (n int) {
	if hasVectors {
		n = asciiBlocksAVX2(text)
	}
	for n+8 <= len(text) && binary.LittleEndian.Uint64(text[n:])&0x8080808080808080 == 0 {
		n += 8
	}
	for n < len(text) && text[n] < utf8.RuneSelf {
		n++
	}
	return n
}

// IsASCII reports whether all bytes of a text are below 128.
func IsASCII(text []byte) bool { return ASCIIPrefix(text) == len(text) }

// Splitter divides a text at the bytes that have a bit in Words. These bytes belong to no span.
type Splitter struct {
	Text  []byte   // which is only fetched into the cache
	Words []uint64 // those that are left

	at   int32 // the place of the first bit of Words
	from int32 // of the next span
}

// Append adds the next spans to a list, until that has at least so many or no word is left. It can add up to 63 more.
func (s *Splitter) Append(spans []textcopy.Span, enough int) []textcopy.Span {
	if len(spans) >= enough || len(s.Words) == 0 {
		return spans
	}
	// The kernel writes eight ends at a time, each with the beginning of the next span.
	spans = slices.Grow(spans, enough-len(spans)+blockBytes+1)
	room, count, words := spans[:cap(spans)], len(spans), 0
	room[count].From = s.from
	if hasVectors {
		count, words = splitBMI(&room[0], count, enough, s.Words, s.at, unsafe.SliceData(s.Text))
	}
	for ; count < enough && words < len(s.Words); words++ {
		for word := s.Words[words]; word != 0; word &= word - 1 {
			end := s.at + int32(blockBytes*words+bits.TrailingZeros64(word))
			room[count].To, room[count+1].From = end, end+1
			count++
		}
	}
	s.Words, s.at, s.from = s.Words[words:], s.at+int32(blockBytes*words), room[count].From
	return room[:count]
}

// findPortable sets the mask of a text whose length is a multiple of blockBytes.
func findPortable(m Mask, text []byte, s Set) {
	const ones, lows, tops = 0x0101010101010101, 0x7F7F7F7F7F7F7F7F, 0x8080808080808080
	a, b, c := ones*uint64(s.Bytes[0]), ones*uint64(s.Bytes[1]), ones*uint64(s.Bytes[2])
	for i := range len(text) / 8 {
		word := binary.LittleEndian.Uint64(text[8*i:])
		low := word & lows
		// The top bit of a byte of low^a+lows is set unless the bytes are equal, and that of low+0x60 unless it is below the space.
		found := ^(((low^a)+lows)&((low^b)+lows)&((low^c)+lows) | word)
		if s.HasUnprintable {
			found |= word | ^(low + ones*(0x80-' '))
		}
		const gather = 0x0102040810204080 // moves the lowest bit of each byte into the top byte
		m[i] = byte((found & tops >> 7) * gather >> 56)
	}
}
