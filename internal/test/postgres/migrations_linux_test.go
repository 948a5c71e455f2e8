package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

var (
	migrationSeeds     = flag.Uint64("migration-seeds", 8, "how many random workloads each test of migrations runs")
	firstMigrationSeed = flag.Uint64("migration-seed", 0, "the first of these")
)

// TestRandomMigrationsLoseNothingAndRepairOnlyWhatTheyMust checks both directions after each cycle. The topic equals its table, and the
// history has each state of each row, in order. And a cycle whose migrations have changed no value has no doubt and no repair.
func TestRandomMigrationsLoseNothingAndRepairOnlyWhatTheyMust(t *testing.T) {
	runMigrations(t, func(*database) {})
}

// With the method select, the history has the last state of each cycle instead.
func TestRandomMigrationsLoseNothingWithSelect(t *testing.T) { runMigrations(t, (*database).selects) }

func runMigrations(t *testing.T, prepare func(*database)) {
	cases := make(map[string]func(*database))
	seeds := []uint64{7379} // it truncates a partition, and then its table
	for i := range *migrationSeeds {
		seeds = append(seeds, *firstMigrationSeed+i)
	}
	for _, seed := range seeds {
		cases[fmt.Sprint("seed ", seed)] = func(d *database) {
			prepare(d)
			w := beginWorkload(d, seed)
			for range 6 {
				w.round()
			}
		}
	}
	eachRelease(t, cases)
}

// effect says what a cycle may do after a migration.
type effect int

const (
	harmless       effect = iota // no repair and no doubt
	harmlessAlone                // the same, but other migrations in the same cycle can hide the proof
	changesRows                  // a repair, but no doubt
	replacesValues               // also a doubt, if an update of the same cycle has not sent its large column
)

// workload changes the rows and the definition of one table, and knows the states that each row has had.
type workload struct {
	*database
	conn   *pgconn.PgConn
	random *rand.Rand
	serial int
	ran    []string

	isPartitioned, isViaRoot bool
	keyType                  string

	tables  []string            // the names that the table has had when a cycle ran, and the one it has now
	columns map[string][]string // all names of the columns id, n, doc and state; the last is the current one
	extras  []string            // further columns

	rows        map[string]string   // by key: n and the beginning of doc
	syncedRows  map[string]string   // those of the last cycle
	states      map[string][]string // by key: those since the last cycle, with - for a delete
	historySize map[string]int      // by topic: the rows that were checked
	hasUnsent   bool                // an update since the last cycle has left doc unchanged

	// Since the last cycle. VACUUM FULL makes the catalog forget whether a new column had a default.
	hasNewColumn, hasVacuum bool
}

func beginWorkload(d *database, seed uint64) *workload {
	w := &workload{
		database: d, random: rand.New(rand.NewPCG(seed, 7)), tables: []string{"t"}, historySize: make(map[string]int), states: make(map[string][]string),
		columns: map[string][]string{"id": {"id"}, "n": {"n"}, "doc": {"doc"}, "state": {"state"}},
	}
	w.connect()
	w.isPartitioned = w.random.IntN(3) == 0
	w.isViaRoot = w.random.IntN(3) == 0
	w.keyType = w.anyOf("int", "int", "varchar(10)")
	identity := w.anyOf("default", "full")
	w.run("create type mood as enum ('m0')")
	columns := "(old int, id " + w.keyType + " primary key, n int, label varchar(10), price numeric(5,2), state mood, doc text)"
	if w.isPartitioned {
		w.run("create table t "+columns+" partition by range (id)", "alter table t alter doc set storage external",
			"create table low partition of t for values from ('10') to ('13')", "create table high partition of t for values from ('13') to ('20')",
			"alter table low replica identity "+identity, "alter table high replica identity "+identity)
	} else {
		w.run("create table t "+columns, "alter table t alter doc set storage external")
	}
	w.run("alter table t replica identity " + identity)
	if w.extras = []string{"old"}; w.random.IntN(2) == 0 {
		w.run("alter table t drop old")
		w.extras = nil
	}
	w.run(fmt.Sprintf("create publication lake for %s with (publish_via_partition_root = %t)", w.anyOf("table t", "all tables"), w.isViaRoot))
	for range 3 {
		w.run(insertRow)
	}
	for key, states := range w.states { // the snapshot has only the last one
		w.states[key] = states[len(states)-1:]
	}
	d.read("history: true")
	w.check(harmless)
	return w
}

func (w *workload) connect() {
	var err error
	w.conn, err = pgconn.Connect(w.Context(), w.db.Address())
	w.Must(err)
	w.Cleanup(func() {
		_ = w.conn.Close(context.Background())
		w.whenSlotIsFree("pg_drop_replication_slot(slot_name)")
	})
}

func (w *workload) anyOf(list ...string) string { return list[w.random.IntN(len(list))] }

func (w *workload) table() string { return w.tables[len(w.tables)-1] }

func (w *workload) column(role string) string { return w.columns[role][len(w.columns[role])-1] }

// In a statement, {t} and {id} are the current names of the table and of a column, # is a new number, and @ is a key.
const insertRow = "insert into {t} ({id}, {n}, label, price, {state}, {doc}) values ('@', #, 'l#', 1.25, (enum_range(null::mood))[1], 'd#.' || repeat('x', 2500)) on conflict do nothing"

// run runs each statement as a transaction, and notes what it has done to the rows.
func (w *workload) run(statements ...string) {
	w.Helper()
	for _, s := range statements {
		w.serial++
		replacements := []string{"{t}", w.table(), "#", fmt.Sprint(w.serial), "@", fmt.Sprint(10 + w.random.IntN(6))}
		for role := range w.columns {
			replacements = append(replacements, "{"+role+"}", w.column(role))
		}
		s = strings.NewReplacer(replacements...).Replace(s)
		w.ran = append(w.ran, s)
		w.query(s)
		if slices.Contains([]string{"insert", "update", "delete", "truncate"}, strings.Fields(s)[0]) {
			w.noteRows()
		}
	}
}

func (w *workload) query(sql string) [][][]byte {
	w.Helper()
	results, err := w.conn.Exec(w.Context(), sql).ReadAll()
	if err != nil {
		w.fail("%s: %v", sql, err)
	}
	return results[len(results)-1].Rows
}

func (w *workload) fail(format string, arguments ...any) {
	w.Helper()
	w.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, arguments...), strings.Join(w.ran, ";\n"))
}

func (w *workload) noteRows() {
	rows := make(map[string]string)
	for _, row := range w.query(fmt.Sprintf("select %s, %s || ' ' || split_part(%s, '.', 1) from %s", w.column("id"), w.column("n"), w.column("doc"), w.table())) {
		rows[string(row[0])] = string(row[1])
	}
	for key := range w.rows {
		if rows[key] == "" {
			w.states[key] = append(w.states[key], "-")
		}
	}
	for key, state := range rows {
		if w.rows[key] != state {
			w.states[key] = append(w.states[key], state)
		}
	}
	w.rows = rows
}

func (w *workload) changeRows() {
	statement := w.anyOf(insertRow, insertRow, "update {t} set {n} = # where {id} = '@'", "update {t} set {n} = # where {id} <= '@'",
		"update {t} set {n} = #, {doc} = 'u#.' || repeat('y', 2500) where {id} = '@'", "delete from {t} where {id} = '@'",
		"update {t} set {n} = #, {state} = enum_last(null::mood) where {id} = '@'",
		"update {t} set {n} = #, {id} = '@' where {id} = (select min({id}) from {t}) and not exists (select from {t} where {id} = '@')")
	w.hasUnsent = w.hasUnsent || (strings.HasPrefix(statement, "update") && !strings.Contains(statement, "{doc}"))
	w.run(statement)
}

type migration struct {
	effect effect
	run    func()
}

func (w *workload) migrations() []migration {
	sql := func(statements ...string) func() { return func() { w.run(statements...) } }
	rename := func(role string) func() {
		return func() {
			w.run("alter table {t} rename {" + role + "} to " + role + "#")
			w.columns[role] = append(w.columns[role], fmt.Sprint(role, w.serial))
		}
	}
	add := func(definition string) func() {
		return func() {
			w.run("alter table {t} add c# " + definition)
			w.extras = append(w.extras, fmt.Sprint("c", w.serial))
		}
	}
	renameTable := func() {
		w.run("alter table {t} rename to t#")
		w.tables = append(w.tables, fmt.Sprint("t", w.serial))
	}
	newOwner := func() {
		role := fmt.Sprint(w.db.Name, "_", w.serial)
		w.run("create role "+role+" superuser", "alter publication lake owner to "+role, "alter table {t} owner to "+role)
	}
	truncate, rewrite := harmless, harmless
	if w.isViaRoot { // the stream lacks the TRUNCATE of a partition, which any table may have been for a while, so a new file may be one
		truncate, rewrite = harmlessAlone, changesRows
	}
	if w.role != "" { // the rows of a new file are all compared
		truncate, rewrite = changesRows, changesRows
	}
	list := []migration{
		{harmless, sql("alter type mood add value 'm#'")},
		{harmless, func() { w.run(fmt.Sprintf("alter table {t} alter label type varchar(%d)", 100+w.serial)) }},
		{harmless, func() { w.run(fmt.Sprintf("alter table {t} alter price type numeric(%d,2)", 6+w.serial/5)) }},
		{harmless, sql("alter table {t} alter {doc} set not null")},
		{harmless, sql("alter table {t} alter {n} set default #", "alter table {t} add check ({n} > 0)", "create index on {t} ({n})")},
		{harmless, func() { add("text")(); w.hasNewColumn = true }},
		{harmless, newOwner},
		{harmless, renameTable},
		{harmless, sql("reindex table concurrently {t}")},
		{truncate, sql("truncate {t}", insertRow, insertRow)},
		{rewrite, func() { w.run("vacuum full {t}"); w.hasVacuum = true }},
		{changesRows, add("int default 7")},
		{changesRows, rename("id")},
		{changesRows, rename("n")},
		{changesRows, func() {
			w.run("alter type mood rename value '" + string(w.query("select enum_first(null::mood)")[0][0]) + "' to 'r#'")
		}},
		{changesRows, func() {
			label := fmt.Sprint("'typo", w.serial, "'")
			w.run("alter type mood add value "+label, "update {t} set {n} = #, {state} = "+label, "alter type mood rename value "+label+" to 'r#'")
			w.hasUnsent = true
		}},
		{replacesValues, rename("doc")},
		{replacesValues, add("float8 default floor(random() * 100)")},
		{replacesValues, sql("alter table {t} alter {n} type bigint using {n} + 0")},
	}
	if len(w.extras) > 0 {
		list = append(list, migration{changesRows, func() {
			if len(w.extras) > 0 {
				w.run("alter table {t} drop " + w.extras[0])
				w.extras = w.extras[1:]
			}
		}})
	}
	switch {
	case w.isPartitioned:
		newPartition := harmlessAlone
		if w.isOld || w.role != "" { // Postgres 14 may not send its changes
			newPartition = changesRows
		}
		list = append(list, migration{rewrite, sql("truncate low", insertRow, insertRow)}, migration{newPartition, func() {
			w.run(fmt.Sprintf("create table p# partition of {t} for values from ('%d') to ('%d')", 3000+w.serial, 3001+w.serial))
			w.run(fmt.Sprintf("alter table p%d replica identity full", w.serial))
		}})
	case w.keyType == "int":
		list = append(list, migration{replacesValues, sql("alter table {t} alter {id} type bigint")})
	default:
		list = append(list, migration{harmlessAlone, func() { w.run(fmt.Sprintf("alter table {t} alter {id} type varchar(%d)", 100+w.serial)) }})
	}
	return list
}

// round runs some migrations between changes of rows, and then a cycle. Every other round has only harmless ones.
func (w *workload) round() {
	list := w.migrations()
	if w.random.IntN(2) == 0 {
		list = slices.DeleteFunc(list, func(m migration) bool { return m.effect > harmlessAlone })
	}
	count, worst := 1+w.random.IntN(3), harmless
	for range count {
		for range w.random.IntN(4) {
			w.changeRows()
		}
		m := list[w.random.IntN(len(list))]
		m.run()
		worst = max(worst, m.effect)
	}
	for range w.random.IntN(3) {
		w.changeRows()
	}
	if worst == harmlessAlone && count == 1 {
		worst = harmless
	}
	if w.hasNewColumn && w.hasVacuum {
		worst = max(worst, changesRows)
	}
	w.hasNewColumn, w.hasVacuum = false, false
	w.check(worst)
}

// check runs a cycle after migrations of which the worst has an effect.
func (w *workload) check(worst effect) {
	w.Helper()
	w.ran = append(w.ran, "-- cycle")
	report, err := w.Try(w.Context(), pipeline.Env{})
	if err = cmp.Or(append(report.Errors(), err)...); err != nil {
		w.fail("%v", err)
	}
	topic, isDoubted := "public."+w.table(), false
	for _, r := range report.Results {
		if r.Repair != "" && worst == harmless {
			w.fail("%s is repaired because %s", r.Topic, r.Repair)
		}
		if isFormer := r.HistoryOf == "" && r.Topic != topic; isFormer != (r.State == pipeline.Gone) || r.Health == "failing" {
			w.fail("%s is %s and %s", r.Topic, r.State, r.Health)
		}
		if len(r.Doubts) == 0 {
			continue
		}
		if worst < replacesValues || !w.hasUnsent || w.role != "" {
			w.fail("%s has the doubts %+v", r.Topic, r.Doubts)
		}
		isDoubted = true
		m := w.Latest(r.Topic)
		_, err := w.Topic(r.Topic).Commit(w.Context(), manifest.Change{Edit: manifest.Settle{Kinds: []manifest.DoubtKind{r.Doubts[0].Kind}, Through: m.Version}})
		w.Must(err)
	}
	w.checkRows(topic)
	if w.role != "" {
		w.keepNetChanges(w.historySize[topic] == 0)
	}
	w.checkHistories(isDoubted)
	w.syncedRows = w.rows
	w.hasUnsent = false
	clear(w.states)
}

// keepNetChanges forgets the states that no snapshot has shown. The topic of a renamed table begins without the deleted rows.
func (w *workload) keepNetChanges(isNewTopic bool) {
	for key, states := range w.states {
		w.states[key] = states[len(states)-1:]
		if w.rows[key] == w.syncedRows[key] || (isNewTopic && w.rows[key] == "") {
			delete(w.states, key)
		}
	}
}

func (w *workload) checkRows(topic string) {
	w.Helper()
	canonical := func(text []byte) string {
		var row map[string]any
		w.Must(json.Unmarshal(text, &row))
		maps.DeleteFunc(row, func(_ string, value any) bool { return value == nil })
		return fmt.Sprintf("%.12v", row)
	}
	var got, want []string
	for _, row := range w.query("select to_json(t) from " + w.table() + " t") {
		want = append(want, canonical(row[0]))
	}
	for m, err := range source.Read(w.Context(), w.Topic(topic), readerlib.Options{View: readerlib.Latest}) {
		w.Must(err)
		got = append(got, canonical(m.Value))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		w.fail("the topic has %q, want %q", got, want)
	}
}

// checkHistories compares the new rows of the histories with the states since the last cycle. A repair, or the snapshot of a renamed
// table, repeats the last state of a row. With a doubt, the large values do not count.
func (w *workload) checkHistories(isDoubted bool) {
	w.Helper()
	got := make(map[string][]string)
	for _, table := range w.tables {
		topic := "public." + table
		if _, err := manifest.Open(w.Context(), w.Store, topic, manifest.Env{}); err != nil { // no cycle has seen this name
			continue
		}
		rows := w.HistoryRows(topic)
		for _, m := range rows[w.historySize[topic]:] {
			got[string(m.Key)] = append(got[string(m.Key)], w.stateOf(m.Value))
		}
		w.historySize[topic] = len(rows)
	}
	for _, key := range slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(w.states))) {
		last := cmp.Or(w.rows[key], "-")
		sequence := func(states []string) []string {
			states = append(slices.Clone(states), last)
			for i := range states {
				if isDoubted {
					states[i] = strings.Fields(states[i])[0]
				}
			}
			return slices.Compact(states)
		}
		hasChanged := len(w.states[key]) > 0
		if !slices.Equal(sequence(got[key]), sequence(w.states[key])) || (hasChanged && len(got[key]) < len(w.states[key])) {
			w.fail("the history of key %s has %q, want %q", key, got[key], w.states[key])
		}
	}
}

func (w *workload) stateOf(value []byte) string {
	if value == nil {
		return "-"
	}
	var row map[string]any
	w.Must(json.Unmarshal(value, &row))
	find := func(role string) string {
		for _, name := range w.columns[role] {
			if row[name] != nil {
				return fmt.Sprint(row[name])
			}
		}
		return "none"
	}
	doc, _, _ := strings.Cut(find("doc"), ".")
	return find("n") + " " + doc
}
