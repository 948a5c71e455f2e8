package main

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/publish"
)

// runPublish publishes a topic of JSON values as a table, and then after each run over new rows for
// one key in a hundred. The targets are twice the new bytes, and the time of the compactions. The
// ratio is the one that is further off.
func runPublish(ctx context.Context, dir string, keys int) (report, error) {
	r := report{columns: []string{"run", "new", "written", "share", "compaction", "publishing", "time", "processor", "rows a second and core"}}
	store, err := file.Open(dir)
	if err != nil {
		return r, err
	}
	t, err := newTopic(ctx, store)
	if err != nil {
		return r, err
	}
	all := messages{rows: keys, keyOf: eachThenAtRandom(keys, keys), valueOf: order}
	var allAdded, allWritten size
	var allFold, allTook seconds
	for n := range 8*rounds + 1 { // so many that segments are written again, too
		was, err := t.Latest(ctx)
		if err != nil {
			return r, err
		}
		if err := t.fill(ctx, all); err != nil {
			return r, err
		}
		all.first += all.rows
		all.rows = max(1, keys/100)
		is, err := t.Latest(ctx)
		if err != nil {
			return r, err
		}
		added := size(is.OriginalTotals().Bytes - was.OriginalTotals().Bytes)
		fold, err := measure(func() error { return t.compact(ctx) })
		if err != nil {
			return r, err
		}
		var result publish.Result
		took, err := measure(func() (err error) {
			result, err = publish.Run(ctx, t.Topic, objstore.Below(store, "tables/bench"), publish.Options{})
			return err
		})
		if err != nil {
			return r, err
		}
		written, name := size(result.Wrote.Bytes), "first"
		if n > 0 {
			name = fmt.Sprint(n)
			allAdded, allWritten = allAdded+added, allWritten+written
			allFold, allTook = allFold+fold.wall, allTook+took.wall
		}
		r.add(name, added, written, ratio(written, added), fold.wall, took.wall, ratio(took.wall, fold.wall), ratio(took.cpu, fold.cpu),
			int64(float64(result.Wrote.Rows)/max(float64(took.cpu)/1e9, 0.01)))
	}
	r.atMost("bytes of all updates", int64(allWritten), 2*int64(allAdded)+mostBytes)
	r.ratio = float64(max(ratio(allWritten, 2*allAdded), ratio(allTook, allFold)))
	return r, nil
}

// order is a small JSON value.
func order(row int) []byte {
	return fmt.Appendf(nil, `{"customer":%d,"amount":%d.%02d,"status":"%s","note":"%x"}`, draw(row, 4, 50_000), draw(row, 5, 1000),
		draw(row, 6, 100), []string{"new", "paid", "sent"}[row%3], draw(row, 7, 1<<62))
}
