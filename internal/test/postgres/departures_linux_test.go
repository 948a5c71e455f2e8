package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// TestRandomDeparturesLoseNothingInSilence renames, drops and attaches tables, between cycles that fail and options that change. Each
// write to a table with a topic must reach a history, no topic may get a row that its table never had, and a dropped table's topic must
// have its last rows. A doubt excuses these, but only after a step that can cause one. In the end the slot must advance.
func TestRandomDeparturesLoseNothingInSilence(t *testing.T) {
	cases := make(map[string]func(*database))
	for i := range *migrationSeeds {
		seed := *firstMigrationSeed + i
		cases[fmt.Sprint("seed ", seed)] = func(d *database) {
			w := beginDepartures(d, seed)
			for range 4 {
				w.round()
			}
			w.end()
		}
	}
	eachRelease(t, cases)
}

// departing is a table through all its names.
type departing struct {
	names     []string // the last is the current one
	topic     string   // its name at the last complete cycle, or "" if that had no topic for it
	partition string   // "" if it is not partitioned
	isGone    bool     // it was dropped, or has become a partition
	written   []string // the values of n since that cycle
	lastRows  []string // the same when it was dropped
}

func (t *departing) name() string { return t.names[len(t.names)-1] }

type departures struct {
	workload
	all     []*departing
	writers map[string]*departing // by the value of n

	// excuse is the last round in which a doubt is no false alarm.
	roundNumber, excuse int
}

func beginDepartures(d *database, seed uint64) *departures {
	w := &departures{workload: workload{database: d, random: rand.New(rand.NewPCG(seed, 8)), tables: []string{""}}, writers: make(map[string]*departing)}
	w.connect()
	w.isViaRoot = w.random.IntN(3) == 0
	w.exec("create publication lake for all tables with (publish_via_partition_root = %t)", w.isViaRoot)
	w.editOptions()
	for range 3 {
		w.write(w.create())
	}
	w.settle()
	return w
}

func (w *departures) exec(format string, arguments ...any) {
	w.Helper()
	sql := fmt.Sprintf(format, arguments...)
	w.ran = append(w.ran, sql)
	w.query(sql)
}

func (w *departures) newName(prefix string) string {
	w.serial++
	return fmt.Sprint(prefix, w.serial)
}

// editOptions gives the source another id. All patterns match the same tables.
func (w *departures) editOptions() {
	w.Text = fmt.Sprintf("sources: [{from: '%s%s', publication: lake, table: '%s', history: true}]",
		w.db.Address(), w.anyOf("", "?connect_timeout=30"), w.anyOf("public.t*", "*.t*"))
	w.ran = append(w.ran, "-- options")
}

func (w *departures) create() *departing {
	t := &departing{names: []string{w.newName("t")}}
	columns := fmt.Sprintf("(id int primary key, n int, of_%s int)", t.name())
	if w.random.IntN(3) == 0 {
		t.partition = w.newName("p")
		w.exec("create table %s %s partition by range (id); create table %s partition of %[1]s for values from (0) to (10)", t.name(), columns, t.partition)
	} else {
		w.exec("create table %s %s", t.name(), columns)
	}
	w.all = append(w.all, t)
	return t
}

func (w *departures) upsert(table string, id int) string {
	n := w.newName("")
	w.exec("insert into %s values (%d, %s) on conflict (id) do update set n = excluded.n", table, id, n)
	return n
}

func (w *departures) writeTo(t *departing, id int) {
	n := w.upsert(t.name(), id)
	w.writers[n] = t
	t.written = append(t.written, n)
}

func (w *departures) write(t *departing) {
	w.writeTo(t, w.random.IntN(4))
	if w.random.IntN(3) == 0 {
		w.exec("delete from %s where id = %d", t.name(), w.random.IntN(4))
	}
}

func (w *departures) rowsOf(t *departing) (rows []string) {
	for _, row := range w.query("select n::text from " + t.name() + " order by n::text collate \"C\"") {
		rows = append(rows, string(row[0]))
	}
	return rows
}

// renaming and dropping return the statement, and note its effect.
func (w *departures) renaming(t *departing, to string) string {
	t.names = append(t.names, to)
	return fmt.Sprintf("alter table %s rename to %s", t.names[len(t.names)-2], to)
}

func (w *departures) dropping(t *departing) string {
	t.isGone = true
	t.lastRows = append([]string{}, w.rowsOf(t)...)
	return "drop table " + t.name()
}

func (w *departures) step() {
	live := slices.DeleteFunc(slices.Clone(w.all), func(t *departing) bool { return t.isGone })
	if len(live) == 0 {
		w.write(w.create())
		return
	}
	t := live[w.random.IntN(len(live))]
	w.write(t)
	switch choice := w.random.IntN(16); {
	case choice < 3:
		w.exec("%s", w.renaming(t, w.newName(w.anyOf("t", "t", "x"))))
	case choice == 3 && t.name() != t.names[0]:
		w.exec("%s", w.renaming(t, t.names[0]))
		w.excuse = w.roundNumber
	case choice == 4:
		w.exec("%s", w.dropping(t))
	case choice == 5:
		w.editOptions()
	case choice == 6:
		w.failingCycle()
	case choice == 7:
		w.create() // so the cycle takes a snapshot
		w.overtakenCycle(w.renaming(t, w.newName("t")))
	case choice == 8:
		w.create()
		w.overtakenCycle(w.dropping(t))
	case choice == 9 && w.random.IntN(2) == 0:
		w.ran = append(w.ran, "-- the slot is lost")
		w.whenSlotIsFree("pg_drop_replication_slot(slot_name)")
		w.excuse = w.roundNumber
	case choice > 12 && t.partition != "":
		w.dropPartitioned(t)
		w.excuse = w.roundNumber
	case choice == 12 && t.partition == "" && !w.isOld: // Postgres 14 goes on sending its changes as they were
		t.isGone = true
		w.exec("create table %s (like %s including all) partition by range (id); alter table %[1]s attach partition %[2]s default", w.newName("x"), t.name())
		w.writers[w.upsert(t.name(), 1)] = t
	}
}

// dropPartitioned drops a table whose partitions are no longer those that its topic knows.
func (w *departures) dropPartitioned(t *departing) {
	crashesAfterDetach := w.isOld && w.isViaRoot // TestATopicGetsTheLastChangesOfItsTable has that case
	if w.random.IntN(2) == 0 || crashesAfterDetach {
		w.exec("create table %s partition of %s for values from (10) to (20)", w.newName("p"), t.name())
		w.writeTo(t, 11)
		w.exec("%s", w.dropping(t))
		return
	}
	drop := w.dropping(t)
	w.exec("alter table %s detach partition %s", t.name(), t.partition)
	w.exec("%s", drop)
	w.upsert(t.partition, 1)
}

// failingCycle runs a cycle whose store refuses all writes from a random one on.
func (w *departures) failingCycle() {
	var left atomic.Int32
	left.Store(w.random.Int32N(25))
	w.ran = append(w.ran, fmt.Sprint("-- a cycle with writes: ", left.Load()))
	_, _ = w.Try(w.Context(), pipeline.Env{Store: fault.New(w.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && left.Add(-1) < 0 {
			return fault.Denied
		}
		return fault.None
	})})
}

// overtakenCycle commits a statement while a cycle waits for its snapshot.
func (w *departures) overtakenCycle(statement string) {
	other, err := pgconn.Connect(w.Context(), w.db.Address())
	w.Must(err)
	defer other.Close(context.Background())
	w.ran = append(w.ran, "-- during a cycle: "+statement)
	w.Must(other.Exec(w.Context(), "begin; "+statement).Close())
	var hasEnded atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = w.Try(w.Context(), pipeline.Env{})
		hasEnded.Store(true)
	}()
	for !hasEnded.Load() && len(w.query("select pg_sleep(0.005); select from pg_locks where not granted and pid in "+
		"(select pid from pg_stat_activity where datname = current_database())")) == 0 {
		w.query("select pg_stat_clear_snapshot()")
	}
	w.Must(other.Exec(w.Context(), "commit").Close())
	<-ended
}

func (w *departures) round() {
	for range 1 + w.random.IntN(4) {
		w.step()
	}
	w.settle()
}

// settle runs a complete cycle, and checks the topics.
func (w *departures) settle() {
	w.Helper()
	isDoubted := w.completeCycle()
	inHistories := make(map[string]bool)
	for _, t := range w.all {
		for _, name := range t.names {
			for _, n := range w.valuesOf(name + manifest.HistorySuffix) {
				inHistories[n] = true
				if w.writers[n] != t && !isDoubted[name] {
					w.fail("the history of %s has %s, which its table never had", name, n)
				}
			}
		}
	}
	for _, t := range w.all {
		if t.topic != "" && !isDoubted[t.topic] {
			w.checkLastChanges(t, inHistories)
		}
		t.topic, t.written = "", nil
		if t.isGone || !strings.HasPrefix(t.name(), "t") {
			continue
		}
		t.topic = t.name()
		if got, want := w.valuesOf(t.topic), w.rowsOf(t); !slices.Equal(got, want) {
			w.fail("%s has %q, want %q", t.topic, got, want)
		}
	}
	w.roundNumber++
}

func (w *departures) checkLastChanges(t *departing, inHistories map[string]bool) {
	w.Helper()
	for _, n := range t.written {
		if !inHistories[n] {
			w.fail("no history has %s, which was written to %s", n, t.topic)
		}
	}
	if got := w.valuesOf(t.topic); t.lastRows != nil && t.name() == t.topic && !slices.Equal(got, t.lastRows) {
		w.fail("%s was dropped with %q, and its topic has %q", t.topic, t.lastRows, got)
	}
}

// completeCycle acknowledges the doubts of a cycle, and returns the tables that had any.
func (w *departures) completeCycle() (isDoubted map[string]bool) {
	w.Helper()
	w.ran = append(w.ran, "-- cycle")
	report, err := w.Try(w.Context(), pipeline.Env{})
	if err = cmp.Or(append(report.Errors(), err)...); err != nil {
		w.fail("%v", err)
	}
	isDoubted = make(map[string]bool)
	for _, r := range report.Results {
		if r.Health == "failing" || (len(r.Doubts) > 0 && (w.excuse == 0 || w.excuse < w.roundNumber)) {
			w.fail("%s is %s, with the doubts %+v", r.Topic, r.Health, r.Doubts)
		}
		for _, doubt := range r.Doubts {
			isDoubted[strings.TrimPrefix(cmp.Or(r.HistoryOf, r.Topic), "public.")] = true
			_, err := w.Topic(r.Topic).Commit(w.Context(), manifest.Change{Edit: manifest.Settle{Kinds: []manifest.DoubtKind{doubt.Kind}, Through: w.Latest(r.Topic).Version}})
			w.Must(err)
		}
	}
	return isDoubted
}

// valuesOf returns the sorted values of n in the topic of a table, which need not exist.
func (w *departures) valuesOf(table string) (values []string) {
	w.Helper()
	topic, err := manifest.Open(w.Context(), w.Store, "public."+table, manifest.Env{})
	if err != nil {
		return nil
	}
	view := readerlib.Latest
	if strings.HasSuffix(table, manifest.HistorySuffix) {
		view = readerlib.Compacted
	}
	for m, err := range source.Read(w.Context(), topic, readerlib.Options{View: view}) {
		w.Must(err)
		var row struct{ N json.Number }
		if m.Value != nil {
			w.Must(json.Unmarshal(m.Value, &row))
			values = append(values, row.N.String())
		}
	}
	slices.Sort(values)
	return values
}

// end checks that no former topic holds the slot, or raises a doubt when the slot passes it.
func (w *departures) end() {
	w.Helper()
	var end string
	for range 4 {
		w.exec("create table %s ()", w.newName("x"))
		end = string(w.query("select pg_current_wal_flush_lsn()")[0][0])
		w.completeCycle()
	}
	if w.slot("confirmed_flush_lsn >= '"+end+"'") != "t" {
		w.fail("the slot has not advanced")
	}
}
