package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// runAppend lets goroutines append one message after the other to one topic. The ratio is that of the
// messages a second of the most goroutines to those of one.
func runAppend(ctx context.Context, _ string, each int) (report, error) {
	r := report{columns: []string{"goroutines", "messages a second", "slowest call", "commits", "requests"}}
	var single float64
	for _, goroutines := range []int{1, 64, 1000} {
		counted := count.New(&link{Store: new(mem.Store), perSecond: 100e6, latency: 30 * time.Millisecond})
		t, err := ledgerfold.New(counted, manifest.Env{}).Create(ctx, "bench")
		if err != nil {
			return r, err
		}
		before, began := counted.Snapshot(), time.Now()
		slowest := make([]seconds, goroutines)
		var all errgroup.Group
		for g := range goroutines {
			all.Go(func() (err error) {
				for n := 0; n < each && err == nil; n++ {
					called := time.Now()
					err = t.Append(ctx, ledgerfold.Message{Key: keyText(g), Value: order(g*each + n)})
					slowest[g] = max(slowest[g], seconds(time.Since(called)))
				}
				return err
			})
		}
		if err := all.Wait(); err != nil {
			return r, err
		}
		rate, requests := float64(goroutines*each)/time.Since(began).Seconds(), counted.Snapshot().Sub(before).Requests()
		m, err := t.Manifest().Latest(ctx)
		if err == nil {
			err = wantMessages(m.OriginalTotals().Counts.Rows(), int64(goroutines*each))
		}
		if err != nil {
			return r, err
		}
		r.add(goroutines, math.Round(rate*10)/10, slices.Max(slowest), m.Version, requests)
		// On a busy machine a caller can miss every second commit.
		r.atMost(fmt.Sprint("requests of ", goroutines, " goroutines"), requests, 2*mostRequests*int64(each+1))
		if goroutines == 1 {
			single = rate
		}
		r.ratio = rate / single
	}
	return r, nil
}
