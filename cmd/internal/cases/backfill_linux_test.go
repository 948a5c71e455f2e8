package cases

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/s3proxy"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// backlog is a folder with files of changes, and a store.
type backlog struct {
	*programs
	dir, store, text string // text is the sync file, which lies in deploy
}

const backlogFiles, backlogRows, backlogKeys = 9, 3000, 7000

func newBacklog(t *testing.T) *backlog {
	dir := t.TempDir()
	b := &backlog{dir: dir, store: filepath.Join(dir, "store"), text: fmt.Sprintf("sources: [{from: %s/in, topic: orders, key: id}]\n", dir)}
	b.programs = &programs{t, append(os.Environ(), "LEDGERFOLD_STORE="+b.store)}
	files := fstest.MapFS{"deploy/ledgerfold.yaml": {Data: []byte(b.text)}}
	for file := range backlogFiles {
		text := []byte("id,n\n")
		for n := file * backlogRows; n < (file+1)*backlogRows; n++ {
			text = fmt.Appendf(text, "%d,%d\n", n%backlogKeys, n)
		}
		files[fmt.Sprintf("in/%d.csv", file)] = &fstest.MapFile{Data: text}
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *backlog) file() string { return filepath.Join(b.dir, "deploy", "ledgerfold.yaml") }

// check fails unless the table is complete, and the log has each row once and in order.
func (b *backlog) check(t *testing.T) {
	if answer := b.run("", "compact", "sync", b.file()); !strings.Contains(answer, `"state":"up_to_date"`) {
		t.Errorf("the next cycle has work: %s", answer)
	}
	if status := b.run("", "compact", "publish", "orders"); !strings.Contains(status, fmt.Sprintf(`"rows":%d`, backlogKeys)) {
		t.Errorf("the table: %s", status)
	}
	n := 0
	for line := range strings.Lines(b.run("", "reader", "read", "orders")) {
		if !strings.Contains(line, fmt.Sprintf(`\"n\":\"%d\"`, n)) {
			t.Fatalf("message %d is %s", n, line)
		}
		n++
	}
	if n != backlogFiles*backlogRows {
		t.Errorf("the log has %d messages", n)
	}
	b.run("", "compact", "verify", "orders")
}

// unreliablePath returns a PATH whose compact kills the first try of each task, and runs the second one twice at once. The second result
// counts the tasks that have had both.
func unreliablePath(t *testing.T) (variable string, count func() int) {
	real, err := exec.LookPath("compact")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	script := fmt.Sprintf(`#!/bin/sh
[ "$1" = task ] || exec %[1]q "$@"
if mkdir %[2]q/killed-$3 2>/dev/null; then
	%[1]q "$@" & sleep 0.0$((2 + $3 %% 7)); kill -9 $!; exit 137
fi
%[1]q "$@" & other=$!
%[1]q "$@" && wait $other && mkdir %[2]q/repeated-$3
`, real, dir)
	if err := os.WriteFile(filepath.Join(dir, "compact"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return "PATH=" + dir + string(os.PathListSeparator) + os.Getenv("PATH"), func() int {
		repeated, _ := filepath.Glob(filepath.Join(dir, "repeated-*"))
		return len(repeated)
	}
}

func TestSchedulersBackfillFiles(t *testing.T) {
	tier.Second(t)
	t.Parallel()
	for name, load := range map[string]func(t *testing.T, b *backlog){
		"xargs": func(t *testing.T, b *backlog) {
			_, script, _ := strings.Cut(b.run("", "compact", "plan", "--help"), "On one machine:\n")
			script, _, _ = strings.Cut(script, "Give the plan")
			cmd := b.command("sh", "-ec", script)
			cmd.Dir = filepath.Dir(b.file())
			if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), `"state":"done"`) != 32 {
				t.Fatalf("%v\n%s", err, out)
			}
		},
		"step-functions": func(t *testing.T, b *backlog) {
			runStateMachine(t, b.store, `{"topic":"orders","tasks":4,"backfill":true}`, "SUCCEEDED", "LEDGERFOLD_SYNC="+b.file())
		},
		"airflow": func(t *testing.T, b *backlog) {
			path, repeated := unreliablePath(t)
			runDAG(t, "backfill_orders", b.text, "LEDGERFOLD_STORE="+b.store, path)
			if n := repeated(); n != 16 {
				t.Errorf("%d tasks were killed and repeated", n)
			}
		},
		"kubernetes": func(t *testing.T, b *backlog) {
			c := startCluster(t)
			c.kubectl("create", "serviceaccount", "compact")
			c.runPods("2")
			if code, output := c.runJob("indexed-backfill.yaml", b.store, "", b.dir); code != 0 {
				t.Fatalf("exit %d\n%s", code, output)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBacklog(t)
			load(t, b)
			b.check(t)
		})
	}
}

func TestAirflowBackfillsPostgresUnderWrites(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	const rows = 200_000
	r := openReplica(t, peers.NewestPostgres, "", "lake")
	r.query(fmt.Sprintf(`create table orders (id bigint primary key, n bigint, note text);
		insert into orders select i, 0, md5(i::text) from generate_series(1, %d) i; analyze orders; create publication lake for table orders`, rows))
	text, err := os.ReadFile(r.file)
	r.must(err)

	writing, stop := context.WithCancel(t.Context())
	defer stop()
	var writer errgroup.Group
	conn := r.connect()
	writer.Go(func() error {
		for n := 1; writing.Err() == nil; n++ {
			_, err := conn.Exec(t.Context(), fmt.Sprintf(`update orders set n = n + 1, note = note || 'x' where id = %d;
				delete from orders where id = %d; insert into orders values (%d, 0, 'new')`, n*7919%rows, n*104729%rows, rows+n)).ReadAll()
			if err != nil {
				return err
			}
			time.Sleep(5 * time.Millisecond)
		}
		return nil
	})
	path, repeated := unreliablePath(t)
	runDAG(t, "backfill_orders", string(text), append(r.env(), path)...)
	stop()
	r.must(writer.Wait())

	next := topicResults(t, r.sync(t.Context()))["orders"]
	if n := repeated(); n != 16 || next.Messages > rows/4 || len(next.Doubts) > 0 {
		t.Errorf("%d tasks were killed and repeated, and the next cycle gave %+v", n, next)
	}
	r.compare("select * from orders", r.deltaScan("orders"))
}

// The files are as DMS writes them by default: without a header, and the full load without an operation.
func TestAirflowBackfillsAFolderOfDMSThroughThrottling(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	const loaded, changeFiles, changes = 300_000, 6, 5000
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server, dir := peers.S3(t), t.TempDir()
	bucket, err := open.Open(t.Context(), server.URL(), server.Getenv)
	must(err)
	write := func(name string, text []byte) {
		must(os.WriteFile(filepath.Join(dir, name), text, 0o600))
		must(bucket.Put(t.Context(), "dms/orders/"+name, bytes.NewReader(text)))
	}
	var text []byte
	for id := range loaded {
		text = fmt.Appendf(text, "%d,0,\"customer, number %[1]d\"\n", id)
	}
	write("LOAD00000001.csv", text)
	random := rand.New(rand.NewPCG(1, 99))
	for file := range changeFiles {
		text = nil
		for i := range changes {
			text = fmt.Appendf(text, "%c,%d,%d,changed\n", "IUUD"[random.IntN(4)], random.IntN(loaded+loaded/10), 1+file*changes+i)
		}
		write(fmt.Sprintf("20260301-10000%d000.csv", file), text)
	}

	proxy, err := s3proxy.Start(server.Endpoint(), 100)
	must(err)
	defer proxy.Close()
	address := func(prefix string) string {
		return strings.Replace(server.PrefixURL(prefix), server.Endpoint(), proxy.URL, 1)
	}
	file := fmt.Sprintf("sources: [{from: %q, topic: orders, key: id, columns: [Op, id, n, note], delete-when: Op=D}]", address("dms/orders/"))
	env := append(server.Env(), "LEDGERFOLD_STORE="+address("store"))
	path, repeated := unreliablePath(t)
	runDAG(t, "backfill_orders", file, append(env, path)...)
	counts := proxy.Take()
	t.Logf("%d requests were served, and %d refused", counts.Gets+counts.Puts, counts.Refused)
	if n := repeated(); n != 16 || counts.Refused == 0 {
		t.Errorf("%d tasks were killed and repeated, and %d requests were refused", n, counts.Refused)
	}

	importers := make(map[string]bool) // by the folders of their segments
	for e, err := range bucket.List(t.Context(), "store/", "") {
		must(err)
		if folder := filepath.Base(filepath.Dir(e.Key)); strings.HasSuffix(e.Key, ".arrow") && strings.Contains(folder, "-p") {
			importers[folder] = true
		}
		if strings.HasPrefix(e.Key, "store/tables/") {
			body, err := bucket.Get(t.Context(), e.Key, e.Bytes)
			must(errors.Join(err, os.MkdirAll(filepath.Dir(filepath.Join(dir, e.Key)), 0o700)))
			must(os.WriteFile(filepath.Join(dir, e.Key), body, 0o600))
		}
	}
	if len(importers) < 4 {
		t.Errorf("the rows come from %d splits", len(importers))
	}
	const sums = "select count(*), sum(hash(id::bigint, n::bigint, note)) from "
	r := &replica{T: t}
	r.startDuckDB()
	got := r.askDuckDB(duckRequest{SQL: fmt.Sprintf(sums+"delta_scan('%s/store/tables/orders')", dir)})
	want := r.askDuckDB(duckRequest{SQL: fmt.Sprintf(sums+`(from (
		select 'I' as op, * from read_csv('%s/LOAD*.csv', header = false, names = ['id', 'n', 'note'])
		union all from read_csv('%[1]s/2026*.csv', header = false, names = ['op', 'id', 'n', 'note'])
		) qualify row_number() over (partition by id order by n desc) = 1) where op <> 'D'`, dir)})
	t.Log("the count and the checksum of the table:", got)
	if len(got) != 1 || !slices.Equal(got, want) {
		t.Errorf("the files have %q", want)
	}
}
