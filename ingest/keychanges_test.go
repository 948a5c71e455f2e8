package ingest_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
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
		reason   string // of the topic's doubt; the history always has one
	}{
		"the last heir is deleted": {[][]string{{movesDoc(1, 2, 3), movesDoc(2, 3, 4), deletesDoc(3, 5)}}, "came before"},
		"the only heir is deleted": {[][]string{{movesDoc(1, 2, 3), deletesDoc(2, 4)}, {setsDoc(1, 2), deletesDoc(1, 3)}}, ""},
		"the value is replaced": {[][]string{
			{movesDoc(1, 2, 3), setsDoc(2, 4), deletesDoc(2, 5), movesDoc(2, 3, 5), setsDoc(1, 2), deletesDoc(1, 3)},
		}, ""},
		"a doubt of an earlier segment": {[][]string{
			{movesDoc(1, 2, 3), setsDoc(1, 2), deletesDoc(1, 3)}, {deletesDoc(2, 4), movesDoc(2, 3, 4)},
		}, "from a row whose values"},
	} {
		latest := afterKeyChanges(t, c.segments...).latest()
		if latest.HasDoubt(manifest.DoubtLostValue) != (c.reason != "") || !strings.Contains(fmt.Sprint(latest.Doubts), c.reason) {
			t.Errorf("%s: the doubts are %v, want %q", name, latest.Doubts, c.reason)
		}
		if latest.LastLogDoubt().Kind != manifest.DoubtLostValue {
			t.Errorf("%s: the history has no doubt", name)
		}
	}
}

// One row moves through new keys, each in a partition of its own. The partitions are interleaved at random.
func TestAMovedRowIsInDoubtExactlyIfItIsWrong(t *testing.T) {
	for seed := range uint64(400) {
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
	w.must(w.as(format.NDJSON, []byte(text([]string{movesDoc(1, 2, 4), setsDoc(1, 3), deletesDoc(1, 4)})), changeEvents))
	w.must(w.as(format.NDJSON, []byte(text([]string{deletesDoc(2, 5), movesDoc(2, 3, 5)})), changeEvents))
	if !w.latest().HasDoubt(manifest.DoubtLostValue) {
		t.Errorf("the rows %v have no doubt", w.state())
	}
}
