package ingest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Appender appends messages to the topics of one store, with group commit: the calls that come while
// a commit is under way share the next one.
//
//	calls     a   b c d    a    b c d
//	commits   [ a        ] [ b c d a  ] ...
//
// It is safe for concurrent use, the zero value is ready, and no goroutine runs between calls.
type Appender struct {
	queues sync.Map // of *queue, by manifest.TopicID
}

// maxQueuedBytes is the size of the largest call that shares a commit. Such a call is copied, since its caller
// can leave while the commit goes on.
const maxQueuedBytes = 8 << 20

// Append is the function Append with the zero Settings. The result is as if the calls were made one after
// the other: the messages of a call stay together, and a bad one fails only its own call. Calls of one
// commit share a ledger. The memory of messages stays the caller's.
//
// If ctx ends, the error is that of ctx. It is also manifest.ErrUnknown if the messages may still be added.
func (a *Appender) Append(ctx context.Context, t *manifest.Topic, messages []segments.Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c := &call{ctx: ctx, topic: t, done: make(chan error, 1)}
	for i := range messages {
		c.bytes += messages[i].Bytes()
	}
	if c.bytes > maxQueuedBytes {
		_, err := Append(ctx, t, slices.Values(messages), Settings{})
		return err
	}
	c.messages = make([]segments.Message, len(messages))
	for i := range messages {
		c.messages[i] = messages[i].Clone()
	}
	found, _ := a.queues.LoadOrStore(t.ID(), new(queue))
	q := found.(*queue)
	q.join(c)
	select {
	case err := <-c.done:
		return err
	case <-ctx.Done():
		return q.leave(c)
	}
}

// call is a call of Appender.Append.
type call struct {
	ctx      context.Context
	topic    *manifest.Topic
	messages []segments.Message
	bytes    int64
	done     chan error // gets the result, under the lock of the queue
}

// queue has the calls for one topic. One goroutine works on it while there are any.
type queue struct {
	mu        sync.Mutex
	waiting   []*call
	isWorking bool

	// Of the group that is being committed:
	callers int // that have not left
	cancel  context.CancelFunc

	// Callers in a loop come back right after their commit. If the next one began without them, two halves
	// would take turns, at half the rate. So it waits a little for as many calls as there were. A single
	// caller never waits.
	expected int
	until    time.Time
	wake     context.CancelFunc // ends that wait; nil before the first one
}

// lingerShare is the part of the time of a commit that the next one waits for calls, up to maxLinger.
const (
	lingerShare = 8
	maxLinger   = 50 * time.Millisecond
)

func (q *queue) join(c *call) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, c)
	q.wakeIfReady()
	if !q.isWorking {
		q.isWorking = true
		go q.work()
	}
}

// isReady reports whether there is no call to wait for.
func (q *queue) isReady() bool { return len(q.waiting) == 0 || len(q.waiting) >= q.expected }

func (q *queue) wakeIfReady() {
	if q.wake != nil && q.isReady() {
		q.wake()
	}
}

// leave returns the result of a call whose context has ended.
func (q *queue) leave(c *call) error {
	q.mu.Lock()
	switch i := slices.Index(q.waiting, c); {
	case len(c.done) > 0:
	case i >= 0:
		q.waiting = slices.Delete(q.waiting, i, i+1)
		q.wakeIfReady()
		c.done <- c.ctx.Err()
	case q.callers > 1:
		q.callers--
		q.mu.Unlock()
		return fmt.Errorf("append to topic %q: %w: %w: the commit goes on for other calls", c.topic.Name(), c.ctx.Err(), manifest.ErrUnknown)
	default:
		q.cancel() // nobody else needs the commit, so the caller learns what became of it
	}
	q.mu.Unlock()
	err := <-c.done
	if errors.Is(err, context.Canceled) && !errors.Is(err, c.ctx.Err()) {
		return expired{err}
	}
	return err
}

// expired is the error of a commit that was cancelled because the deadline of its last caller had passed.
type expired struct{ cause error }

func (e expired) Error() string { return fmt.Sprintf("%v: %v", context.DeadlineExceeded, e.cause) }

func (e expired) Is(target error) bool {
	return target == context.DeadlineExceeded || target != context.Canceled && errors.Is(e.cause, target)
}

// work commits groups until no call is left.
func (q *queue) work() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.linger(); len(q.waiting) > 0; q.linger() {
		group, began := q.waiting, q.waiting[0].topic.Now()
		ctx, cancel := context.WithCancel(context.WithoutCancel(group[0].ctx))
		q.waiting, q.callers, q.cancel = nil, len(group), cancel
		q.mu.Unlock()
		results := appendGroup(ctx, group)
		cancel()
		q.mu.Lock()

		now := group[0].topic.Now()
		q.expected, q.until = len(group)+len(q.waiting), now.Add(now.Sub(began)/lingerShare)
		var again []*call
		for _, c := range group {
			switch err, isDone := results[c]; {
			case isDone:
				c.done <- err
			case c.ctx.Err() != nil:
				c.done <- c.ctx.Err()
			default:
				again = append(again, c)
			}
		}
		q.waiting = append(again, q.waiting...)
	}
	q.isWorking, q.cancel = false, nil
}

// linger waits for the calls that are expected. It is called with the lock, and gives it up meanwhile.
func (q *queue) linger() {
	if q.isReady() {
		return
	}
	wait, wake := context.WithTimeout(context.Background(), min(q.until.Sub(q.waiting[0].topic.Now()), maxLinger))
	defer wake()
	q.wake = wake
	q.mu.Unlock()
	<-wait.Done()
	q.mu.Lock()
}
