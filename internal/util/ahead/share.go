package ahead

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// Share calls do for each number below n, on at most so many cores at a time, and returns when all calls have ended.
//
// The caller works through the numbers itself, and idle cores take some over. On a busy machine the work thus stays on the core
// that has its data in the cache, and the caller does not wait for a goroutine that has not been scheduled. A panic of do
// on another core ends the program.
func Share(n, cores int, do func(i int)) {
	var next atomic.Int64
	var calls sync.WaitGroup
	calls.Add(n)
	work := func() {
		for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
			do(int(i))
			calls.Done()
		}
	}
	for range min(n, cores, runtime.GOMAXPROCS(0)) - 1 {
		go work()
	}
	work()
	calls.Wait()
}
