// Package throttle slows a job down when its store refuses requests because there are too many. It knows no protocol. The client of
// a store recognizes such an answer, and returns it as a *Refusal. Two things follow from it:
//
//   - The Limiter of the store lowers the number of concurrent requests, and warns the user.
//   - The Backoff of the call pauses before the next try, and decides when to give up. The call holds no slot of the Limiter meanwhile.
//
// A Refusal does not prove that the request had no effect. MinIO answers SlowDownWrite when too few drives have confirmed a write,
// and a proxy may have sent the request twice. So the outcome of a refused write is unknown, as after any other failure.
package throttle

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// ErrThrottled is the error of a call that was given up because the store accepted no requests. Such an error is also an
// objstore.ErrSlow, which tells callers that another try may take minutes again.
var ErrThrottled = exit.New(exit.Retryable, "the store throttles requests",
	exit.HintRetry+" later, or with fewer concurrent jobs. If it keeps failing, check the rate limits and the health of the store")

// Refusal is an answer that asks the client to slow down.
type Refusal struct {
	Answer     string        // as in "503 SlowDown"
	RetryAfter time.Duration // the pause that the store asks for, or 0

	stalled time.Duration // for how long the store has refused all requests; the Limiter sets it
}

func (r *Refusal) Error() string { return "throttled: " + r.Answer }

// RetryAfter returns the pause that the headers of an answer ask for, or 0.
func RetryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(h.Get("Date")) // the store's clock may differ from ours
	if err != nil {
		now = time.Now()
	}
	return max(at.Sub(now), 0)
}

const (
	firstPause = 50 * time.Millisecond
	maxPause   = 5 * time.Second

	// patience is how long a call without a deadline waits for a store that accepts no request of any call.
	patience = 5 * time.Minute

	// minTries lets a call that begins late in a stall find out whether the stall is over.
	minTries = 4
)

// Backoff paces the tries of one call. The zero value is ready to use.
type Backoff struct{ refusals int }

// Wait pauses after a refusal, and returns nil when it is time for the next try. Otherwise it returns a *GaveUp.
//
// A call with a deadline is tried until then. A call without one is tried for as long as the store accepts any requests.
func (b *Backoff) Wait(ctx context.Context, refusal *Refusal) error {
	b.refusals++
	if _, hasDeadline := ctx.Deadline(); !hasDeadline && ctx.Err() == nil {
		switch {
		case refusal.RetryAfter > patience:
			return giveUp(refusal, fmt.Sprintf("it asks for a pause of %v", refusal.RetryAfter))
		case refusal.stalled >= patience && b.refusals >= minTries:
			return giveUp(refusal, fmt.Sprintf("it has accepted none for %v", refusal.stalled.Round(time.Second)))
		}
	}
	// Half of the pause is random, so that clients that were refused together do not return together.
	pause := min(firstPause<<min(b.refusals-1, 16), maxPause)
	timer := time.NewTimer(max(pause/2, refusal.RetryAfter) + rand.N(pause/2))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return &GaveUp{fmt.Sprintf("%v (%v after %d tries)", refusal, ctx.Err(), b.refusals), []error{ctx.Err()}}
	}
}

// GaveUp ends the tries of a call. It wraps ErrThrottled or the error of the context. It does not wrap the Refusal, so that no
// outer loop begins to wait again.
type GaveUp struct {
	text   string
	causes []error
}

func giveUp(refusal *Refusal, reason string) *GaveUp {
	return &GaveUp{fmt.Sprintf("%v: %s (%s)", ErrThrottled, reason, refusal.Answer), []error{ErrThrottled, objstore.ErrSlow}}
}

func (e *GaveUp) Error() string   { return e.text }
func (e *GaveUp) Unwrap() []error { return e.causes }

// Repeat calls try until it returns anything but a Refusal, or the Backoff gives up.
func Repeat(ctx context.Context, try func() error) error {
	var backoff Backoff
	for {
		err := try()
		refusal, isRefused := errors.AsType[*Refusal](err)
		if !isRefused {
			return err
		}
		if err := backoff.Wait(ctx, refusal); err != nil {
			return err
		}
	}
}
