// Package conflict repeats work that has lost a commit to another writer.
//
// It is for work that starts again from the stored state. Three kinds of loops decide something else, and do not use it:
//
//   - Topic.Commit, TakeGroup and SetDefaults of package manifest race for the next number of a chain. They turn lost
//     races into the ErrConflict that this package gets, and must tell it from a store whose listing is behind.
//   - The appender cannot read its input again. It carries the rows and the cursor of a lost commit over to the version
//     that has won, and waits for its turn in place of a pause.
//   - A compaction takes many steps until its time is up, and counts only the conflicts since its last commit.
package conflict

import (
	"context"
	"errors"
	"slices"
)

// Pauser waits before the next try. Its error ends the tries. A *manifest.Topic is one.
type Pauser interface {
	Pause(ctx context.Context, try int) error
}

// AtOnce is the Pauser for work that is so long, or conflicts so rarely, that a pause would gain nothing.
var AtOnce Pauser = noPause{}

type noPause struct{}

func (noPause) Pause(context.Context, int) error { return nil }

// Policy says which errors are conflicts, and how often the work is tried.
type Policy struct {
	On       []error // an error is a conflict if it is one of these, by errors.Is
	MaxTries int     // 0: until the Pauser gives up

	// Retrying is called after the pause that follows a conflict. It can be nil.
	Retrying func(try int, conflict error)
}

// IsConflict reports whether Retry would try again after an error.
func (p Policy) IsConflict(err error) bool {
	return slices.ContainsFunc(p.On, func(target error) bool { return errors.Is(err, target) })
}

// Retry calls work until it returns anything but a conflict, and pauses between the calls. Each call must read the
// state that it depends on again. Retry returns the last error of work, so the caller sees the conflict if the tries
// run out or ctx ends in a pause.
func (p Policy) Retry(ctx context.Context, pauser Pauser, work func() error) error {
	for try := 1; ; try++ {
		err := work()
		isLast := p.MaxTries != 0 && try >= p.MaxTries
		if !p.IsConflict(err) || isLast || pauser.Pause(ctx, try) != nil {
			return err
		}
		if p.Retrying != nil {
			p.Retrying(try, err)
		}
	}
}
