//go:build !linux

package hugepages

// Request does nothing on this system.
func Request() {}

// Limit does nothing on this system.
func Limit(int64) {}
