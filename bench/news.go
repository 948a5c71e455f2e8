package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// runOriginals compacts more and more originals of three rows each, as many ingests leave
// them. It counts requests in one run, and undoes it. Then it measures `compact run` with
// 256 MiB. The ratio is the highest peak against 512 MiB.
func runOriginals(ctx context.Context, dir string, originals int) (report, error) {
	const rows = 3 // of each
	r := report{columns: []string{"originals", "requests", "read", "put", "peak memory", "wall", "processor"}}
	program, err := build(ctx, dir, "cmd/compact")
	if err != nil {
		return r, err
	}
	for _, n := range []int{max(1, originals/100), max(1, originals/10), originals} {
		folder := filepath.Join(dir, "store")
		files, err := file.Open(folder)
		if err != nil {
			return r, err
		}
		store := &undoable{Store: files}
		t, err := newTopic(ctx, store)
		if err != nil {
			return r, err
		}
		if err := t.fill(ctx, messages{rows: rows * n, keyOf: atRandom(rows * n), valueBytes: 100, segmentRows: rows}); err != nil {
			return r, err
		}
		store.put = nil
		counted := count.New(store)
		through, err := t.through(ctx, counted)
		if err != nil {
			return r, err
		}
		if err := through.compact(ctx); err != nil {
			return r, err
		}
		used := counted.Snapshot()
		if err := store.undo(ctx); err != nil {
			return r, err
		}
		u, err := finish(exec.CommandContext(ctx, program, "run", t.Name(), "--store", folder, "--max-memory", "256MiB"))
		if err != nil {
			return r, err
		}
		r.add(n, used.Requests(), size(used.BytesRead), size(used.BytesPut), u.peak, u.wall, u.cpu)
		r.atMost("requests", used.Requests(), 32+int64(n)*31/10) // the index, the rows for the fold, and for the roll-up
		r.ratio = max(r.ratio, float64(u.peak)/(512<<20))
		if err := os.RemoveAll(folder); err != nil {
			return r, err
		}
	}
	return r, nil
}

// runNews compacts a topic, and then runs over more and more new messages, each for one of
// its keys. The ratio is the bytes that the run over one message reads, against 20 for each
// live key.
func runNews(ctx context.Context, dir string, keys int) (report, error) {
	r := report{columns: []string{"new messages", "segments", "requests", "read", "put", "wall"}}
	store, err := file.Open(dir)
	if err != nil {
		return r, err
	}
	counted := count.New(store)
	t, err := newTopic(ctx, counted)
	if err != nil {
		return r, err
	}
	all := messages{rows: keys, keyOf: eachThenAtRandom(keys, keys), valueBytes: 400}
	for n := 0; all.rows <= keys; n++ {
		if err := t.fill(ctx, all); err != nil {
			return r, err
		}
		m, err := t.Latest(ctx)
		if err != nil {
			return r, err
		}
		before := counted.Snapshot()
		took, err := measure(func() error { return t.compact(ctx) })
		if err != nil {
			return r, err
		}
		used := counted.Snapshot().Sub(before)
		all.first += all.rows
		if n == 0 {
			all.rows = 1
			continue
		}
		r.add(all.rows, m.CompactedTotals().Items, used.Requests(), size(used.BytesRead), size(used.BytesPut), took.wall)
		if n == 1 { // a head and a page of each key index
			r.atMost("requests for one message", used.Requests(), 12+2*m.CompactedTotals().Items)
			r.atMost("bytes for one message", used.BytesRead, mostBytes+m.CompactedTotals().Items*(128<<10))
			r.ratio = float64(used.BytesRead) / float64(20*keys)
		}
		all.rows *= 10
	}
	return r, nil
}
