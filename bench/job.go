package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sync/errgroup"
)

// jobRounds is how often the whole job is measured.
const jobRounds = 3

// changeShape is a kind of file with changes of orders. Its texts are SQL over i, the number of a change.
type changeShape struct {
	name   string
	format string // json when empty
	more   string // columns
	key    string // a number from 0 to 1; evenly spread when empty
	fewer  int    // it has so many times fewer rows, because they are large
}

// isPlain reports whether the shape has only the nine columns.
func (s changeShape) isPlain() bool { return s.more == "" && s.key == "" }

var changeShapes = []changeShape{
	{name: "JSON lines"},
	{name: "CSV", format: "csv"},
	{name: "Parquet", format: "parquet"},
	{name: "49 columns", fewer: 4, key: "hash(i) / 2 ** 62", more: numberColumns(40)},
	{name: "900 columns", format: "csv", fewer: 80, key: "hash(i) / 2 ** 62", more: numberColumns(891)},
	{name: "nested", fewer: 2, more: nestedColumns},
	{name: "nested Parquet", format: "parquet", fewer: 2, more: nestedColumns},
	{name: "escaped", fewer: 2, more: `, repeat('"Größe" ' || hash(i) % 999 || chr(10) || 'C:\写真' || chr(9), 4) as note`},
	{name: "sparse", fewer: 4, more: sparseColumns(40)},
	{name: "binary", format: "parquet", fewer: 4, more: `, unhex(sha256(i::text) || sha256('x' || i) || sha256('y' || i)) as signature`},
	{name: "values of 8 kB", fewer: 40, more: `, array_to_string(['word' || hash(i, n) % 5000 for n in range(900)], ' ') as body`},
	{name: "skewed keys", key: "(hash(i) / 2 ** 64) ** 12"},
}

const nestedColumns = `, {'city': 'Town ' || hash(i) % 900, 'at': {'x': i % 360 / 7, 'y': i % 90 / 3}} as place,
	[{'item': 'item-' || hash(i, n) % 9999, 'count': n} for n in range(1 + i % 4)] as items`

func numberColumns(n int) (text string) {
	for c := range n {
		text += fmt.Sprintf(", (hash(i, %d) %% 10000)::int as n%[1]d", c)
	}
	return text
}

// sparseColumns are null in nine of ten rows.
func sparseColumns(n int) (text string) {
	for c := range n {
		text += fmt.Sprintf(", if(hash(i::text || ' %d') %% 10 = 0, (hash(i, %[1]d) %% 10000)::int, null) as n%[1]d", c)
	}
	return text
}

// write makes a file with the changes from one number to another.
func (b *jobBench) write(s changeShape, from, to, keys int) (string, error) {
	file := filepath.Join(b.dir, fmt.Sprint(from, ".", cmp.Or(s.format, "json")))
	_, _, err := b.sql(fmt.Sprintf(`copy (select 'order-' || floor(%s * %d)::bigint as id, i as seq,
		'customer-' || hash(i, 'buyer') %% 50000 as customer, ['new', 'paid', 'sent', 'delivered'][1 + (hash(i, 'state') %% 4)::int] as status,
		hash(i, 'price') %% 100000 / 100 as amount, (hash(i, 'count') %% 10)::int as quantity, make_timestamp((1767225600 + i) * 1000000) as updated_at,
		hash(i, 'house') %% 200 || ' Market Street, Town ' || hash(i, 'town') %% 900 as address, lower(hex(hash(i, 'trace'))) as trace %s
		from range(%d, %d) as changes(i)) to '%s'`, cmp.Or(s.key, "hash(i) / 2 ** 64"), keys, s.more, from, to, file))
	return file, err
}

// jobCost is what a keeper has used for the first file, and for the mean of the others.
type jobCost struct {
	load, update  usage
	stored, added size
}

// once applies files to a new table, and returns a checksum of its rows.
func (b *jobBench) once(k keeper, files []string) (c jobCost, checksum string, err error) {
	folder := filepath.Join(b.dir, "table")
	defer os.RemoveAll(folder)
	if err := cmp.Or(os.Mkdir(folder, 0o755), warm(files[0])); err != nil {
		return c, "", err
	}
	if c.load, err = k.apply(folder, files[0], true); err != nil {
		return c, "", err
	}
	if c.stored, err = folderBytes(folder); err != nil {
		return c, "", err
	}
	for _, file := range files[1:] {
		u, err := k.apply(folder, file, false)
		if err != nil {
			return c, "", err
		}
		c.update = c.update.then(u)
	}
	if c.added, err = folderBytes(folder); err != nil {
		return c, "", err
	}
	n := max(1, len(files)-1)
	c.update.wall, c.added = c.update.wall/seconds(n), (c.added-c.stored)/size(n)
	_, checksum, err = b.sql(fmt.Sprintf(k.table, folder)+" select count(*), sum(hash(id, seq::bigint, address, amount::double))", k.extension...)
	return c, checksum, err
}

// inTurn returns the medians of each keeper. All tables must have the same rows.
func (b *jobBench) inTurn(files []string, keepers ...keeper) (medians []jobCost, err error) {
	all, want := make([][]jobCost, len(keepers)), ""
	for range jobRounds {
		for i, k := range keepers {
			c, got, err := b.once(k, files)
			if err != nil {
				return nil, err
			}
			if want = cmp.Or(want, got); got != want {
				return nil, fmt.Errorf("the table of %s has %s, and that of %s has %s", k.name, got, keepers[0].name, want)
			}
			all[i] = append(all[i], c)
		}
	}
	for _, costs := range all {
		var loads, updates []usage
		for _, c := range costs {
			loads, updates = append(loads, c.load), append(updates, c.update)
		}
		medians = append(medians, jobCost{medianUsage(loads), medianUsage(updates), costs[0].stored, costs[0].added})
	}
	return medians, nil
}

// runJob loads each shape, and real rows. The ratio is that of the times for the first, against DuckDB.
func runJob(ctx context.Context, dir string, rows int) (report, error) {
	r := report{columns: []string{
		"input", "rows", "wall", "against DuckDB", "against Polars", "against layout=rows", "CPU against DuckDB",
		"peak memory", "memory against DuckDB", "stored", "stored against DuckDB", "stored against layout=rows",
	}}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	load := func(name, file string, rows int, hasPolars bool) error {
		keepers := []keeper{b.duckDB(), b.ledgerfold(name), b.ledgerfold(name+" as rows", "layout=rows")}
		if hasPolars {
			keepers = append(keepers, b.polars())
		}
		costs, err := b.inTurn([]string{file}, keepers...)
		if err != nil {
			return err
		}
		duck, ours, asRows := costs[0], costs[1], costs[2]
		var polars any = ""
		if hasPolars {
			polars = ratio(ours.load.wall, costs[3].load.wall)
		}
		r.add(name, rows, ours.load.wall, ratio(ours.load.wall, duck.load.wall), polars, ratio(ours.load.wall, asRows.load.wall),
			ratio(ours.load.cpu, duck.load.cpu), ours.load.peak, ratio(ours.load.peak, duck.load.peak),
			ours.stored, ratio(ours.stored, duck.stored), ratio(ours.stored, asRows.stored))
		r.ratio = cmp.Or(r.ratio, float64(ratio(ours.load.wall, duck.load.wall)))
		return os.Remove(file)
	}
	for _, s := range changeShapes {
		n := rows / max(1, s.fewer)
		file, err := b.write(s, 0, n, n/4)
		if err == nil {
			err = load(s.name, file, n, s.isPlain())
		}
		if err != nil {
			return r, err
		}
	}
	for _, format := range []string{"csv", "parquet"} {
		file, n, err := b.writeFlights(format)
		if err == nil {
			err = load("flights."+format, file, n, true)
		}
		if err != nil {
			return r, err
		}
	}
	return r, nil
}

// runJobUpdates follows a load with files that each change one key in a hundred.
func runJobUpdates(ctx context.Context, dir string, rows int) (report, error) {
	const updates = 80 // so that old segments are written again, and new ones joined
	r := report{columns: []string{"program", "load", "stored", "mean update", "bytes added"}}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	var files []string
	for from, to, keys := 0, rows, rows/4; len(files) <= updates; from, to = to, to+max(1, keys/100) {
		file, err := b.write(changeShapes[0], from, to, keys)
		if err != nil {
			return r, err
		}
		files = append(files, file)
	}
	keepers := []keeper{b.ledgerfold("Ledgerfold"), b.duckLake()}
	costs, err := b.inTurn(files, keepers...)
	if err != nil {
		return r, err
	}
	for i, c := range costs {
		r.add(keepers[i].name, c.load.wall, c.stored, c.update.wall, c.added)
	}
	ours, peer := costs[0], costs[1]
	r.ratio = float64(ratio(ours.update.wall, peer.update.wall))
	r.add("ratio", ratio(ours.load.wall, peer.load.wall), ratio(ours.stored, peer.stored), factor(r.ratio), ratio(ours.added, peer.added))
	return r, nil
}

// runJobScale loads a file on one core and on two, and a tenth of its rows. The ratio is the gain of the second core.
// Two processes that share nothing show how much the machine lets one gain.
func runJobScale(ctx context.Context, dir string, rows int) (report, error) {
	r := report{columns: []string{"rows", "processes", "cores each", "wall", "CPU", "peak memory", "speed"}}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	large, largeErr := b.write(changeShapes[0], 0, rows, rows/4)
	small, smallErr := b.write(changeShapes[0], rows, rows+rows/10, rows/40)
	if err := cmp.Or(smallErr, largeErr); err != nil {
		return r, err
	}
	cases := []struct {
		file                   string
		rows, processes, cores int
	}{{large, rows, 1, 1}, {large, rows, 1, 2}, {large, rows, 2, 1}, {small, rows / 10, 1, 2}}
	used := make([][]usage, len(cases))
	for range rounds {
		for i, c := range cases {
			u, err := b.loadAtOnce(c.file, c.processes, c.cores)
			if err != nil {
				return r, err
			}
			used[i] = append(used[i], u...)
		}
	}
	alone := medianUsage(used[0]).wall
	for i, c := range cases {
		u := medianUsage(used[i])
		r.add(c.rows, c.processes, c.cores, u.wall, u.cpu, u.peak, ratio(alone*seconds(c.processes*c.rows)/seconds(rows), u.wall))
	}
	r.ratio = float64(ratio(alone, medianUsage(used[1]).wall))
	return r, nil
}

// loadAtOnce lets some processes each load a file into a store of its own.
func (b *jobBench) loadAtOnce(file string, processes, cores int) ([]usage, error) {
	stores := filepath.Join(b.dir, "stores")
	inbox, config := filepath.Join(stores, "inbox"), filepath.Join(stores, "sync.yaml")
	err := cmp.Or(
		os.RemoveAll(stores), os.MkdirAll(inbox, 0o755), os.Link(file, filepath.Join(inbox, filepath.Base(file))), warm(file),
		os.WriteFile(config, fmt.Appendf(nil, "sources: [{from: %q, topic: t, key: id}]", inbox), 0o644),
	)
	if err != nil {
		return nil, err
	}
	used := make([]usage, processes)
	var g errgroup.Group
	for i := range used {
		words := []string{b.compact, "sync", config, "--store", filepath.Join(stores, fmt.Sprint(i)), "--quiet"}
		// With GOMAXPROCS alone, system calls would still use other cores.
		if _, err := exec.LookPath("taskset"); err == nil {
			words = append([]string{"taskset", "--cpu-list", fmt.Sprintf("%d-%d", i*cores, (i+1)*cores-1)}, words...)
		}
		cmd := exec.CommandContext(b.ctx, words[0], words[1:]...)
		cmd.Env = append(os.Environ(), fmt.Sprint("GOMAXPROCS=", cores))
		g.Go(func() (err error) {
			used[i], err = finish(cmd)
			return err
		})
	}
	return used, g.Wait()
}
