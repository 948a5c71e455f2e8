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
// It is for the main function of a program.
func PaceCollector() {
	if os.Getenv("GOGC") == "" {
		new(pacer).awaitCollection()
	}
}

type pacer struct {
	peak   uint64 // the highest recent goal, in bytes
	peakAt time.Time
}

func (p *pacer) awaitCollection() {
	runtime.AddCleanup(new(*byte), func(p *pacer) {
		live := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}}
		runtimemetrics.Read(live)
		debug.SetGCPercent(p.percent(max(live[0].Value.Uint64(), 1), time.Now()))
		p.awaitCollection()
	}, p)
}

// percent returns the GOGC for a heap of which so many bytes are live.
func (p *pacer) percent(live uint64, now time.Time) int {
	const leastRoomBytes, peakLasts, mostPercent = 48 << 20, 10 * time.Second, 400
	goal := live + min(max(leastRoomBytes, live/2), live)
	if goal >= p.peak || now.Sub(p.peakAt) > peakLasts {
		p.peak, p.peakAt = goal, now
	}
	return int(min(100*(p.peak-live)/live, mostPercent))
}
