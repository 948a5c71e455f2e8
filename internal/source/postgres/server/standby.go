package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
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

// yieldToReplay returns a context that ends if the guard seems to hold up the replay of a standby without feedback. A new slot waits for
// the replay, so each would wait for the other until the standby cancels the guard. The caller calls stop once the slot exists.
func (g *guard) yieldToReplay(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	g.conn.checks.Go(func() { cancel(g.awaitStall(ctx)) })
	return ctx, func() { cancel(nil) }
}

// awaitStall returns an error once the replay has stood still for a second, the guard is gone, or ctx has ended.
func (g *guard) awaitStall(ctx context.Context) error {
	type backlog struct{ Replayed manifest.LSN }
	var last []backlog
	for moved := time.Now(); time.Since(moved) < time.Second; {
		if err := manifest.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
		now, err := Select[backlog](g.conn.lifetime, g.conn, `
			select pg_last_wal_replay_lsn() as replayed
			where pg_last_wal_replay_lsn() < pg_last_wal_receive_lsn() and not current_setting('hot_standby_feedback')::bool`)
		if err != nil {
			return snapshotEnded(err)
		}
		if len(now) == 0 || !slices.Equal(now, last) {
			moved = time.Now()
		}
		last = now
	}
	return snapshotEnded(errors.New("it was given up, so that the standby's replay can go on"))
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
	reason := strings.TrimPrefix(cause.Error(), failure.ErrUnreachable.Error()+": ")
	return fmt.Errorf("%w: the snapshot of the cycle has ended (on a standby, hot_standby_feedback keeps vacuum from causing that): %s", failure.ErrUnreachable, reason)
}
