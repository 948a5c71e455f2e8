package publish_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/publish"
)

// TestATableIsThatOfTheDatabase follows a table of Postgres with long columns, which updates mostly leave
// as they are. Postgres does not log these then. After each round, DuckDB reads from the published table
// what SELECT * gives.
func TestATableIsThatOfTheDatabase(t *testing.T) {
	db := &postgres{t, peers.StartPostgres(t)}
	db.Query(`create table customers (id int primary key, n int, price numeric(9, 2), note text, data bytea);
		alter table customers alter note set storage external;
		alter table customers alter data set storage external;
		insert into customers select i, i, i + 0.5, repeat(i::text, 3000), decode(repeat('ab', 1000 + i), 'hex') from generate_series(1, 100) i;`)
	db.Query(`select pg_create_logical_replication_slot('events', 'test_decoding')`)

	ctx := t.Context()
	folder := t.TempDir()
	store, err := file.Open(folder)
	if err != nil {
		t.Fatal(err)
	}
	topic, err := ledgerfold.New(store, manifest.Env{}).Create(ctx, "customers", "segment_bytes=64KiB")
	if err != nil {
		t.Fatal(err)
	}
	duckdb := startDuckDB(t, filepath.Join(folder, "tables/customers"))
	events := ""
	for _, row := range db.rows() {
		events += fmt.Sprintf(`{"key":{"id":%v},"value":{"before":null,"after":%s,"op":"r"}}`+"\n", row["id"], toJSON(row))
	}
	random := rand.New(rand.NewPCG(1, 2))
	unsent := 0
	for round := range 6 {
		in := ingest.Settings{Format: format.Settings{Name: format.Debezium}}
		if _, err := ingest.Run(ctx, topic.Manifest(), strings.NewReader(events), in); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if _, err := topic.Compact(ctx); err != nil {
			t.Fatal(err)
		}
		table := objstore.Below(store, "tables/customers")
		if _, err := publish.Run(ctx, topic.Manifest(), table, publish.Options{Log: publish.NewDeltaLog(table)}); err != nil {
			t.Fatal(err)
		}
		got, want := duckdb(), db.rows()
		for i := range max(len(got), len(want)) {
			if i >= len(got) || i >= len(want) || !reflect.DeepEqual(got[i], want[i]) {
				t.Fatalf("round %d: row %d of %d is %.300s, want %.300s", round, i, len(got), toJSON(at(got, i)), toJSON(at(want, i)))
			}
		}
		var changes []string
		for range 60 {
			changes = append(changes, change(random))
		}
		db.Query(strings.Join(changes, "; "))
		events = db.events()
		unsent += strings.Count(events, partial.Unavailable) + strings.Count(events, partial.UnavailableBytes)
	}
	if unsent < 100 {
		t.Errorf("only %d columns were not sent", unsent)
	}
}

// change is a statement that changes a row or two.
func change(random *rand.Rand) string {
	id, n := 1+random.IntN(120), random.IntN(1000)
	return []string{
		fmt.Sprintf("update customers set n = %d where id in (%d, %d)", n, id, id/2),
		fmt.Sprintf("update customers set n = null, price = price + 1 where id = %d", id),
		fmt.Sprintf("update customers set note = repeat('it''s %d, ', 500) where id = %d", n, id),
		fmt.Sprintf("update customers set note = null, data = decode(repeat('0%d', 3000), 'hex') where id = %d", n%10, id),
		fmt.Sprintf("delete from customers where id = %d", id),
		fmt.Sprintf("insert into customers values (%d, 1, 2, repeat('new', 1000)) on conflict (id) do update set n = excluded.n", id),
	}[random.IntN(6)]
}

func at(rows []map[string]any, i int) map[string]any {
	if i < len(rows) {
		return rows[i]
	}
	return nil
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

type postgres struct {
	*testing.T
	*peers.Database
}

// rows are those of the table. Bytes are base64, as Debezium has them.
func (db *postgres) rows() (all []map[string]any) {
	for _, line := range db.Query(`select json_build_object('id', id, 'n', n, 'price', price, 'note', note, 'data', translate(encode(data, 'base64'), E'\n', '')) from customers order by id`) {
		all = append(all, rowOf(db.T, line))
	}
	return all
}

func rowOf(t *testing.T, line string) (row map[string]any) {
	if err := json.Unmarshal([]byte(line), &row); err != nil {
		t.Fatalf("%.300s: %v", line, err)
	}
	return row
}

var (
	logged = regexp.MustCompile(`^table public\.customers: (INSERT|UPDATE|DELETE): (.*)$`)
	column = regexp.MustCompile(`(\w+)\[(\w+)\]:('(?:[^']|'')*'|\S+)`)
)

// events are the changes since the last call, as Debezium makes them of the log.
func (db *postgres) events() string {
	var b strings.Builder
	for _, line := range db.Query(`select data from pg_logical_slot_get_changes('events', null, null)`) {
		change := logged.FindStringSubmatch(line)
		if change == nil {
			continue // a transaction begins or ends
		}
		row := map[string]any{}
		for _, c := range column.FindAllStringSubmatch(change[2], -1) {
			text := strings.ReplaceAll(strings.Trim(c[3], "'"), "''", "'")
			switch isBytes := c[2] == "bytea"; {
			case text == "null":
				row[c[1]] = nil
			case text == "unchanged-toast-datum" && isBytes:
				row[c[1]] = partial.UnavailableBytes
			case text == "unchanged-toast-datum":
				row[c[1]] = partial.Unavailable
			case isBytes:
				var bytes []byte
				if _, err := fmt.Sscanf(text, `\x%x`, &bytes); err != nil {
					db.Fatal(err)
				}
				row[c[1]] = base64.StdEncoding.EncodeToString(bytes)
			case c[2] == "text":
				row[c[1]] = text
			default:
				row[c[1]] = json.Number(text)
			}
		}
		key := fmt.Sprintf(`{"key":{"id":%v},"value":`, row["id"])
		if change[1] == "DELETE" {
			fmt.Fprintf(&b, `%s{"before":%s,"after":null,"op":"d"}}`+"\n%snull}\n", key, toJSON(row), key)
			continue
		}
		fmt.Fprintf(&b, `%s{"before":null,"after":%s,"op":%q}}`+"\n", key, toJSON(row), map[string]string{"INSERT": "c", "UPDATE": "u"}[change[1]])
	}
	return b.String()
}

const readTable = `
import glob, json, os, sys, duckdb, duckdb_extension_delta
(extension,) = glob.glob(os.path.dirname(duckdb_extension_delta.__file__) + "/**/*.duckdb_extension", recursive=True)
for line in sys.stdin:
    c = duckdb.connect(config={"allow_unsigned_extensions": "true", "enable_external_file_cache": "false"})
    c.execute(f"load '{extension}'")
    rows = c.execute(f"select id, n, price, note, data from delta_scan('{sys.argv[1]}') order by id").fetchall()
    print(json.dumps([dict(zip(("id", "n", "price", "note", "data"), row)) for row in rows]), flush=True)
`

// startDuckDB returns a function that reads a table.
func startDuckDB(t *testing.T, table string) func() []map[string]any {
	python := peers.Python(t, "-c", readTable, table)
	python.Stderr = os.Stderr
	ask, err := python.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	answers, err := python.StdoutPipe()
	if err == nil {
		err = python.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ask.Close(); _ = python.Wait() })
	decoder := json.NewDecoder(answers)
	return func() (rows []map[string]any) {
		fmt.Fprintln(ask)
		if err := decoder.Decode(&rows); err != nil {
			t.Fatalf("DuckDB: %v", err)
		}
		return rows
	}
}
