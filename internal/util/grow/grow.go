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
