//go:build !amd64 || purego

package bytemask

import "github.com/ledgerfold/ledgerfold/internal/util/textcopy"

func find(m Mask, text []byte, s Set) { findPortable(m, text, s) }

var hasVectors = false

func asciiBlocksAVX2([]byte) (n int) { return 0 }

func splitBMI(_ *textcopy.Span, count, _ int, _ []uint64, _ int32, _ *byte) (newCount, used int) {
	return count, 0
}
