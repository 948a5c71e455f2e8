//go:build !amd64 || purego

package weave

const isVectorized = false

func joinVectorized(dst []byte, ends []int, columns []Column) { joinPortable(dst, ends, columns) }
