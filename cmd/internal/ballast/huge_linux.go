package ballast

import (
	"runtime"
	"sync"
	"syscall"
	"unsafe"
)

// hugeBytes is about the heap of a load. Only what a command uses of it becomes resident.
const hugeBytes = 128 << 20

// Page faults take another quarter of such a command, and a tenth of a short load. So the memory that it allocates first gets huge
// pages, as all memory does where transparent huge pages are set to "always".
func init() {
	heap := make([]byte, hugeBytes)
	if syscall.Madvise(heap, syscall.MADV_HUGEPAGE) != nil {
		return
	}
	later := uintptr(unsafe.Pointer(&heap[size]))
	useSmallPages = sync.OnceFunc(func() { _, _, _ = syscall.Syscall(syscall.SYS_MADVISE, later, hugeBytes-size, syscall.MADV_NOHUGEPAGE) })
	runtime.GC() // gives it back to the heap
}
