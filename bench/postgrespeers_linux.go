package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// postgresBench has a server with the publication lake, and the programs that read it. A benchmark is a series of steps, in each of which
// some programs read the same rows once, one after the other. After an error the methods do nothing, so only the end of a series checks err.
type postgresBench struct {
	*jobBench
	db     *peers.Database
	memory size // that compact may take

	report report
	err    error

	step        string
	first, last postgresCost // of the programs in the step
}

// postgresCost is what a program has used.
type postgresCost struct {
	usage
	server            seconds // processor time
	requests, commits int64   // of the topics of a cycle
}

// startPostgresBench starts the server, which the caller stops. Vacuums and checkpoints run only in settle, so that they disturb no measurement.
func startPostgresBench(ctx context.Context, dir string, memory size) (_ *postgresBench, err error) {
	b := &postgresBench{memory: memory}
	b.report.columns = []string{"step", "program", "time", "against the first", "processor", "of the server", "memory", "requests", "commits"}
	if b.jobBench, err = newJobBench(ctx, dir); err != nil {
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

// begin begins a step. Its first program is the one that the others are compared with.
func (b *postgresBench) begin(step string) {
	b.step = step
	b.first = postgresCost{}
}

// measure runs a program other than compact sync, and reports it.
func (b *postgresBench) measure(program string, run func() (usage, error)) {
	b.run(run)
	b.add(program, "", "")
}

func (b *postgresBench) run(run func() (usage, error)) {
	if b.err != nil {
		return
	}
	b.last = postgresCost{}
	before := b.serverTime()
	b.last.usage, b.err = run()
	b.last.server = b.serverTime() - before
	b.first = cmp.Or(b.first, b.last)
}

func (b *postgresBench) add(program string, requests, commits any) {
	c := b.last
	b.report.add(b.step, program, c.wall, ratio(c.wall, b.first.wall), c.cpu, c.server, c.peak, requests, commits)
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
	file := filepath.Join(b.dir, "sync.yaml")
	b.err = cmp.Or(b.err, os.WriteFile(file, fmt.Appendf(nil, "sources: [{from: '%s', publication: lake}]\n", b.db.Address()), 0o600))
	before := b.versions()
	b.runCompact(messages, "sync", file)
	b.last.commits = b.versions() - before
	b.add("compact sync", b.last.requests, b.last.commits)
	if b.err == nil && len(tables) > 0 {
		b.err = b.check(tables)
	}
	return float64(ratio(b.last.wall, b.first.wall))
}

// versions counts the versions of all topics in the store of sync.
func (b *postgresBench) versions() int64 {
	files, _ := filepath.Glob(filepath.Join(b.dir, "sync", "*", "m", "*")) // the pattern is valid
	return int64(len(files))
}

// runCompact runs a command that must add a number of messages. Its store is a folder with the name of the command.
func (b *postgresBench) runCompact(messages int, command string, arguments ...string) {
	arguments = append(arguments, "--store", filepath.Join(b.dir, command), "--max-memory", fmt.Sprint(int64(b.memory>>20), "MiB"), "--output", "json")
	if folder := os.Getenv("LEDGERFOLD_BENCH_PROFILES"); folder != "" {
		arguments = append(arguments, "--cpuprofile", filepath.Join(folder, command+"-"+strings.ReplaceAll(b.step, " ", "-")+".pprof"))
	}
	var out bytes.Buffer
	b.run(func() (usage, error) {
		cmd := exec.CommandContext(b.ctx, b.compact, append([]string{command}, arguments...)...)
		cmd.Stdout = &out
		return finish(cmd)
	})
	b.report.atMost(fmt.Sprintf("peak memory of %s (%s)", command, b.step), int64(b.last.peak), int64(b.memory))
	added := 0
	for answers := json.NewDecoder(&out); b.err == nil && answers.More(); {
		var answer struct {
			Messages int
			Actual   struct{ Gets, Puts int64 }
		}
		b.err = answers.Decode(&answer)
		added += answer.Messages
		b.last.requests += answer.Actual.Gets + answer.Actual.Puts
	}
	if b.err == nil && added != messages {
		b.err = fmt.Errorf("%s (%s) has added %d messages, want %d", command, b.step, added, messages)
	}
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
