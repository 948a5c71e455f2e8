package cases

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/localstack/s3server"
)

// shopTable is a table of the test. Its first column is the id. Values are expressions of a number n.
type shopTable struct {
	name, key string
	columns   [][3]string // name, type, value
}

// noise is a text of so many times 32 bytes, which does not compress. So Postgres stores a long one outside of its row.
func noise(times string) string {
	return "(select string_agg(md5((n + i)::text), '') from generate_series(0, " + times + ") i)"
}

func shopTables() []*shopTable {
	return []*shopTable{
		{"customers", "id", [][3]string{
			{"id", "bigint", "k"},
			{"name", "text default 'nobody'", `E'Zoë "\\\n\t😀 ' || n`},
			{"token", "uuid", "md5(n::text)::uuid"},
			{"active", "boolean default true", "n % 2 = 0"},
			{"seen", "timestamptz", "'2026-01-02 03:04:05+02'::timestamptz + n * interval '1.000001 s'"},
			{"notes", "text", noise("n % 2 * 150")},
			{"photo", "bytea", "decode(" + noise("n % 2 * 200") + ", 'hex')"},
			{"profile", "jsonb", "jsonb_build_object('n', n / 8.0, 'text', " + noise("n % 2 * 150") + ")"},
			{"tags", "text[]", "array['a,b', null, " + noise("n % 2 * 150") + "]"},
			{"visits", "int[]", "array(select hashint4(n + i) from generate_series(1, n % 2 * 700) i)"},
		}},
		{"orders", "id", [][3]string{
			{"id", "int", "k"},
			{"total", "numeric(12,2) default 1", "(n - 5000) / 100.0"},
			{"rate", "numeric", "round(n / 7.0, n % 12)"},
			{"placed", "date", "'1960-01-01'::date + n"},
			{"due", "timestamp", "'1969-12-31'::timestamp + n * interval '10.5 s'"},
			{"slot", "time", "'00:00'::time + n * interval '0.25 s'"},
			{"parts", "numeric(12,2)[]", "array(select hashint4(n + i) / 4.0 from generate_series(0, n % 2 * 500) i)"},
			{"receipt", "text", noise("n % 2 * 150")},
		}},
		{"stock", "since, id", [][3]string{
			{"id", "smallint", "k"},
			{"since", "date default '2026-01-02'", "'2026-01-02'"},
			{"weight", "real", "n / 4.0"},
			{"share", "double precision", "case n % 9 when 0 then 'NaN' when 1 then '-Infinity' else n / 3.0::float8 end"},
			{"unused", "int", "null::int"},
		}},
		{"refunds", "id", [][3]string{{"id", "uuid", "md5(k::text)::uuid"}, {"amount", "numeric(12,2)", "n / 100.0"}}},
	}
}

// part joins the names, types or values of the columns by a format.
func (s *shopTable) part(format string) string {
	var parts []string
	for _, c := range s.columns {
		parts = append(parts, fmt.Sprintf(format, c[0], c[1], c[2]))
	}
	return strings.Join(parts, ", ")
}

func (s *shopTable) insert(numbers string) string {
	return fmt.Sprintf("insert into %s select %s from %s on conflict do nothing;", s.name, s.part("%[3]s"), numbers)
}

const shopKeys = 300

// change is a random statement.
func (s *shopTable) change(random *rand.Rand) string {
	numbers := fmt.Sprintf("(select %d k, %d n) numbers", random.IntN(shopKeys), random.IntN(50_000))
	row, c := numbers+" where id = "+s.columns[0][2]+";", s.columns[1+random.IntN(len(s.columns)-1)]
	switch n := random.IntN(20); {
	case n < 5 || strings.Contains(s.key, c[0]):
		return s.insert(numbers)
	case n < 7:
		return fmt.Sprintf("delete from %s using %s", s.name, row)
	case n < 9:
		c[2] = "null"
	case n < 10 && s.name == "orders":
		c[0], c[2] = "id", "nextval('ids')"
	}
	return fmt.Sprintf("update %s set %s = %s from %s", s.name, c[0], c[2], row)
}

// shop is a database whose changes go to Kafka.
type shop struct {
	*testing.T
	db     *peers.Database
	admin  *kadm.Client
	server *s3server.Server
	file   string // of sync
	prefix string
	tables []*shopTable
	page   string
}

func (s *shop) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

// block returns the first block of code of a language on the page.
func (s *shop) block(language string, replace ...string) string {
	return strings.NewReplacer(replace...).Replace(regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(s.page)[1])
}

func (s *shop) topicOf(table *shopTable) string { return s.prefix + ".public." + table.name }

func (s *shop) createTopic(name string) {
	_, err := s.admin.CreateTopic(s.Context(), 3, -1, nil, name)
	s.must(err)
	s.Cleanup(func() { _, _ = s.admin.DeleteTopic(context.Background(), name) })
}

func (s *shop) create(table *shopTable) {
	s.createTopic(s.topicOf(table))
	s.db.Query(fmt.Sprintf("create table %s (%s, primary key (%s));", table.name, table.part("%[1]s %[2]s"), table.key) +
		table.insert(fmt.Sprintf("(select k, k * 77 n from generate_series(0, %d) k) numbers", shopKeys*2/3)))
	s.tables = append(s.tables, table)
}

// records counts those of a topic of Kafka, and the partitions that have some.
func (s *shop) records(topic string) (records, partitions int64) {
	ends, err := s.admin.ListEndOffsets(s.Context(), topic)
	s.must(err)
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			records, partitions = records+end.Offset, partitions+1
		}
	})
	return records, partitions
}

// drain waits until Debezium has sent all changes so far. It sends a row of another schema behind them.
func (s *shop) drain(ended <-chan struct{}) {
	timeout := time.After(3 * time.Minute)
	for range 2 { // the second is in a later batch, which is sent when Kafka has all of the first
		had, _ := s.records(s.prefix + ".test.marks")
		s.db.Query("insert into test.marks default values")
		for has := had; has == had; has, _ = s.records(s.prefix + ".test.marks") {
			select {
			case <-ended:
				s.Fatal("Debezium has ended")
			case <-timeout:
				s.Fatal("Debezium sends nothing")
			case <-time.After(200 * time.Millisecond):
			}
		}
	}
}

// contents is the input of same_as_postgres.py, with the types that the page promises.
func (s *shop) contents(table *shopTable, unique string) []string {
	types := make(map[string]string)
	for _, line := range s.db.Query("select attname, format_type(atttypid, atttypmod) from pg_attribute where attnum > 0 and not attisdropped and attrelid = '" + table.name + "'::regclass") {
		name, kind, _ := strings.Cut(line, "|")
		promised := regexp.MustCompile("`" + regexp.QuoteMeta(kind) + "`.*\\| `(.*?)`").FindStringSubmatch(s.page)
		if promised == nil {
			s.Fatalf("the page lacks the type %s", kind)
		}
		types[name] = promised[1]
	}
	head, _ := json.Marshal(types)
	return append([]string{string(head)}, s.db.Query("select to_json(t) from "+table.name+" t order by "+unique)...)
}

// compare checks that DuckDB reads from a table what Postgres has, and returns the number of rows. The arguments are those
// of same_as_postgres.py after the address.
func (s *shop) compare(table *shopTable, arguments ...string) int {
	contents := s.contents(table, arguments[0])
	script := []string{filepath.Join("testdata", "same_as_postgres.py"), "s3://" + s.server.Bucket() + "/tables/pg_" + table.name}
	duckdb := peers.Python(s.T, append(script, arguments...)...)
	duckdb.Env = append(append(duckdb.Env, s.server.Env()...), "AWS_ENDPOINT_URL="+s.server.Endpoint())
	duckdb.Stdin = strings.NewReader(strings.Join(contents, "\n"))
	if out, err := duckdb.CombinedOutput(); err != nil {
		s.Errorf("%s: %v\n%s", table.name, err, out)
	}
	return len(contents) - 1
}

// openShop starts the servers, and writes the sync file of the page.
func openShop(t *testing.T) *shop {
	brokers := peers.Kafka(t)
	s := &shop{T: t, server: peers.S3(t), db: peers.StartPostgres(t), prefix: fmt.Sprint("shop", time.Now().UnixNano())}
	page, err := os.ReadFile(filepath.Join(module, "docs", "postgres-debezium.md"))
	s.must(err)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	s.must(err)
	t.Cleanup(client.Close)
	s.page, s.admin = string(page), kadm.NewClient(client)
	s.file = filepath.Join(t.TempDir(), "shop.yaml")
	s.must(os.WriteFile(s.file, []byte(s.block("yaml", "s3://lake/ledgerfold", s.server.URL(), "broker:9092", strings.Join(brokers, ","), "shop", s.prefix)), 0o600))
	s.createTopic(s.prefix + ".test.marks")
	s.db.Query("create sequence ids start 1000; create schema test; create table test.marks (id serial primary key)")
	return s
}

// connect starts Debezium with the properties of the page and some more, and waits for its snapshot.
func (s *shop) connect(properties string) (ended <-chan struct{}) {
	ended = peers.Debezium(s.T, s.block("properties", "db.example.com", s.db.Host, "5432", s.db.Port, "PASSWORD", s.db.Password, "shop", s.prefix)+"poll.interval.ms=50\n"+properties)
	s.drain(ended)
	return ended
}

// TestPostgresToAQuery does what docs/postgres-debezium.md says.
func TestPostgresToAQuery(t *testing.T) {
	s := openShop(t)
	server, file := s.server, s.file
	tables := shopTables()
	for _, table := range tables[:3] {
		s.create(table)
	}
	s.db.Query(s.block("sql"))
	ended := s.connect("")
	p := &programs{t, append(os.Environ(), server.Env()...)}
	p.run("", "compact", "sync", file, "--dry-run")

	random, patience := rand.New(rand.NewPCG(27, 1)), 500*time.Millisecond
	answered, step := 0, tier.Depth(t, 5, 1)
	for round := 0; round < 50; round += step {
		s.alter(round, tables)
		// The kills spread over a cycle on any machine: they come later while no topic gets through one.
		r := s.changeUntilKilled(random, time.Duration((0.1+random.Float64())*float64(patience)), server.Env(), file)
		if r.code != -1 || strings.Contains(r.err, "ERROR") {
			t.Fatalf("round %d: %v", round, r)
		}
		if patience = min(patience*time.Duration(4+step)/4, 10*time.Second); r.out != "" {
			answered, patience = answered+1, patience/2
		}
	}
	if t.Logf("sync was killed %d times, %d of them before it had printed anything", 50/step, 50/step-answered); answered == 0 {
		t.Error("no run got far")
	}
	s.drain(ended)
	p.run("", "compact", "sync", file)

	for _, table := range s.tables {
		rows := s.compare(table, "id")
		records, partitions := s.records(s.topicOf(table))
		t.Logf("%s: %d rows from %d records in %d partitions", table.name, rows, records, partitions)
		if table != tables[3] && partitions != 6 {
			t.Errorf("%s: no keys have moved", table.name)
		}
		var status struct{ Originals struct{ Rows int64 } }
		s.must(json.Unmarshal([]byte(p.run("", "compact", "status", "pg_"+table.name, "-o", "json")), &status))
		if table.name != "stock" && status.Originals.Rows != records { // a TRUNCATE is many messages
			t.Errorf("%s: %d messages", table.name, status.Originals.Rows)
		}
	}
	p.run("", "compact", "verify", "--all")
}

// alter makes the larger changes of a round.
func (s *shop) alter(round int, tables []*shopTable) {
	switch round {
	case 15:
		grown, err := s.admin.UpdatePartitions(s.Context(), 6, s.topicOf(tables[0]), s.topicOf(tables[1]), s.topicOf(tables[2]))
		s.must(cmp.Or(err, grown.Error()))
	case 25:
		s.db.Query("alter table customers add column credit numeric(12,2)")
		tables[0].columns = append(tables[0].columns, [3]string{"credit", "numeric(12,2)", "n / 10.0"})
	case 30:
		s.db.Query("truncate stock")
	case 35:
		s.create(tables[3])
	}
}

// changeUntilKilled changes the tables while sync runs for some time.
func (s *shop) changeUntilKilled(random *rand.Rand, after time.Duration, env []string, file string) result {
	ctx, kill := context.WithTimeout(s.Context(), after)
	defer kill()
	killed := make(chan result, 1)
	go func() { killed <- tryUntil(ctx, s.T, env, "", "compact", "sync", file, "--every", "1s", "-o", "json") }()
	for {
		var changes strings.Builder
		for range 60 {
			changes.WriteString(s.tables[random.IntN(len(s.tables))].change(random))
		}
		s.db.Query(changes.String())
		select {
		case r := <-killed:
			return r
		case <-time.After(150 * time.Millisecond):
		}
	}
}
