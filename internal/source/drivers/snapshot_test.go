package drivers

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// drawExport writes a folder of files with random rows, and returns the state that they are.
func drawExport(w *world, r *rand.Rand, folder string) string {
	var files [2]string
	var state []string
	for i, id := range r.Perm(30)[:20] {
		row := fmt.Sprintf(`{"id":%d,"at":%d,%q:%d}`, id, 1767323040+r.IntN(2), []string{"a", "b"}[r.IntN(2)], r.IntN(2))
		files[i%2], state = files[i%2]+row+"|", append(state, fmt.Sprintf("%d=%s", id, strings.ReplaceAll(row, `"`, "")))
	}
	w.write(folder+"/0", files[0])
	w.write(folder+"/1", files[1])
	slices.Sort(state)
	return strings.Join(state, " ")
}

func TestASnapshotBecomesTheStateAfterAnyFailureOrRace(t *testing.T) {
	tier.Slow(t)
	options := []string{"key=id", "event-time=at", "snapshot", "allow-mass-delete"}
	for seed, rule := range rules {
		t.Run(rule, func(t *testing.T) {
			w, r := newWorld(t, rule, "segment_bytes=1024"), rand.New(rand.NewPCG(uint64(seed), 0))
			for round := range tier.Rounds(t, 4, 12, 120) {
				w.env.MaxMemory = int64(r.IntN(2)) << 13 // with it all is sorted in files
				before, want := w.state(), drawExport(w, r, "in")
				drawExport(w, r, "other")
				switch round % 4 {
				case 0:
					w.add("other", options[:2]...)
				case 1:
					w.compact()
				case 2:
					w.beforeCommit(r.IntN(2), func() error { w.add("other", options...); return nil })
				case 3:
					w.beforeCommit(1, func() error { return objstore.ErrDenied })
					if _, err := w.try("in", options...); err == nil {
						t.Fatal("the second commit did not fail")
					}
					isOldOrNew(t, before, w.state(), want)
				}
				w.add("in", options...)
				w.has(want)
				if again := w.add("in", "snapshot"); again.Messages != 0 || again.Duplicates != 20 {
					t.Fatalf("again: %+v", again)
				}
			}
		})
	}
}

// isOldOrNew checks that each key has its value of one of two states.
func isOldOrNew(t *testing.T, before, got, after string) {
	var states [3]map[string]string
	for i, state := range []string{before, got, after} {
		states[i] = make(map[string]string)
		for row := range strings.FieldsSeq(state) {
			key, _, _ := strings.Cut(row, "=")
			states[i][key] = row
		}
	}
	for id := range 30 {
		if key := strconv.Itoa(id); states[1][key] != states[0][key] && states[1][key] != states[2][key] {
			t.Errorf("key %s: got %q, want %q or %q", key, states[1][key], states[0][key], states[2][key])
		}
	}
}

func TestASnapshotAddsOnlyDifferences(t *testing.T) {
	w := newWorld(t, "fold=partial")
	w.add(w.write("a.csv", "id,v|1,a|2,b|3,c|"), "key=id")
	if r := w.add(w.write("a.csv", "v,id|x,4|d,4|B,2|a,1|"), "snapshot", "source=s"); r.Messages != 3 || r.Duplicates != 1 || r.Deleted != 1 {
		t.Errorf("got %+v", r)
	}
	w.has("1={id:1,v:a} 2={v:B,id:2} 4={v:d,id:4}")
	w.refuses("without --snapshot", "a.csv", "source=s")
}

func TestADoubtfulSnapshotDeletesNothing(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("a.csv", "id,v|1,a|2,b|3,cc|4,d|"), "key=id", "snapshot")
	for text, want := range map[string]string{
		"": "empty", "id,v|": "empty", "id,v|1,a|2,b|3": "line 4", `id,v|1,a|2,b|3,"c`: "line 4",
		"id,v|1,a|2,b|3,c": "cut off", "id,v|1,a|2,b|3,": "cut off", "id,v|1,a|2,b|3,x": "cut off",
	} {
		w.refuses(want, w.write("a.csv", text), "snapshot", "allow-mass-delete", "rejects=bad")
	}
	for _, text := range []string{`{"id":1}|{"id":2}|{"id":`, `[{"id":1},{"id":2},{"id":3}`} {
		w.refuses("a.json", w.write("a.json", text), "snapshot", "source=s", "rejects=bad")
	}
	w.refuses("--allow-mass-delete", w.write("a.csv", "id,v|1,a|5,e|"), "snapshot")
	w.write("in/1.csv", "id,v|1,a|2,b|")
	w.write("in/2.csv", "")
	w.refuses("no bytes", "in", "snapshot")
	if _, err := w.try(w.write("a.csv", "id,v|1,A|,b|3,cc|"), "snapshot", "rejects=bad"); !errors.Is(err, ingest.ErrRejected) {
		t.Errorf("got %v", err)
	}
	w.has("1={id:1,v:A} 2={id:2,v:b} 3={id:3,v:cc} 4={id:4,v:d}")

	// A program that never ends its last line needs no flag.
	w.add(w.write("a.csv", "id,v|1,A|2,b|3,cc"), "snapshot")
	w.add(w.write("a.csv", "id,v|1,A|2,BB"), "snapshot")
	w.has("1={id:1,v:A} 2={id:2,v:BB}")
	w.refuses("cut off", w.write("a.csv", "id,v|2,B"), "snapshot")

	w.add(w.write("txn", `{"key":"9","value":"x","txn":"1,1"}`))
	w.refuses("open transaction", "in/1.csv", "snapshot")
}

func TestARowThatEachSnapshotHasDoesNotExpire(t *testing.T) {
	tier.Slow(t)
	for _, rule := range rules {
		w, renewals := newWorld(t, rule, "value_retention=100h"), 0
		for range 9 {
			if w.add(w.write("a.csv", "id,v|1,a|"), "key=id", "snapshot").Messages > 0 {
				renewals++
			}
			w.now = w.now.Add(24 * time.Hour)
			w.compact()
			w.has("1={id:1,v:a}")
		}
		if renewals != 3 {
			t.Errorf("%s: the row was added %d times, want 3", rule, renewals)
		}
	}
}
