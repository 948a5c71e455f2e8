package pipeline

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
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/publish"
)

func (w *world) health(name string) string {
	w.Helper()
	h, err := w.runner.StateOf(w.Context(), w.topic(name), w.latest(name), nil)
	w.ok(err)
	return h.State
}

func TestADamagedTableShowsAndIsRebuilt(t *testing.T) {
	for folder, wait := range map[string]time.Duration{"d/": 6 * time.Hour, "_delta_log/": 0} { // a cycle sees where the log ends
		w := newWorld(t, "sources: ["+stock+"]")
		w.put("stock/1.csv", "I,a,1 I,b,1")
		w.sync("stock:synced")
		w.put("stock/2.csv", "U,a,2")
		w.sync("stock:synced")
		w.ok(w.store.Delete(t.Context(), slices.Max(slices.Collect(maps.Keys(w.objects("tables/stock/"+folder))))))

		w.equal("health", w.health("stock"), "damaged")
		_, err := w.runner.Verify(t.Context(), w.topic("stock"), jobs.VerifyOptions{})
		w.equal("verify fails", errors.Is(err, publish.ErrDamaged), true)
		w.advance(wait)
		w.equal("repaired objects", w.sync("stock:synced")[0].Repaired, 1)
		w.equal("health", w.health("stock"), "ok")
		w.equal("steps of the next cycle", w.sync("stock:up_to_date")[0].Steps, "[]")
		w.has("stock", "a=2 b=1")
	}
}

func TestACycleThatChecksTablesRepairsThemAtOnce(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1 I,b,1")
	w.sync("stock:synced")
	w.syncWith(Env{ChecksTables: true}, "stock:up_to_date")
	w.ok(w.store.Delete(t.Context(), slices.Max(slices.Collect(maps.Keys(w.objects("tables/stock/d/"))))))
	w.equal("repaired objects", w.syncWith(Env{ChecksTables: true}, "stock:synced")[0].Repaired, 1)
	w.has("stock", "a=1 b=1")
}

func TestUpkeepRemovesWhatAKilledPublishWroteAfterAnErasure(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1 I,customer-17,1")
	w.sync("stock:synced")
	var isKilled atomic.Bool
	var eraseErr error
	slow := fault.New(w.store, func(op fault.Op) fault.Fault {
		if isKilled.Load() {
			return fault.Before
		}
		if op.Verb == fault.Put && strings.HasSuffix(op.Key, ".parquet") {
			_, eraseErr = w.runner.Erase(t.Context(), w.topic("stock"), [][]byte{[]byte("customer-17")}, jobs.EraseOptions{})
			isKilled.Store(true)
		}
		return fault.None
	})
	topic, err := manifest.Open(t.Context(), slow, "stock", manifest.Env{Now: w.now})
	w.ok(err)
	_, err = w.runner.Publish(t.Context(), topic, jobs.PublishOptions{Rebuild: true})
	w.equal("the publish fails, and the erasure waits for it", err != nil && errors.Is(eraseErr, erase.ErrHeld), true)
	hasKey := func(body []byte) bool { return bytes.Contains(body, []byte("customer-17")) }
	isInTable := func() bool { return slices.ContainsFunc(slices.Collect(maps.Values(w.objects("tables/"))), hasKey) }
	w.equal("the key is back", isInTable(), true)

	w.advance(6 * time.Hour)
	w.sync("stock:synced")
	w.equal("the key is in the table", isInTable(), false)
	_, err = w.runner.Verify(t.Context(), w.topic("stock"), jobs.VerifyOptions{})
	w.ok(err)
}
