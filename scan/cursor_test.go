package scan_test

import (
	"bytes"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/scan"
)

// backUp returns the topic in a copy of its store, whose clock is a day ahead.
func (o *topic) backUp(store objstore.Store) *topic {
	ctx, copied := o.t.Context(), new(mem.Store)
	for _, e := range must(collect(store.List(ctx, "", ""))) {
		check(copied.Put(ctx, e.Key, bytes.NewReader(must(store.Get(ctx, e.Key, e.Bytes)))))
	}
	restored := &topic{t: o.t}
	restored.minutes.Store(24 * 60)
	restored.Topic = must(ledgerfold.New(copied, restored.env()).Topic(ctx, "t"))
	return restored
}

func TestACursorContinuesOnlyItsOwnTopic(t *testing.T) {
	store, n := new(mem.Store), scan.Columns("n")
	o := newTopicIn(t, store).add(`a={"n":1}`)
	o.want("1", n, scan.Log(), scan.Resume(""))
	early, restored := o.scan().Cursor(), o.backUp(store)
	s := o.add(`a={"n":2}`).scan(scan.Log(), scan.Resume(early))
	cursor, end := s.Cursor(), s.End()
	o.want("", n, scan.Log(), scan.Resume(cursor+"\n"))
	o.add(`a={"n":3}`).compact().want("3", n, scan.Log(), scan.Resume(cursor))
	o.want("", n, scan.Log(), scan.AsOf(minute(1)), scan.After(end))
	o.wantError(nil, "begins after its end", scan.Log(), scan.AsOf(minute(1)), scan.Resume(cursor))
	o.wantError(scan.ErrStaleCursor, "not a cursor", scan.Resume("3:0"))

	recreated := newTopic(t)
	for _, other := range []*topic{recreated, restored} {
		other.wantError(scan.ErrStaleCursor, "beyond the end", scan.Log(), scan.After(end))
		other.wantError(scan.ErrStaleCursor, "", scan.Log(), scan.Resume(cursor))
		other.add(`b={"n":4}`).add(`b={"n":5}`).add(`b={"n":6}`)
		other.wantError(scan.ErrStaleCursor, "", scan.Log(), scan.Resume(cursor))
	}
	restored.want("4 5 6", n, scan.Log(), scan.Resume(early))

	// After a hundred versions and a collection, only the timeline knows the version of the cursor.
	for _, each := range []*topic{o, restored} {
		for range 110 {
			must(each.Manifest().Commit(t.Context(), manifest.Change{Edit: manifest.Settle{}}))
		}
		each.collect()
	}
	o.want("3", n, scan.Log(), scan.Resume(cursor))
	restored.wantError(scan.ErrStaleCursor, "backup", scan.Log(), scan.Resume(cursor))
}

func TestACursorOfTheLogOutlivesARebuild(t *testing.T) {
	o := newTopic(t).add(`a={"n":1}`, `a={"n":2}`).compact()
	cursor := o.scan().Cursor()
	o.set("fold=all")
	must(o.Rebuild(t.Context(), ledgerfold.RebuildOptions{}))
	o.add(`a={"n":3}`).want("3", scan.Columns("n"), scan.Log(), scan.Resume(cursor))
	o.wantError(scan.ErrStaleCursor, "rebuilt", scan.Resume(cursor))
}
