package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// feed is a folder with a file of changes for each cycle, and a store in simulated time.
type feed struct {
	inbox string
	keys  int
	store objstore.Store
	now   time.Time
	files int
	row   int // the next one
}

func newFeed(inbox string, keys int) (*feed, error) {
	f := &feed{inbox: inbox, keys: keys, now: time.Now().Add(time.Hour)}
	f.store = &mem.Store{Now: f.clock}
	return f, os.MkdirAll(inbox, 0o755)
}

func (f *feed) clock() time.Time { return f.now }

// cycle adds a file, and runs a cycle a minute after the last, as a new process does. The first rows have each key once.
func (f *feed) cycle(ctx context.Context, rows int) (cpu seconds, used count.Snapshot, _ error) {
	var text strings.Builder
	text.WriteString("id,amount,note\n")
	for keyOf := eachThenAtRandom(f.keys, f.keys); rows > 0; rows-- {
		fmt.Fprintf(&text, "%d,%d,%x\n", keyOf(f.row), draw(f.row, 4, 1e6), draw(f.row, 5, 1<<60))
		f.row++
	}
	file, err := os.Create(filepath.Join(f.inbox, fmt.Sprintf("%06d.csv", f.files)))
	if err != nil {
		return 0, used, err
	}
	_, err = io.WriteString(file, text.String())
	if err := cmp.Or(err, file.Close()); err != nil {
		return 0, used, err
	}
	f.files++
	f.now = f.now.Add(time.Minute)
	counted := count.New(f.store)
	config := fmt.Appendf(nil, "sources: [{from: %q, topic: t, key: id}]", f.inbox)
	took, err := measure(func() error {
		_, err := ledgerfold.New(counted, manifest.Env{Now: f.clock}).Sync(ctx, "sync.yaml", ledgerfold.SyncOptions{Text: config})
		return err
	})
	return took.cpu, counted.Snapshot(), err
}

// runSteady runs a cycle a minute with 1,000 changes to a million keys. It compares the cycles around the last with those around the
// twentieth of other topics, in turn. The ratio is that of their mean CPU times.
func runSteady(ctx context.Context, dir string, cycles int) (report, error) {
	const keys, changes, window, topics = 1_000_000, 1000, 20, 5
	r := report{columns: []string{"cycles", "mean processor", "mean requests", "mean read"}}
	begin := func(name string, cycles int) (*feed, error) {
		f, err := newFeed(filepath.Join(dir, name), keys)
		for rows := keys; err == nil && f.files <= cycles; rows = changes {
			_, _, err = f.cycle(ctx, rows)
		}
		return f, err
	}
	old, err := begin("old", cycles-topics*window/2)
	if err != nil {
		return r, err
	}
	var cpu [2]seconds
	var used [2]count.Snapshot
	for i := range topics {
		young, err := begin(fmt.Sprint(i), window/2)
		if err != nil {
			return r, err
		}
		for range window {
			for k, f := range []*feed{young, old} {
				took, u, err := f.cycle(ctx, changes)
				if err != nil {
					return r, err
				}
				cpu[k], used[k] = cpu[k]+took, used[k].Add(u)
			}
		}
	}
	const n = topics * window
	for k, around := range []int{window, cycles} {
		r.add(fmt.Sprint("around ", around), cpu[k]/n, used[k].Requests()/n, size(used[k].BytesRead/n))
	}
	r.ratio = float64(ratio(cpu[1], cpu[0]))
	return r, nil
}

// runChanges loads more and more keys, and counts what the next cycles read for 1,000 changes each. The ratio is the most bytes that
// one reads of the larger topic, against 15 MB.
func runChanges(ctx context.Context, dir string, rows int) (report, error) {
	const changes, cycles, mostRead = 1000, 10, 15e6
	r := report{columns: []string{"keys", "first cycle reads", "the next nine read at most", "their most requests"}}
	for _, keys := range []int{max(1, rows/10), rows} {
		f, err := newFeed(filepath.Join(dir, fmt.Sprint(keys)), keys)
		if err == nil {
			_, _, err = f.cycle(ctx, keys)
		}
		if err != nil {
			return r, err
		}
		var first, read, requests int64
		for i := range cycles {
			_, u, err := f.cycle(ctx, changes)
			if err != nil {
				return r, err
			}
			if i == 0 {
				first = u.BytesRead
				continue
			}
			read, requests = max(read, u.BytesRead), max(requests, u.Requests())
		}
		r.add(keys, size(first), size(read), requests)
		r.atMost("bytes read", read, mostRead)
		r.ratio = float64(max(first, read)) / mostRead
	}
	return r, nil
}
