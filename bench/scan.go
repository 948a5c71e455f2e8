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
// new process. The time of the scan includes the start of its process; that of DuckDB is only the query's.
type scanBench struct {
	*jobBench
	report
	program string
	server  *s3server.Server
}

// runScan has the ratio of the processor times for a typed column of a topic with one row to a key.
func runScan(ctx context.Context, dir string, rows int) (_ report, err error) {
	b := &scanBench{report: report{columns: []string{
		"topic", "scan", "CPU", "CPU of DuckDB", "against DuckDB", "requests to S3", "read from S3", "share of the segments",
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
	used, stored, err := b.countReads(bucket)
	if err != nil {
		return err
	}
	b.atMost("bytes read of "+name, used.BytesRead, stored/4)
	fromS3 := []any{used.Requests(), size(used.BytesRead), ratio(used.BytesRead, stored)}
	for _, way := range []string{"typed", "inferred", "structs"} {
		ours, duck, err := b.race(folder, way)
		if err != nil {
			return err
		}
		b.add(append([]any{name, way, ours.cpu, duck.cpu, ratio(ours.cpu, duck.cpu)}, fromS3...)...)
		b.ratio = cmp.Or(b.ratio, float64(ratio(ours.cpu, duck.cpu)))
		fromS3 = []any{"", "", ""}
	}
	return nil
}

// race returns the medians of both programs, whose sums must agree.
func (b *scanBench) race(folder, way string) (ours, duck usage, _ error) {
	var scans, queries []usage
	for range rounds {
		var out strings.Builder
		cmd := exec.CommandContext(b.ctx, b.program, folder, way)
		cmd.Stdout = &out
		scanned, scanErr := finish(cmd)
		queried, rows, queryErr := b.sql(fmt.Sprintf("select sum(amount) from delta_scan('%s/tables/t')", folder), "delta")
		got, gotErr := strconv.ParseFloat(strings.TrimSpace(out.String()), 64)
		want, wantErr := strconv.ParseFloat(strings.Trim(rows, "[(,)]"), 64)
		if err := cmp.Or(scanErr, queryErr, gotErr, wantErr); err != nil {
			return ours, duck, err
		}
		if math.Abs(got-want) > want*1e-11 { // they add in different orders
			return ours, duck, fmt.Errorf("the sum is %f, and that of DuckDB %f", got, want)
		}
		scans, queries = append(scans, scanned), append(queries, queried)
	}
	return medianUsage(scans), medianUsage(queries), nil
}

// countReads returns all requests of a typed scan, and the bytes of the compacted segments.
func (b *scanBench) countReads(url string) (used count.Snapshot, stored int64, _ error) {
	bucket, err := open.Open(b.ctx, url, b.server.Getenv)
	if err != nil {
		return used, 0, err
	}
	counted := count.New(bucket)
	topic, err := manifest.Open(b.ctx, counted, "t", manifest.Env{})
	if err != nil {
		return used, 0, err
	}
	s, err := scan.Of(topic).Scan(b.ctx, scan.Column("amount", scan.Double))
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
