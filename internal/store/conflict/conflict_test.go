package conflict

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

// patience is a Pauser that gives up after a number of pauses.
type patience int

func (p patience) Pause(_ context.Context, try int) error {
	if try > int(p) {
		return errors.New("gave up")
	}
	return nil
}

func TestOnlyConflictsAreRetriedWithinTheLimits(t *testing.T) {
	lost, other := errors.New("lost"), errors.New("other")
	wrapped := fmt.Errorf("commit: %w", lost)
	for name, tt := range map[string]struct {
		maxTries int
		pauses   patience
		results  []error // the last one ends the tries
	}{
		"success":             {5, 9, []error{lost, wrapped, nil}},
		"another error":       {5, 9, []error{lost, other}},
		"the last try":        {2, 9, []error{lost, wrapped}},
		"the pauser gives up": {0, 2, []error{lost, lost, wrapped}},
	} {
		calls, retries := 0, 0
		p := Policy{On: []error{lost}, MaxTries: tt.maxTries, Retrying: func(int, error) { retries++ }}
		err := p.Retry(t.Context(), tt.pauses, func() error {
			calls++
			return tt.results[calls-1]
		})
		if calls != len(tt.results) || retries != calls-1 || err != tt.results[calls-1] {
			t.Errorf("%s: %v after %d calls and %d retries", name, err, calls, retries)
		}
	}
}
