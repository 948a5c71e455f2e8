package databases_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

var (
	firstSeed = flag.Int("seed", 1, "the first seed of the random workload")
	seeds     = flag.Int("seeds", 0, "how many seeds to run; 0: as many as the tier has")
)

// workload is writers that run beside cycles. A seed decides what each does, but not how they interleave.
//
// Each table but accounts has one writer, which notes each state that it commits. Two writers move amounts between the accounts, so that
// commits overlap; the sum of any state of these is zero.
type workload struct {
	*world
	seed uint64

	mu     sync.Mutex
	states map[string][][]map[string]string // by table, in order
	shown  map[string]map[string]bool       // by table, the states that readers have seen

	isPlain atomic.Bool // no statement was logged in place of rows
	counts  *counts
}

type counts struct{ cycles, repairs, unfinished, audits, wholeHistories int }

var randomTables = []string{"accounts", "child", "grandchild", "migrated", "parent"}

func TestRandomWorkloadsEndInRightTables(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		var all counts
		for i := range cmp.Or(*seeds, tier.Depth(t, 4, 8)) {
			seed := *firstSeed + i
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				w := &workload{world: onMySQL(t, server), seed: uint64(seed), counts: &all}
				w.run()
				w.sql("drop database " + w.session.Database)
				w.purge() // the server searches its file for each GTID
			})
		}
		t.Logf("%+v", all)
		if all.repairs == 0 || all.audits == 0 || all.wholeHistories == 0 {
			t.Error("the workloads have left a kind of check out")
		}
	})
}

func (w *workload) run() {
	random := rand.New(rand.NewPCG(w.seed, 0))
	w.states, w.shown = make(map[string][][]map[string]string), make(map[string]map[string]bool)
	w.isPlain.Store(true)
	w.reads("history: true, set: {segment_bytes: 16KiB, batch_bytes: 1KiB}")
	w.sql(
		"create table accounts (id int primary key, n int)", insert("accounts", 1, 150, "0"),
		"create table parent (id int primary key, n int, code varchar(9) unique)", insert("parent", 1, 20, "0, 'c%[1]d'"),
		"create table child (id int primary key, n int, code varchar(9), foreign key (code) references parent (code) on delete cascade on update cascade)",
		insert("child", 1, 20, "0, 'c%[1]d'"),
		"create table grandchild (id int primary key, n int, child int, foreign key (child) references child (id) on delete set null)",
		insert("grandchild", 1, 20, "0, %[1]d"),
		"create table migrated (id int primary key, n int)", insert("migrated", 1, 120, "0"),
	)
	for _, table := range randomTables {
		w.states[table], w.shown[table] = append(w.states[table], w.query("select * from "+table)), make(map[string]bool)
	}
	if random.IntN(2) == 0 {
		w.Sync("")
	}
	writers := []*writer{w.newWriter(1, (*writer).transfer), w.newWriter(2, (*writer).transfer),
		w.newWriter(3, (*writer).changeFamily, "parent", "child", "grandchild"), w.newWriter(4, (*writer).migrate, "migrated")}
	for range 2 {
		w.beside(writers, func() {
			for range 2 {
				w.disturbedCycle(random)
			}
		})
		for _, r := range w.Sync("") {
			w.count(r)
		}
		for _, table := range randomTables {
			w.same("the table "+table+" after a quiet cycle", w.published(table), w.rows(table))
		}
	}
	w.checkShown()
	w.checkHistories()
}

// beside runs the writers for as long as work takes.
func (w *workload) beside(writers []*writer, work func()) {
	var running sync.WaitGroup
	var isOver atomic.Bool
	defer running.Wait()
	defer isOver.Store(true)
	for _, one := range writers {
		running.Go(func() {
			for steps := 0; steps < 3 || !isOver.Load(); steps++ {
				one.step(one)
				one.noteStates()
				time.Sleep(time.Duration(one.IntN(20)) * time.Millisecond)
			}
		})
	}
	work()
}

func (w *workload) count(r pipeline.Result) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts.cycles++
	if r.Repair != "" {
		w.counts.repairs++
	}
	if r.State == pipeline.Behind {
		w.counts.unfinished++
	}
}

// cycle tolerates only what an overlapping cycle explains.
func (w *workload) cycle(env pipeline.Env) {
	report, err := w.Try(w.Context(), env)
	for _, err := range append(report.Errors(), err) {
		if err != nil && !errors.Is(err, manifest.ErrConflict) {
			w.Errorf("a cycle has failed: %v", err)
		}
	}
	for _, r := range report.Results {
		w.count(r)
	}
}

func (w *workload) disturbedCycle(random *rand.Rand) {
	switch random.IntN(5) {
	case 0:
		w.cycle(pipeline.Env{})
	case 1:
		w.KilledAt(random.Int64N(250), func(ctx context.Context, store objstore.Store) { _, _ = w.Try(ctx, pipeline.Env{Store: store}) })
	case 2:
		var both sync.WaitGroup
		both.Go(func() { w.cycle(pipeline.Env{}) })
		time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond)
		w.cycle(pipeline.Env{})
		both.Wait()
	case 3:
		w.cycle(pipeline.Env{Every: time.Nanosecond})
		w.noteShown()
		_, err := w.importWith(source.Env{Stop: func() bool { return true }}, "migrated", nil)
		w.Must(err)
	case 4:
		w.cycle(pipeline.Env{})
		w.noteShown()
		table := randomTables[random.IntN(len(randomTables))]
		a := w.Audit(table)
		if len(a.Examples) > 0 || errors.Is(a.Err, audit.ErrDifferent) || (a.Err != nil && !errors.Is(a.Err, manifest.ErrConflict) && w.isPublished(table)) {
			w.Fatalf("the audit of %s has raised an alarm: %+v", table, a)
		}
		if a.Err == nil && a.Against == "source" {
			w.counts.audits++
		}
	}
	w.noteShown()
}

func (w *workload) isPublished(table string) bool {
	return len(w.Objects(manifest.TableFolder(manifest.PlaceDelta, table)+"/_delta_log/")) > 0
}

// noteShown notes what readers of the topics see now.
func (w *workload) noteShown() {
	for _, table := range randomTables {
		if _, err := manifest.Open(w.Context(), w.Store, table, manifest.Env{}); err == nil && len(w.Latest(table).Points) > 0 {
			w.shown[table][fmt.Sprint(w.inTopic(table))] = true
		}
	}
}

// checkShown takes all that readers have seen, and each version of each Delta table.
func (w *workload) checkShown() {
	for _, table := range randomTables {
		for _, rows := range w.TableVersions(table) {
			w.shown[table][fmt.Sprint(withoutKeys(rows))] = true
		}
		had := make(map[string]bool)
		for _, state := range w.states[table] {
			had[fmt.Sprint(spelled(state))] = true
		}
		for state := range w.shown[table] {
			if table == "accounts" {
				w.Equal("the accounts and their sum in "+state, sumOf(state), [2]int{150, 0})
			} else if !had[state] {
				w.Fatalf("readers have seen a state that %s has never had: %s", table, state)
			}
		}
	}
}

func sumOf(state string) (countAndSum [2]int) {
	for _, rest := range strings.Split(state, " n:")[1:] {
		var n int
		_, _ = fmt.Sscanf(rest, "%d", &n)
		countAndSum = [2]int{countAndSum[0] + 1, countAndSum[1] + n}
	}
	return countAndSum
}

// checkHistories checks that a log without a gap passes through each state of its table, from that of its snapshot on.
func (w *workload) checkHistories() {
	if w.isPlain.Load() {
		w.DoubtsOf("accounts")
	}
	for _, table := range randomTables[1:] {
		if w.Latest(table).HasDoubt(manifest.DoubtLogGap) {
			continue
		}
		passed, rows := map[string]bool{fmt.Sprint(map[string]string{}): true}, make(map[string]string)
		for m, err := range source.Read(w.Context(), w.Topic(table), readerlib.Options{}) {
			w.Must(err)
			delete(rows, string(m.Key))
			if m.Value != nil {
				rows[string(m.Key)] = fmt.Sprint(w.object(m.Value)["n"])
			}
			passed[fmt.Sprint(rows)] = true
		}
		hasBegun := false
		for i, state := range w.states[table] {
			clear(rows)
			for _, row := range state {
				rows[row["id"]] = row["n"]
			}
			isPassed := passed[fmt.Sprint(rows)]
			if hasBegun && !isPassed {
				w.Fatalf("the log of %s has no gap, but lacks its state %d: %v", table, i, rows)
			}
			hasBegun = hasBegun || (isPassed && len(rows) > 0 && w.shown[table][fmt.Sprint(spelled(state))])
		}
		w.counts.wholeHistories++
	}
}

// writer is a session with the tables that only it changes.
type writer struct {
	*rand.Rand
	w       *workload
	session *peers.Session
	step    func(*writer)
	tables  []string

	oddness int // one of so many steps is more than row images
	columns []string
	serial  int
}

func (w *workload) newWriter(number uint64, step func(*writer), tables ...string) *writer {
	one := &writer{Rand: rand.New(rand.NewPCG(w.seed, number)), w: w, session: w.another().session, step: step, tables: tables}
	one.oddness = []int{3, 10, 40, 1000}[one.IntN(4)]
	if w.seed%4 == 0 { // a statement of any writer gives all histories a gap
		one.oddness = 1000
	}
	return one
}

func (r *writer) do(format string, args ...any) {
	if _, err := r.session.Query(fmt.Sprintf(format, args...)); err != nil {
		r.w.Error(err)
	}
}

func (r *writer) noteStates() {
	for _, table := range r.tables {
		rows, err := r.session.Query("select * from " + table)
		if err != nil {
			r.w.Error(err)
		}
		r.w.mu.Lock()
		r.w.states[table] = append(r.w.states[table], rows)
		r.w.mu.Unlock()
	}
}

func (r *writer) next() int {
	r.serial++
	return r.serial
}

func (r *writer) transfer() {
	from := 1 + r.IntN(149)
	r.do("begin; update accounts set n = n - %d where id = %d; update accounts set n = n + %[1]d where id = %[3]d; commit", r.next(), from, from+1+r.IntN(150-from))
}

// change commits statements, at times in a way that leaves their rows out of the log.
func (r *writer) change(statements string) {
	switch xid := fmt.Sprintf("'%s%d'", r.tables[0], r.next()); r.IntN(4 * r.oddness) {
	case 0:
		r.do("xa start %s; %s; xa end %[1]s; xa prepare %[1]s; do sleep(0.003); xa commit %[1]s", xid, statements)
	case 1:
		r.do("xa start %s; %s; xa end %[1]s; xa prepare %[1]s; xa rollback %[1]s", xid, statements)
	case 2:
		r.do("set binlog_row_image = minimal; begin; %s; commit; set binlog_row_image = full", statements)
	case 3:
		r.w.isPlain.Store(false)
		r.do("set binlog_format = statement; begin; %s; commit; set binlog_format = row", statements)
	default:
		r.do("begin; %s; commit", statements)
	}
}

func (r *writer) changeFamily() {
	id, n := 1+r.IntN(25), r.next()
	switch {
	case r.IntN(r.oddness) == 0:
		r.change(fmt.Sprintf([]string{"delete from parent where id = %d", "update parent set code = concat('d', %[2]d) where id = %[1]d", "delete from child where id = %d"}[r.IntN(3)]+" and %[2]d", id, n))
	case r.IntN(2) == 0:
		r.change(fmt.Sprintf("update parent set n = %d where id = %d; update child set n = %[1]d where id = %[2]d; update grandchild set n = %[1]d where id = %[2]d", n, id))
	default:
		r.change(fmt.Sprintf("insert ignore into parent values (%d, %d, 'e%[2]d'); insert ignore into child select %[1]d, %[2]d, code from parent where id = %[1]d; "+
			"replace into grandchild select %[1]d, %[2]d, id from child where id = %[1]d", id, n))
	}
}

func (r *writer) migrate() {
	id, n := 1+r.IntN(150), r.next()
	if r.IntN(r.oddness) > 0 {
		r.change(fmt.Sprintf([]string{
			"replace into migrated (id, n) values (%d, %d)", "update migrated set n = %[2]d where id between %[1]d and %[1]d + 40",
			"delete from migrated where id = %d and %d", "update ignore migrated set id = id + 1, n = %[2]d where id = %[1]d",
		}[r.IntN(4)], id, n))
		return
	}
	column, last := fmt.Sprint("c", n), len(r.columns)-1
	switch kind := r.IntN(7); {
	case kind == 0 && last >= 0:
		r.do("alter table migrated drop %s", r.columns[last])
		r.columns = r.columns[:last]
	case kind == 1 && last >= 0:
		r.do("alter table migrated rename column %s to %s", r.columns[last], column)
		r.columns[last] = column
	case kind == 2:
		r.do("alter table migrated modify n %s %s", []string{"int", "bigint"}[r.IntN(2)], []string{"first", "after id"}[r.IntN(2)])
	case kind == 3:
		r.do("truncate migrated")
	case kind == 4:
		r.do("create table _migrated_gho like migrated; insert into _migrated_gho select * from migrated; " +
			"rename table migrated to _migrated_del, _migrated_gho to migrated; drop table _migrated_del")
	default:
		r.do("alter table migrated add %s int %s after id", column, []string{"", "default 3"}[r.IntN(2)])
		r.columns = append(r.columns, column)
	}
}
