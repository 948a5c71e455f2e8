package pipeline_test

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/publish"
)

func (w *world) health(name string) string {
	w.Helper()
	h, err := w.Runner.StateOf(w.Context(), w.Topic(name), w.Latest(name), nil)
	w.Must(err)
	return h.State
}

func TestADamagedTableShowsAndIsRebuilt(t *testing.T) {
	for folder, wait := range map[string]time.Duration{"d/": 6 * time.Hour, "_delta_log/": 0} { // a cycle sees where the log ends
		w := newWorld(t, "sources: ["+stock+"]")
		w.put("stock/1.csv", "I,a,1 I,b,1")
		w.Sync("stock:synced")
		w.put("stock/2.csv", "U,a,2")
		w.Sync("stock:synced")
		w.Must(w.Store.Delete(t.Context(), slices.Max(slices.Collect(maps.Keys(w.Objects("tables/stock/"+folder))))))

		w.Equal("health", w.health("stock"), "damaged")
		_, err := w.Runner.Verify(t.Context(), w.Topic("stock"), jobs.VerifyOptions{})
		w.Equal("verify fails", errors.Is(err, publish.ErrDamaged), true)
		w.Advance(wait)
		w.Equal("repaired objects", w.Sync("stock:synced")[0].Repaired, 1)
		w.Equal("health", w.health("stock"), "ok")
		w.Equal("steps of the next cycle", w.Sync("stock:up_to_date")[0].Steps, "[]")
		w.Has("stock", "a=2 b=1")
	}
}

func TestACycleThatChecksTablesRepairsThemAtOnce(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1 I,b,1")
	w.Sync("stock:synced")
	w.SyncWith(pipeline.Env{ChecksTables: true}, "stock:up_to_date")
	w.Must(w.Store.Delete(t.Context(), slices.Max(slices.Collect(maps.Keys(w.Objects("tables/stock/d/"))))))
	w.Equal("repaired objects", w.SyncWith(pipeline.Env{ChecksTables: true}, "stock:synced")[0].Repaired, 1)
	w.Has("stock", "a=1 b=1")
}

func TestUpkeepRemovesWhatAKilledPublishWroteAfterAnErasure(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1 I,customer-17,1")
	w.Sync("stock:synced")
	var isKilled atomic.Bool
	var eraseErr error
	slow := fault.New(w.Store, func(op fault.Op) fault.Fault {
		if isKilled.Load() {
			return fault.Before
		}
		if op.Verb == fault.Put && strings.HasSuffix(op.Key, ".parquet") {
			_, eraseErr = w.Runner.Erase(t.Context(), w.Topic("stock"), [][]byte{[]byte("customer-17")}, jobs.EraseOptions{})
			isKilled.Store(true)
		}
		return fault.None
	})
	topic, err := manifest.Open(t.Context(), slow, "stock", manifest.Env{Now: w.Now})
	w.Must(err)
	_, err = w.Runner.Publish(t.Context(), topic, jobs.PublishOptions{Rebuild: true})
	w.Equal("the publish fails, and the erasure waits for it", err != nil && errors.Is(eraseErr, erase.ErrHeld), true)
	hasKey := func(body []byte) bool { return bytes.Contains(body, []byte("customer-17")) }
	isInTable := func() bool { return slices.ContainsFunc(slices.Collect(maps.Values(w.Objects("tables/"))), hasKey) }
	w.Equal("the key is back", isInTable(), true)

	w.Advance(6 * time.Hour)
	w.Sync("stock:synced")
	w.Equal("the key is in the table", isInTable(), false)
	_, err = w.Runner.Verify(t.Context(), w.Topic("stock"), jobs.VerifyOptions{})
	w.Must(err)
}
