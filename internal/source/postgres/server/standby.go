package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/failure"
)

// Before a standby removes rows, it lists the transactions that may need them, and waits until these end or it has cancelled them. A
// connection that enters an exported snapshot during that wait is not on the list, so it can lose rows without an error. But the holder
// of the snapshot is. So whatever a connection has read is right if the holder's transaction is still open afterwards.

// checkHolder returns a transient error if the rows that c has read so far may be incomplete. It costs a round trip, but only on a standby.
func (c *Conn) checkHolder(ctx context.Context) error {
	s := c.entered
	if s.standbyHolder == nil {
		return nil
	}
	answer := make(chan error, 1)
	s.standbyHolder.checks.Go(func() { answer <- s.checkHeld() })
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case err := <-answer:
		return err
	}
}

// checkHeld takes no context from a scan, because a cancelled statement would end the snapshot of all tables.
func (s Snapshot) checkHeld() error {
	holder := s.standbyHolder
	same, err := Select[struct{}](holder.lifetime, holder, "select where now() = $1::timestamptz", s.Time.Format(time.RFC3339Nano))
	switch {
	case err != nil:
		return snapshotEnded(err)
	case len(same) == 0:
		return snapshotEnded(errors.New("its transaction is over"))
	}
	return nil
}

// snapshotEnded returns the error for a snapshot whose holder is gone. It is transient, because the next cycle has a new snapshot.
func snapshotEnded(cause error) error {
	reason := strings.TrimPrefix(cause.Error(), failure.ErrUnreachable.Error()+": ")
	return fmt.Errorf("%w: the snapshot of the cycle has ended (on a standby, hot_standby_feedback prevents that): %s", failure.ErrUnreachable, reason)
}
