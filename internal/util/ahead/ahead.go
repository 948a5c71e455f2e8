// Package ahead runs jobs concurrently and returns their results in order.
//
// Pool is the mechanism, which decoders use to spread chunks of records over the cores. Reader
// puts a loop around it for reads from an object store, where each request takes long, but several
// take no longer than one.
package ahead

import (
	"context"
	"iter"
)

// Reader runs a job for each value of a sequence.
type Reader[J, R any] struct {
	Do func(context.Context, J) R

	// MaxJobs limits the number of jobs whose results the loop has not got yet. MaxBytes limits
	// the sum of their sizes. A job that is larger than MaxBytes runs alone.
	MaxJobs  int
	MaxBytes int64
	Size     func(J) int64 // nil: every job has size 0

	// Ramp starts with two jobs and allows one more after each result. So a loop that ends
	// early has not read much that it does not need.
	Ramp bool
}

// Run yields the result of each job. When the loop ends, it cancels the context of the jobs and
// waits for them. A job whose context is cancelled still has a result, which should say so.
func (r Reader[J, R]) Run(ctx context.Context, jobs iter.Seq[J]) iter.Seq[R] {
	return func(yield func(R) bool) {
		pool := NewPool[R]()
		defer pool.Close()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		limit := r.MaxJobs
		if r.Ramp {
			limit = min(2, r.MaxJobs)
		}
		// yieldWhile yields results while mustWait holds for the pending jobs, and reports whether
		// the loop goes on.
		yieldWhile := func(mustWait func(jobs int, bytes int64) bool) bool {
			for mustWait(pool.Pending()) {
				result, ok := pool.First()
				if !ok {
					break
				}
				pool.Release()
				if !yield(result) {
					cancel() // before the sequence of jobs cleans up, which may take long
					return false
				}
				limit = min(limit+1, r.MaxJobs)
			}
			return true
		}
		for job := range jobs {
			var size int64
			if r.Size != nil {
				size = r.Size(job)
			}
			if !yieldWhile(func(_ int, bytes int64) bool { return bytes+size > r.MaxBytes }) {
				return
			}
			pool.Start(size, func() R { return r.Do(ctx, job) })
			if !yieldWhile(func(jobs int, _ int64) bool { return jobs >= limit }) {
				return
			}
		}
		yieldWhile(func(int, int64) bool { return true })
	}
}
