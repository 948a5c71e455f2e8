package throttle

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Limiter bounds the concurrent requests to one store, and adapts the bound as TCP does its window. A refusal halves the bound.
// It grows by one each time that as many requests as it allows have been accepted in a row.
//
// Requests that were sent together are refused together, for one reason. So a refusal counts only if its request was sent after
// the bound was last lowered.
type Limiter struct {
	name string

	// slots has an element for each request under way, and one for each slot that is withheld. A channel serves its waiters in order.
	slots chan struct{}

	mu       sync.Mutex
	limit    int
	withheld int // at most cap(slots)-limit; fewer while the requests of a higher limit are still under way
	accepted int // since the limit last changed
	round    int // counts how often the limit was lowered

	stalledSince time.Time // the first refusal after the last accepted request, or zero
	idleAt       time.Time // by then, every call that was refused has tried again or has ended
}

// NewLimiter returns a limiter that allows up to most requests. Warnings call the store by name.
func NewLimiter(name string, most int) *Limiter {
	return &Limiter{name: name, slots: make(chan struct{}, most), limit: most}
}

// Do waits for a slot, calls request once, and returns its error. request must not call Do, since there may be only one slot.
func (l *Limiter) Do(ctx context.Context, request func() error) error {
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer l.release()
	l.mu.Lock()
	round := l.round
	l.mu.Unlock()

	err := request()
	if ctx.Err() == nil {
		l.observe(err, round)
	}
	return err
}

// Observe takes the result of a request that had no slot, such as a listing, whose caller sends requests between its entries.
func (l *Limiter) Observe(err error) {
	l.mu.Lock()
	round := l.round
	l.mu.Unlock()
	l.observe(err, round)
}

func (l *Limiter) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.withheld < cap(l.slots)-l.limit {
		l.withheld++
		return
	}
	<-l.slots
}

// observe treats other failures as accepted requests. They are no throttling, and their callers soon give up.
func (l *Limiter) observe(err error, round int) {
	refusal, isRefused := errors.AsType[*Refusal](err)
	if !isRefused {
		l.accept()
		return
	}
	l.refuse(refusal, round)
	warn(l.name, refusal)
}

func (l *Limiter) accept() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stalledSince = time.Time{}
	l.accepted++
	if l.accepted < l.limit || l.limit == cap(l.slots) {
		return
	}
	l.limit, l.accepted = l.limit+1, 0
	if l.withheld > cap(l.slots)-l.limit {
		l.withheld--
		<-l.slots
	}
}

// refuse lowers the limit, and tells the refusal how long the store has stalled.
func (l *Limiter) refuse(refusal *Refusal, round int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted = 0
	if round == l.round {
		l.limit = max(l.limit/2, 1)
		l.round++
	}
	l.withholdFreeSlots()

	// The time in which nobody has sent a request is no stall.
	now := time.Now()
	if l.stalledSince.IsZero() || now.After(l.idleAt) {
		l.stalledSince = now
	}
	if idleAt := now.Add(refusal.RetryAfter + patience); idleAt.After(l.idleAt) {
		l.idleAt = idleAt
	}
	refusal.stalled = now.Sub(l.stalledSince)
}

// withholdFreeSlots leaves the slots that are in use to release.
func (l *Limiter) withholdFreeSlots() {
	for l.withheld < cap(l.slots)-l.limit {
		select {
		case l.slots <- struct{}{}:
			l.withheld++
		default:
			return
		}
	}
}
