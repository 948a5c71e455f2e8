// Package grow lets slices grow by doubling. The built-in append adds only a quarter to a large slice, so filling one
// allocates five times its final size. A short command pays for each new page of memory.
package grow

import "slices"

// Room returns s with room for n more elements.
func Room[T any](s []T, n int) []T {
	if n <= cap(s)-len(s) {
		return s
	}
	return slices.Grow(s, max(n, len(s)))
}

// Table is make for a slice whose elements are read before they are written, as those of a hash table are. A page of new memory that is
// read first faults twice, and the second time interrupts all other cores. So this writes each page at once.
func Table[T any](length int) []T {
	s := make([]T, length)
	clear(s)
	return s
}
