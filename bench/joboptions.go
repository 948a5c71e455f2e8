package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// optionJob is a load with one or more of the options that real jobs have, and the SQL with which DuckDB keeps the same log and table.
type optionJob struct {
	name    string
	files   []string // the last one is measured
	options string   // of the source, as members of a YAML map
	log     string   // of DuckDB; %[1]s is the file, and %[2]s the table before it
	table   string   // %s is the log; empty for a later export, which is the table
}

const (
	lastOfID    = "from %s qualify row_number() over (partition by id order by seq desc) = 1"
	wholeFile   = "from %[1]s"
	isDelivered = "status = 'delivered'"
)

var optionJobs = []optionJob{
	{"plain", []string{"changes.csv"}, "key: id", wholeFile, lastOfID},
	{"gzip", []string{"changes.csv.gz"}, "key: id", wholeFile, lastOfID},
	{"deletes", []string{"changes.csv"}, "key: id, delete-when: status=delivered", wholeFile, "from (" + lastOfID + ") where not " + isDelivered},
	{"drop", []string{"changes.csv"}, "key: id, drop: address", "select * exclude (address) from %[1]s", lastOfID},
	{"two key columns", []string{"changes.csv"}, "key: [id, status]", wholeFile, strings.Replace(lastOfID, "by id", "by id, status", 1)},
	{"event-time order", []string{"changes.csv"}, "key: id, event-time: updated_at, set: {order: event_time}", wholeFile, strings.Replace(lastOfID, "by seq", "by updated_at", 1)},
	{
		"these four together", []string{"changes.csv"}, "key: [id, quantity], delete-when: status=delivered, drop: address, event-time: updated_at, set: {order: event_time}",
		"select * exclude (address) from %[1]s", "from (from %s qualify row_number() over (partition by id, quantity order by updated_at desc) = 1) where not " + isDelivered,
	},
	{
		"Debezium", []string{"events.json"}, "format: debezium",
		"select key.id, after.* exclude (id, seq), source.lsn - 1 as seq, op from (select key, unnest(value) from %[1]s)", "from (" + lastOfID + ") where op != 'd'",
	},
	{"first export", []string{"monday.csv"}, "key: id, snapshot: true", wholeFile, "from %s"},
	{
		"next export", []string{"monday.csv", "tuesday.csv"}, "key: id, snapshot: true",
		"(from export except from %[2]s) union all by name (select id from %[2]s anti join export using (id))", "",
	},
	{"with a history", []string{"changes.csv"}, "key: id, history: true", wholeFile, lastOfID},
	{"fold: partial", []string{"changes.json"}, "key: id, set: {fold: partial}", wholeFile, mergedOfID},
	{"the same with sparse updates", []string{"updates.json"}, "key: id, set: {fold: partial}", wholeFile, mergedOfID},
}

const mergedOfID = "select id, max(seq) as seq, arg_max(columns(* exclude (id, seq)), seq) from %s group by id"

// optionInputs make the files of the jobs. %[1]s is a file of changes, and %[2]s the folder.
const optionInputs = `copy (from '%[1]s') to '%[2]s/changes.csv'; copy (from '%[1]s') to '%[2]s/changes.csv.gz'; copy (from '%[1]s') to '%[2]s/changes.json';
	create view export as select * replace ('order-' || seq as id) from '%[1]s';
	copy export to '%[2]s/monday.csv';
	copy (select * replace (quantity + (hash(id) %% 100 = 0)::int as quantity) from export where hash(id, 1) %% 1000 > 0) to '%[2]s/tuesday.csv';
	copy (select json_merge_patch('{}', to_json({id: id, seq: seq, customer: if(seq %% 3 = 0, customer, null), status: status, amount: if(seq %% 5 < 2, amount, null),
		quantity: quantity, address: if(seq %% 7 < 2, address, null), trace: if(seq %% 4 = 0, trace, null)})) from '%[1]s')
		to '%[2]s/updates.json' (format csv, header false, quote '', escape '');
	copy (select {id: id} as key, {before: null, after: if(status = 'delivered', null, c),
		source: {version: '3.5.0.Final', connector: 'postgresql', name: 'shop', ts_ms: epoch_ms(updated_at), snapshot: 'false', db: 'shop', schema: 'public',
			"table": 'orders', txId: seq // 10, lsn: seq + 1}, op: if(status = 'delivered', 'd', 'u'), ts_ms: epoch_ms(updated_at) + 5} as value
		from '%[1]s' c) to '%[2]s/events.json'`

// runJobOptions measures each of the optionJobs against DuckDB. The ratio is the highest of their times.
func runJobOptions(ctx context.Context, dir string, rows int) (report, error) {
	r := report{columns: []string{"job", "wall", "against DuckDB", "CPU against DuckDB", "peak memory", "memory against DuckDB", "stored", "stored against DuckDB"}}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	changes, err := b.write(changeShape{format: "parquet"}, 0, rows, rows/4)
	if err == nil {
		_, _, err = b.sql(fmt.Sprintf(optionInputs, changes, dir))
	}
	if err != nil {
		return r, err
	}
	for _, job := range optionJobs {
		var ours, theirs []usage
		var stored [2]size
		for range jobRounds {
			used, sizes, err := b.optionRound(job)
			if err != nil {
				return r, fmt.Errorf("%s: %w", job.name, err)
			}
			ours, theirs, stored = append(ours, used[0]), append(theirs, used[1]), sizes
		}
		u, duck := medianUsage(ours), medianUsage(theirs)
		r.add(job.name, u.wall, ratio(u.wall, duck.wall), ratio(u.cpu, duck.cpu), u.peak, ratio(u.peak, duck.peak), stored[0], ratio(stored[0], stored[1]))
		r.ratio = max(r.ratio, float64(ratio(u.wall, duck.wall)))
	}
	return r, nil
}

// optionRound runs a job once in Ledgerfold and once in DuckDB, and compares their tables.
func (b *jobBench) optionRound(job optionJob) (used [2]usage, stored [2]size, err error) {
	work := filepath.Join(b.dir, "round")
	defer os.RemoveAll(work)
	ours, theirs, config := filepath.Join(work, "ours"), filepath.Join(work, "theirs"), filepath.Join(work, "sync.yaml")
	table := "'" + theirs + "/table.parquet'"
	for i, name := range job.files {
		_, extension, _ := strings.Cut(name, ".")
		file, input := filepath.Join(b.dir, name), filepath.Join(work, "input."+extension)
		_ = os.Remove(input) // if there is an earlier export
		err := cmp.Or(os.MkdirAll(theirs, 0o755), os.Link(file, input), warm(file), os.WriteFile(config, fmt.Appendf(nil, "sources: [{from: %q, topic: t, %s}]", input, job.options), 0o644))
		if err == nil {
			used[0], err = b.commands(ours, nil, []string{"sync", config})
		}
		if err != nil {
			return used, stored, err
		}

		log := fmt.Sprintf("'%s/log%d.parquet'", theirs, i)
		script := fmt.Sprintf("copy (%s) to %s (compression zstd); ", strings.NewReplacer("%[1]s", "'"+file+"'", "%[2]s", table).Replace(job.log), log)
		rows := fmt.Sprintf(job.table, log)
		switch {
		case job.table == "" && i == 0:
			script, rows = "", "from '"+file+"'"
		case job.table == "":
			script, rows = "create table export as from '"+file+"'; "+script, "from export"
		}
		if used[1], _, err = b.sql(script + "copy (" + rows + ") to " + table + " (compression zstd)"); err != nil {
			return used, stored, err
		}
	}

	const sums = " select count(*), sum(hash(id, seq::bigint, status, quantity::int, customer))"
	_, got, gotErr := b.sql("from delta_scan('"+ours+"/tables/t')"+sums, "delta")
	_, want, wantErr := b.sql("from " + table + sums)
	if err := cmp.Or(gotErr, wantErr); err != nil || got != want {
		return used, stored, cmp.Or(err, fmt.Errorf("the table has %s, and that of DuckDB has %s", got, want))
	}
	if stored[0], err = folderBytes(ours); err == nil {
		stored[1], err = folderBytes(theirs)
	}
	return used, stored, err
}
