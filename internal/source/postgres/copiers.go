package postgres

import (
	"context"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// copiers has the connections for copies that are not in use, with nil for each that is not open. Tables share them, because a login
// costs the server more than the copy of a small table.
type copiers chan *server.Conn

// maxCopies is how many tables are copied at a time.
const maxCopies = 4

func newCopiers() copiers {
	c := make(copiers, maxCopies)
	for range maxCopies {
		c <- nil
	}
	return c
}

// enter waits for a connection, and makes it read a snapshot that holder has exported. The caller gives it back with leave.
func (c copiers) enter(ctx context.Context, holder *server.Conn, s server.Snapshot) (conn *server.Conn, err error) {
	select {
	case conn = <-c:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if conn != nil {
		if conn.Enter(ctx, s) == nil {
			return conn, nil
		}
		conn.Close() // it may have been cut while it was idle
	}
	conn, err = holder.Again(ctx)
	if err != nil {
		c <- nil
		return nil, err
	}
	if err := conn.Enter(ctx, s); err != nil {
		c.leave(conn)
		return nil, err
	}
	return conn, nil
}

// leave ends the transaction of a connection, whose locks would block DDL on the table that it has read.
func (c copiers) leave(conn *server.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if conn.EndReading(ctx) != nil { // as after a scan that was ended early
		conn.Close()
		conn = nil
	}
	c <- conn
}

// close closes the connections that are not in use.
func (c copiers) close() {
	for range len(c) {
		if conn := <-c; conn != nil {
			conn.Close()
		}
	}
}
