// Package retry wraps an objstore.Store so that each call is made again until its
// outcome is known. The stores themselves send every request once.
package retry

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/throttle"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// ErrUnreachable is the error of a call that failed in each of its tries.
var ErrUnreachable = exit.New(exit.Retryable, "store unreachable",
	exit.HintRetry+". If it keeps failing, check the endpoint and that the server is running")

// Pause waits after the nth try of a call, counting from 1. An error ends the
// tries.
type Pause func(ctx context.Context, n int) error

// Store is an objstore.Store that tries again.
type Store struct {
	next  objstore.Store
	pause Pause

	outlastsThrottling bool // false if the caller's Pause decides about all tries
}

var _ objstore.Store = (*Store)(nil)

// New wraps next. If pause is nil, a call is tried for about ten seconds. That is
// longer than a server takes to restart, and short enough to notice an outage. A
// call that is too slow each time (objstore.ErrSlow) is tried three times.
//
// Tries that a bucket throttles do not count towards the ten seconds. They are repeated
// until the deadline of the context. Without a deadline, they are repeated until the
// bucket has accepted no request for five minutes.
func New(next objstore.Store, pause Pause) *Store {
	if pause == nil {
		return &Store{next: next, pause: tenSeconds, outlastsThrottling: true}
	}
	return &Store{next: next, pause: pause}
}

// tenSeconds doubles from 50 ms to 2 s and gives up after ten tries. Half of each
// pause is random, so that clients that failed together do not return together.
func tenSeconds(ctx context.Context, n int) error {
	if n >= 10 {
		return errors.New("gave up")
	}
	d := min(50*time.Millisecond<<(n-1), 2*time.Second)
	t := time.NewTimer(d/2 + rand.N(d/2))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Tries makes at most n tries without a pause between them, for tests.
func Tries(n int) Pause {
	return func(_ context.Context, made int) error {
		if made >= n {
			return errors.New("gave up")
		}
		return nil
	}
}

// known reports whether err settles what a call did: it succeeded, or it failed
// in a way that another try can't change.
func known(err error) bool {
	return err == nil || objstore.IsOutcome(err)
}

// until makes call until its outcome is known or pause ends the tries. It also
// returns the error of the first try whose outcome is unknown, if there was one.
func (s *Store) until(ctx context.Context, call func() error) (err, unknown error) {
	var made tries
	for {
		err = call()
		if known(err) {
			return err, unknown
		}
		if unknown == nil {
			unknown = err
		}
		if err := s.wait(ctx, &made, err); err != nil {
			return err, unknown
		}
	}
}

// maxSlow is how often a call is tried that takes minutes each time.
const maxSlow = 3

// tries counts the failed tries of one call.
type tries struct {
	failed    int
	throttled throttle.Backoff
}

// wait returns nil when it is time for another try, and otherwise the error to
// return to the caller.
func (s *Store) wait(ctx context.Context, made *tries, err error) error {
	if refusal, isThrottled := errors.AsType[*throttle.Refusal](err); isThrottled && s.outlastsThrottling {
		err = made.throttled.Wait(ctx, refusal)
		if err == nil {
			return nil
		}
	}
	if _, hasGivenUp := errors.AsType[*throttle.GaveUp](err); hasGivenUp { // here, or inside an upload
		if ctx.Err() != nil {
			return err
		}
		return unreachable{err}
	}

	made.failed++
	n := made.failed
	end := ctx.Err()
	if end == nil && n >= maxSlow && errors.Is(err, objstore.ErrSlow) {
		end = errors.New("gave up")
	}
	if end == nil {
		end = s.pause(ctx, n)
	}
	switch {
	case end == nil:
		return nil
	case errors.Is(err, end):
		return err // the caller has stopped the call
	case ctx.Err() != nil:
		return fmt.Errorf("%w (%w after %d tries)", err, end, n)
	}
	return fmt.Errorf("%w: %w (%w after %d tries)", ErrUnreachable, err, end, n)
}

// unreachable is an ErrUnreachable with the text and the hint of its cause.
type unreachable struct{ error }

func (u unreachable) Unwrap() []error { return []error{u.error, ErrUnreachable} }

func (s *Store) Get(ctx context.Context, key string, max int64) (b []byte, err error) {
	err, _ = s.until(ctx, func() error {
		b, err = s.next.Get(ctx, key, max)
		return err
	})
	return b, err
}

func (s *Store) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	err, _ := s.until(ctx, func() error { return s.next.ReadAt(ctx, key, p, off) })
	return err
}

// List continues after the last entry that it yielded, and then counts the tries
// from the beginning.
func (s *Store) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		last := after
		var made tries
		for {
			var failure error
			for e, err := range s.next.List(ctx, prefix, last) {
				if err != nil {
					failure = err
					break
				}
				if !yield(e, nil) {
					return
				}
				last, made = e.Key, tries{}
			}
			if failure == nil {
				return
			}
			if !known(failure) {
				failure = s.wait(ctx, &made, failure)
			}
			if failure != nil {
				yield(objstore.Entry{}, failure)
				return
			}
		}
	}
}

// Put tries again with the same bytes. One case needs care:
//
//	try 1   creates the object, and its answer is lost
//	try 2   ErrExists
//
// A caller that takes this for a lost race deletes the files of a commit that
// succeeded. So Put reads the object when ErrExists follows a try of unknown
// outcome. The same bytes mean success, other bytes mean ErrExists, and if the
// object can't be read the outcome stays unknown. Two writers of equal bytes
// would both succeed, so writers that must know which of them it was include an
// id.
func (s *Store) Put(ctx context.Context, key string, body objstore.Body) error {
	err, unknown := s.until(ctx, func() error { return s.next.Put(ctx, key, body) })
	if unknown == nil || err == nil || !known(err) {
		return err
	}
	if errors.Is(err, objstore.ErrExists) {
		var same bool
		if same, err = objstore.Same(ctx, s, key, body); err == nil && same {
			return nil
		} else if err == nil {
			return objstore.Failed("put", key, objstore.ErrExists)
		}
	}
	return stillUnknown("put", key, unknown, err)
}

func (s *Store) Delete(ctx context.Context, key string) error {
	err, unknown := s.until(ctx, func() error { return s.next.Delete(ctx, key) })
	if unknown == nil || err == nil || !known(err) {
		return err
	}
	return stillUnknown("delete", key, unknown, err)
}

// stillUnknown is the error when a later try was refused, for example because the
// credentials have expired. That says nothing about the first try, which may have
// taken effect. So the refusal is in the text, but not wrapped.
func stillUnknown(act, key string, unknown, refusal error) error {
	return objstore.Failed(act, key, fmt.Errorf("outcome unknown: %w (a later try: %v)", unknown, refusal))
}
