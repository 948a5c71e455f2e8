package cases

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// alteration is a table, and the statement that changes it while it is in use.
type alteration struct {
	table, key, statement string
	advice                string // what the output must have asked for: a "resync", a "snapshot", both in this order, or nothing
}

var alterations = []alteration{
	{"further", "id", "alter table T drop constraint T_pkey, add primary key (id, shop)", "resync"},
	{"fewer", "id, shop", "alter table T drop constraint T_pkey, add primary key (id)", "resync"},
	{"renamed", "id", "alter table T rename id to no", "resync"},
	{"text", "id", "alter table T alter id type text", "resync"},
	{"bigint", "id", "alter table T alter id type bigint", ""},
	{"zoned", "at", "set timezone = 'Europe/Berlin'; alter table T alter at type timestamptz; reset timezone", "resync snapshot"},
	{"added", "id", "alter table T add region int not null default 3, drop constraint T_pkey, add primary key (id, region)", "resync snapshot"},
	// Debezium sends nothing for the rows that keep their values, so all are updated.
	{"reused", "id", "alter table T drop remark; update T set v = v + 1; alter table T add remark text", ""},
	{"unsent", "id", "alter table T rename notes to memo; update T set v = v + 1", "snapshot"},
	{"expired", "id", "", "snapshot"},
}

// alteredTable has the unique column k, which no statement changes. Half of its rows have notes that updates do not send.
func alteredTable(a alteration) *shopTable {
	return &shopTable{a.table, a.key, [][3]string{
		{"id", "int", "k"},
		{"shop", "int", "k % 5"},
		{"at", "timestamp", "'2026-03-28'::timestamp + k * interval '1 day 1.5 s'"},
		{"k", "int unique", "k"},
		{"notes", "text", noise("k % 2 * 150")},
		{"v", "int", "n"},
		{"remark", "text", "'old'"},
	}}
}

// load inserts, updates and deletes random rows of all tables, and gives some of them new keys.
func (s *shop) load(random *rand.Rand) {
	var statements strings.Builder
	for range 15 * len(s.tables) {
		table, k := s.tables[random.IntN(len(s.tables))], random.IntN(shopKeys)
		switch n := random.IntN(10); {
		case n < 3:
			statements.WriteString(table.insert(fmt.Sprintf("(select %d k, %d n) numbers", k, random.IntN(50_000))))
		case n < 5:
			fmt.Fprintf(&statements, "delete from %s where k = %d;", table.name, k)
		case n < 6:
			fmt.Fprintf(&statements, "update %s set %s = nextval('ids') where k = %d;", table.name, table.columns[0][0], k)
		default:
			fmt.Fprintf(&statements, "update %s set v = v + 1 where k = %d;", table.name, k)
		}
	}
	s.db.Query(statements.String())
}

// underLoad runs a command while the tables change.
func (s *shop) underLoad(random *rand.Rand, words ...string) result {
	done := make(chan result, 1)
	go func() { done <- try(s.T, s.server.Env(), "", words...) }()
	for range 5 {
		s.load(random)
		select {
		case r := <-done:
			return r
		case <-time.After(200 * time.Millisecond):
		}
	}
	return <-done
}

// expire makes Kafka delete all records that a table has so far.
func (s *shop) expire(table *shopTable) {
	ends, err := s.admin.ListEndOffsets(s.Context(), s.topicOf(table))
	s.must(err)

	deleted, err := s.admin.DeleteRecords(s.Context(), ends.Offsets())
	s.must(err)
	s.must(deleted.Error())
}

var resyncAdvice = regexp.MustCompile("`compact repair pg_(\\w+) --sync [^`]+`")

// TestPostgresWhileItsTablesChange alters keys and columns under load, and does only what the programs print.
func TestPostgresWhileItsTablesChange(t *testing.T) {
	tier.Third(t)
	s, random := openShop(t), rand.New(rand.NewPCG(36, 1))
	for _, a := range alterations {
		s.create(alteredTable(a))
	}
	s.createTopic(s.prefix + ".test.signals")
	s.db.Query("create table test.signals (id text primary key, type text, data text)")
	ended := s.connect("signal.data.collection=test.signals\n")
	s.expire(s.tables[len(s.tables)-1])

	followed := make(map[string]string) // by table
	note := func(table, advice string) (isNew bool) {
		isNew = !strings.Contains(followed[table], advice)
		if isNew {
			followed[table] = strings.TrimSpace(followed[table] + " " + advice)
		}
		return isNew
	}
	snapshots := make(map[string]int) // by table
	askForSnapshot := func(table string, r result) {
		if !strings.Contains(r.out+r.err, "snapshot") {
			return
		}
		// The load can update the key of a marked row just before the snapshot. Only that may need a second one.
		isFirst := note(table, "snapshot")
		needsSecond := snapshots[table] == 1 && strings.Contains(r.out, string(manifest.DoubtLostValue))
		if !isFirst && !needsSecond {
			return
		}
		snapshots[table]++
		s.db.Query(fmt.Sprintf(`insert into test.signals values ('%s %d', 'execute-snapshot', '{"type": "blocking", "data-collections": ["public.%[1]s"]}')`,
			table, snapshots[table]))
		if isFirst {
			s.load(random)
		}
		s.drain(ended)
	}
	// cycle syncs, follows the advice, and reports whether there was none.
	cycle := func(run func(words ...string) result) bool {
		r := run("compact", "sync", s.file)
		stopped := make(map[string]bool)
		for _, match := range resyncAdvice.FindAllStringSubmatch(r.out+r.err, -1) {
			stopped[match[1]] = true
		}
		if (r.code != 0) != (len(stopped) > 0) || r.code != 0 && r.code != 6 {
			t.Fatalf("sync: %v", r)
		}
		for table := range stopped {
			note(table, "resync")
			if r := run("compact", "sync", s.file, "--resync", "pg_"+table); r.code != 0 {
				askForSnapshot(table, r)
			}
		}
		isHealthy := true
		for line := range strings.Lines(try(t, s.server.Env(), "", "compact", "topics").out) {
			var topic struct{ Topic, Health string }
			s.must(json.Unmarshal([]byte(line), &topic))
			if topic.Health != "ok" {
				isHealthy = false
				askForSnapshot(strings.TrimPrefix(topic.Topic, "pg_"), try(t, s.server.Env(), "", "compact", "status", topic.Topic))
			}
		}
		return r.code == 0 && isHealthy
	}
	busy := func(words ...string) result { return s.underLoad(random, words...) }
	quiet := func(words ...string) result { return try(t, s.server.Env(), "", words...) }

	s.load(random)
	s.drain(ended)
	cycle(busy)
	for i, a := range alterations {
		if a.statement != "" {
			s.db.Query(regexp.MustCompile(`\bT(\b|_)`).ReplaceAllString(a.statement, a.table+"$1"))
		}
		if a.table == "renamed" {
			s.tables[i].columns[0][0] = "no"
		}
		s.load(random)
	}
	s.drain(ended)
	cycle(busy)
	for round := 0; ; round++ {
		s.drain(ended)
		if cycle(quiet) {
			break
		}
		if round == 3 {
			t.Fatalf("the advice does not help: %v\n%v", quiet("compact", "sync", s.file), quiet("compact", "topics"))
		}
	}

	for i, a := range alterations {
		t.Logf("%s: %d rows after %q", a.table, s.compare(s.tables[i], "k", "may have empty columns"), followed[a.table])
		if followed[a.table] != a.advice {
			t.Errorf("%s: the advice was %q, want %q", a.table, followed[a.table], a.advice)
		}
	}
	if r := quiet("compact", "verify", "--all"); r.code != 0 {
		t.Errorf("verify: %v", r)
	}
}

// A copy of the slot makes a second connector send the same changes, as a restart from an old offset does.
func TestDebeziumResendsEventsWithTheirChangeIDs(t *testing.T) {
	tier.Third(t)
	s := openShop(t)
	table := &shopTable{"moved", "id", [][3]string{{"id", "int", "k"}, {"v", "int", "n"}, {"notes", "text", noise("150")}}}
	topic := s.topicOf(table)
	_, err := s.admin.CreateTopic(t.Context(), 1, -1, nil, topic)
	s.must(err)
	s.db.Query("create table moved (id int primary key, v int, notes text)")
	t.Run("first connector", func(t *testing.T) {
		first := *s
		first.T = t
		ended := first.connect("")
		s.db.Query("select pg_copy_logical_replication_slot('debezium', 'again')")
		s.db.Query(table.insert("(select k, k n from generate_series(1, 3) k) numbers"))
		s.db.Query("update moved set v = 10 where id = 1; update moved set id = 4 where id = 1; update moved set id = 1 where id = 2")
		s.db.Query("update moved set notes = reverse(notes) where id = 4; update moved set v = 11")
		first.drain(ended)
	})
	sent, _ := s.records(topic)
	ended := s.connect("snapshot.mode=no_data\nslot.name=again\n")
	for records := sent; records < 2*sent; records, _ = s.records(topic) {
		s.drain(ended)
	}
	p := &programs{t, append(os.Environ(), s.server.Env()...)}
	p.run("", "compact", "sync", s.file)
	s.compare(table, "id")

	store, err := open.Open(t.Context(), s.server.URL(), s.server.Getenv)
	s.must(err)
	stored, err := manifest.Open(t.Context(), store, "pg_moved", manifest.Env{})
	s.must(err)
	r, err := readerlib.Open(t.Context(), stored, readerlib.Options{View: readerlib.Raw})
	s.must(err)
	var log []string
	kindsByID := make(map[segments.ChangeID]string)
	for m, err := range r.Messages(t.Context()) {
		s.must(err)
		log = append(log, fmt.Sprint(m.Change, m.Exactness == segments.Exact, string(m.Key), string(m.Value)))
		if len(log) <= int(sent) && m.Change != (segments.ChangeID{}) {
			kindsByID[m.Change] += map[bool]string{true: "d", false: "w"}[m.Value == nil]
		}
	}
	if !slices.Equal(log[:sent], log[sent:]) {
		t.Errorf("the resent messages differ from the first ones:\n%.150q", log)
	}
	const want = "dw dw w w w w w w w w" // only the two halves of a key update share an id
	if got := strings.Join(slices.Sorted(maps.Values(kindsByID)), " "); got != want {
		t.Errorf("the messages of each id are %s, want %s", got, want)
	}
	if m := r.Snapshot(); len(m.Doubts)+len(m.LatentGaps) > 0 {
		t.Errorf("the topic has the doubts %v and the gaps %v", m.Doubts, m.LatentGaps)
	}
}
