package drivers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestTheBookkeepingOfSmallFilesIsLinear(t *testing.T) {
	tier.Slow(t)
	n := int64(tier.Depth(t, 10_000, 100_000))
	w, inputs := newWorld(t), new(mem.Store)
	store := count.New(w.store)
	w.env.Store, w.env.Bucket = store, func(context.Context, string) (objstore.Store, error) { return inputs, nil }
	put := func(i int64) {
		w.ok(objstore.PutOnce(t.Context(), inputs, fmt.Sprintf("in/%06d.ndjson", i), fmt.Appendf(nil, "{\"id\":%d}\n", i)))
	}
	costOf := func(messages int64) count.Snapshot {
		before := store.Snapshot()
		if r := w.add("s3://b/in/", "source=s", "key=id"); r.Messages != messages {
			t.Fatalf("added %d messages, want %d", r.Messages, messages)
		}
		cost := store.Snapshot().Sub(before)
		t.Logf("%d new files: %d requests, %+v", messages, cost.Requests(), cost)
		return cost
	}
	for i := range n {
		put(i)
	}
	if cost := costOf(n); cost.BytesPut > 1200*n || cost.BytesRead > 600*n || cost.Requests() > n/20 {
		t.Errorf("%d files cost %+v", n, cost)
	}
	put(n)
	if cost := costOf(1); cost.BytesPut > 300_000 || cost.BytesRead > 400_000 || cost.Requests() > 40 {
		t.Errorf("one more file costs %+v", cost)
	}
}

func TestALateFileIsToldWhenTheLaterOnesAreGone(t *testing.T) {
	inBoth(t, func(at string) {
		w := newWorld(t)
		w.bucket()
		w.write("in/3.csv", "id,v|1,new|")
		w.add(at+"in", "source=s", "key=id")
		w.ok(os.RemoveAll(filepath.Join(w.dir, "in")))
		w.write("in/2.csv", "id,v|1,old|")
		w.add(at+"in", "source=s")
		w.warned("a new file comes before")
		w.doubts(manifest.DoubtLateFile)

		w.write("a/1.csv", "id,v|2,x|") // the names of another folder are not compared
		w.add(at+"a", "source=s")
		w.warned("")
	})
}

func TestFilesThatAreLongGoneAreForgotten(t *testing.T) {
	tier.Slow(t)
	inBoth(t, func(at string) {
		w := newWorld(t)
		w.bucket()
		w.env.Topics.NodeBytes = 2 << 10
		next := 0
		addFiles := func(n int) {
			for range n {
				w.write(fmt.Sprintf("in/%04d.csv", next), fmt.Sprintf("id|%d|", next))
				next++
			}
			if r := w.add(at+"in", "source=s", "key=id"); r.Messages != int64(n) {
				t.Fatalf("added %d messages, want %d", r.Messages, n)
			}
			w.collect()
		}
		move := func(from, to string, first, end int) {
			for i := first; i < end; i++ {
				name := fmt.Sprintf("%04d.csv", i)
				w.ok(os.Rename(filepath.Join(w.dir, from, name), filepath.Join(w.dir, to, name)))
			}
		}
		weeks := func(n int) {
			for range n {
				w.now = w.now.Add(7 * 24 * time.Hour)
				addFiles(1)
			}
		}
		w.write("away/other.csv", "id|other|") // it exists, and the later imports do not name it
		w.add(at+"away/*.csv", "source=s", "key=id")
		addFiles(99)
		addFiles(1) // the commit after the one with many sources sorts them

		move("in", "away", 0, 100)
		weeks(3)
		move("away", "in", 0, 10)
		addFiles(0) // these were not gone for long, and add nothing; no sweep sees them
		move("in", "away", 0, 10)
		weeks(3)
		known := 0
		for _, err := range w.latest().SourcesWithPrefix(t.Context(), "s") {
			w.ok(err)
			known++
		}
		if want := 1 + 2*(1+10+6); known != want || !slices.Contains(w.latest().Features(), "sorted_sources") {
			t.Errorf("the topic has %d sources and the features %v, want %d", known, w.latest().Features(), want)
		}

		move("away", "in", 0, 10)
		if gaps := w.gaps(at + "in"); !gaps.HasHoles || !strings.HasSuffix(gaps.Lost, "0099.csv") {
			t.Errorf("the gaps are %+v, want a forgotten file", gaps)
		}
		move("in", "away", 0, 10)

		move("away", "in", 50, 51)
		if r := w.add(at+"in", "source=s"); r.Messages != 1 {
			t.Errorf("a forgotten file has added %d messages", r.Messages)
		}
		w.warned("a new file comes before")
		if r := w.add(at+"away/other.csv", "source=s"); r.Messages != 0 {
			t.Error("a file that still exists was forgotten")
		}
	})
}

// collect deletes all that the latest version does not need, and checks that exactly its objects are left.
func (w *world) collect() {
	ctx := w.Context()
	c, err := w.topic.PlanCollection(ctx, manifest.Keep{Since: w.now.Add(time.Hour), MinJob: manifest.FirstJobID(time.Now().Add(time.Second))})
	w.ok(err)
	w.ok(c.Commit(ctx, manifest.Change{}))
	w.ok(c.Delete(ctx, func(manifest.Garbage) {}))
	m := w.latest()
	w.ok(m.Check(ctx))
	named := make(map[string]bool)
	for object, err := range m.Objects(ctx) {
		w.ok(err)
		named[string(w.topic.ID())+"/"+object] = true
	}
	for e, err := range w.store.List(ctx, string(w.topic.ID())+"/p/", "") {
		if w.ok(err); !named[e.Key] {
			w.Errorf("the collection has left %s", e.Key)
		}
	}
}
