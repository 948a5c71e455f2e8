//go:build !purego

package bytemask

import (
	"golang.org/x/sys/cpu"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

var hasVectors = cpu.X86.HasAVX2 && cpu.X86.HasBMI1 && cpu.X86.HasPOPCNT

func find(m Mask, text []byte, s Set) {
	if !hasVectors || len(text) == 0 {
		findPortable(m, text, s)
		return
	}
	below := byte(0x80) // as a signed byte, nothing is below it
	if s.HasUnprintable {
		below = ' '
	}
	findAVX2(&m[0], &text[0], len(text), &[4]byte{s.Bytes[0], s.Bytes[1], s.Bytes[2], below})
}

// findAVX2 marks the bytes that equal one of the first three of a set, or as signed numbers are below its fourth. size is a
// positive multiple of blockBytes.
//
//go:noescape
func findAVX2(mask, text *byte, size int, set *[4]byte)

// asciiBlocksAVX2 is ASCIIPrefix, rounded down to a multiple of 128.
//
//go:noescape
func asciiBlocksAVX2(text []byte) (n int)

// splitBMI is the loop of Splitter.Append, for at least one word. It returns the new count of the spans, and how many words it has used.
//
//go:noescape
func splitBMI(spans *textcopy.Span, count, enough int, words []uint64, at int32, text *byte) (newCount, used int)
