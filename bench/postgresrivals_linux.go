package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

func init() {
	benchmarks = append(benchmarks,
		benchmark{"postgres-select", "1,000 changes to N rows with the method select against DuckDB's full reload, and an audit, in 256 MiB", 5_000_000, runPostgresSelect, true},
		benchmark{"postgres-rivals", "four cycles of a table of N rows against DuckDB and dlt", 500_000, runPostgresRivals, true},
		benchmark{"postgres-events", "whether Ledgerfold, DuckDB and dlt are right after nine events in a table of N rows", 200, runPostgresEvents, true},
	)
}

const rivalsHome = "bench/peers/rivals/"

// contestant keeps the Delta table FOLDER/tables/orders. It has either options of a source, or a method of load.py.
type contestant struct{ name, options, method string }

var (
	replication = contestant{name: "Ledgerfold, replication", options: "publication: lake"}
	selection   = contestant{name: "Ledgerfold, select", options: "method: select"}
	fullReload  = contestant{name: "DuckDB, full reload", method: "reload"}
	contestants = []contestant{replication, selection, fullReload, {name: "DuckDB, MERGE", method: "merge"}, {name: "dlt, cursor", method: "cursor"}}
)

// race is a postgresBench with the rivals.
type race struct {
	*postgresBench
	rounds int
}

func startRace(ctx context.Context, dir string) (*race, error) {
	if err := installPackages(ctx, rivalsHome, filepath.Join(dir, "rivals")); err != nil {
		return nil, fmt.Errorf("install the rivals: %w", err)
	}
	b, err := startPostgresBench(ctx, dir, 256<<20)
	return &race{postgresBench: b}, err
}

// newRound replaces the table and its slot. The contestants then begin in new folders.
func (r *race) newRound(rows int) {
	r.rounds++
	r.serverTime() // the slot is free once its connection has ended
	r.execute("select pg_drop_replication_slot(slot_name) from pg_replication_slots", "drop publication if exists lake", "drop table if exists orders",
		"create table orders"+orderColumns, insertOrders("orders", rows), "create index on orders (updated_at)", "create publication lake for table orders")
}

func (r *race) folderOf(c contestant) string {
	return filepath.Join(r.dir, fmt.Sprint(strings.NewReplacer(", ", "-", " ", "-").Replace(c.name), r.rounds))
}

// cycle runs a contestant as a new process, as a scheduler would.
func (r *race) cycle(c contestant) (usage, error) {
	if c.method == "" {
		return r.compactFor(c, "sync")
	}
	cmd := exec.CommandContext(r.ctx, "python3", rivalsHome+"load.py", c.method, r.db.Address(), r.folderOf(c))
	cmd.Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(r.dir, "rivals")+":"+filepath.Join(r.dir, "python"))
	return finish(cmd)
}

// compactFor runs a command that takes the sync file as its last argument.
func (r *race) compactFor(c contestant, command ...string) (usage, error) {
	file := r.folderOf(c) + ".yaml"
	const text = "{store: '%s', max-memory: %d, sources: [{from: '%s', table: orders, topic: orders, %s}]}"
	if err := os.WriteFile(file, fmt.Appendf(nil, text, r.folderOf(c), int64(r.memory), r.db.Address(), c.options), 0o600); err != nil {
		return usage{}, err
	}
	return finish(exec.CommandContext(r.ctx, r.compact, append(command, file, "--quiet")...))
}

// wrongKeys returns for how many keys a table differs from the database.
func (r *race) wrongKeys(c contestant) (string, error) {
	columns := r.execute("select string_agg(attname || '::' || case when atttypid = 'uuid'::regtype then 'text' else format_type(atttypid, atttypmod) end, ', ') " +
		"from pg_attribute where attrelid = 'orders'::regclass and attnum > 0 and not attisdropped")
	const query = `select count(distinct id) from (select id from (select id, hash(%s) as row, 1 as side from db.orders
		union all select id, hash(%[1]s), -1 from delta_scan('%s/tables/orders')) group by id, row having sum(side) <> 0)`
	_, count, err := r.sql(r.attach()+fmt.Sprintf(query, columns, r.folderOf(c)), "postgres_scanner", "delta")
	return strings.Trim(count, "[(,)]"), err
}

// measureCycle adds a row to the report.
func (r *race) measureCycle(c contestant) usage {
	r.run(func() (usage, error) { return r.cycle(c) })
	if r.err != nil {
		return usage{}
	}
	wrong, wrongErr := r.wrongKeys(c)
	stored, err := folderBytes(r.folderOf(c))
	r.err = cmp.Or(wrongErr, err)
	if c.method == "" && wrong != "0" {
		r.err = cmp.Or(r.err, fmt.Errorf("%s, %s: %s keys are wrong", c.name, r.step, wrong))
	}
	r.report.add(r.step, c.name, r.last.wall, r.last.cpu, r.last.server, r.last.peak, stored, wrong)
	return r.last.usage
}

var raceColumns = []string{"step", "program", "time", "processor", "of the server", "memory", "stored", "wrong keys"}

// change runs transactions of 100 changes. They set updated_at as an application must for the rivals.
func (r *race) change(rows, first, transactions int) {
	sql := strings.Replace(changeOrders("orders", rows, first+transactions), "in 0..", fmt.Sprint("in ", first, ".."), 1)
	later := fmt.Sprintf("'2040-01-01'::timestamptz + %d * interval '1 day' + (clock_timestamp() - statement_timestamp())", first)
	r.execute(strings.NewReplacer("updated_at + '1 day'", later, "to_timestamp(1767225600 + i * 1.001)", later).Replace(sql))
}

// runPostgresSelect has the ratio of the processor time of a cycle against that of the reload.
func runPostgresSelect(ctx context.Context, dir string, rows int) (report, error) {
	r, err := startRace(ctx, dir)
	if err != nil {
		return report{}, err
	}
	defer r.db.Stop()
	r.report.columns = raceColumns
	r.newRound(rows)
	r.settle()
	r.begin("snapshot")
	first := r.measureCycle(selection)
	r.change(rows, 0, 10)
	r.begin("1,000 changes")
	cycle, reload := r.measureCycle(selection), r.measureCycle(fullReload)
	r.begin("idle")
	r.measureCycle(selection)

	r.change(rows, 10, 10)
	r.run(func() (usage, error) { return r.compactFor(selection, "audit", "--sync") })
	r.report.add("audit with 1,000 pending changes", selection.name, r.last.wall, r.last.cpu, r.last.server, r.last.peak, "", "")
	r.begin("publish of these")
	r.measureCycle(selection)
	r.run(func() (usage, error) { return r.compactFor(selection, "audit", "--sync") })
	r.report.add("audit", selection.name, r.last.wall, r.last.cpu, r.last.server, r.last.peak, "", "")
	r.report.add("audit against the snapshot", "", "", ratio(r.last.cpu, first.cpu), "", "", "", "")
	r.report.atMost("peak memory", int64(max(first.peak, cycle.peak, r.last.peak)), int64(r.memory))
	r.report.ratio = float64(ratio(cycle.cpu, reload.cpu))
	return r.report, r.err
}

// runPostgresRivals has the ratio of the processor time of replication against that of the reload, for the larger changes.
func runPostgresRivals(ctx context.Context, dir string, rows int) (report, error) {
	r, err := startRace(ctx, dir)
	if err != nil {
		return report{}, err
	}
	defer r.db.Stop()
	r.report.columns = raceColumns
	step := func(name string) map[contestant]usage {
		r.settle()
		r.begin(name)
		used := make(map[contestant]usage)
		for _, c := range contestants {
			used[c] = r.measureCycle(c)
		}
		return used
	}
	r.newRound(rows)
	step("snapshot")
	many := max(rows/1000, 1)
	r.change(rows, 0, many)
	used := step(fmt.Sprint(100*many, " changes"))
	r.report.ratio = float64(ratio(used[replication].cpu, used[fullReload].cpu))
	r.change(rows, many, 5)
	step("500 changes")
	step("idle")
	return r.report, r.err
}

// event is something that happens in a database between two cycles. In its statements, NOW sets updated_at.
type event struct {
	name       string
	before     string // the first cycle
	statements []string
	open       string // a transaction that begins first, and commits after the next cycle
}

var events = []event{
	{name: "updates and deletes", statements: []string{"update orders set status = 'lost', NOW where id <= 20", "delete from orders where id between 21 and 30"}},
	{name: "a row updated twice", statements: []string{"update orders set status = 'a', NOW where id = 1", "update orders set status = 'b', NOW where id = 1"}},
	{
		name: "unchanged large value", before: "update orders set address = (select string_agg(md5(g::text), '') from generate_series(1, 300) g) where id = 1",
		statements: []string{"update orders set status = 'lost', NOW where id = 1"},
	},
	{name: "key updated", statements: []string{"update orders set id = -1, NOW where id = 1"}},
	{name: "TRUNCATE", statements: []string{"truncate orders", insertOrders("orders", 10), "update orders set NOW"}},
	{name: "new column with a default", statements: []string{"alter table orders add region text default 'north'", "update orders set NOW where id = 1"}},
	{name: "column renamed", statements: []string{"alter table orders rename status to state", "update orders set NOW where id = 1"}},
	{name: "commit after the cycle", open: "update orders set status = 'late', NOW where id = 1", statements: []string{"update orders set NOW where id = 2"}},
	{name: "slot lost", statements: []string{"update orders set status = 'lost', NOW where id = 1", "select pg_drop_replication_slot(slot_name) from pg_replication_slots"}},
}

// runPostgresEvents has the share of the events after which both methods of Ledgerfold are right. A table is wrong if it still differs
// after a second cycle, although neither has failed.
func runPostgresEvents(ctx context.Context, dir string, rows int) (report, error) {
	r, err := startRace(ctx, dir)
	if err != nil {
		return report{}, err
	}
	defer r.db.Stop()
	r.report.columns = []string{"event"}
	for _, c := range contestants {
		r.report.columns = append(r.report.columns, c.name)
	}
	for _, e := range events {
		r.newRound(rows)
		if err := r.stage(e); err != nil {
			return report{}, fmt.Errorf("%s: %w", e.name, err)
		}
		outcomes := []any{e.name}
		for _, c := range contestants {
			outcomes = append(outcomes, r.outcomeOf(c))
		}
		r.report.add(outcomes...)
		if outcomes[1] == "right" && outcomes[2] == "right" {
			r.report.ratio += 1 / float64(len(events))
		}
	}
	return r.report, r.err
}

// stage lets all contestants load the table, and then lets the event happen.
func (r *race) stage(e event) error {
	r.execute(cmp.Or(e.before, "select"))
	cycleAll := func() (err error) {
		for _, c := range contestants {
			_, cycleErr := r.cycle(c)
			err = cmp.Or(err, cycleErr)
		}
		return cmp.Or(r.err, err)
	}
	if err := cycleAll(); err != nil {
		return err
	}
	r.serverTime()
	now := strings.NewReplacer("NOW", "updated_at = clock_timestamp() + '50 years'")
	conn, err := pgconn.Connect(r.ctx, r.db.Address())
	if err != nil {
		return err
	}
	defer conn.Close(r.ctx)
	if err := conn.Exec(r.ctx, "begin; "+now.Replace(e.open)).Close(); err != nil {
		return err
	}
	for _, statement := range e.statements {
		r.execute(now.Replace(statement))
	}
	if e.open != "" {
		err = cycleAll()
	}
	return cmp.Or(r.err, err, conn.Exec(r.ctx, "commit").Close())
}

func (r *race) outcomeOf(c contestant) string {
	for range 2 {
		if _, err := r.cycle(c); err != nil {
			return "stops"
		}
		if wrong, _ := r.wrongKeys(c); wrong == "0" { // the query fails if the table lacks a column
			return "right"
		}
	}
	return "wrong"
}
