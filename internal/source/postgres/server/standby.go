package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// Before a standby removes rows, it lists the transactions that may need them, and waits until these end or it has cancelled them. That
// does not protect a connection that enters an exported snapshot during the wait, nor the snapshot of a slot, which is as of a position
// that the standby has replayed already. Both can lack rows without an error. But a transaction that has been open since the snapshot's
// position is on every list that matters. So whatever a connection has read is right if such a transaction is still open afterwards.

// guard is a transaction on a standby whose own snapshot is at least as old as the one that it vouches for.
type guard struct {
	conn  *Conn
	began time.Time
}

// takeStandbySnapshot is TakeSnapshot on a standby. Without feedback, a guard that is older than the slot would hold up the replay, for
// which the slot waits. So c is then its own guard, which is enough if the standby has seen no transaction that the snapshot lacks: only
// such a transaction can make a row of the snapshot removable.
func (c *Conn) takeStandbySnapshot(ctx context.Context, hasFeedback bool) (Snapshot, error) {
	if hasFeedback {
		g, err := c.openGuard(ctx)
		if err != nil {
			return Snapshot{}, err
		}
		return c.takeSlotSnapshot(ctx, g)
	}
	s, err := c.takeSlotSnapshot(ctx, nil)
	if err != nil {
		return s, err
	}
	quiet, err := Select[struct{}](ctx, c, "select where age(pg_snapshot_xmin(pg_current_snapshot())::xid) = 0")
	if err == nil && len(quiet) == 0 {
		return s, errNoFeedback
	}
	return s, err
}

var errNoFeedback = fmt.Errorf("%w: the primary has written while its standby took a snapshot, so vacuum may have removed rows; set hot_standby_feedback on the standby",
	failure.ErrBlocked)

// openGuard begins a guard for later snapshots on a further connection, which c owns until EndReading or Close.
func (c *Conn) openGuard(ctx context.Context) (*guard, error) {
	conn, err := c.same.Connect(ctx)
	if err != nil {
		return nil, err
	}
	c.guardConn = conn
	s, err := conn.TakeLooseSnapshot(ctx, 0)
	return &guard{conn: conn, began: s.Time}, err
}

// closeGuard closes the connection of openGuard, if there is one.
func (c *Conn) closeGuard() {
	if c.guardConn == nil {
		return
	}
	c.guardConn.Close()
	c.guardConn = nil
	c.entered = Snapshot{}
}

// checkGuard returns a transient error if the rows that c has read so far may be incomplete. It costs a round trip, but only on a standby.
func (c *Conn) checkGuard(ctx context.Context) error {
	g := c.entered.guard
	if g == nil {
		return nil
	}
	answer := make(chan error, 1)
	g.conn.checks.Go(func() { answer <- g.check() })
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case err := <-answer:
		return err
	}
}

// check takes no context from a scan, because a cancelled statement would end the snapshot of all tables.
func (g *guard) check() error {
	same, err := Select[struct{}](g.conn.lifetime, g.conn, "select where now() = $1::timestamptz", g.began.Format(time.RFC3339Nano))
	switch {
	case err != nil:
		return snapshotEnded(err)
	case len(same) == 0:
		return snapshotEnded(errors.New("its transaction is over"))
	}
	return nil
}

// snapshotEnded returns the error for a snapshot whose holder or guard is gone. It is transient, because the next cycle has a new snapshot.
func snapshotEnded(cause error) error {
	const ended = "the snapshot of the cycle has ended (on a standby, hot_standby_feedback keeps vacuum from causing that)"
	if errors.Is(cause, failure.ErrUnreachable) {
		return fmt.Errorf("%s: %w", ended, cause)
	}
	return fmt.Errorf("%w: %s: %v", failure.ErrUnreachable, ended, cause)
}
