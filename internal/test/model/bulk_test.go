package model_test

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// TestHistoriesWithBulkImports leads the random histories with files that are large enough for column batches. The model has no
// batches: no answer may depend on them.
func TestHistoriesWithBulkImports(t *testing.T) {
	tier.Slow(t)
	const quick, full = 8, 150
	count, reached := cmp.Or(*histories, tier.Rounds(t, 2, quick, full)), map[string]int{}
	for i := 0; i < count && (*keepGoing || !t.Failed()); i++ {
		h, prepare := newBulkHistory(*firstSeed + uint64(i))
		o := lead(h, prepare)
		if o.failure != "" {
			t.Errorf("%s\nto see it again: go test ./internal/test/model -run %s -histories 1 -seed %d", report(h, prepare), t.Name(), h.seed)
		}
		for name, n := range o.reached {
			reached[name] += n
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reached)) {
		t.Logf("%9d  %s", reached[name], name)
	}
	if t.Failed() || count < quick {
		return // too few to come to everything
	}
	corners := []string{"batches of ndjson", "batches of csv", "batches of parquet", "batches in a cycle", "a bulk import is killed between segments"}
	if count >= full {
		corners = append(corners, bulkCorners...)
	}
	for _, name := range corners {
		if reached[name] == 0 {
			t.Errorf("no history has come to %q", name)
		}
	}
}

// bulkCorners are what a full run must also have come to.
var bulkCorners = []string{
	"batches under fold=last", "batches under fold=partial", "batches under fold=first", "batches under fold=all",
	"batches in order of event time", "batches with deletes", "batches around a rejected line", "batches behind an open transaction",
	"an erasure that waits for a killed job", "a bulk cycle is killed between segments", "a bulk import is overtaken", "a bulk cycle is overtaken",
	"a cycle that hands key pages over", "a key erased", "an erasure in a table", "trim: trimmed", "a version gone",
	"restore: restored, version kept: false", "a rebuild that changes values", "a rewrite of segments", "a history that equals the log",
}

// newBulkHistory returns a history whose imports and cycles read large files. Some are those of event tables, or have a history table.
func newBulkHistory(seed uint64) (h *history, prepare func(*world)) {
	d := newDice(seed ^ 0x62756c6b)
	h = newHistory(seed)
	switch d.IntN(6) {
	case 0:
		h = newEventHistory(seed)
	case 1:
		prepare = func(w *world) { w.wantsHistory = true }
	}
	h.nature.bulk = &bulkShape{hasDeletes: d.oneIn(2), hasEventTimes: d.oneIn(6)}
	if slices.Contains(h.settings, "order=event_time") {
		h.nature.bulk.hasEventTimes = !d.oneIn(4)
	}

	// The time of the model grows with the square of its rows, so a history has few files. The first step is one of them,
	// and so the keys are spelled as theirs are.
	h.steps = slices.DeleteFunc(h.steps, func(s step) bool { return s.kind == "import" || s.kind == "sync" })
	h.steps = h.steps[:min(len(h.steps), 24)]
	bulk := func() step { return step{kind: pick(d, "bulk import", "bulk sync"), seed: d.Uint64()} }
	for range 1 + d.IntN(2) {
		h.steps = slices.Insert(h.steps, d.IntN(len(h.steps)+1), bulk())
	}
	h.steps = slices.Insert(h.steps, 0, bulk())
	return h, prepare
}
