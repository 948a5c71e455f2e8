package peers

import (
	"bytes"
	"context"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// needsNewConnection matches statements after which DISCARD ALL does not give what a new connection gives: they change the
// defaults of sessions, or tie the session to a replication origin.
var needsNewConnection = regexp.MustCompile(`(?i)alter (database|role|system)|pg_reload_conf|origin_session_setup`)

// Query runs statements as one transaction in a fresh session, and returns their rows as psql --no-align prints them.
// A connection costs the server far more than a small statement does, so one is kept for the next call.
func (db *Database) Query(sql string) []string {
	db.t.Helper()
	ctx := context.Background()
	conn, err := db.connect(ctx)
	if err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil || needsNewConnection.MatchString(sql) || !db.keep(ctx, conn) {
		_ = conn.Close(ctx)
	}
	if err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
	var lines []string
	for _, result := range results {
		for _, row := range result.Rows {
			lines = append(lines, string(bytes.Join(row, []byte("|"))))
		}
	}
	return strings.Split(strings.Join(lines, "\n"), "\n")
}

// connect returns the kept connection if it still works, or a new one.
func (db *Database) connect(ctx context.Context) (*pgconn.PgConn, error) {
	if conn := db.idle.Swap(nil); conn != nil {
		if conn.Ping(ctx) == nil {
			return conn, nil
		}
		_ = conn.Close(ctx)
	}
	return pgconn.Connect(ctx, db.Address()+"?sslmode=disable&client_encoding=UTF8&timezone=UTC")
}

// keep does what the end of a session would do, and keeps the connection. It reports whether it has.
func (db *Database) keep(ctx context.Context, conn *pgconn.PgConn) bool {
	if conn.Exec(ctx, "discard all").Close() != nil { // it fails in a transaction that is still open
		return false
	}
	hasSharedStatistics := conn.ParameterStatus("server_version") >= "15"
	if hasSharedStatistics && conn.Exec(ctx, "select pg_stat_force_next_flush()").Close() != nil {
		return false
	}
	return db.idle.CompareAndSwap(nil, conn)
}

// disconnect closes the kept connection, if there is one.
func (db *Database) disconnect() {
	if conn := db.idle.Swap(nil); conn != nil {
		_ = conn.Close(context.Background())
	}
}
