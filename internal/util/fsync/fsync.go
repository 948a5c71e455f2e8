// Package fsync is the one place where files are flushed to the disk, so that tests can leave that out.
package fsync

import (
	"os"
	"sync/atomic"
)

var isSkipped atomic.Bool

// File returns when the content of a file, or the names in a folder, are on the disk.
func File(f *os.File) error {
	if isSkipped.Load() {
		return nil
	}
	return f.Sync()
}

// SkipInTests makes File do nothing for the rest of the process. What is written then still survives a kill, but not a power
// failure. No flag or variable leads here, and the architecture test allows only tests to call it.
func SkipInTests() { isSkipped.Store(true) }
