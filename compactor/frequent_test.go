package compactor

import (
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestFrequentRollUpsKeepFewOriginalsAndSeldomWriteMediumOnes(t *testing.T) {
	const rowBytes, runs = 160, 4000
	settings := manifest.Settings{SegmentBytes: 64 << 20}
	for _, rows := range []int64{10, 300, 1000, 5000, 20_000} {
		var originals []segmentSize
		var mediumWritten int64
		for range runs {
			originals = append(originals, segmentSize{rows: rows, live: rows, size: rows * rowBytes})
			for _, g := range slices.Backward(Policy{Frequent: true}.rollUps(originals, settings)) {
				_, live, size := sum(originals[g.from:g.to])
				for _, s := range originals[g.from:g.to] {
					if s.size >= mediumBytes {
						mediumWritten += s.live
					}
				}
				originals = slices.Replace(originals, g.from, g.to, segmentSize{rows: live, live: live, size: size})
			}
			originals = slices.DeleteFunc(originals, func(s segmentSize) bool { return s.tier(settings.SegmentBytes) < 0 })
			if len(originals) > joinMost+joinLeast {
				t.Fatalf("%d rows a run: %d small originals", rows, len(originals))
			}
		}
		if times := float64(mediumWritten) / float64(rows*runs); times > 1.5 {
			t.Errorf("%d rows a run: the rows of medium originals were written %.2f times", rows, times)
		}
	}
}
