package ingest_test

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

func setsDoc(id, at int) string    { return changeLine("u", id, fmt.Sprintf(`{"doc":"v%d"}`, at), at) }
func deletesDoc(id, at int) string { return changeLine("d", id, "null", at) }

// movesDoc returns the insert of a key change.
func movesDoc(from, to, at int) string {
	header := fmt.Sprintf(`{"properties":[{"key":"__debezium.oldkey","value":"{\"id\":%d}"}],`, from)
	return header + changeLine("c", to, `{"doc":`+notSent+`}`, at)[1:]
}

// afterKeyChanges imports the row 1 into a topic with a history, and then each list of events as a segment.
func afterKeyChanges(t *testing.T, segments ...[]string) *world {
	w := newWorld(t)
	_, err := w.topic.Commit(t.Context(), manifest.Change{Edit: manifest.SetHistory{State: manifest.HistoryOn}})
	w.must(ingest.Result{}, err)
	w.changes(setsDoc(1, 1))
	for _, events := range segments {
		w.must(w.as(format.NDJSON, []byte(text(events)), changeEvents))
	}
	return w
}

func TestADoubtFollowsAValueThroughKeyChanges(t *testing.T) {
	for name, c := range map[string]struct {
		segments [][]string
		reason   string // of the topic's doubt; the log always has a marked row
	}{
		"the last heir is deleted": {[][]string{{movesDoc(1, 2, 3), movesDoc(2, 3, 4), deletesDoc(3, 5)}}, "came before"},
		"the only heir is deleted": {[][]string{{movesDoc(1, 2, 3), deletesDoc(2, 4)}, {setsDoc(1, 2), deletesDoc(1, 3)}}, ""},
		"the value is replaced": {[][]string{
			{movesDoc(1, 2, 3), setsDoc(2, 4), deletesDoc(2, 5), movesDoc(2, 3, 5)}, {setsDoc(1, 2), deletesDoc(1, 3)},
		}, ""},
		"a doubt of an earlier segment": {[][]string{
			{movesDoc(1, 2, 3)}, {setsDoc(1, 2), deletesDoc(1, 3)}, {deletesDoc(2, 4), movesDoc(2, 3, 4)},
		}, "came before"},
	} {
		w := afterKeyChanges(t, c.segments...)
		w.wantLostValue(name, c.reason != "")
		latest := w.latest()
		if !strings.Contains(fmt.Sprint(latest.Doubts), c.reason) {
			t.Errorf("%s: the doubts are %v, want %q", name, latest.Doubts, c.reason)
		}
		if latest.OriginalTotals().Counts.Inexact == 0 {
			t.Errorf("%s: the log has no marked row", name)
		}
	}
}

// One row moves through new keys, each in a partition of its own. The partitions are interleaved at random.
func TestAMovedRowIsInDoubtExactlyIfItIsWrong(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Rounds(t, 80, 400, 400)) {
		random := rand.New(rand.NewPCG(seed, 1))
		partitions := [][]string{nil}
		lastSet := 1
		for at := 2; at < 8; at++ {
			id := len(partitions)
			if random.IntN(3) == 0 {
				partitions[id-1] = append(partitions[id-1], setsDoc(id, at))
				lastSet = at
				continue
			}
			partitions[id-1] = append(partitions[id-1], deletesDoc(id, at))
			partitions = append(partitions, []string{movesDoc(id, id+1, at)})
		}
		want := []string{fmt.Sprintf(`{"id":%d}={"doc":"v%d"}`, len(partitions), lastSet)}
		var events []string
		for len(partitions) > 0 {
			i := random.IntN(1 + random.IntN(min(3, len(partitions))))
			events = append(events, partitions[i][0])
			partitions[i] = partitions[i][1:]
			partitions = slices.DeleteFunc(partitions, func(p []string) bool { return len(p) == 0 })
		}
		w := afterKeyChanges(t, events)
		if got := w.state(); slices.Equal(got, want) == w.latest().HasDoubt(manifest.DoubtLostValue) {
			t.Fatalf("seed %d: the rows are %v with the doubts %v, want %v\n%s", seed, got, w.latest().Doubts, want, text(events))
		}
	}
}

func TestOneDeleteConfirmsAllCopiesOfAnEarlyInsert(t *testing.T) {
	early := []string{movesDoc(1, 2, 3), deletesDoc(2, 4)}
	latest := afterKeyChanges(t, slices.Concat(early, early, []string{movesDoc(2, 3, 4), deletesDoc(1, 3)})).latest()
	if len(latest.Doubts) > 0 || latest.LastLogDoubt().Kind != "" {
		t.Errorf("the topic has the doubts %v, and its history %v", latest.Doubts, latest.LastLogDoubt())
	}
}

func TestAnOutdatedValueBehindAFirstValueStaysInDoubt(t *testing.T) {
	w := newWorld(t, "fold=first")
	w.changes(setsDoc(1, 1), setsDoc(2, 2))
	w.must(w.as(format.NDJSON, []byte(movesDoc(1, 2, 4)), changeEvents))
	w.changes(setsDoc(1, 3), deletesDoc(1, 4))
	w.must(w.as(format.NDJSON, []byte(text([]string{deletesDoc(2, 5), movesDoc(2, 3, 5)})), changeEvents))
	if !w.latest().HasDoubt(manifest.DoubtLostValue) {
		t.Errorf("the rows %v have no doubt", w.state())
	}
}

func TestTwoMovesInOneMillisecondAreNoCopies(t *testing.T) {
	inOneMillisecond := strings.NewReplacer(`"ts_ms":3`, `"ts_ms":2`, `"ts_ms":4`, `"ts_ms":2`, `"ts_ms":5`, `"ts_ms":2`).Replace
	second := []string{movesDoc(1, 2, 2), deletesDoc(2, 3), movesDoc(1, 2, 5)}
	first := []string{deletesDoc(1, 2), movesDoc(2, 1, 3), setsDoc(1, 4), deletesDoc(1, 5)}
	w := afterKeyChanges(t, []string{inOneMillisecond(text(slices.Concat(second, first)))})
	equal(t, "state", w.state(), []string{`{"id":2}={"doc":"v4"}`})
	w.wantLostValue("two moves", false)
}

func TestASnapshotRowThatLosesSettlesNothing(t *testing.T) {
	const snapshot = `{"key":{"id":1},"value":{"op":"r","after":{"doc":"a"},"source":{"snapshot":"last","table":"t","lsn":2,"ts_ms":2}}}`
	for _, setting := range []string{"fold=last", "fold=first", "order=event_time"} {
		w := newWorld(t, setting)
		w.changes(changeLine("u", 1, `{"doc":`+notSent+`}`, 5))
		reused := manifest.Doubt{Kind: manifest.DoubtReusedColumn, Reason: "reused", Resending: manifest.Resending{IsReady: true}}
		_, err := w.topic.Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: w.latest().Last, Doubts: []manifest.Doubt{reused}}})
		w.must(ingest.Result{}, err)
		w.changes(snapshot)
		w.wantLostValue(setting, setting != "fold=last")
		if w.latest().HasDoubt(manifest.DoubtReusedColumn) != (setting != "fold=last") {
			t.Errorf("%s: the doubts are %v", setting, w.latest().Doubts)
		}
	}
}

func TestALostValueOutlastsAChangeOfTheFoldAndBack(t *testing.T) {
	w := newWorld(t, "fold=first")
	w.changes(changeLine("u", 1, `{"doc":`+notSent+`}`, 1), setsDoc(1, 2))
	for _, fold := range []manifest.Fold{manifest.FoldLast, manifest.FoldFirst} {
		was := w.latest().Settings
		now := was
		now.Fold = fold
		_, err := w.topic.Commit(t.Context(), manifest.Change{Edit: manifest.Set{Was: was, Now: now}})
		w.must(ingest.Result{}, err)
		_, err = compactor.Rebuild(t.Context(), w.topic, compactor.RebuildOptions{})
		w.must(ingest.Result{}, err)
		w.wantLostValue(string(fold), fold == manifest.FoldFirst)
	}
}

func TestAResyncKeepsAnUnmarkedLostValueThatItsSourceLacksToo(t *testing.T) {
	w := newWorld(t)
	w.changes(changeLine("u", 1, `{"n":1}`, 1))
	lost := manifest.Doubt{Kind: manifest.DoubtLostValue, Reason: "as release 0.4.0 stores it"}
	_, err := w.topic.Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: w.latest().Last, Doubts: []manifest.Doubt{lost}}})
	w.must(ingest.Result{}, err)
	source := newWorld(t)
	source.changes(changeLine("u", 1, `{"n":1,"doc":`+notSent+`}`, 1))
	view := func(w *world) iter.Seq2[segments.Message, error] {
		r, err := readerlib.Open(t.Context(), w.topic, readerlib.Options{View: readerlib.Compacted})
		w.must(ingest.Result{}, err)
		return r.Messages(t.Context())
	}
	w.must(ingest.Reconcile(t.Context(), w.topic, ingest.ReconcileSettings{
		With: w.latest(), Stored: view(w), Wanted: view(source),
		Decide: func(ingest.Differences) (ingest.Decision, error) {
			return ingest.Decision{Settles: []manifest.DoubtKind{manifest.DoubtLostValue}}, nil
		},
	}))
	w.wantLostValue("after the resync", true)
}
