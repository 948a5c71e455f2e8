package ingest_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// distant is a store that answers each request after 15 to 65 ms, in the middle of which the
// request takes effect.
type distant struct{ objstore.Store }

func (distant) travel() { time.Sleep(7500*time.Microsecond + rand.N(25*time.Millisecond)) }

func (d distant) Put(ctx context.Context, key string, body objstore.Body) error {
	d.travel()
	defer d.travel()
	return d.Store.Put(ctx, key, body)
}

func (d distant) Get(ctx context.Context, key string, max int64) ([]byte, error) {
	d.travel()
	defer d.travel()
	return d.Store.Get(ctx, key, max)
}

func (d distant) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		d.travel()
		defer d.travel()
		d.Store.List(ctx, prefix, after)(yield)
	}
}

func (d distant) Delete(ctx context.Context, key string) error {
	d.travel()
	defer d.travel()
	return d.Store.Delete(ctx, key)
}

// TestManyIngestsAtOnceAllSucceed has a change of the settings among them, which stands for all
// edits that do not conflict with an append.
func TestManyIngestsAtOnceAllSucceed(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const writers = 128
		base := new(mem.Store)
		topic, err := manifest.Create(t.Context(), base, manifest.NewTopic{Name: "t"}, manifest.Env{})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		requests := make([]int64, writers)
		var all sync.WaitGroup
		for w := range writers {
			all.Go(func() {
				store := count.New(distant{base})
				topic, err := manifest.Open(t.Context(), store, "t", manifest.Env{})
				if err == nil {
					_, err = ingest.Run(t.Context(), topic, strings.NewReader(fmt.Sprintf(`{"value":"%d"}`, w)), ingest.Settings{})
				}
				if err != nil {
					t.Errorf("writer %d: %v", w, err)
				}
				requests[w] = store.Snapshot().Requests()
			})
		}
		time.Sleep(5 * time.Second)
		store := count.New(distant{base})
		other, err := manifest.Open(t.Context(), store, "t", manifest.Env{})
		if err != nil {
			t.Fatal(err)
		}
		now := manifest.DefaultSettings()
		now.MinLag++
		if _, err := other.Commit(t.Context(), manifest.Change{Edit: manifest.Set{Was: manifest.DefaultSettings(), Now: now}}); err != nil {
			t.Error(err)
		}
		set := store.Snapshot().Requests()
		all.Wait()
		took := time.Since(began)

		m, err := topic.Latest(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(requests)
		median, most := requests[writers/2], requests[writers-1]
		t.Logf("an ingest needs %d requests, at most %d; the settings %d; all took %s", median, most, set, took)
		// An ingest that is overtaken once needs at least 17.
		if median > 25 || most > 50 || took > 2*time.Minute {
			t.Error("they don't take turns")
		}
		if m.OriginalTotals().Items != writers || m.Version != writers+1 {
			t.Errorf("version %d has %d segments, want one of each writer", m.Version, m.OriginalTotals().Items)
		}
	})
}
