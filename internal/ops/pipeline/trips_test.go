package pipeline_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

const manyKeys = 30_000

// putChanges writes the nth file of stock. The first one has all keys, and the others 300 random ones.
func (w *world) putChanges(n int) {
	ids := rand.New(rand.NewPCG(uint64(n), 0)).Perm(manyKeys)
	if n > 0 {
		ids = ids[:300]
	}
	var rows []string
	for _, id := range ids {
		rows = append(rows, fmt.Sprintf("U,order-%d,%d", id, n))
	}
	w.put(fmt.Sprintf("stock/%03d.csv", n), strings.Join(rows, " "))
}

// trips returns how many requests some work makes one after the other. In a bubble, only they take time.
func (w *world) trips(work func(objstore.Store)) int {
	const delay = 30 * time.Millisecond
	began := time.Now()
	work(fault.New(w.Store, func(fault.Op) fault.Fault {
		time.Sleep(delay)
		return fault.None
	}))
	return int(time.Since(began) / delay)
}

func TestFewRequestsWaitForEachOther(t *testing.T) {
	for _, layout := range []string{"columns", "rows"} {
		tier.Bubble(t, func(t *testing.T) {
			w := newWorld(t, "defaults: {layout: "+layout+"}\nsources: ["+stock+"]")
			for n := range 3 {
				w.putChanges(n)
				w.Sync("stock:synced")
			}
			w.putChanges(3)
			cycle := w.trips(func(s objstore.Store) { w.SyncWith(pipeline.Env{Store: s}, "stock:synced") })
			idle := w.trips(func(s objstore.Store) { w.SyncWith(pipeline.Env{Store: s}, "stock:up_to_date") })
			get := w.trips(func(s objstore.Store) {
				topic, err := manifest.Open(t.Context(), s, "stock", manifest.Env{})
				w.Must(err)
				r, err := readerlib.Open(t.Context(), topic, readerlib.Options{View: readerlib.Latest})
				w.Must(err)
				_, isFound, err := r.Get(t.Context(), []byte("order-4711"))
				w.Must(err)
				w.Equal("found", isFound, true)
			})
			if cycle > 18 || idle > 4 || get > 7 {
				t.Errorf("with %s, a cycle waits for %d requests, an idle one for %d, and a lookup for %d; want 18, 4 and 7", layout, cycle, idle, get)
			}
		})
	}
}

// repeater runs cycles as --every does, and counts their reads of the key indexes that the first cycle has written.
type repeater struct {
	*world
	file  *pipeline.File
	first map[string][]byte

	mu    sync.Mutex
	reads int
	fault fault.Fault // of the next such read
}

func newRepeater(t *testing.T) *repeater {
	r := &repeater{world: newWorld(t, "sources: ["+stock+"]"), file: new(pipeline.File)}
	r.cycle(0)
	r.first = r.Objects(string(r.Topic("stock").ID()) + "/x/")
	return r
}

func (r *repeater) cycle(n int) (reads int) {
	r.Helper()
	r.putChanges(n)
	file, err := pipeline.Parse("f.yaml", []byte(r.Text), pipeline.ParseOptions{})
	r.Must(err)
	file.Follow(r.file)
	r.file, r.reads = file, 0
	store := fault.New(r.Store, func(op fault.Op) (f fault.Fault) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if op.Verb == fault.ReadAt && r.first[op.Key] != nil {
			r.reads++
			f, r.fault = r.fault, fault.None
		}
		return f
	})
	report, err := file.Sync(r.Context(), pipeline.Env{Store: store, Jobs: new(jobs.Runner), Every: time.Minute, Bucket: r.Bucket})
	r.Must(err)
	r.Equal("errors", report.Errors(), "[]")
	r.Equal("rows", *report.Results[0].Rows, manyKeys)
	return r.reads
}

func TestRepeatedCyclesKeepKeyIndexesInMemory(t *testing.T) {
	r := newRepeater(t)
	r.cycle(1) // it asks for room
	filling, next := r.cycle(2), r.cycle(3)
	if filling == 0 || next > 0 {
		t.Errorf("two cycles read the first index %d and %d times, want the second one not at all", filling, next)
	}
}

func TestWrongBytesOfOneReadAreNotKept(t *testing.T) {
	r := newRepeater(t)
	r.cycle(1)
	r.fault = fault.Wrong
	r.cycle(2)
	r.cycle(3)
	r.Equal("quarantined", len(r.Latest("stock").Quarantined), 0)
}
