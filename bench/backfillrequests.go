package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/test/s3proxy"
	"github.com/ledgerfold/ledgerfold/localstack/s3server"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// runBackfillRequests counts the requests of backfills as a bucket sees them. Each row has a key of its own. The ratio is that of all
// requests for ten times the rows.
func runBackfillRequests(ctx context.Context, dir string, rows int) (r report, err error) {
	r.columns = []string{"rows", "memory", "step", "processor", "GET", "PUT and LIST", "in the busiest prefix", "busiest prefix"}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	server, err := s3server.Start(ctx, s3server.Options{})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	proxy, err := s3proxy.Start(server.Endpoint(), 0)
	if err != nil {
		return r, err
	}
	defer proxy.Close()
	c := countedBackfill{jobBench: b, report: &r, server: server, proxy: proxy}
	if err := cmp.Or(c.upload("few", rows/10), c.upload("many", rows)); err != nil {
		return r, err
	}
	few, err := c.run("few", rows/10, "128MiB")
	if err != nil {
		return r, err
	}
	many, err := c.run("many", rows, "128MiB")
	if err != nil {
		return r, err
	}
	r.ratio = float64(many) / float64(few)
	r.atMost("requests for ten times the rows", many, 12*few)
	_, err = c.run("many", rows, "1GiB")
	return r, err
}

// countedBackfill loads files of a bucket through a proxy.
type countedBackfill struct {
	*jobBench
	report *report
	server *s3server.Server
	proxy  *s3proxy.Proxy
}

// upload puts Parquet files with so many rows into a folder.
func (c countedBackfill) upload(folder string, rows int) error {
	const files = 8
	bucket, err := open.Open(c.ctx, c.server.URL(), c.server.Getenv)
	if err != nil {
		return err
	}
	shape := changeShapes[2]
	shape.key = "i"
	for i := range files {
		file, err := c.write(shape, i*rows/files, (i+1)*rows/files, 1)
		if err != nil {
			return err
		}
		body, err := os.ReadFile(file)
		if err := cmp.Or(err, bucket.Put(c.ctx, fmt.Sprintf("%s/%d.parquet", folder, i), bytes.NewReader(body)), os.Remove(file)); err != nil {
			return err
		}
	}
	return nil
}

// run adds the steps of a backfill to the report, and returns all its requests.
func (c countedBackfill) run(folder string, rows int, memory string) (requests int64, _ error) {
	const tasks = "4"
	address := func(prefix string) string {
		return strings.Replace(c.server.PrefixURL(prefix), c.server.Endpoint(), c.proxy.URL, 1)
	}
	config := filepath.Join(c.dir, "sync.yaml")
	text := fmt.Appendf(nil, "{store: %q, sources: [{from: %q, topic: t, key: id}]}", address("store-"+folder+memory), address(folder+"/"))
	if err := os.WriteFile(config, text, 0o644); err != nil {
		return 0, err
	}
	var out bytes.Buffer
	var gets, puts int64
	step := func(name string, commands ...[]string) error {
		var used usage
		for _, args := range commands {
			cmd := exec.CommandContext(c.ctx, c.compact, slices.Concat(args, []string{"--sync", config, "--max-memory", memory, "-o", "json"})...)
			out.Reset()
			cmd.Env, cmd.Stdout = append(os.Environ(), c.server.Env()...), &out
			u, err := finish(cmd)
			if err != nil {
				return err
			}
			used = used.then(u)
		}
		counts := c.proxy.Take()
		prefix, most := counts.Busiest()
		c.report.add(rows, memory, name, used.cpu, counts.Gets, counts.Puts, most, filepath.Base(filepath.Dir(prefix))+"/"+filepath.Base(prefix))
		gets, puts = gets+counts.Gets, puts+counts.Puts
		return nil
	}

	var plan struct {
		savedPlan
		Bytes    int64
		Estimate backfill.Estimate
	}
	if err := cmp.Or(step("plan", []string{"plan", "t", "--backfill", "--tasks", tasks}), json.Unmarshal(out.Bytes(), &plan)); err != nil {
		return 0, err
	}
	for i, round := range plan.Rounds {
		var commands [][]string
		for _, index := range round {
			commands = append(commands, []string{"task", plan.Plan, strconv.Itoa(index)})
		}
		if err := step(backfillSteps[1+i], commands...); err != nil {
			return 0, err
		}
	}
	if err := step("commit", []string{"commit", plan.Plan}); err != nil {
		return 0, err
	}
	c.report.add(rows, memory, "all", "", gets, puts, "", fmt.Sprint(size(plan.Bytes), " of files"))
	c.report.add(plan.Estimate.Rows, memory, "estimate", "", plan.Estimate.Gets, plan.Estimate.Puts, "", "")
	return gets + puts, nil
}
