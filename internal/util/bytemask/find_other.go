//go:build !amd64 || purego

package bytemask

func find(m Mask, text []byte, s Set) { findPortable(m, text, s) }
