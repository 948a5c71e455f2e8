// Package heap tunes the garbage collector and the pages of the heap for a program that runs one job and ends. It imports little, so it
// is initialized before most other packages. It leaves the collector alone if GOGC is set.
package heap

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// Go collects at 4 MiB and then at each doubling, which is a quarter of the CPU time of a command that has little to do.
	firstCollectionBytes, usualFirstBytes = 48 << 20, 4 << 20

	// By default the heap grows to twice what is live. Most of a large heap is columns without pointers, so a collection costs little, and
	// half as much room is enough.
	leastRoomBytes = 48 << 20

	// A huge page is resident as a whole, which Go does not count. So under a lower limit only the first few stay huge.
	tightLimitBytes = 512 << 20
)

var isTuned = os.Getenv("GOGC") == ""

func init() {
	setPercent(-1)
	useSmallPages := useHugePages()
	runtime.GC() // gives their memory back to the heap
	setPercent(100 * firstCollectionBytes / usualFirstBytes)
	paceAfterCollection(0, useSmallPages)
}

func setPercent(percent int) {
	if isTuned {
		debug.SetGCPercent(percent)
	}
}

// paceAfterCollection sets the room for garbage after each collection from the next one on. percent is the current setting.
func paceAfterCollection(percent int, useSmallPages func()) {
	runtime.AddCleanup(new(*byte), func(percent int) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		wanted := int(min(max(100*leastRoomBytes/max(live[0].Value.Uint64(), 1), 50), 100))
		if wanted != percent {
			setPercent(wanted)
		}
		if limit := debug.SetMemoryLimit(-1); limit < tightLimitBytes { // which only reads it
			useSmallPages()
		}
		paceAfterCollection(wanted, useSmallPages)
	}, percent)
}
