//go:build !purego

package bytemask

import "golang.org/x/sys/cpu"

func find(m Mask, text []byte, s Set) {
	if !cpu.X86.HasAVX2 || len(text) == 0 {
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
