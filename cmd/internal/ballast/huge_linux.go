package ballast

import (
	"runtime"
	"syscall"
)

// Page faults take another quarter of such a command. So the memory that it allocates first gets huge
// pages, as all memory does where transparent huge pages are set to "always".
func init() {
	if syscall.Madvise(make([]byte, size), syscall.MADV_HUGEPAGE) == nil {
		runtime.GC() // gives it back to the heap
	}
}
