package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// These benchmarks need Linux, as peers.Database does.
func init() {
	benchmarks = append(benchmarks,
		benchmark{"postgres-sync", "a snapshot of N rows against DuckDB, N/5 changes against pg_recvlogical, and two repairs, in 256 MiB", 5_000_000, runPostgresSync, true},
		benchmark{"postgres-transaction", "one transaction of N rows against pg_recvlogical, in 512 MiB", 10_000_000, runPostgresTransaction, true},
		benchmark{"postgres-tables", "cycles of a publication of 500 tables with N rows in all, in 512 MiB", 1_000_000, runPostgresTables, true},
	)
}

const orderColumns = `(id bigint primary key, customer integer, status text, amount numeric(12,2), weight double precision,
	is_paid boolean, updated_at timestamptz, address text, trace uuid)`

// orderValues is SQL for the row with the id i.
const orderValues = `i, abs(hashint8(i) % 50000), (array['new', 'paid', 'sent', 'delivered'])[1 + abs(hashint8(i + 1) % 4)],
	abs(hashint8(i + 2) % 100000) / 100.0, abs(hashint8(i + 3) % 9999) / 8.0, i % 3 = 0, to_timestamp(1767225600 + i * 1.001),
	abs(hashint8(i + 4) % 200) || ' Market Street, Town ' || abs(hashint8(i + 5) % 900), md5(i::text)::uuid`

func insertOrders(table string, rows int) string {
	return fmt.Sprintf("insert into %s select %s from generate_series(1, %d) i", table, orderValues, rows)
}

// changeOrders returns SQL for transactions of 100 changes each: 70 updates and 10 deletes all over a table of some rows, and 20 inserts.
// Steps of a prime number reach no row twice.
func changeOrders(table string, rows, transactions int) string {
	return fmt.Sprintf(`do $$ begin for n in 0..%[3]d - 1 loop
		update %[1]s set status = 'returned', amount = amount + 1, updated_at = updated_at + '1 day'
			where id = any(array(select 1 + (80::bigint * n + i) * 15485863 %% %[2]d from generate_series(0, 69) i));
		delete from %[1]s where id = any(array(select 1 + (80::bigint * n + i) * 15485863 %% %[2]d from generate_series(70, 79) i));
		insert into %[1]s select %[4]s from generate_series(%[2]d + 20 * n + 1, %[2]d + 20 * n + 20) i;
		commit;
	end loop; end $$`, table, rows, transactions, orderValues)
}

// runPostgresSync follows one table through its snapshot, its changes and two repairs. The ratio is that of the time of the first cycle
// against the time of DuckDB.
func runPostgresSync(ctx context.Context, dir string, rows int) (report, error) {
	b, err := startPostgresBench(ctx, dir, 256<<20)
	if err != nil {
		return report{}, err
	}
	defer b.db.Stop()
	const table = "orders"
	b.execute("create table "+table+orderColumns, insertOrders(table, rows), "create publication lake for all tables")
	b.settle()

	b.begin("snapshot")
	b.measure("DuckDB to Parquet", func() (usage, error) {
		file := filepath.Join(dir, "orders.parquet")
		defer os.Remove(file)
		used, _, err := b.sql(b.attach()+"copy db."+table+" to '"+file+"' (compression zstd)", "postgres_scanner")
		return used, err
	})
	b.measure("psql, COPY to /dev/null", func() (usage, error) {
		return finish(b.db.Command("psql", "-X", "-o", os.DevNull, "-c", "copy "+table+" to stdout"))
	})
	b.ingest(table, rows)
	b.report.ratio = b.sync(rows, table)

	transactions := max(rows/500, 1)
	b.execute(createPlainSlot, changeOrders(table, rows, transactions))
	b.settle()
	b.begin("changes")
	b.receive()
	b.ingest(table, 100*transactions)
	b.sync(100*transactions, table)

	b.execute("alter table " + table + " add column region text default 'north'")
	b.begin("repair after ADD COLUMN")
	b.sync(rows+10*transactions, table)

	b.execute("vacuum full " + table)
	b.settle()
	b.begin("repair after VACUUM FULL")
	b.sync(0, table)
	return b.report, b.err
}

// runPostgresTransaction inserts all rows in one transaction. The ratio is that of the time of the cycle against the time of pg_recvlogical.
func runPostgresTransaction(ctx context.Context, dir string, rows int) (report, error) {
	b, err := startPostgresBench(ctx, dir, 512<<20)
	if err != nil {
		return report{}, err
	}
	defer b.db.Stop()
	const table = "orders"
	b.execute("create table "+table+orderColumns, insertOrders(table, 1), "create publication lake for all tables")
	b.begin("snapshot of one row")
	b.sync(1, table)

	b.execute(createPlainSlot, "delete from "+table+"; "+insertOrders(table, rows))
	b.settle()
	b.begin("one transaction")
	b.receive()
	b.report.ratio = b.sync(1+rows, table)
	return b.report, b.err
}

// runPostgresTables measures cycles of many small tables. The ratio is that of the time of the idle cycle against the time of the first.
func runPostgresTables(ctx context.Context, dir string, rows int) (report, error) {
	const count, few = 500, 5
	b, err := startPostgresBench(ctx, dir, 512<<20)
	if err != nil {
		return report{}, err
	}
	defer b.db.Stop()
	each := max(rows/count, 100)
	var tables []string
	for i := range count {
		table := fmt.Sprint("orders", i)
		tables = append(tables, table)
		b.execute("create table "+table+orderColumns, insertOrders(table, each))
	}
	b.execute("create publication lake for all tables")
	b.settle()
	b.begin("snapshot")
	b.sync(count*each, tables...)
	first := b.last

	for _, table := range tables {
		b.execute(changeOrders(table, each, 1))
	}
	b.begin("100 changes in each table")
	b.sync(100*count, tables...)

	for _, table := range tables[:few] {
		b.execute(fmt.Sprintf("update %s set status = 'lost' where id in (select id from %[1]s limit 100)", table))
	}
	b.begin(fmt.Sprintf("100 changes in %d tables", few))
	b.sync(100*few, tables[:few]...)

	b.begin("idle")
	b.sync(0)
	b.report.atMost("commits of an idle cycle", b.last.commits, 0)
	b.report.atMost("requests of an idle cycle", b.last.requests, 5*count)
	b.report.ratio = float64(ratio(b.last.wall, first.wall))
	return b.report, b.err
}
