package compact

import (
	"testing"
	"time"
)

func TestTheHeapMayGrowToItsRecentPeak(t *testing.T) {
	var p pacer
	start := time.Now()
	for _, step := range []struct {
		second, liveMiB, limitMiB, percent int
	}{{0, 10, 999, 100}, {0, 64, 999, 75}, {1, 200, 999, 50}, {2, 100, 999, 200}, {3, 10, 999, 400}, {12, 100, 999, 50}, {13, 60, 256, 80}} {
		if got := p.percent(uint64(step.liveMiB)<<20, uint64(step.limitMiB)<<20, start.Add(time.Duration(step.second)*time.Second)); got != step.percent {
			t.Errorf("%+v: got %d", step, got)
		}
	}
}
