package compact

import (
	"os"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"time"
)

// PaceCollector decides how far the heap grows before Go collects garbage, unless GOGC is set. By default it grows to twice what
// is live. Most of a large heap is columns without pointers, so a collection costs little, and half as much room is enough.
//
// The heap may also grow to its recent peak. That costs no more memory, and Go would otherwise return pages to the system between the
// stages of a job, and fault them in again.
//
// It is for the main function of a program. After each collection it tells noteLimit the memory limit of the runtime, in bytes.
func PaceCollector(noteLimit func(int64)) {
	if os.Getenv("GOGC") == "" {
		(&pacer{noteLimit: noteLimit}).awaitCollection()
	}
}

type pacer struct {
	noteLimit func(int64)

	peak   uint64 // the highest recent goal, in bytes
	peakAt time.Time
}

func (p *pacer) awaitCollection() {
	runtime.AddCleanup(new(*byte), func(p *pacer) {
		live := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}}
		runtimemetrics.Read(live)
		limit := debug.SetMemoryLimit(-1) // which only reads it
		p.noteLimit(limit)
		debug.SetGCPercent(p.percent(max(live[0].Value.Uint64(), 1), uint64(limit), time.Now()))
		p.awaitCollection()
	}, p)
}

// percent returns the GOGC for a heap of which so many bytes are live, under a limit of memory. It keeps no peak near that.
func (p *pacer) percent(live, limit uint64, now time.Time) int {
	const leastRoomBytes, peakLasts, mostPercent = 48 << 20, 10 * time.Second, 400
	goal := live + min(max(leastRoomBytes, live/2), live)
	if goal >= p.peak || p.peak > limit/2 || now.Sub(p.peakAt) > peakLasts {
		p.peak, p.peakAt = goal, now
	}
	return int(min(100*(p.peak-live)/live, mostPercent))
}
