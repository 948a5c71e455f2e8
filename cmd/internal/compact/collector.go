package compact

import (
	"os"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
)

// PaceCollector makes Go collect garbage sooner when the heap is large, unless GOGC is set. By default the heap grows to twice what
// is live. Most of a large heap is columns without pointers, so a collection costs little, and half as much room is enough.
//
// It is for the main function of a program. After each collection it tells noteLimit the memory limit of the runtime, in bytes.
func PaceCollector(noteLimit func(int64)) {
	paceAfterCollection(100, noteLimit)
}

func paceAfterCollection(percent int, noteLimit func(int64)) {
	const leastRoomBytes = 48 << 20
	runtime.AddCleanup(new(*byte), func(percent int) {
		live := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}}
		runtimemetrics.Read(live)
		wanted := int(min(max(100*leastRoomBytes/max(live[0].Value.Uint64(), 1), 50), 100))
		if wanted != percent && os.Getenv("GOGC") == "" {
			debug.SetGCPercent(wanted)
		}
		noteLimit(debug.SetMemoryLimit(-1)) // which only reads it
		paceAfterCollection(wanted, noteLimit)
	}, percent)
}
