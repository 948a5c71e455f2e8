package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/localstack/s3server"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/scan"
)

// scanBench sums one of nine fields with the program bench/sum, and with DuckDB on the Delta table of the same topic. Each runs in a
// new process, whose start does not count: DuckDB measures its query, and the time of a bench/sum that does nothing is subtracted.
type scanBench struct {
	*jobBench
	report
	program string
	server  *s3server.Server
}

// runScan has the ratio of the processor times for a typed integer column of a topic with one row to a key.
func runScan(ctx context.Context, dir string, rows int) (_ report, err error) {
	b := &scanBench{report: report{columns: []string{
		"topic", "field", "scan", "CPU", "process start", "CPU of DuckDB", "against DuckDB", "requests to S3", "read from S3", "share of the segments",
	}}}
	if b.jobBench, err = newJobBench(ctx, dir); err != nil {
		return b.report, err
	}
	if b.program, err = build(ctx, dir, "bench/sum"); err != nil {
		return b.report, err
	}
	if b.server, err = s3server.Start(ctx, s3server.Options{}); err != nil {
		return b.report, err
	}
	defer func() { err = errors.Join(err, b.server.Stop()) }()
	err = b.measure("unique-keys", changeShape{key: "i"}, rows, 1)
	if err == nil {
		err = b.measure("a-quarter-live", changeShape{}, rows, rows/4)
	}
	if err == nil {
		err = b.measure("four-rows-a-key", changeShape{}, 4*rows, rows)
	}
	return b.report, err
}

func (b *scanBench) measure(name string, shape changeShape, rows, keys int) error {
	file, err := b.write(shape, 0, rows, keys)
	if err != nil {
		return err
	}
	folder, bucket := filepath.Join(b.dir, name), b.server.PrefixURL(name)
	for _, store := range []string{folder, bucket} {
		if _, err := b.commands(store, b.server.Env(), ingestOf(file), []string{"run", "t"}, []string{"publish", "t"}); err != nil {
			return err
		}
	}
	if err := b.measureField(name, folder, bucket, "seq", scan.Long); err != nil {
		return err
	}
	return b.measureField(name, folder, bucket, "amount", scan.Double)
}

func (b *scanBench) measureField(name, folder, bucket, field string, t scan.Type) error {
	used, stored, err := b.countReads(bucket, scan.Column(field, t))
	if err != nil {
		return err
	}
	b.atMost("bytes read of "+field+" in "+name, used.BytesRead, stored/4)
	fromS3 := []any{used.Requests(), size(used.BytesRead), ratio(used.BytesRead, stored)}
	for _, way := range []string{"typed", "inferred", "structs"} {
		cpu, err := b.race(folder, field, way)
		if err != nil {
			return err
		}
		b.add(append([]any{name, field, way, cpu.scan, cpu.start, cpu.duck, ratio(cpu.scan, cpu.duck)}, fromS3...)...)
		b.ratio = cmp.Or(b.ratio, float64(ratio(cpu.scan, cpu.duck)))
		fromS3 = []any{"", "", ""}
	}
	return nil
}

// scanCPU has the processor times of a scan, of the start of its process, and of DuckDB's query.
type scanCPU struct{ scan, start, duck seconds }

// race returns the medians of both programs, whose sums must agree.
func (b *scanBench) race(folder, field, way string) (scanCPU, error) {
	var starts, scans, queries []usage
	for range 3 * rounds { // short runs vary more
		started, startErr := finish(exec.CommandContext(b.ctx, b.program))
		var out strings.Builder
		cmd := exec.CommandContext(b.ctx, b.program, folder, field, way)
		cmd.Stdout = &out
		scanned, scanErr := finish(cmd)
		queried, rows, queryErr := b.sql(fmt.Sprintf("select sum(%s) from delta_scan('%s/tables/t')", field, folder), "delta")
		got, gotErr := strconv.ParseFloat(strings.TrimSpace(out.String()), 64)
		want, wantErr := strconv.ParseFloat(strings.Trim(rows, "[(,)]"), 64)
		if err := cmp.Or(startErr, scanErr, queryErr, gotErr, wantErr); err != nil {
			return scanCPU{}, err
		}
		if math.Abs(got-want) > want*1e-11 { // they add in different orders
			return scanCPU{}, fmt.Errorf("the sum is %f, and that of DuckDB %f", got, want)
		}
		starts = append(starts, started)
		scans = append(scans, scanned)
		queries = append(queries, queried)
	}
	start := medianUsage(starts).cpu
	return scanCPU{medianUsage(scans).cpu - start, start, medianUsage(queries).cpu}, nil
}

// countReads returns all requests of a typed scan, and the bytes of the compacted segments.
func (b *scanBench) countReads(url string, column scan.Option) (used count.Snapshot, stored int64, _ error) {
	bucket, err := open.Open(b.ctx, url, b.server.Getenv)
	if err != nil {
		return used, 0, err
	}
	counted := count.New(bucket)
	topic, err := manifest.Open(b.ctx, counted, "t", manifest.Env{})
	if err != nil {
		return used, 0, err
	}
	s, err := scan.Of(topic).Scan(b.ctx, column)
	if err != nil {
		return used, 0, err
	}
	for _, err := range s.Batches(b.ctx) {
		if err != nil {
			return used, 0, err
		}
	}
	used = counted.Snapshot()
	m, err := topic.Latest(b.ctx)
	if err != nil {
		return used, 0, err
	}
	return used, m.CompactedTotals().Bytes, nil
}
