package snapshot

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// Connections has the connections that read tables. Tables share them, because a login costs the server more than the copy of a small table.
type Connections struct {
	idle chan *server.Conn
	open chan struct{} // has an element for each connection that is open or being opened
}

// maxCopies is how many tables are copied at a time.
const maxCopies = 4

func NewConnections() *Connections {
	return &Connections{idle: make(chan *server.Conn, maxCopies), open: make(chan struct{}, maxCopies)}
}

// Enter waits for a connection, and makes it read a snapshot that holder has exported, or the current state if s is nil. The caller gives
// it back with leave.
func (c *Connections) Enter(ctx context.Context, holder *server.Conn, s *server.Snapshot) (*server.Conn, error) {
	for try := 1; ; try++ {
		conn, isNew, err := c.take(ctx, holder)
		if err != nil {
			return nil, err
		}
		if s != nil {
			err = conn.Enter(ctx, *s)
		} else {
			err = conn.BeginReading(ctx)
		}
		if err == nil {
			return conn, nil
		}
		c.discard(conn)
		mayReachServer := errors.Is(err, server.ErrOtherServer) && try < server.MaxOtherServers
		if isNew && !mayReachServer { // an idle one may have been cut
			return nil, err
		}
	}
}

// take returns an idle connection, or a new one. If the server has none free, it waits for one of this cycle for as long as that takes,
// and for those of other users only for a while.
func (c *Connections) take(ctx context.Context, holder *server.Conn) (conn *server.Conn, isNew bool, err error) {
	const maxPause = 10 * time.Second // the server logs each refusal
	giveUp := time.Now().Add(server.WaitLimit(ctx))
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, maxPause) {
		select {
		case conn = <-c.idle:
			return conn, false, nil
		default:
		}
		select {
		case conn = <-c.idle:
			return conn, false, nil
		case <-ctx.Done():
			return nil, false, context.Cause(ctx)
		case c.open <- struct{}{}:
		}
		if conn, err = holder.Again(ctx); err == nil {
			return conn, true, nil
		}
		<-c.open
		if len(c.open) > 0 {
			giveUp = time.Now().Add(server.WaitLimit(ctx))
		}
		if !errors.Is(err, server.ErrFull) || time.Now().After(giveUp) {
			return nil, false, err
		}
		select {
		case conn = <-c.idle:
			return conn, false, nil
		case <-ctx.Done():
			return nil, false, context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

// Leave ends the transaction of a connection, whose locks would block DDL on the table that it has read.
func (c *Connections) Leave(conn *server.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if conn.EndReading(ctx) != nil { // as after a scan that was ended early
		c.discard(conn)
		return
	}
	c.idle <- conn
}

func (c *Connections) discard(conn *server.Conn) {
	conn.Close()
	<-c.open
}

// Close closes the connections that are not in use.
func (c *Connections) Close() {
	for range len(c.idle) {
		c.discard(<-c.idle)
	}
}
