package main

import (
	"context"
	"math"

	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// dollars is the price of requests to S3 Standard in us-east-1. Deletes are free.
func dollars(used count.Snapshot) float64 {
	return float64(used.Puts+used.Lists)*0.005/1000 + float64(used.Gets+used.Reads)*0.0004/1000
}

// runRequests counts the requests of a first compaction. The ratio is their price for a GB
// of input against 0.001 dollars.
func runRequests(ctx context.Context, _ string, rows int) (report, error) {
	r := report{columns: []string{"input", "puts", "gets", "lists", "read", "put", "dollars a GB"}}
	counted := count.New(new(mem.Store))
	t, err := newTopic(ctx, counted)
	if err != nil {
		return r, err
	}
	if err := t.fill(ctx, messages{rows: rows, keyOf: atRandom(rows / 10), valueBytes: 400}); err != nil {
		return r, err
	}
	before := counted.Snapshot()
	if err := t.compact(ctx); err != nil {
		return r, err
	}
	used := counted.Snapshot().Sub(before)
	perGB := dollars(used) / (float64(before.BytesPut) / 1e9)
	r.add(size(before.BytesPut), used.Puts, used.Gets+used.Reads, used.Lists, size(used.BytesRead), size(used.BytesPut), math.Round(perGB*1e5)/1e5)
	r.atMost("requests", used.Requests(), 16+before.BytesPut/(2<<20))
	r.ratio = perGB / 0.001
	return r, nil
}

// runSmallJob compacts 64 segments in a folder. The ratio is that of the requests to the
// target: 12, and 3 for each segment.
func runSmallJob(ctx context.Context, dir string, rows int) (report, error) {
	const segments, target = 64, 12 + 3*64
	r := report{columns: []string{"segments", "wall", "requests", "target"}}
	folder, err := file.Open(dir)
	if err != nil {
		return r, err
	}
	store := &undoable{Store: folder}
	t, err := newTopic(ctx, store)
	if err != nil {
		return r, err
	}
	err = t.fill(ctx, messages{rows: rows, keyOf: atRandom(rows / 10), valueBytes: 400, segmentRows: (rows + segments - 1) / segments})
	if err != nil {
		return r, err
	}
	store.put = nil
	var all []times
	var used count.Snapshot
	for range rounds {
		counted := count.New(store)
		took, err := measure(func() error {
			t, err := t.through(ctx, counted)
			if err != nil {
				return err
			}
			return t.compact(ctx)
		})
		if err != nil {
			return r, err
		}
		all, used = append(all, took), counted.Snapshot()
		if err := store.undo(ctx); err != nil {
			return r, err
		}
	}
	r.add(segments, medianTimes(all).wall, used.Requests(), target)
	r.atMost("requests", used.Requests(), target)
	r.ratio = float64(used.Requests()) / target
	return r, nil
}
