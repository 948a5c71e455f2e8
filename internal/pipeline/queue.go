package pipeline

import (
	"context"
	"math"
	"runtime"
	"slices"
	"sort"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// forever is the time left without a deadline.
const forever = time.Duration(manifest.Forever)

func timeLeft(ctx context.Context) time.Duration {
	if end, ends := ctx.Deadline(); ends {
		return time.Until(end)
	}
	return forever
}

// hasTime reports whether most of the cycle's time is left.
func (c *cycle) hasTime(ctx context.Context) bool { return timeLeft(ctx) > c.total-c.total/4 }

// queue gives turns to tasks, as many at a time as the memory allows. The topic whose last turn is longest ago goes
// first. So one that takes all the time of a cycle is the last of the next, and none starves.
type queue struct {
	waiting      []*task
	small, large int   // running
	memory, most int64 // of all turns, and of a large one
}

// newQueue returns a queue within a limit of memory, or 0. If there is enough, a small turn fits beside large ones.
func newQueue(limit int64) *queue {
	all, each := jobs.Shares(limit, runtime.GOMAXPROCS(0))
	if all >= 6*jobs.SmallMemory {
		each -= jobs.SmallMemory
	}
	return &queue{memory: all, most: each}
}

func (q *queue) add(t *task) {
	at := sort.Search(len(q.waiting), func(i int) bool { return q.waiting[i].rank > t.rank })
	q.waiting = slices.Insert(q.waiting, at, t)
}

func (q *queue) size(isSmall bool) int64 {
	if isSmall {
		return min(q.most, jobs.SmallMemory)
	}
	return q.most
}

// next returns a task whose turn begins, or nil. Small ones pass a large one only while it waits for another.
func (q *queue) next() *task {
	free := q.memory - int64(q.small)*q.size(true) - int64(q.large)*q.size(false)
	i := slices.IndexFunc(q.waiting, func(t *task) bool { return q.size(t.isSmall) <= free })
	if i < 0 || i > 0 && q.large == 0 || q.small+q.large == jobs.MaxTopics {
		return nil
	}
	t := q.waiting[i]
	q.waiting = slices.Delete(q.waiting, i, i+1)
	q.count(t, 1)
	return t
}

func (q *queue) count(t *task, n int) {
	if t.isSmall {
		q.small += n
	} else {
		q.large += n
	}
}

// rounds is how many large turns, one after the other, the work that waits and one more turn come to.
func (q *queue) rounds() int64 {
	var sum int64
	for _, t := range q.waiting {
		sum += q.size(t.isSmall)
	}
	return 1 + (sum+q.memory-1)/q.memory
}

// takeTurns does the work of the tasks until ctx ends, and calls done once for each.
func (c *cycle) takeTurns(ctx context.Context, looked <-chan *task, done func(*task)) {
	q, ended := newQueue(c.file.Limits.Memory), make(chan *task)
	var patience <-chan time.Time
	if c.total != forever { // or the source that answers fastest would always be first
		patience = time.After(min(c.total/8, 2*time.Second))
	}
	for {
		for (patience == nil || looked == nil) && ctx.Err() == nil {
			t := q.next()
			if t == nil {
				break
			}
			limits := turnLimits{memory: q.most, reading: c.readingTime(ctx, q.rounds())}
			go func() {
				t.turn(ctx, limits)
				ended <- t
			}()
		}
		if looked == nil && q.small+q.large == 0 {
			break
		}
		select {
		case <-patience:
			patience = nil
		case t, ok := <-looked:
			if !ok {
				looked = nil
			} else if t.needs.any() && !c.DryRun {
				q.add(t)
			} else {
				done(t)
			}
		case t := <-ended:
			if q.count(t, -1); t.goesOn && c.Every == 0 {
				t.rank = math.MaxUint64
				q.add(t)
			} else {
				done(t)
			}
		}
	}
	for _, t := range q.waiting {
		done(t)
	}
}

// readingTime is how long a turn that begins now may ingest. It needs as long again to compact and publish, and
// very short turns would do little but commit.
func (c *cycle) readingTime(ctx context.Context, rounds int64) time.Duration {
	const shortest = time.Second
	share := forever
	if c.total != forever {
		share = timeLeft(ctx) / time.Duration(2*rounds)
	}
	if c.Every > 0 {
		share = min(share, max(c.Every/time.Duration(rounds), 5*shortest))
	}
	return max(share, shortest)
}
