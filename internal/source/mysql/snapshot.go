package mysql

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
)

// snapshot is the one connection that reads tables. The server cannot share a snapshot, so the tables take turns, one query at a time.
//
// It holds the lock of a table only during a query. Between two queries, DDL can therefore replace the table, which then reads as empty
// without an error, or give a name to another column. DDL is logged before its lock is freed. So after each query, the snapshot looks into
// the new part of the log, and no row is used before that.
type snapshot struct {
	lower gtid.Set  // see server.Conn.BeginSnapshot
	time  time.Time // of the server

	mu      sync.Mutex
	conn    *server.Conn
	watched server.Offset         // through which the log was searched
	altered map[catalog.Name]bool // has each table that may be read
}

func openSnapshot(ctx context.Context, control *server.Conn) (*snapshot, error) {
	conn, err := control.Again(ctx)
	if err != nil {
		return nil, err
	}
	if err := conn.Exec(ctx, "set character_set_results = binary"); err != nil { // text comes as it is in the log
		conn.Close()
		return nil, err
	}
	return &snapshot{conn: conn}, nil
}

// begin takes a new snapshot for some tables, which has some transactions.
func (s *snapshot) begin(ctx context.Context, wanted gtid.Set, tables []*table) (err error) {
	s.altered = make(map[catalog.Name]bool)
	for _, t := range tables {
		s.altered[t.name] = false
	}
	if s.time, err = s.conn.Now(ctx); err != nil {
		return err
	}
	if s.watched, err = s.conn.End(ctx); err != nil {
		return err
	}
	s.lower, err = s.conn.BeginSnapshot(ctx, wanted)
	return err
}

// query passes the rows of a query on a table to keep, which must not wait for anything. They count only if there is no error.
// The error is database.ErrPaused if DDL has overtaken the snapshot.
func (s *snapshot) query(ctx context.Context, table catalog.Name, sql string, keep func(row []byte) error) (took time.Duration, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.altered[table] {
		return 0, database.ErrPaused
	}
	began := time.Now()
	err := s.conn.Scan(ctx, sql, keep)
	err = cmp.Or(err, s.conn.Unlock(ctx))
	took = time.Since(began)
	if err == nil {
		err = s.watch(ctx)
	}
	if errors.Is(err, server.ErrAltered) || errors.Is(err, server.ErrNoLog) || (err == nil && s.altered[table]) {
		return took, database.ErrPaused
	}
	return took, err
}

func (s *snapshot) watch(ctx context.Context) error {
	end, err := s.conn.End(ctx)
	if err != nil {
		return err
	}
	reached, err := s.conn.ReadLog(ctx, server.Start{At: s.watched}, end, s)
	if err == nil {
		s.watched = reached
	}
	return err
}

// Begin is that of server.Handler.
func (s *snapshot) Begin(server.Txn) error { return nil }

// Rows is that of server.Handler.
func (s *snapshot) Rows(*server.RowsEvent) error { return nil }

// Statement is that of server.Handler.
func (s *snapshot) Statement(database string, text []byte) error {
	sql := parseStatement(database, text)
	if sql.kind == harmless {
		return nil
	}
	for table, isAltered := range s.altered {
		s.altered[table] = isAltered || sql.mayRedefine(table)
	}
	return nil
}
