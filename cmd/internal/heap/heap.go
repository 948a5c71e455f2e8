// Package heap tunes the garbage collector for a program that runs one job and ends. It imports little, so it
// is initialized before most other packages. It does nothing if GOGC is set, and asks for no huge pages if GOMEMLIMIT is.
package heap

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/ledgerfold/ledgerfold/cmd/internal/heap/hugepages"
)

const (
	// Go collects at 4 MiB and then at each doubling, which is a quarter of the CPU time of a command that has little to do.
	firstCollectionBytes, usualFirstBytes = 80 << 20, 4 << 20

	// By default the heap grows to twice what is live. Most of a large heap is columns without pointers, so a collection costs little, and
	// half as much room is enough.
	leastRoomBytes = 48 << 20
)

func init() {
	if os.Getenv("GOGC") != "" {
		return
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		hugepages.Request()
	}
	const percent = 100 * firstCollectionBytes / usualFirstBytes
	debug.SetGCPercent(percent)
	paceAfterCollection(percent)
}

// paceAfterCollection sets the room for garbage after each collection from the next one on. percent is the current setting.
func paceAfterCollection(percent int) {
	runtime.AddCleanup(new(*byte), func(percent int) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		wanted := int(min(max(100*leastRoomBytes/max(live[0].Value.Uint64(), 1), 50), 100))
		if wanted != percent {
			debug.SetGCPercent(wanted)
		}
		paceAfterCollection(wanted)
	}, percent)
}
