package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An address does not always lead to the same server. It can name several, and a balancer or a pooler can pass each connection or
// each transaction to another one. But a cycle builds on one server's catalog, position and snapshot. So each further connection checks
// where it is, and so does each transaction that enters a snapshot without a session of its own.

// serverID tells servers apart, also a standby from its primary, and a server from itself after a restart.
const serverID = "extract(epoch from pg_catalog.pg_postmaster_start_time())::text"

// ErrOtherServer says that a connection has not reached the server of the first one. It is a failure.ErrUnreachable.
var ErrOtherServer = fmt.Errorf("%w: its address has led to several servers in one cycle, as behind a balancer or after a restart", failure.ErrUnreachable)

// MaxOtherServers is how often a connection is tried again after an ErrOtherServer. With a random choice among 5 servers, one cycle in a
// thousand needs more.
const MaxOtherServers = 32

// connect opens a connection to the server of the address, or to any if it has none yet.
func (a Address) connect(ctx context.Context, replicates bool) (*Conn, error) {
	const maxHeld = 4 // a balancer that prefers the server with the fewest connections would choose the same one again
	var others []*Conn
	defer func() {
		for _, c := range others {
			c.Close()
		}
	}()
	for range MaxOtherServers {
		c, err := a.connectToAny(ctx, replicates)
		if err != nil {
			return nil, err
		}
		if a.server == "" || c.same.server == a.server || c.isPooled { // a pooler chooses again for each transaction
			return c, nil
		}
		if len(others) < maxHeld {
			others = append(others, c)
		} else {
			c.Close()
		}
	}
	return nil, ErrOtherServer
}

// checkServer follows an attempt to enter a snapshot, which has ended with an error or not. The name of a snapshot is unique only on its
// own server.
func (c *Conn) checkServer(ctx context.Context, s Snapshot, entered error) error {
	if entered != nil && c.Exec(ctx, "rollback and chain") != nil { // a pooler keeps the server for the new transaction
		return entered
	}
	row, err := c.command(ctx, "select "+serverID, 1)
	if err == nil && string(row[0]) != s.server {
		return ErrOtherServer
	}
	return errors.Join(entered, err)
}

// CheckReached returns a failure.ErrBlocked if the server is a standby that has not replayed its log through a position.
func (c *Conn) CheckReached(ctx context.Context, position manifest.LSN) error {
	if !c.isStandby {
		return nil
	}
	rows, err := Select[Log](ctx, c, "select "+logEnd+" as end")
	if err == nil && rows[0].End < position {
		return fmt.Errorf("%w until this standby has caught up: it is at %s, and the topic at %s", failure.ErrBlocked, rows[0].End, position)
	}
	return err
}
