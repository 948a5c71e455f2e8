package pipeline

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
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

// queue gives turns to tasks, as many at a time as the memory allows. The least recently synced topic goes
// first. So one that takes all the time of a cycle is the last of the next, and none starves.
type queue struct {
	waiting, running []*task
	memory, most     int64 // of all turns, and of one
}

// newQueue returns the queue of a file, of whose memory a cache has some bytes. If the memory is enough, a small turn fits beside the largest ones.
func newQueue(f *File, cached int64) *queue {
	topics := len(f.sources)
	if slices.ContainsFunc(f.sources, func(s *spec) bool { return !s.isSingle() }) {
		topics = jobs.MaxTopics
	}
	all, each := jobs.Shares(f.Limits.Memory, topics)
	if topics > 1 && all >= 6*jobs.SmallMemory {
		each -= 2 * jobs.SmallMemory
	}
	all -= cached
	return &queue{memory: all, most: min(each, all)}
}

func (q *queue) add(t *task) {
	at := sort.Search(len(q.waiting), func(i int) bool {
		return cmp.Or(cmp.Compare(q.waiting[i].rank, t.rank), cmp.Compare(q.waiting[i].memory, t.memory)) > 0
	})
	q.waiting, t.memory = slices.Insert(q.waiting, at, t), min(t.memory, q.most)
}

func memoryOf(tasks []*task) (sum int64) {
	for _, t := range tasks {
		sum += t.memory
	}
	return sum
}

// next returns a task whose turn begins, or nil. Others pass the first one only while a turn runs whose end will
// make room for it.
func (q *queue) next() *task {
	free := q.memory - memoryOf(q.running)
	i := slices.IndexFunc(q.waiting, func(t *task) bool { return t.memory <= free })
	makesRoom := func(t *task) bool { return t.memory >= q.waiting[0].memory }
	if i < 0 || i > 0 && !slices.ContainsFunc(q.running, makesRoom) || len(q.running) == jobs.MaxTopics {
		return nil
	}
	t := q.waiting[i]
	q.waiting, q.running = slices.Delete(q.waiting, i, i+1), append(q.running, t)
	return t
}

// rounds is how many turns, one after the other, the work that waits and one more turn come to.
func (q *queue) rounds() int64 { return 1 + (memoryOf(q.waiting)+q.memory-1)/q.memory }

// takeTurns does the work of the tasks until ctx ends, and calls done once for each.
func (c *cycle) takeTurns(ctx context.Context, looked <-chan *task, done func(*task)) {
	q, ended := newQueue(c.file, c.cachedBytes), make(chan *task)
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
			ingestTime := c.ingestTime(ctx, q.rounds())
			go func() {
				t.outcome = t.takeTurn(ctx, ingestTime)
				ended <- t
			}()
		}
		if looked == nil && len(q.running) == 0 {
			break
		}
		select {
		case <-patience:
			patience = nil
		case t, ok := <-looked:
			if !ok {
				looked = nil
			} else if t.needsTurn() && !c.DryRun {
				q.add(t)
			} else {
				done(t)
			}
		case t := <-ended:
			q.running = slices.DeleteFunc(q.running, func(other *task) bool { return other == t })
			if t.outcome == turnHasBacklog && c.Every == 0 {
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

// ingestTime is how long a turn that begins now may ingest. It needs as long again to compact and publish, and
// very short turns would do little but commit.
func (c *cycle) ingestTime(ctx context.Context, rounds int64) time.Duration {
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
