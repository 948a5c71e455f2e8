package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// postgresBench has a server with the publication lake, and the programs that read it.
type postgresBench struct {
	*stepBench
	db *peers.Database
}

// startPostgresBench starts the server, which the caller stops. Vacuums and checkpoints run only in settle, so that they disturb no measurement.
func startPostgresBench(ctx context.Context, dir string, memory size) (_ *postgresBench, err error) {
	b := new(postgresBench)
	if b.stepBench, err = newStepBench(ctx, dir, memory, b.serverTime); err != nil {
		return nil, err
	}
	if b.db, err = peers.LaunchPostgres(ctx, dir, "autovacuum=off", "checkpoint_timeout=1d", "max_wal_size=16GB", "shared_buffers=1GB"); err != nil {
		return nil, err
	}
	return b, nil
}

// execute runs each statement as a transaction, and returns what they print.
func (b *postgresBench) execute(statements ...string) string {
	if b.err = cmp.Or(b.err, b.ctx.Err()); b.err != nil {
		return ""
	}
	arguments := []string{"-X", "-Atq", "-v", "ON_ERROR_STOP=1"}
	for _, statement := range statements {
		arguments = append(arguments, "-c", statement)
	}
	out, err := b.db.Command("psql", arguments...).CombinedOutput()
	if err != nil {
		b.err = fmt.Errorf("psql: %w\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// settle does the work that a load leaves to the first reader and to the disk.
func (b *postgresBench) settle() {
	b.execute("vacuum analyze", "checkpoint")
	if b.err == nil {
		b.err = exec.CommandContext(b.ctx, "sync", "--file-system", b.db.Data).Run()
	}
}

// serverTime returns the processor time of all processes that the server has had. It first waits for the end of the connections,
// because a process that ends during the count would be missed.
func (b *postgresBench) serverTime() seconds {
	b.execute(`do $$ begin
		while exists (select from pg_stat_activity where backend_type in ('client backend', 'walsender') and pid <> pg_backend_pid()) loop
			perform pg_sleep(0.01), pg_stat_clear_snapshot();
		end loop;
		perform pg_sleep(0.2);
	end $$`)
	pid := fmt.Sprint(b.db.PID())
	own, ended := processorTimes(pid)
	return own + ended + childrenTime(pid)
}

const createPlainSlot = "select from pg_create_logical_replication_slot('plain', 'pgoutput')"

// receive lets pg_recvlogical discard the changes since createPlainSlot.
func (b *postgresBench) receive() {
	end := b.execute("select pg_current_wal_flush_lsn()")
	b.measure("pg_recvlogical to /dev/null", func() (usage, error) {
		return finish(b.db.Command("pg_recvlogical", "--dbname", b.db.Name, "--slot", "plain", "--start", "--no-loop", "--endpos", end,
			"--file", os.DevNull, "--fsync-interval", "0", "--option", "proto_version=1", "--option", "publication_names=lake"))
	})
}

// ingest measures the import alone, with a store and a slot of its own.
func (b *postgresBench) ingest(table string, messages int) {
	b.runCompact(messages, "ingest", table, "--create", "--from", b.db.Address(), "--publication", "lake", "--table", table, "--slot", "alone")
	b.add("compact ingest", "", "")
}

// sync measures a whole cycle, and compares some tables with the database. It returns the ratio of its time against the first of the step.
func (b *postgresBench) sync(messages int, tables ...string) float64 {
	b.runSync(fmt.Sprintf("{from: '%s', publication: lake}", b.db.Address()), messages)
	if b.err == nil && len(tables) > 0 {
		b.err = b.check(tables)
	}
	return float64(ratio(b.last.wall, b.first.wall))
}

// attach returns the statement that gives DuckDB the database, as db.
func (b *postgresBench) attach() string {
	return fmt.Sprintf("attach '%s' as db (type postgres, read_only); ", b.db.Address())
}

// check compares the number of rows and a hash of all values between Delta tables and the database. The tables have the same columns.
func (b *postgresBench) check(tables []string) error {
	columns := b.execute(fmt.Sprintf("select string_agg(attname, ', ') from pg_attribute where attrelid = '%s'::regclass and attnum > 0", tables[0]))
	var ours, theirs []string
	for i, table := range tables {
		ours = append(ours, fmt.Sprintf("select %d as n, * from delta_scan('%s/sync/tables/public.%s')", i, b.dir, table))
		theirs = append(theirs, fmt.Sprintf("select %d as n, * from %s", i, table))
	}
	checksum := fmt.Sprintf("select count(*), sum(hash(concat_ws('|', n, %s))) from ", columns)
	_, got, gotErr := b.sql(checksum+"("+strings.Join(ours, " union all ")+")", "delta")
	_, want, wantErr := b.sql(b.attach()+checksum+"postgres_query('db', '"+strings.Join(theirs, " union all ")+"')", "postgres_scanner")
	if err := cmp.Or(b.err, gotErr, wantErr); err != nil || got == want {
		return err
	}
	return fmt.Errorf("%s: the tables have %s, and the database has %s", b.step, got, want)
}
