package ahead

import (
	"slices"
	"sync"
)

// Pool runs jobs side by side and hands out their results in the order in which the jobs were
// started. A job counts as pending from Start until Release, so its size can stand for the memory
// of its result, too.
//
// One goroutine takes the results. It either starts the jobs itself, as far as Pending allows,
// or leaves that to Feed. A job costs a goroutine, so it should be a chunk of records, not one.
type Pool[R any] struct {
	running sync.WaitGroup // the jobs and the goroutine of Feed

	mu        sync.Mutex
	changed   sync.Cond // for the fields below
	pending   []*job[R]
	bytes     int64 // sum of their sizes
	isFeeding bool
	isClosed  bool
}

type job[R any] struct {
	size   int64
	result R
	done   sync.WaitGroup
}

// NewPool returns a pool without jobs. The caller closes it.
func NewPool[R any]() *Pool[R] {
	p := new(Pool[R])
	p.changed.L = &p.mu
	return p
}

// Start runs a job on a goroutine of its own. A job that can block must watch a context, which
// the caller cancels before Close.
func (p *Pool[R]) Start(size int64, do func() R) {
	j := &job[R]{size: size}
	j.done.Add(1)
	p.running.Go(func() {
		j.result = do()
		j.done.Done()
	})
	p.update(func() {
		p.pending = append(p.pending, j)
		p.bytes += size
	})
}

// Pending returns how many jobs were started and not released, and the sum of their sizes.
func (p *Pool[R]) Pending() (jobs int, bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pending), p.bytes
}

// Feed calls startNext on another goroutine whenever the pending jobs are below both limits, until
// it reports false or the pool is closed. It is for inputs whose jobs take time to prepare.
func (p *Pool[R]) Feed(maxJobs int, maxBytes int64, startNext func() bool) {
	waitForRoom := func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		for !p.isClosed && (len(p.pending) >= maxJobs || p.bytes >= maxBytes) {
			p.changed.Wait()
		}
		return !p.isClosed
	}
	p.update(func() { p.isFeeding = true })
	p.running.Go(func() {
		for waitForRoom() && startNext() {
		}
		p.update(func() { p.isFeeding = false })
	})
}

// First waits for the result of the oldest pending job. It reports false if there is none, and
// Feed will start no more.
func (p *Pool[R]) First() (result R, ok bool) {
	p.mu.Lock()
	for len(p.pending) == 0 && p.isFeeding {
		p.changed.Wait()
	}
	if len(p.pending) == 0 {
		p.mu.Unlock()
		return result, false
	}
	first := p.pending[0]
	p.mu.Unlock()
	first.done.Wait()
	return first.result, true
}

// Release forgets the job whose result First has returned, which makes room for another one.
func (p *Pool[R]) Release() {
	p.update(func() {
		p.bytes -= p.pending[0].size
		p.pending = slices.Delete(p.pending, 0, 1)
	})
}

// Close stops Feed, waits until no goroutine of the pool is left, and drops the pending results.
func (p *Pool[R]) Close() {
	p.update(func() { p.isClosed = true })
	p.running.Wait()
	p.update(func() { p.pending, p.bytes = nil, 0 })
}

// update changes the fields under the lock, and wakes those who wait for them.
func (p *Pool[R]) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}
