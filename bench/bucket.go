package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ledgerfold/ledgerfold/localstack/s3server"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// runBucketBackfill loads Parquet files of a bucket into a table in that bucket, by 16 tasks in 512 MiB. DuckDB compares the table with the
// files. The ratio is the CPU time against that of one sync.
func runBucketBackfill(ctx context.Context, dir string, rows int) (r report, err error) {
	const files, tasks = 50, 16
	r.columns = []string{"step", "processor", "wall", "peak memory", "GET and LIST", "PUT", "read", "written"}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	server, err := s3server.Start(ctx, s3server.Options{})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	bucket, err := open.Open(ctx, server.URL(), server.Getenv)
	if err != nil {
		return r, err
	}
	var input size
	for i := range files {
		file, err := b.write(changeShapes[2], i*rows/files, (i+1)*rows/files, rows/4)
		if err != nil {
			return r, err
		}
		body, err := os.ReadFile(file)
		if err := cmp.Or(err, bucket.Put(ctx, fmt.Sprintf("in/%02d.parquet", i), bytes.NewReader(body))); err != nil {
			return r, err
		}
		input += size(len(body))
	}
	const checksum = "select count(*), sum(hash(id, seq::bigint, customer, status, amount::double, quantity::bigint, updated_at::timestamp, address, trace))"
	_, want, err := b.sql(fmt.Sprintf("from '%s/*.parquet' %s where seq in (select max(seq) from '%[1]s/*.parquet' group by id)", dir, checksum))
	if err != nil {
		return r, err
	}
	config := filepath.Join(dir, "sync.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, "sources: [{from: %q, topic: t, key: id}]", server.PrefixURL("in/")), 0o644); err != nil {
		return r, err
	}
	env := append(server.Env(), "AWS_ENDPOINT_URL="+server.Endpoint())
	steps, err := b.backfillInTurnWithSync(server.PrefixURL("store"), server.PrefixURL("synced"), config, tasks, env...)
	if err != nil {
		return r, err
	}
	for _, name := range backfillSteps {
		s := steps[name]
		r.add(name, s.cpu, s.wall, s.peak, s.Gets, s.Puts, size(s.ReadBytes), size(s.WriteBytes))
	}
	sync := steps["sync"]
	r.add("sync", sync.cpu, "", sync.peak, "", "", "", "")
	tableFiles, tableBytes, err := download(ctx, bucket, "store/tables/t/", dir)
	if err != nil {
		return r, err
	}
	_, got, err := b.sql(fmt.Sprintf("from delta_scan('%s/store/tables/t') %s", dir, checksum), "delta")
	if err == nil && got != want {
		err = fmt.Errorf("the table has %s, and the files have %s", got, want)
	}
	r.add(fmt.Sprintf("%s of files; the table has %d objects of %s, and equals them: %s", input, tableFiles, tableBytes, got), "", "", "", "", "", "", "")
	r.atMost("peak memory", int64(steps["backfill"].peak), 512<<20)
	r.ratio = float64(ratio(steps["backfill"].cpu, sync.cpu))
	return r, err
}

// download copies the objects with a prefix into a folder.
func download(ctx context.Context, from objstore.Store, prefix, dir string) (objects int, all size, _ error) {
	for e, err := range from.List(ctx, prefix, "") {
		if err != nil {
			return 0, 0, err
		}
		body, err := from.Get(ctx, e.Key, e.Bytes)
		name := filepath.Join(dir, e.Key)
		if err := cmp.Or(err, os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, body, 0o644)); err != nil {
			return 0, 0, err
		}
		objects, all = objects+1, all+size(e.Bytes)
	}
	return objects, all, nil
}
