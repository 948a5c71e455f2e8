package tier

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/ledgerfold/ledgerfold/internal/util/fsync"
)

// Economize makes the tests of a package cheaper in two ways that no result depends on. Files are not flushed to the disk, and
// garbage is collected less often: most tests keep a few megabytes and allocate gigabytes. Call it from init, unless the
// package tests durability. It leaves the collector alone if GOGC is set.
func Economize() {
	fsync.SkipInTests()
	if os.Getenv("GOGC") == "" {
		keepRoomForGarbage()
	}
}

// keepRoomForGarbage lets the heap grow by a fixed amount until the next collection, or to twice its size if that is more.
// It calls itself after each collection.
func keepRoomForGarbage() {
	const roomBytes = 48 << 20
	const leastHeapBytes = 4 << 20 // the runtime scales its smallest heap by the percentage, too
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(int(max(100, 100*roomBytes/max(live[0].Value.Uint64(), leastHeapBytes))))
	runtime.AddCleanup(new(*byte), func(struct{}) { keepRoomForGarbage() }, struct{}{})
}
