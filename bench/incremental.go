package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// runIncremental compares runs over new rows for one key in a hundred with the first run,
// which compacts two rows to a key. The ratio is that of the bytes read and written to the
// target: 1.5 times the new ones, and 20 for each live key. What a run moves to reclaim
// space is left out, since the runs before it have caused it.
func runIncremental(ctx context.Context, dir string, keys int) (report, error) {
	r := report{columns: []string{"run", "new", "moved", "target", "to reclaim", "requests", "wall", "processor"}}
	store, err := file.Open(dir)
	if err != nil {
		return r, err
	}
	counted := count.New(store)
	t, err := newTopic(ctx, counted)
	if err != nil {
		return r, err
	}
	all := messages{rows: 2 * keys, keyOf: eachThenAtRandom(keys, keys), valueBytes: 400}
	var shares []float64
	for n := range rounds + 1 {
		before := counted.Snapshot()
		if err := t.fill(ctx, all); err != nil {
			return r, err
		}
		added := counted.Snapshot().Sub(before).BytesPut
		all.first += all.rows
		all.rows = max(1, keys/100)

		was, err := t.Latest(ctx)
		if err != nil {
			return r, err
		}
		before = counted.Snapshot()
		took, err := measure(func() error { return t.compact(ctx) })
		if err != nil {
			return r, err
		}
		used := counted.Snapshot().Sub(before)
		is, err := t.Latest(ctx)
		if err != nil {
			return r, err
		}
		reclaimed, err := reclaimedBytes(ctx, was, is)
		if err != nil {
			return r, err
		}
		moved, target := used.BytesRead+used.BytesPut, added*3/2+20*int64(keys)
		if n == 0 {
			r.add("first", size(added), size(moved), "", "", used.Requests(), took.wall, took.cpu)
			continue
		}
		r.add(fmt.Sprint(n), size(added), size(moved-reclaimed), size(target), size(reclaimed), used.Requests(), took.wall, took.cpu)
		r.atMost(fmt.Sprint("bytes of run ", n), moved-reclaimed, 2*target+mostBytes) // half of the indexed rows can be deleted
		shares = append(shares, float64(moved-reclaimed)/float64(target))
	}
	r.ratio = median(shares, func(s float64) float64 { return s })
	return r, nil
}

// reclaimedBytes returns about how many bytes a run has moved to rewrite older segments. It
// has moved the new segments without a copy.
func reclaimedBytes(ctx context.Context, was, is *manifest.Manifest) (n int64, err error) {
	older, err := manifest.Collect(was.Compacted(ctx, manifest.All))
	if err != nil {
		return 0, err
	}
	newer, err := manifest.Collect(is.Compacted(ctx, manifest.All))
	for _, s := range older {
		if !has(newer, s) {
			n += s.Info.Bytes
		}
	}
	for _, s := range newer {
		if !s.Moved && !has(older, s) {
			n += s.Info.Bytes + s.Info.Index.Bytes
		}
	}
	return n, err
}

func has(list []*manifest.Segment, s *manifest.Segment) bool {
	return slices.ContainsFunc(list, func(other *manifest.Segment) bool { return other.Object == s.Object })
}
