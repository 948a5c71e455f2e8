package postgres

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// wrongRules are other ways to find the rows that have changed since a snapshot. Each has a query for its cursor, and a condition in
// which $ stands for that.
var wrongRules = map[string][2]string{
	"updated_at":      {"select max(at) from t", "at > $::timestamptz"},
	"the newest xmin": {"select max(xmin::text::bigint) from t", "xmin::text::bigint > $"},
	"visibility": {"select pg_current_snapshot()", `not pg_visible_in_snapshot(
		(pg_snapshot_xmax(pg_current_snapshot())::text::bigint - 1 - (pg_snapshot_xmax(pg_current_snapshot())::text::bigint - 1 - xmin::text::bigint) % 4294967296)::text::xid8, $)`},
	"ids as numbers": {"select pg_snapshot_xmin(pg_current_snapshot())", "xmin::text::bigint >= $"},
}

// TestSelectIsExactUnderOpenTransactions has six writers, whose transactions stay open across cycles, and kills some cycles. It also
// shows that the workload tells the right rule from the wrong ones.
func TestSelectIsExactUnderOpenTransactions(t *testing.T) {
	t.Parallel()
	for _, release := range []string{peers.OldestPostgres, peers.NewestPostgres} {
		for seed, place := range []string{"primary", "standby", "pooler", "wraparound"} {
			t.Run(release+"/"+place, func(t *testing.T) {
				t.Parallel()
				settings := []string{"wal_level=replica", "autovacuum=off"}
				primary := peers.StartPostgresRelease(t, release, settings...)
				mustMiss := []string{"the newest xmin", "updated_at", "visibility"}
				if place == "wraparound" {
					primary.SkipToWraparound(150, settings...)
					mustMiss = append(mustMiss, "ids as numbers")
				}
				w := beginWriters(t, primary, uint64(seed))
				switch place {
				case "standby":
					w.moveTo(primary.Standby("standby", settings...))
				case "pooler":
					w.moveTo(primary.Pooler(w.role))
				}
				w.reader = w.connect(w.db)
				if place == "pooler" {
					w.reader = w.connect(primary)
				}
				for range tier.Depth(t, 25, 60) {
					w.round()
				}
				t.Log("the cycles in which other rules would have missed rows: ", w.misses)
				slices.Sort(mustMiss)
				w.Equal("the rules that would have missed rows", slices.Sorted(maps.Keys(w.misses)), mustMiss)
				w.Equal("the full comparisons", w.repairs, 0)
			})
		}
	}
}

type writers struct {
	*database
	primary *peers.Database
	random  *rand.Rand
	conns   []*pgconn.PgConn // each writes the keys that leave its index as their remainder, so none waits for another
	serial  int

	reader, idle *pgconn.PgConn // to the server that is read, and to the primary

	rows    []string          // as the last cycle has seen them
	cursors map[string]string // of wrongRules
	misses  map[string]int
	repairs int
}

const writerCount = 6

func beginWriters(t *testing.T, primary *peers.Database, seed uint64) *writers {
	w := &writers{database: newDatabase(t, primary), primary: primary, random: rand.New(rand.NewPCG(seed, 64)), cursors: make(map[string]string), misses: make(map[string]int)}
	w.selects()
	w.read("history: true")
	w.sql("create table t (id int primary key, n int, at timestamptz default now()); insert into t select g, 0 from generate_series(0, 59) g")
	for range writerCount {
		w.conns = append(w.conns, w.connect(primary))
	}
	w.idle = w.connect(primary)
	return w
}

func (w *writers) connect(db *peers.Database) *pgconn.PgConn {
	conn, err := pgconn.Connect(w.Context(), db.Address())
	w.Must(err)
	w.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// column returns the values of a query with one column.
func (w *writers) column(conn *pgconn.PgConn, query string) (values []string) {
	results, err := conn.Exec(w.Context(), query).ReadAll()
	w.Must(err)
	for _, row := range results[0].Rows {
		values = append(values, string(row[0]))
	}
	return values
}

func (w *writers) step() {
	writer := w.random.IntN(writerCount)
	conn := w.conns[writer]
	key := func() int { return w.random.IntN(15)*writerCount + writer }
	w.serial++
	upsert := fmt.Sprintf("insert into t values (%d, %d) on conflict (id) do update set n = %[2]d, at = now()", key(), w.serial)
	statements := []string{
		upsert, upsert, "savepoint s; " + upsert + "; release s", "savepoint s; " + upsert + "; rollback to s", fmt.Sprint("delete from t where id = ", key()),
		fmt.Sprintf("update t set id = %d, n = %d, at = now() where id = %d and not exists (select from t where id = %[1]d)", key(), w.serial, key()),
		fmt.Sprintf("select from t where id = %d for update", key()), "commit", "commit", "commit", "rollback",
	}
	sql := statements[w.random.IntN(len(statements))]
	if conn.TxStatus() == 'I' {
		sql = "begin; " + sql
	}
	w.Must(conn.Exec(w.Context(), sql).Close())
}

func (w *writers) write(steps int) {
	for range steps {
		w.step()
	}
	at := w.column(w.idle, "select pg_logical_emit_message(true, '', '')")[0] // its commit flushes the log
	for w.column(w.reader, "select pg_last_wal_replay_lsn() <= '"+at+"'")[0] == "t" {
		time.Sleep(time.Millisecond)
	}
}

func (w *writers) round() {
	w.write(1 + w.random.IntN(30))
	if w.rows != nil && w.random.IntN(3) == 0 {
		w.KilledAt(w.random.Int64N(25), func(ctx context.Context, store objstore.Store) { _, _ = w.Try(ctx, pipeline.Env{Store: store}) })
		w.write(w.random.IntN(10))
	}
	if r := w.resultOf("t", w.Sync("")); r.Repair != "" || r.Health != "ok" {
		w.Logf("%+v", r)
		w.repairs++
	}
	var got []string
	for _, value := range w.values("t") {
		got = append(got, value[:strings.Index(value, `,"at"`)])
	}
	const rowText = `format('{"id":%s,"n":%s', id, n)`
	rows := w.column(w.reader, "select "+rowText+" from t")
	slices.Sort(got)
	slices.Sort(rows)
	w.Equal("the rows", got, rows)
	w.checkHistory()

	for name, rule := range wrongRules {
		if w.rows != nil {
			found := w.column(w.reader, "select "+rowText+" from t where "+strings.Replace(rule[1], "$", "'"+w.cursors[name]+"'", 1))
			if slices.ContainsFunc(rows, func(row string) bool { return !slices.Contains(w.rows, row) && !slices.Contains(found, row) }) {
				w.misses[name]++
			}
		}
		w.cursors[name] = w.column(w.reader, rule[0])[0]
	}
	w.rows = rows
}

// checkHistory checks that no state of a row is logged twice, although an open transaction makes it a candidate in many cycles.
func (w *writers) checkHistory() {
	last := make(map[string]string)
	for _, m := range w.HistoryRows("public.t") {
		state, _, _ := strings.Cut(string(m.Value), `,"at"`)
		w.Equal("whether the history repeats "+string(m.Key)+state, last[string(m.Key)] == state, false)
		last[string(m.Key)] = state
	}
}
