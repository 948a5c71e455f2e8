package mysql

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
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
//
// MariaDB keeps these locks until the transaction ends. There the snapshot gives way as soon as a statement waits for one; see attend.
type snapshot struct {
	lower gtid.Set  // see server.Conn.BeginSnapshot
	time  time.Time // of the server

	mu      sync.Mutex
	conn    *server.Conn
	watched server.Offset         // through which the log was searched
	altered map[catalog.Name]bool // has each table that may be read
	locked  []catalog.Name        // that MariaDB has not freed
	isOver  bool                  // it has given way

	stopAttending func()
}

// openSnapshot returns one that has not begun. Close it afterwards.
func (f *feed) openSnapshot(ctx context.Context) (*snapshot, error) {
	conn, err := f.conn.Again(ctx)
	if err != nil {
		return nil, err
	}
	// Text comes as it is in the log. The server frees the snapshot of a process that has vanished.
	if err := conn.Exec(ctx, "set character_set_results = binary, wait_timeout = 60"); err != nil {
		conn.Close()
		return nil, err
	}
	s := &snapshot{conn: conn}
	attending, stop := context.WithCancel(context.Background())
	var attendant sync.WaitGroup
	attendant.Go(func() { s.attend(attending, f) })
	s.stopAttending = func() {
		stop()
		attendant.Wait()
	}
	return s, nil
}

func (s *snapshot) close() {
	s.stopAttending()
	s.conn.Close()
}

// attend keeps the connection alive, and ends the snapshot if it blocks a statement. A failure shows in the next query.
func (s *snapshot) attend(ctx context.Context, f *feed) {
	const interval, intervalsPerPing = 250 * time.Millisecond, 40
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ticks := 1; ; ticks++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		s.mu.Lock()
		if len(s.locked) > 0 && f.isAwaited(ctx, s.locked) {
			s.isOver, s.locked = true, nil
			_ = s.conn.Exec(ctx, "rollback")
		} else if ticks%intervalsPerPing == 0 {
			_ = s.conn.Exec(ctx, "do 0")
		}
		s.mu.Unlock()
	}
}

// isAwaited reports whether a statement may be waiting for the lock of one of some tables of MariaDB. A new reader would wait behind it.
func (f *feed) isAwaited(ctx context.Context, tables []catalog.Name) bool {
	const tablesAtOnce = 100
	f.mu.Lock()
	defer f.mu.Unlock()
	for some := range slices.Chunk(tables, tablesAtOnce) {
		var queries []string
		for _, name := range some {
			queries = append(queries, "select 1 from "+name.SQL()+" where false")
		}
		if f.conn.Exec(context.WithoutCancel(ctx), "set statement lock_wait_timeout = 0 for "+strings.Join(queries, " union all ")) != nil {
			return true
		}
	}
	return false
}

// begin takes a new snapshot for some tables, which has some transactions.
func (s *snapshot) begin(ctx context.Context, wanted gtid.Set, tables []*table) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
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
	if s.altered[table] || s.isOver {
		return 0, database.ErrPaused
	}
	if s.conn.IsMariaDB && !slices.Contains(s.locked, table) {
		s.locked = append(s.locked, table)
	}
	began := time.Now()
	err := s.conn.Scan(ctx, sql, keep)
	unlockErr := s.conn.Unlock(ctx)
	s.isOver, err = errors.Is(unlockErr, server.ErrAltered), cmp.Or(err, unlockErr)
	took = time.Since(began)
	if err == nil {
		err = s.watch(ctx)
	}
	if errors.Is(err, server.ErrNoName) && s.watch(ctx) == nil && !s.altered[table] { // no DDL explains it, so a pause would not help
		return took, err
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
