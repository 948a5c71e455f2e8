//go:build !purego

package weave

import "golang.org/x/sys/cpu"

var isVectorized = cpu.X86.HasAVX2

// joinVectorized is joinPortable into the capacity of dst, for at least one row and one column.
//
//go:noescape
func joinVectorized(dst []byte, ends []int, columns []Column)
