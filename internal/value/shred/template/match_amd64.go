//go:build !purego

package template

import "golang.org/x/sys/cpu"

var hasVectors = cpu.X86.HasAVX2 && cpu.X86.HasBMI1

//go:noescape
func matchAVX2(steps *step, text *byte, rows *Span, count int, leaves *Span) (matched int, highBits uint32)

func match(steps []step, text []byte, rows, leaves []Span) (count int, isASCII bool) {
	if !hasVectors {
		return matchPortable(steps, text, rows, leaves)
	}
	count, highBits := matchAVX2(&steps[0], &text[:1][0], &rows[0], len(rows), &leaves[0])
	return count, highBits == 0
}
