package compact

import (
	"testing"
	"time"
)

func TestTheHeapMayGrowToItsRecentPeak(t *testing.T) {
	var p pacer
	start := time.Now()
	for _, step := range []struct {
		second, liveMiB, percent int
	}{{0, 10, 100}, {0, 64, 75}, {1, 200, 50}, {2, 100, 200}, {3, 10, 400}, {12, 100, 50}} {
		if got := p.percent(uint64(step.liveMiB)<<20, start.Add(time.Duration(step.second)*time.Second)); got != step.percent {
			t.Errorf("%+v: got %d", step, got)
		}
	}
}
