package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore/file"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
)

// feed is a folder with a file of changes for each cycle, and a store in simulated time.
type feed struct {
	dir, inbox string
	keys       int
	store      *inodeKeeper
	now        time.Time
	files      int
	row        int  // the next one
	isTidy     bool // each file is removed before the next one comes
}

// config returns the sync file.
func (f *feed) config() []byte {
	return fmt.Appendf(nil, "sources: [{from: %q, topic: t, key: id}]", f.inbox)
}

// newFeed returns a feed whose clock reaches the present after some cycles.
func newFeed(dir string, keys, cycles int) (f *feed, err error) {
	f = &feed{dir: dir, inbox: filepath.Join(dir, "inbox"), keys: keys, now: time.Now().Add(-time.Duration(cycles) * time.Minute)}
	f.store = &inodeKeeper{root: filepath.Join(dir, "store"), links: filepath.Join(dir, "deleted")}
	if err := cmp.Or(os.MkdirAll(f.inbox, 0o755), os.MkdirAll(f.store.links, 0o755)); err != nil {
		return nil, err
	}
	f.store.Store, err = file.Open(f.store.root)
	return f, cmp.Or(err, os.WriteFile(filepath.Join(dir, "sync.yaml"), f.config(), 0o644))
}

// addFile writes the next rows. The first ones have each key once.
func (f *feed) addFile(rows int) error {
	text := []byte("id,amount,note\n")
	for keyOf := eachThenAtRandom(f.keys, f.keys); rows > 0; rows-- {
		text = fmt.Appendf(text, "%d,%d,%x\n", keyOf(f.row), draw(f.row, 4, 1e6), draw(f.row, 5, 1<<60))
		f.row++
	}
	if f.isTidy && f.files > 0 {
		last := f.fileName(f.files - 1)
		if err := cmp.Or(f.store.keep(last), os.Remove(last)); err != nil {
			return err
		}
	}
	name := f.fileName(f.files)
	f.files++
	return cmp.Or(os.WriteFile(name, text, 0o644), os.Chtimes(name, f.now, f.now))
}

func (f *feed) fileName(n int) string { return filepath.Join(f.inbox, fmt.Sprintf("%06d.csv", n)) }

// measure adds a file, and runs a cycle with the program.
func (f *feed) measure(ctx context.Context, program string, rows int) (usage, error) {
	f.now = f.now.Add(time.Millisecond) // a file with the time of an earlier one may be that one, renamed
	if err := cmp.Or(f.addFile(rows), f.store.keepReplaced()); err != nil {
		return usage{}, err
	}
	return finish(exec.CommandContext(ctx, program, "sync", filepath.Join(f.dir, "sync.yaml"), "--store", f.store.root, "--quiet"))
}

// cycle adds a file, and runs a cycle in this process, a minute after the last one.
func (f *feed) cycle(ctx context.Context, rows int) (count.Snapshot, error) {
	if err := f.addFile(rows); err != nil {
		return count.Snapshot{}, err
	}
	f.now = f.now.Add(time.Minute)
	counted := count.New(f.store)
	env := manifest.Env{Now: func() time.Time { return f.now }}
	_, err := ledgerfold.New(counted, env).Sync(ctx, filepath.Join(f.dir, "sync.yaml"), ledgerfold.SyncOptions{})
	return counted.Snapshot(), err
}

func runSteady(ctx context.Context, dir string, cycles int) (report, error) {
	return compareCycles(ctx, dir, cycles, false)
}

func runSteadyTidy(ctx context.Context, dir string, cycles int) (report, error) {
	return compareCycles(ctx, dir, cycles, true)
}

// compareCycles simulates a cycle a minute with 1,000 changes to a million keys. Then it measures the program in the cycles around the
// last one, in turn with the cycles 11 to 30 of other topics. The ratio is that of their mean CPU times. It takes 500 cycles, because the
// largest merge comes once in about as many.
func compareCycles(ctx context.Context, dir string, cycles int, isTidy bool) (report, error) {
	const keys, changes, window, topics = 1_000_000, 1000, 20, 25
	r := report{columns: []string{"cycles", "mean processor", "median"}}
	program, err := build(ctx, dir, "cmd/compact")
	if err != nil {
		return r, err
	}
	begin := func(name string, cycles int) (*feed, error) {
		f, err := newFeed(filepath.Join(dir, name), keys, cycles+1)
		if err != nil {
			return nil, err
		}
		f.isTidy = isTidy
		for rows := keys; err == nil && f.files <= cycles; rows = changes {
			_, err = f.cycle(ctx, rows)
		}
		return f, err
	}
	old, err := begin("old", cycles-topics*window/2)
	if err != nil {
		return r, err
	}
	var early, late []usage
	for i := range topics {
		young, err := begin(fmt.Sprint(i), window/2)
		if err != nil {
			return r, err
		}
		for range window {
			a, errA := young.measure(ctx, program, changes)
			b, errB := old.measure(ctx, program, changes)
			if err := cmp.Or(errA, errB); err != nil {
				return r, err
			}
			early, late = append(early, a), append(late, b)
		}
	}
	r.add(fmt.Sprint("around ", window), meanCPU(early), medianUsage(early).cpu)
	r.add(fmt.Sprint("around ", cycles), meanCPU(late), medianUsage(late).cpu)
	r.ratio = float64(ratio(meanCPU(late), meanCPU(early)))
	r.add("ratio", factor(r.ratio), ratio(medianUsage(late).cpu, medianUsage(early).cpu))
	return r, nil
}

func meanCPU(list []usage) (sum seconds) {
	for _, u := range list {
		sum += u.cpu
	}
	return sum / seconds(len(list))
}

// runChanges loads more and more keys, and counts what the next cycles read for 1,000 changes each. The ratio is the most bytes that
// one reads of the larger topic, against 15 MB.
func runChanges(ctx context.Context, dir string, rows int) (report, error) {
	const changes, cycles, mostRead = 1000, 10, 15e6
	r := report{columns: []string{"keys", "first cycle reads", "the next nine read at most", "their most requests"}}
	for _, keys := range []int{max(1, rows/10), rows} {
		f, err := newFeed(filepath.Join(dir, fmt.Sprint(keys)), keys, cycles+1)
		if err == nil {
			_, err = f.cycle(ctx, keys)
		}
		if err != nil {
			return r, err
		}
		var first, read, requests int64
		for i := range cycles {
			u, err := f.cycle(ctx, changes)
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
