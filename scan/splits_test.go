package scan_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/scan"
)

const workerArgument = "scan-split"

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == workerArgument {
		work(os.Args[2], scan.Split(os.Args[3]))
		return
	}
	m.Run()
}

type keyed struct {
	Key string `ledgerfold:"_key"`
	N   int
}

// work prints the rows of a split. After the first one, it waits for the end of its input.
func work(store string, split scan.Split) {
	ctx := context.Background()
	part := must(must(scan.Open(ctx, store, "t")).ScanSplit(ctx, split))
	for row, err := range scan.Structs[keyed](ctx, part) {
		check(err)
		fmt.Printf("%s|%d\n", row.Key, row.N)
		must(io.ReadAll(os.Stdin))
	}
}

// startWorker returns when the worker is in the middle of its split. finish lets it go on, and returns its rows.
func startWorker(t *testing.T, store string, split scan.Split) (finish func() []string) {
	worker := exec.CommandContext(t.Context(), must(os.Executable()), workerArgument, store, string(split))
	worker.Stderr = os.Stderr
	in, out := must(worker.StdinPipe()), bufio.NewReader(must(worker.StdoutPipe()))
	check(worker.Start())
	must(out.Peek(1))
	return func() []string {
		check(in.Close())
		rows := strings.Fields(string(must(io.ReadAll(out))))
		check(worker.Wait())
		return rows
	}
}

func TestSplitsGiveEachRowOnceFromProcessesDuringCompactionAndGC(t *testing.T) {
	tier.Slow(t)
	for name, options := range map[string][]scan.Option{"pinned": nil, "replayed": {scan.Unpinned()}} {
		t.Run(name, func(t *testing.T) {
			ctx, folder := t.Context(), t.TempDir()
			o := newTopicIn(t, must(file.Open(folder)), "batch_bytes=4KiB", "segment_bytes=32KiB")
			for lines := range slices.Chunk(numbered(1500, `k#={"n":#}`), 50) {
				o.add(slices.Concat(lines, lines, lines)...) // so compaction writes files of its own, which gc can delete
			}
			o.compact().add(numbered(100, `k#={"n":-1}`)...).add("k100")
			want := append(numbered(1500, "k#|#")[101:], numbered(100, "k#|-1")...)
			s := o.scan(append(options, scan.ColumnsOf[keyed]())...)
			splits := must(s.Splits(ctx, 3))
			if len(splits) != 3 {
				t.Fatalf("got %d splits", len(splits))
			}
			churn := func() { o.add(numbered(1500, `k#={"n":0}`)...).compact().collect() }
			var got []string
			for _, split := range splits {
				finish := startWorker(t, folder, split)
				churn()
				var churning sync.WaitGroup
				churning.Go(churn)
				rows := finish()
				churning.Wait()
				if len(rows) < len(want)/6 {
					t.Errorf("a split has only %d of %d rows", len(rows), len(want))
				}
				got = append(got, rows...)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %d rows, want %d:\n%s", len(got), len(want), got)
			}
			if _, err := o.Manifest().At(ctx, s.Version()); (err == nil) != (options == nil) {
				t.Errorf("the version before Close: %v", err)
			}
			check(s.Close(ctx))
			o.collect()
			_, err := o.Manifest().At(ctx, s.Version())
			wantError(t, err, manifest.ErrVersionNotFound, "")
		})
	}
}

func TestAllSplitsHaveTheSchemaOfTheirScan(t *testing.T) {
	ctx := t.Context()
	o := newTopic(t, "columns=detect", "schema=price decimal(8,2), *")
	o.add(numbered(300, `k#={"n":#,"price":"1.5"}`)...).add(numbered(300, `l#={"n":#.5,"a box":{"w":[#]}}`)...).add("k1")
	for _, s := range []*scan.Scan{o.scan(), o.scan(scan.Log()), o.scan(scan.Columns("a_box", "n", "price"))} {
		var got []string
		for _, split := range must(s.Splits(ctx, 1000)) {
			part := must(o.ScanSplit(ctx, split))
			if schema := must(part.Schema(ctx)); !schema.Equal(must(s.Schema(ctx))) {
				t.Fatalf("a split has the %s", schema)
			}
			got = append(got, must(rowsOf(part.Batches(ctx)))...)
		}
		if want := must(rowsOf(s.Batches(ctx))); len(got) < 599 || !slices.Equal(got, want) {
			t.Errorf("the splits have %d rows, which are not the %d of their scan", len(got), len(want))
		}
	}
}

func TestASplitOfAnotherTopicOrACutOneIsRefused(t *testing.T) {
	ctx, o := t.Context(), newTopic(t)
	split := must(o.scan().Splits(ctx, 2))[0]
	must(o.ScanSplit(ctx, split))
	_, err := newTopic(t).ScanSplit(ctx, split)
	wantError(t, err, nil, "belongs to topic")
	_, err = o.ScanSplit(ctx, split[:len(split)/2])
	wantError(t, err, nil, "is not a split")
	_, err = o.scan().Splits(ctx, 0)
	wantError(t, err, nil, "at least 1")
}

func TestAScanContinuesFromTheLogWhenGCDeletesItsVersion(t *testing.T) {
	for trims := range 3 { // the base of the first one still serves the version
		ctx, o := t.Context(), newTopic(t, "segment_bytes=16KiB", "retention=1h")
		for lines := range slices.Chunk(numbered(500, `k#={"n":#}`), 10) {
			o.add(slices.Repeat(lines, 5)...)
		}
		s := o.compact().scan()
		var got []string
		var failure error
		for row, err := range scan.Structs[keyed](ctx, s) {
			if err != nil {
				failure = err
				break
			}
			got = append(got, fmt.Sprint(row.Key, "|", row.N))
			if len(got) > 1 {
				continue
			}
			o.minutes.Add(600)
			o.add(numbered(500, `k#={"n":0}`)...).compact()
			for range trims {
				must(o.Trim(ctx))
				o.minutes.Add(600)
			}
			o.collect()
		}
		want := numbered(500, "k#|#")
		if trims == 2 {
			wantError(t, failure, scan.ErrExpired, "replay")
			want = want[:len(got)]
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %d rows and the error %v, want %d: %s", len(got), failure, len(want), got)
		}
	}
}
