package pipeline

import (
	"cmp"
	"slices"
	"sync"
)

// results collects the results of a cycle. The last requests of a task store notes, such as its mark, and the cycle
// does not wait for them before it goes on.
type results struct {
	done  func(*Result) // can be nil
	count int           // of the tasks that were added

	finishing sync.WaitGroup
	mu        sync.Mutex
	list      []Result
}

func newResults(done func(*Result)) *results { return &results{done: done} }

// add takes a task that has had its last turn. Its lag is noted when add returns.
func (r *results) add(t *task) {
	if t.history != nil {
		defer r.add(t.history)
	}
	r.count++
	t.noteLag()
	finish := func() {
		result := t.finish()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.list = append(r.list, result)
		if r.done != nil {
			r.done(&r.list[len(r.list)-1])
		}
	}
	if t.hasHadTurn {
		r.finishing.Go(finish)
	} else {
		finish()
	}
}

// all waits for the results, and returns them by topic.
func (r *results) all() []Result {
	r.finishing.Wait()
	slices.SortFunc(r.list, func(a, b Result) int { return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Source, b.Source)) })
	return r.list
}
