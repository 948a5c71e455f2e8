package model_test

import (
	"flag"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
)

// faults are mistakes that other systems made, put into the model: then it is
// the model that is wrong, and the comparison must say so.
var faults = map[string]func(t *model.Topic, now time.Time) string{
	"an aborted write supersedes": func(t *model.Topic, now time.Time) string {
		aborted := map[segments.Position]bool{}
		for i := range t.Rows {
			aborted[t.Rows[i].Position] = t.Rows[i].Aborted
			t.Rows[i].Aborted = false
		}
		state, _ := t.Compact(now)
		for i := range t.Rows {
			if r := &t.Rows[i]; aborted[r.Position] {
				r.Aborted, r.Live = true, false
			}
		}
		return state
	},
	"a tombstone in a batch drops the batch": func(t *model.Topic, now time.Time) string {
		state, _ := t.Compact(now)
		deletes := map[segments.Position]bool{}
		for _, r := range t.Rows {
			deletes[r.Entry()] = deletes[r.Entry()] || r.Kind == segments.KindTombstone
		}
		for i := range t.Rows {
			if r := &t.Rows[i]; deletes[r.Entry()] {
				r.Live = false
			}
		}
		return state
	},
	"the horizon passes an open transaction": func(t *model.Topic, now time.Time) string {
		open := map[segments.Position]bool{}
		for i := range t.Rows {
			open[t.Rows[i].Position] = t.Rows[i].Open
			t.Rows[i].Open = false
		}
		state, _ := t.Compact(now)
		for i := range t.Rows {
			t.Rows[i].Open = open[t.Rows[i].Position]
		}
		return state
	},
}

var shortest = flag.Bool("shortest", false, "TestEveryFaultIsFound logs the shortest history for each fault, which takes some hundred histories more")

// TestEveryFaultIsFound makes each of the faults, and counts how many histories
// it takes until one tells the model from the product.
func TestEveryFaultIsFound(t *testing.T) {
	tier.Slow(t)
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wound := func(w *world) {
				w.fold = func(t *model.Topic, now time.Time) (string, map[string]int64) { return fault(t, now), nil }
			}
			for n := uint64(0); n < 1000; n++ {
				h := newHistory(*firstSeed + n)
				if o := lead(h, wound); o.failure != "" {
					t.Logf("found in history %d from seed %d: %s", n+1, *firstSeed, o.failure)
					if *shortest {
						t.Logf("the shortest that tells:\n%s", report(h, wound))
					}
					return
				}
			}
			t.Error("no history of 1000 tells")
		})
	}
}
