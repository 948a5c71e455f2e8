package heap

import (
	"sync"
	"syscall"
	"unsafe"
)

// useHugePages gives huge pages to the memory that the program allocates first, once a collection has run. All memory has them where
// transparent huge pages are set to "always". Page faults take a quarter of a small command without them, and a tenth of a short load.
func useHugePages() (useSmallPages func()) {
	const hugeBytes, alwaysHugeBytes = 160 << 20, 32 << 20 // about the heap of a load; only what is used becomes resident
	memory := make([]byte, hugeBytes)
	if syscall.Madvise(memory, syscall.MADV_HUGEPAGE) != nil {
		return func() {}
	}
	later := uintptr(unsafe.Pointer(&memory[alwaysHugeBytes]))
	return sync.OnceFunc(func() {
		_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, later, hugeBytes-alwaysHugeBytes, syscall.MADV_NOHUGEPAGE)
	})
}
