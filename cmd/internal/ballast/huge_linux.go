package ballast

import (
	"runtime"
	"syscall"
)

// hugeBytes is about the heap of a load. Only what a command uses of it becomes resident.
const hugeBytes = 128 << 20

// Page faults take another quarter of such a command, and a tenth of a short load. So the memory that it allocates first gets huge
// pages, as all memory does where transparent huge pages are set to "always".
func init() {
	if syscall.Madvise(make([]byte, hugeBytes), syscall.MADV_HUGEPAGE) == nil {
		runtime.GC() // gives it back to the heap
	}
}
