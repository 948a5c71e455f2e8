package ahead

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAFedPoolKeepsOrderAndLimitsAndClosesAtAnyTime(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			maxJobs, maxBytes := 1+random.IntN(5), 1+random.Int64N(20)
			total, leaveAfter := random.IntN(20), random.IntN(30)
			var running atomic.Int32
			pool, started := NewPool[int](), 0
			pool.Feed(maxJobs, maxBytes, func() bool {
				running.Add(1)
				defer running.Add(-1)
				if jobs, bytes := pool.Pending(); jobs >= maxJobs || bytes >= maxBytes {
					t.Errorf("seed %d: fed with %d jobs of %d bytes, want fewer than %d and %d", seed, jobs, bytes, maxJobs, maxBytes)
				}
				time.Sleep(time.Duration(random.IntN(3)))
				if started == total {
					return false
				}
				number, takes := started, time.Duration(random.IntN(9))
				started++
				running.Add(1)
				pool.Start(random.Int64N(25), func() int {
					defer running.Add(-1)
					time.Sleep(takes)
					return number
				})
				return true
			})
			for want := range leaveAfter {
				got, ok := pool.First()
				if ok != (want < total) || ok && got != want {
					t.Errorf("seed %d: result %d of %d is %d, %t", seed, want, total, got, ok)
				}
				if ok {
					pool.Release()
				}
			}
			pool.Close()
			if _, ok := pool.First(); ok || running.Load() != 0 {
				t.Errorf("seed %d: after Close, %d calls are running, and a result is left: %t", seed, running.Load(), ok)
			}
		})
	}
}

// Callers find the error in a result. If the loop just ended, they would take a part for the whole.
func TestCancellationInterruptsJobsAndLosesNoResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r := Reader[int, error]{MaxJobs: 2, Do: func(ctx context.Context, _ int) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		got := slices.Collect(r.Run(ctx, slices.Values(make([]int, 5))))
		if !slices.Equal(got, slices.Repeat([]error{context.DeadlineExceeded}, 5)) {
			t.Errorf("got %v", got)
		}
	})
}

func TestLeavingTheLoopInterruptsJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var interrupted atomic.Int32
		r := Reader[bool, bool]{MaxJobs: 3, Do: func(ctx context.Context, blocks bool) bool {
			if blocks {
				<-ctx.Done()
				interrupted.Add(1)
			}
			return blocks
		}}
		for range r.Run(t.Context(), slices.Values([]bool{false, true, true, true})) {
			break
		}
		if n := interrupted.Load(); n != 2 {
			t.Errorf("%d jobs were interrupted, want 2", n)
		}
	})
}
