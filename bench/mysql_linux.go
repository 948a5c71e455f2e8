package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// This benchmark needs Linux, as peers.MySQL does.
func init() {
	benchmarks = append(benchmarks,
		benchmark{"mysql-sync", "a snapshot of N rows against mysqldump, N/5 changes against mysqlbinlog, and a comparison, in 256 MiB", 5_000_000, runMySQLSync, true},
	)
}

// mysqlBench has a server with the table shop.orders, whose rows are like those of the benchmarks of Postgres.
type mysqlBench struct {
	*stepBench
	server  *peers.MySQL
	session *peers.Session
}

const mysqlTables = `create database shop charset utf8mb4; use shop;
	create table digits (d int primary key); insert into digits values (0), (1), (2), (3), (4), (5), (6), (7), (8), (9);
	create table numbers (n int primary key) select a.d + 10 * b.d + 100 * c.d + 1000 * e.d + 10000 * f.d as n from digits a, digits b, digits c, digits e, digits f;
	create table orders (id bigint primary key, customer int, status varchar(20), amount decimal(12,2), weight double,
		is_paid boolean, updated_at timestamp(6) null, address varchar(200), trace char(36))`

// mysqlOrders returns SQL that inserts so many rows after an id, at most 100,000.
func mysqlOrders(after string, count int) string {
	return fmt.Sprintf(`insert into orders select i, crc32(i) %% 50000, elt(1 + crc32(i + 1) %% 4, 'new', 'paid', 'sent', 'delivered'),
		crc32(i + 2) %% 100000 / 100, crc32(i + 3) %% 9999 / 8, i %% 3 = 0, from_unixtime(1767225600 + i * 1.001),
		concat(crc32(i + 4) %% 200, ' Market Street, Town ', crc32(i + 5) %% 900), insert(insert(insert(insert(md5(i), 21, 0, '-'), 17, 0, '-'), 13, 0, '-'), 9, 0, '-')
		from (select %s + 1 + n as i from numbers where n < %d) ids`, after, count)
}

// runMySQLSync follows one table through its snapshot, its changes and a comparison. The ratio is that of the time of a first cycle
// against the time of mysqldump: the median of five pairs, each with an empty store.
func runMySQLSync(ctx context.Context, dir string, rows int) (_ report, err error) {
	b := new(mysqlBench)
	if b.stepBench, err = newStepBench(ctx, dir, 256<<20, b.serverTime); err != nil {
		return report{}, err
	}
	b.server, err = peers.LaunchMySQL(ctx, peers.MySQL8, dir,
		"--innodb-buffer-pool-size=2G", "--innodb-redo-log-capacity=4G", "--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0")
	if err != nil {
		return report{}, err
	}
	defer b.server.Kill()
	if b.session, err = b.server.Connect(""); err != nil {
		return report{}, err
	}
	b.execute(mysqlTables, "set sql_log_bin = 0")
	for after := 0; after < rows; after += 100_000 {
		b.execute(mysqlOrders(fmt.Sprint(after), min(rows-after, 100_000)))
	}
	b.execute("set sql_log_bin = 1", "analyze table orders")
	b.settle()

	var ratios []float64
	for pair := range 5 {
		b.err = cmp.Or(b.err, os.RemoveAll(filepath.Join(dir, "sync")))
		b.begin(fmt.Sprint("snapshot ", pair+1))
		b.client("mysqldump to /dev/null", "mysqldump", "--single-transaction", "--no-tablespaces", "--set-gtid-purged=OFF", "shop", "orders")
		ratios = append(ratios, b.sync(rows))
	}
	slices.Sort(ratios)
	b.report.ratio = ratios[len(ratios)/2]

	b.execute("flush binary logs")
	file := b.execute("show binary log status")["File"]
	transactions := max(rows/500, 1)
	for n := range transactions { // as changeOrders
		ids := func(from, to int) string {
			var list []string
			for i := from; i < to; i++ {
				list = append(list, fmt.Sprint(1+(80*n+i)*15485863%rows))
			}
			return strings.Join(list, ", ")
		}
		b.execute("begin; update orders set status = 'returned', amount = amount + 1, updated_at = updated_at + interval 1 day where id in (" + ids(0, 70) +
			"); delete from orders where id in (" + ids(70, 80) + "); " + mysqlOrders(fmt.Sprint(rows+20*n), 20) + "; commit")
	}
	b.settle()
	b.begin("changes")
	b.client("mysqlbinlog --verbose to /dev/null", "mysqlbinlog", "--verbose", "--read-from-remote-server", file)
	b.sync(100 * transactions)

	b.execute("alter table orders comment 'stale'")
	b.begin("a comparison")
	b.sync(0)
	return b.report, b.err
}

// execute runs statements, and returns the first row of the last one.
func (b *mysqlBench) execute(statements ...string) (row map[string]string) {
	for _, statement := range statements {
		if b.err = cmp.Or(b.err, b.ctx.Err()); b.err != nil {
			return nil
		}
		var rows []map[string]string
		if rows, b.err = b.session.Query(statement); len(rows) > 0 {
			row = rows[0]
		}
	}
	return row
}

// settle waits until the server has written its pages and purged its old rows, which would disturb a measurement.
func (b *mysqlBench) settle() {
	b.execute("set global innodb_io_capacity_max = 40000, global innodb_io_capacity = 20000, global innodb_max_dirty_pages_pct_lwm = 0, global innodb_max_dirty_pages_pct = 0")
	isQuiet := regexp.MustCompile(`(?s)History list length \d{1,3}\n.*Modified db pages +0\n`)
	for b.err == nil && !isQuiet.MatchString(b.execute("do sleep(0.5)", "show engine innodb status")["Status"]) {
	}
	if b.err == nil {
		b.err = exec.CommandContext(b.ctx, "sync", "--file-system", b.server.Data).Run()
	}
}

func (b *mysqlBench) serverTime() seconds {
	own, _ := processorTimes(fmt.Sprint(b.server.PID()))
	return own
}

// client measures a program of MySQL whose output is discarded.
func (b *mysqlBench) client(name, program string, arguments ...string) {
	b.measure(name, func() (usage, error) {
		login := []string{"--no-defaults", "--host=127.0.0.1", "--port=" + b.server.Port, "--user=lake", "--result-file=" + os.DevNull}
		cmd := exec.CommandContext(b.ctx, b.server.Program(program), append(login, arguments...)...)
		cmd.Env = []string{"MYSQL_PWD=dummy"}
		return finish(cmd)
	})
}

// sync measures a whole cycle, and compares sums of the table with those of the database. It returns the ratio of its time against the
// first of the step.
func (b *mysqlBench) sync(messages int) float64 {
	b.runSync(fmt.Sprintf("{from: '%s', table: orders}", b.server.Address("shop")), messages)
	const sums = "select concat_ws(' ', count(*), sum(id), sum(customer), sum(amount), sum(is_paid), sum(length(status)), sum(ascii(trace))) as sums from "
	want := b.execute(sums + "orders")["sums"]
	if b.err == nil {
		var got string
		_, got, b.err = b.sql(sums+"delta_scan('"+b.dir+"/sync/tables/shop.orders')", "delta")
		if b.err == nil && !strings.Contains(got, want) {
			b.err = fmt.Errorf("%s: the table has %s, and the database has %s", b.step, got, want)
		}
	}
	return float64(ratio(b.last.wall, b.first.wall))
}
