// Command bench measures Ledgerfold. Each benchmark prints a table and, as its last line,
// one JSON object with its name, its ratio and the rows of the table.
//
//	go run ./bench list
//	go run ./bench NAME [--rows N] [--cpuprofile FILE]
//
// Times on a shared machine mean little, so programs are compared in one run, in turn, and
// requests and bytes are counted where that is possible. A count above its bound is an error.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/pprof"

	"github.com/jedib0t/go-pretty/v6/table"
)

// benchmark is one thing to measure.
type benchmark struct {
	name  string
	about string
	rows  int // unless --rows is set

	// run measures with a number of rows. It can write below dir, which is deleted
	// afterwards.
	run func(ctx context.Context, dir string, rows int) (report, error)

	slow bool // it starts other programs, so tests leave it out
}

var benchmarks = []benchmark{
	{"job", "from a file to a table against DuckDB and Polars, for each format and shape and for real rows; four rows to a key", 4_000_000, runJob, true},
	{"job-options", "the load with deletes, drop, two key columns, event times, Debezium, exports, a history and fold=partial, against DuckDB", 1_500_000, runJobOptions, true},
	{"job-updates", "80 updates of one key in a hundred against DuckLake", 4_000_000, runJobUpdates, true},
	{"queries", "CPU time of DuckDB's queries after 50 updates of one row in a hundred, against a sorted file", 2_000_000, runQueries, true},
	{"job-scale", "a load on one core and on two, and of a tenth of the rows", 4_000_000, runJobScale, true},
	{"incremental", "a run over new rows for one key in a hundred against the first run", 200_000, runIncremental, false},
	{"publish", "update a table after a run over new rows for one key in a hundred", 1_000_000, runPublish, false},
	{"memory", "peak memory of compact run --max-memory 256MiB for N/100, N/10 and N keys, 16-byte values", 1_000_000, runMemory, true},
	{"first", "CPU time of a first compaction of N/10 and N keys in 64 MiB, and of one in eight tasks against one", 10_000_000, runFirst, true},
	{"backfill", "CPU time of a backfill of eight files in 16 tasks against one sync; four rows to a key", 16_000_000, runBackfill, true},
	{"backfill-bucket", "N rows from Parquet files in a bucket to a table, by 16 tasks in 512 MiB; DuckDB compares the table with the files", 100_000_000, runBucketBackfill, true},
	{"backfill-requests", "requests of backfills of N/10 and N keys in 128 MiB as a bucket sees them, and the estimates of their plans", 20_000_000, runBackfillRequests, true},
	{"steady", "CPU time of cycle N against cycle 20, at one a minute; 1,000 changes to a million keys", 2000, runSteady, true},
	{"steady-tidy", "the same if each file is removed after its cycle, so that the source does not grow", 2000, runSteadyTidy, true},
	{"changes", "bytes that a cycle reads for 1,000 changes to N/10 and N keys", 10_000_000, runChanges, false},
	{"sync", "requests and peak memory of compact sync from Kafka: 12 and 200 partitions, 200 topics", 2_000_000, runSync, true},
	{"sync-days", "objects and bytes with retention=7d and a sync of 240 changes an hour, for N simulated days", 60, runSyncDays, true},
	{"snapshot", "peak memory and time of compact ingest --snapshot --max-memory 256MiB for N keys", 1_000_000, runSnapshot, true},
	{"originals", "requests and peak memory of a run over N/100, N/10 and N originals of three rows", 10_000, runOriginals, true},
	{"news", "a run over 1, 10, 100 and more new messages for some of N live keys", 1_000_000, runNews, false},
	{"growth", "requests, bytes and memory of each command on a topic with 100 segments, producers and sources, and with N", 1_000_000, runGrowth, false},
	{"append", "messages a second of 1, 64 and 1,000 goroutines that each append N, one by one; a request takes 30 ms", 30, runAppend, false},
	{"year", "an ingest a minute, a run an hour, and a trim and a gc a day, for N simulated days", 2, runYear, false},
	{"requests", "requests of a first compaction and their price; ten rows to a key", 300_000, runRequests, false},
	{"small-job", "requests and time to compact 64 segments of 1 MB in a folder", 128_000, runSmallJob, false},
	{"read-ratio", "read the compacted view as Arrow batches, against arrow-go on the same segments", 400_000, runReadRatio, false},
	{"scan", "sum one field of N keys with package scan, against DuckDB on the table; the bytes that it reads from an S3 server", 1_000_000, runScan, true},
	{"get", "look up random keys in the compacted view; 100-byte values", 300_000, runGet, false},
	{"dispatch", "messages a second through 8 workers, and memory when one is stuck; 100-byte values", 5_000_000, runDispatch, false},
	{"scale", "a plan shared by 1 to 8 machines, in simulated time", 10_000_000, runScale, true},
	{"kafka-sync", "compact sync from a real Kafka to a table on an S3 server, against a consumer that only reads", 2_000_000, runStream, true},
	{"pulsar-sync", "compact sync --max-memory 256MiB from a real Pulsar to a table on an S3 server, against a Java reader that only reads", 2_000_000, runPulsarSync, true},
}

// report is what a benchmark has measured.
type report struct {
	ratio   float64 // the result: measured against a target, or against another program
	columns []string
	rows    [][]any
	passed  error // the bounds that counts have passed
}

func (r *report) add(values ...any) { r.rows = append(r.rows, values) }

// atMost makes the benchmark fail, after its report, if a count is above its bound. Times have no bounds.
func (r *report) atMost(what string, count, bound int64) {
	if count > bound {
		r.passed = errors.Join(r.passed, fmt.Errorf("%s: %d, want at most %d", what, count, bound))
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, args []string) error {
	if len(args) == 0 || args[0] == "list" {
		for _, b := range benchmarks {
			fmt.Fprintf(out, "%-20s %s (%d rows)\n", b.name, b.about, b.rows)
		}
		return nil
	}
	for _, b := range benchmarks {
		if b.name == args[0] {
			return b.print(ctx, out, args[1:])
		}
	}
	return fmt.Errorf("no benchmark %q; go run ./bench list", args[0])
}

// print runs the benchmark and prints its report.
func (b benchmark) print(ctx context.Context, out io.Writer, args []string) error {
	flags := flag.NewFlagSet(b.name, flag.ContinueOnError)
	rows := flags.Int("rows", b.rows, "`number` of rows to measure with")
	profile := flags.String("cpuprofile", "", "write a processor profile of this process to `FILE`")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *profile != "" {
		f, err := os.Create(*profile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	dir, err := os.MkdirTemp("", "ledgerfold-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r, err := b.run(ctx, dir, *rows)
	if err != nil {
		return fmt.Errorf("%s: %w", b.name, err)
	}

	t := table.NewWriter()
	t.SetOutputMirror(out)
	header := make(table.Row, len(r.columns))
	results := make([]map[string]any, len(r.rows))
	for i, column := range r.columns {
		header[i] = column
	}
	t.AppendHeader(header)
	for i, row := range r.rows {
		t.AppendRow(row)
		results[i] = make(map[string]any)
		for n, value := range row {
			results[i][r.columns[n]] = value
		}
	}
	t.Render()
	return errors.Join(r.passed, json.NewEncoder(out).Encode(map[string]any{
		"name": b.name, "ratio": r.ratio, "detail": map[string]any{"rows": *rows, "results": results},
	}))
}
