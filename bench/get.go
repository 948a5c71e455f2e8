package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// runGet looks up keys with a reader that has looked up others before, and with new
// readers, as the command does. The ratio is that of the requests for a key to the target,
// which is 3, for the first reader with the default settings.
func runGet(ctx context.Context, _ string, rows int) (report, error) {
	r := report{columns: []string{"batch_bytes", "segments", "reader", "requests, median", "most", "bytes, median", "most bytes", "wall, median"}}
	for _, batchBytes := range []string{"1MiB", "128KiB"} {
		counted := count.New(new(mem.Store))
		t, err := newTopic(ctx, counted, "batch_bytes="+batchBytes)
		if err == nil {
			err = t.fill(ctx, messages{rows: rows, keyOf: func(row int) int { return row }, valueBytes: 100})
		}
		if err == nil {
			err = t.compact(ctx)
		}
		if err != nil {
			return r, err
		}
		m, err := t.Latest(ctx)
		if err != nil {
			return r, err
		}
		open := func() (*readerlib.Reader, error) {
			t, err := t.through(ctx, counted)
			if err != nil {
				return nil, err
			}
			return readerlib.Open(ctx, t.Topic, readerlib.Options{View: readerlib.Compacted})
		}
		reader, err := open()
		if err != nil {
			return r, err
		}
		for n := range 10 { // after some missing keys it reads the filters of all segments
			if _, _, err := reader.Get(ctx, fmt.Append(nil, "missing ", n)); err != nil {
				return r, err
			}
		}
		for _, c := range []struct {
			name    string
			lookups int
			bound   int64 // of the median requests
			reader  func() (*readerlib.Reader, error)
		}{
			{"has looked up others", 200, 3, func() (*readerlib.Reader, error) { return reader, nil }},
			{"new", 25, 6 + 2*m.CompactedTotals().Items, open},
		} {
			all := make([]lookup, c.lookups)
			var requests, read int64 // the most
			for n := range all {
				if all[n], err = get(ctx, counted, keyText(draw(n, 4, rows)), c.reader); err != nil {
					return r, err
				}
				requests, read = max(requests, all[n].used.Requests()), max(read, all[n].used.BytesRead)
			}
			typical := median(all, func(l lookup) int64 { return l.used.Requests() })
			r.add(batchBytes, m.CompactedTotals().Items, c.name, typical, requests,
				size(median(all, func(l lookup) int64 { return l.used.BytesRead })), size(read),
				median(all, func(l lookup) seconds { return l.wall }))
			r.atMost("requests of a reader: "+c.name, typical, c.bound)
			if r.ratio == 0 {
				r.ratio = float64(typical) / 3
			}
		}
	}
	return r, nil
}

// lookup is what it took to look up one key.
type lookup struct {
	used count.Snapshot
	wall seconds
}

func get(ctx context.Context, store *count.Store, key []byte, open func() (*readerlib.Reader, error)) (lookup, error) {
	before, began := store.Snapshot(), time.Now()
	reader, err := open()
	if err != nil {
		return lookup{}, err
	}
	if _, found, err := reader.Get(ctx, key); err != nil || !found {
		return lookup{}, fmt.Errorf("get %s: found %t: %w", key, found, err)
	}
	wall := seconds(time.Since(began))
	return lookup{store.Snapshot().Sub(before), wall}, nil
}
