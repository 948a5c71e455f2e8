//go:build !purego

package textcopy

import "golang.org/x/sys/cpu"

var hasVectors = cpu.X86.HasAVX2

// copyVectors is source.appendTo for the first texts, until one does not leave Slack behind it in text or in dst. There is at least one.
//
//go:noescape
func copyVectors(dst []byte, ends []int32, text []byte, bounds *int32, stride, gap int) (count int, hasNull bool)
