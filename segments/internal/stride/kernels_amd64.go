//go:build !purego

package stride

import (
	"unsafe"

	"golang.org/x/sys/cpu"
)

var hasVectors = cpu.X86.HasAVX2 && cpu.X86.HasBMI1 && cpu.X86.HasBMI2

// matchAnchors is anchorScan.matchExpected. The literals and the list of sequences have room.
//
//go:noescape
func matchAnchors(s *anchorScan, offsets []int32, literals *[]byte, q *sequences) (texts int)

// copyGapsInVectors is window.copyGaps. at is not behind last, which leaves maxWidth and a vector to the end of the array.
//
//go:noescape
func copyGapsInVectors(literals, array []byte, at, last, width, gap int) (steps int)

// addCodesInVectors is huffman.addPairs for a multiple of vectorBytes. The writer has room for as many bytes, and eight more.
//
//go:noescape
func addCodesInVectors(w *bitWriter, literals []byte, shuffles *[128]byte) (isKnown bool)

// encodeWithOneMatch is sequences.encodeShort for a list that is not empty, and whose match lengths take no bits. The writer has room.
//
//go:noescape
func encodeWithOneMatch(s *sequences, w *bitWriter, list []sequence) (left int)

var _ [12]byte = [unsafe.Sizeof(step{})]byte{} // as the kernel expects
