package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// orderRow is SQL for the order with the id i after a cycle. Ids follow dates, with 2,000 orders a day.
const orderRow = `i as id, %d as cycle, hash(i, 'tenant') %% 200 as tenant, date '2023-01-01' + (i // 2000)::int as day,
	hash(i, %[1]d) %% 100000 / 100 as amount, md5(i::text || %[1]d) as note`

// runQueries measures what updates do to the queries of an engine. The reference is one Parquet file of the same rows in order of id, which
// no table keeps without being rewritten. The ratio is that of the CPU times for the sum of all rows after the updates.
func runQueries(ctx context.Context, dir string, rows int) (report, error) {
	const cycles = 50
	r := report{columns: []string{"query", "CPU after the load", "CPU after the updates", "CPU of a sorted file", "against the file"}}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	fresh, updated := filepath.Join(dir, "fresh"), filepath.Join(dir, "updated")
	if err := b.loadOrders(fresh, rows, 0); err != nil {
		return r, err
	}
	if err := b.loadOrders(updated, rows, cycles); err != nil {
		return r, err
	}
	tables := []string{"delta_scan('" + fresh + "/tables/t')", "delta_scan('" + updated + "/tables/t')", "'" + dir + "/sorted.parquet'"}
	if _, _, err := b.sql("copy (from "+tables[1]+" order by id) to "+tables[2]+" (compression zstd)", "delta"); err != nil {
		return r, err
	}

	for _, q := range []struct{ name, where string }{
		{"all rows", "true"}, {"one old day", "day = '2023-01-03'"}, {"one of 200 tenants", "tenant = 7"}, {"one id", "id = 4711"},
	} {
		var cpu [3]seconds
		var answers [3]string
		for i, table := range tables {
			var used []usage
			for range rounds {
				u, answer, err := b.sql("select count(*), sum(amount::decimal(12, 2)) from "+table+" where "+q.where, "delta")
				if err != nil {
					return r, err
				}
				used, answers[i] = append(used, u), answer
			}
			cpu[i] = medianUsage(used).cpu
		}
		if answers[1] != answers[2] {
			return r, fmt.Errorf("for %s the table has %s, and its copy %s", q.name, answers[1], answers[2])
		}
		r.add(q.name, cpu[0], cpu[1], cpu[2], ratio(cpu[1], cpu[2]))
		r.ratio = cmp.Or(r.ratio, float64(ratio(cpu[1], cpu[2])))
	}
	return r, nil
}

// loadOrders loads orders in order of id. Each further cycle updates one row in a hundred, all over the table.
func (b *jobBench) loadOrders(store string, rows, cycles int) error {
	keeper := b.ledgerfold("Ledgerfold")
	for cycle := range cycles + 1 {
		ids := fmt.Sprintf("range(%d) as ids(i)", rows)
		if cycle > 0 {
			ids = fmt.Sprintf("(select distinct (hash(n, %d) %% %d)::bigint as i from range(%d) as changes(n))", cycle, rows, rows/100+1)
		}
		file := filepath.Join(b.dir, "orders.parquet")
		if _, _, err := b.sql(fmt.Sprintf("copy (select %s from %s) to '%s'", fmt.Sprintf(orderRow, cycle), ids, file)); err != nil {
			return err
		}
		_, err := keeper.apply(store, file, cycle == 0)
		if err := cmp.Or(err, os.Remove(file)); err != nil {
			return err
		}
	}
	return nil
}
