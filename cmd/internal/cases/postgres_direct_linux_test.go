package cases

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// The tests of postgres_direct* replicate Postgres without Debezium. This file has what they share.

// onEachPostgres runs a test with the oldest and with the newest release.
func onEachPostgres(t *testing.T, test func(t *testing.T, release string)) {
	for _, release := range []string{peers.OldestPostgres, peers.NewestPostgres} {
		t.Run(release, func(t *testing.T) { test(t, release) })
	}
}

// replica is a database, a store, and a sync file that connects them.
type replica struct {
	*testing.T
	db     *peers.Database
	store  string   // its address
	tables string   // the same for DuckDB
	login  []string // variables for the store
	file   string
	conn   *pgconn.PgConn

	selected *peers.Database // that the method select reads; nil with replication

	toDuckDB   io.Writer
	fromDuckDB *bufio.Reader
}

// openReplica starts the servers. The sync file has a source for each publication, and gives each topic the name of its table.
// The store is in S3 for the newest release, and in a folder for the others.
func openReplica(t *testing.T, release, defaults string, publications ...string) *replica {
	folder := t.TempDir()
	r := &replica{T: t, store: folder, tables: folder, file: filepath.Join(t.TempDir(), "sync.yaml")}
	if release == peers.NewestPostgres {
		server := peers.S3(t)
		r.store, r.tables, r.login = server.URL(), "s3://"+server.Bucket(), append(server.Env(), "AWS_ENDPOINT_URL="+server.Endpoint())
	}
	r.db = peers.StartPostgresRelease(t, release, "max_wal_senders=30", "max_replication_slots=30", "deadlock_timeout=50ms")
	r.conn = r.connect()
	text := fmt.Sprintf("store: %s\ndefaults: {%s}\nsources:\n", r.store, defaults)
	for _, name := range publications {
		text += fmt.Sprintf("  - {from: '%s', publication: %s, table: 'public.*', topic: '*'}\n", r.db.Address(), name)
	}
	r.must(os.WriteFile(r.file, []byte(text), 0o600))
	r.startDuckDB()
	return r
}

// selectFrom makes the sync file read all tables with the method select, as a role that may only read them. The server has no tables yet.
func (r *replica) selectFrom(place, defaults string) {
	settings := []string{"wal_level=replica", "deadlock_timeout=50ms"}
	r.query(fmt.Sprintf("create role analyst login password '%s'; alter default privileges grant select on tables to analyst", r.db.Password))
	r.db.Stop()
	r.db.Start(settings...)
	r.selected = r.db
	switch place {
	case "standby":
		r.selected = r.db.Standby("standby", "max_standby_streaming_delay=200ms")
	case "pooler":
		r.selected = r.db.Pooler("analyst")
	case "wraparound":
		r.db.SkipToWraparound(500, append(settings, "autovacuum=off")...)
	}
	r.conn = r.connect()
	address := strings.Replace(r.selected.Address(), "//postgres:", "//analyst:", 1)
	const text = "store: %s\ndefaults: {%s}\nsources: [{from: '%s', method: select, table: 'public.*', topic: '*'}]\n"
	r.must(os.WriteFile(r.file, fmt.Appendf(nil, text, r.store, defaults, address), 0o600))
}

// awaitStandby waits until the server that is read has all transactions.
func (r *replica) awaitStandby() {
	at := *r.query("select pg_logical_emit_message(true, '', '')")[0][0] // its commit flushes the log
	r.await("select coalesce(bool_and(replay_lsn > '" + at + "'), true) from pg_stat_replication where application_name = 'walreceiver'")
}

func (r *replica) must(err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

// connect returns a connection whose values do not depend on the settings of the database.
func (r *replica) connect() *pgconn.PgConn {
	conn, err := pgconn.Connect(r.Context(), r.db.Address()+"?datestyle=ISO&timezone=UTC&intervalstyle=postgres&extra_float_digits=3&bytea_output=hex")
	r.must(err)
	r.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// query returns the rows of the last statement. A null is nil.
func (r *replica) query(sql string) (rows [][]*string) {
	r.Helper()
	results, err := r.conn.Exec(r.Context(), sql).ReadAll()
	if err != nil {
		r.Fatalf("%s: %v", sql, err)
	}
	for _, values := range results[len(results)-1].Rows {
		row := make([]*string, len(values))
		for i, value := range values {
			if value != nil {
				row[i] = new(string(value))
			}
		}
		rows = append(rows, row)
	}
	return rows
}

func (r *replica) env() []string {
	return append([]string{"LEDGERFOLD_STORE=" + r.store, "GOGC=400"}, r.login...) // short processes are faster with fewer collections
}

// sync runs a cycle, and kills it when ctx ends.
func (r *replica) sync(ctx context.Context, flags ...string) result {
	return tryUntil(ctx, r.T, r.env(), "", append([]string{"compact", "sync", r.file}, flags...)...)
}

// topicResult is a line that sync prints.
type topicResult struct {
	Topic, State string
	Messages     int64
	Doubts       []struct{ Kind string }
	Position     string `json:"source_position"`
	RetainedWAL  int64  `json:"retained_wal_bytes"`
}

// topicResults returns the results of a cycle that was not killed, by their topics.
func topicResults(t *testing.T, cycle result) map[string]topicResult {
	t.Helper()
	results := make(map[string]topicResult)
	for line := range strings.Lines(cycle.out) {
		var one topicResult
		if err := json.Unmarshal([]byte(line), &one); err != nil {
			t.Fatalf("%v: %v", err, cycle)
		}
		results[one.Topic] = one
	}
	return results
}

func (r *replica) startDuckDB() {
	duckdb := peers.Python(r.T, filepath.Join("testdata", "query_replica.py"))
	duckdb.Env = append(duckdb.Env, r.login...)
	duckdb.Stderr = r.Output()
	in, inErr := duckdb.StdinPipe()
	out, outErr := duckdb.StdoutPipe()
	r.must(errors.Join(inErr, outErr))
	r.must(duckdb.Start())
	r.Cleanup(func() { _ = duckdb.Wait() }) // the end of the test kills it
	r.toDuckDB, r.fromDuckDB = in, bufio.NewReader(out)
}

// duckRequest is a request to testdata/query_replica.py.
type duckRequest struct {
	SQL     string      `json:"sql"`
	Columns [][2]string `json:"columns,omitempty"`
	Rows    [][]*string `json:"rows,omitempty"`
}

func (r *replica) askDuckDB(request duckRequest) (lines []string) {
	r.Helper()
	r.must(json.NewEncoder(r.toDuckDB).Encode(request))
	answer, err := r.fromDuckDB.ReadBytes('\n')
	if err != nil {
		r.Fatalf("DuckDB has ended at %s: %v", request.SQL, err)
	}
	r.must(json.Unmarshal(answer, &lines))
	return lines
}

func (r *replica) deltaScan(topic string) string {
	return fmt.Sprintf("delta_scan('%s/tables/%s')", r.tables, topic)
}

func (r *replica) icebergScan(topic string) string {
	return fmt.Sprintf("iceberg_scan('%s/iceberg/%s')", r.tables, topic)
}

// duckTypes has the types of Postgres that are not a VARCHAR in DuckDB. A DECIMAL without digits may have any.
var duckTypes = map[string]string{
	"smallint": "BIGINT", "integer": "BIGINT", "bigint": "BIGINT", "boolean": "BOOLEAN", "bytea": "BLOB", "real": "FLOAT", "double precision": "DOUBLE",
	"numeric": "DECIMAL", "numeric(12,2)": "DECIMAL(12,2)", "numeric(20,4)": "DECIMAL(20,4)", "numeric(38,10)": "DECIMAL(38,10)",
	"date": "DATE", "timestamp without time zone": "TIMESTAMP", "timestamp with time zone": "TIMESTAMP WITH TIME ZONE",
	"price": "DECIMAL(12,2)", "counts": "BIGINT[]", // domains
}

func duckType(postgres string) string {
	if element, isArray := strings.CutSuffix(postgres, "[]"); isArray {
		return duckType(element) + "[]"
	}
	if kind, isKnown := duckTypes[postgres]; isKnown {
		return kind
	}
	return "VARCHAR"
}

// compare checks that each of some scans of DuckDB has the columns, types and rows of a query of Postgres. It returns the number of rows.
func (r *replica) compare(query string, scans ...string) int {
	r.Helper()
	var want duckRequest
	var selected []string
	r.query("create temporary view compared as " + query)
	for _, column := range r.query("select attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'compared'::regclass order by attnum") {
		name, kind := *column[0], duckType(*column[1])
		want.Columns = append(want.Columns, [2]string{name, kind})
		if strings.HasSuffix(kind, "[]") {
			name = "to_json(" + name + "::text[])"
		}
		selected = append(selected, name)
	}
	want.Rows = r.query("select " + strings.Join(selected, ", ") + " from compared")
	r.query("drop view compared")
	for _, scan := range scans {
		want.SQL = "select * from " + scan
		if differences := r.askDuckDB(want); len(differences) > 0 {
			r.Errorf("%s differs from %s:\n%s", scan, query, strings.Join(differences, "\n"))
		}
	}
	return len(want.Rows)
}
