package pipeline_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestABackfillThatEndsWithinAFileKnowsThatItsRestIsMissing(t *testing.T) {
	tier.Slow(t)
	var rows []string
	for i := range 30000 {
		rows = append(rows, fmt.Sprintf("I,order-%d,1", i))
	}
	for name, c := range map[string]struct {
		change func(*world)
		doubts []manifest.DoubtKind
	}{
		"removed":  {func(w *world) { w.Must(w.In.Delete(w.Context(), "t/1.csv")) }, []manifest.DoubtKind{manifest.DoubtRemovedFile}},
		"grown":    {func(w *world) { w.put("t/1.csv", strings.Join(rows, " ")+" I,last,1") }, nil},
		"as it is": {func(*world) {}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
			w.put("t/1.csv", strings.Join(rows, " "))
			p := w.Plan("t", 2)
			w.Equal("the splits", p.Splits, 2)
			w.Must(w.TryTask(t.Context(), nil, "t", p, 0))
			c.change(w)
			w.Tasks("t", p, 0, 1, 2, 3)
			w.Commit("t", p)
			w.doubts(c.doubts...)

			// A file that the topic has to its end may be removed.
			w.Must(w.In.Delete(t.Context(), "t/1.csv"))
			w.put("t/2.csv", "I,next,1")
			w.Sync("t:synced")
			w.doubts(c.doubts...)
		})
	}
}

func TestABackfillEndsAtAFileThatWasWrittenIfItsTimeMatters(t *testing.T) {
	t.Run("file-order time", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id, file-order: time}]")
		w.putAt(1, "x.csv", "I,a,old")
		w.putAt(2, "y.csv", "U,a,middle")
		p := w.Plan("t", 2)
		w.putAt(3, "x.csv", "I,a,old U,a,new")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.Has("t", "a=new")
	})
	t.Run("names that tell no order", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
		w.putAt(1, "apple.csv", "I,a,old")
		w.putAt(2, "zebra.csv", "U,a,middle")
		p := w.Plan("t", 2)
		w.putAt(3, "apple.csv", "I,a,old U,a,new")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.doubts(manifest.DoubtFileOrder)
	})
	t.Run("a numbered file may be corrected", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
		w.putAt(1, "1.csv", "I,a,wrong")
		w.putAt(2, "2.csv", "I,b,1")
		p := w.Plan("t", 2)
		w.putAt(3, "1.csv", "I,a,corrected")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.Has("t", "a=corrected b=1")
		w.Equal("whether it has ended early", strings.Contains(w.Logged.String(), "ended early"), false)
	})
	t.Run("the newest file may grow", func(t *testing.T) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id, file-order: time}]")
		w.putAt(1, "x.csv", "I,a,old")
		w.putAt(2, "y.csv", "U,a,middle")
		p := w.Plan("t", 2)
		w.putAt(3, "y.csv", "U,a,middle U,a,new")
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		w.Has("t", "a=new")
		w.Equal("whether it has ended early", strings.Contains(w.Logged.String(), "ended early"), false)
	})
	for name, load := range map[string]string{"a new full load": "I,a,reloaded", "a new full load with the same rows": "I,a,loaded"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
			w.putAt(1, "LOAD00000001.csv", "I,a,loaded")
			w.putAt(10, "20260101-001000000.csv", "U,a,changed")
			p := w.Plan("t", 2)
			w.putAt(24*60, "LOAD00000001.csv", load)
			w.Tasks("t", p, 0, 1, 2, 3)
			w.Commit("t", p)
			w.Has("t", "a="+strings.TrimPrefix(load, "I,a,"))
			w.doubts(manifest.DoubtLateFile)
		})
	}
}

func TestARefusedPlanLeavesTheTopicHealthy(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
	w.putAt(1, "LOAD00000001.csv", "I,a,loaded")
	w.Sync("t:synced")
	w.putAt(24*60, "LOAD00000001.csv", "I,a,reloaded")
	report, err := w.Try(t.Context(), pipeline.Env{Only: "t", PlansBackfill: true})
	w.Must(err)
	w.wantError(errors.Join(report.Errors()...), source.ErrSplitChanged)
	w.Equal("the cause of a failure", report.Results[0].Cause, "")
}

func TestACycleThatCompletesABackfillReportsItsRejects(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, rejects: bad}]")
	w.put("t/1.csv", "I,a,1 I,b,too,many")
	w.Plan("t", 1)
	report, err := w.Try(t.Context(), pipeline.Env{})
	w.Must(err)
	w.wantError(errors.Join(report.Errors()...), ingest.ErrRejected)
	w.Has("t", "a=1")
	w.Sync("t:up_to_date")
}

// changingFolder is some files, and one thing that happens to them.
type changingFolder struct {
	options      string
	fill, change func(*world)
}

func newChangingFolder(r *rand.Rand) changingFolder {
	all := [][]string{
		{"1.csv", "3.csv", "5.csv", "7.csv"}, {"fig.csv", "apple.csv", "plum.csv", "cherry.csv"},
		{"LOAD00000001.csv", "LOAD00000002.csv", "20260101-001000000.csv", "20260101-002000000.csv"},
	}
	kind := r.IntN(len(all))
	names, c := all[kind], changingFolder{}
	if kind == 1 && r.IntN(2) == 0 {
		c.options = ", file-order: time"
	} else if kind == 1 {
		names = slices.Sorted(slices.Values(names))
	}
	rows := func(value string) string {
		return fmt.Sprintf("U,k%d,%s U,k%d,%[2]s U,%[2]s,1", r.IntN(3), value, r.IntN(3))
	}
	texts := []string{rows("a"), rows("b"), rows("c"), rows("d")}
	c.fill = func(w *world) {
		for i, name := range names {
			w.putAt(10*i, name, texts[i])
		}
	}
	const nextDay = 24 * 60
	at, more, added := r.IntN(len(names)), rows("new"), []string{"4.csv", "date.csv", "20260101-001500000.csv"}[kind]
	remove := func(w *world, name string) { w.Must(w.In.Delete(w.Context(), "t/"+name)) }
	changes := []func(*world){
		func(w *world) { w.putAt(nextDay, names[at], texts[at]+" "+more) },
		func(w *world) { w.putAt(nextDay, names[at], more) },
		func(w *world) { w.putAt(nextDay, names[at], texts[at]) },
		func(w *world) { w.putAt(nextDay, added, more) },
		func(w *world) { remove(w, names[at]) },
		func(w *world) {
			remove(w, names[at])
			w.putAt(10*at, "archive/"+names[at], texts[at])
		},
		func(w *world) {
			for _, name := range names {
				remove(w, name)
			}
			w.putAt(nextDay, names[0], more)
		},
	}
	c.change = changes[r.IntN(len(changes))]
	return c
}

// A backfill sees each file at another time. Unless it has a problem, its rows are those of cycles that had none, and that ran after
// each number of the files, before the change and after it.
func TestAFolderThatChangesDuringABackfillGivesTheRowsOfSomeCyclesOrAProblem(t *testing.T) {
	healthyRows := func(w *world) (rows string, isHealthy bool) {
		report, err := w.Try(w.Context(), pipeline.Env{})
		w.Must(err)
		return fmt.Sprint(w.TableRows("t")), len(report.Errors()) == 0 && len(w.Latest("t").Doubts) == 0
	}
	for seed := range cmp.Or(*backfillSeeds, tier.Rounds(t, 6, 30, 100)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(uint64(seed), 100))
			folder := newChangingFolder(r)
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id"+folder.options+"}]")
			folder.fill(w)
			p := w.Plan("t", 4)
			changesAt := r.IntN(p.Tasks + 1)
			for step, index := range r.Perm(p.Tasks) {
				if step == changesAt {
					folder.change(w)
				}
				w.Must(w.TryTask(t.Context(), nil, "t", p, index))
			}
			if changesAt == p.Tasks {
				folder.change(w)
			}
			w.Tasks("t", p, 1, 2, 3)
			if _, err := w.TryCommit(t.Context(), nil, "t", p); err != nil {
				w.wantError(err, ingest.ErrBadInput)
				return
			}
			got, isHealthy := healthyRows(w)

			var allowed []string
			for seen := 0; seen <= 4 && isHealthy; seen++ {
				oracle := newWorld(t, w.Text)
				folder.fill(oracle)
				if seen > 0 {
					oracle.keepOldest(seen)
					oracle.Sync("")
					folder.fill(oracle)
				}
				folder.change(oracle)
				if rows, ok := healthyRows(oracle); ok {
					allowed = append(allowed, rows)
				}
			}
			if isHealthy && !slices.Contains(allowed, got) {
				t.Errorf("the rows are %s, want one of %q\n%s", got, allowed, &w.Logged)
			}
		})
	}
}

// keepOldest removes all but so many files.
func (w *world) keepOldest(files int) {
	var all []objstore.Entry
	for e, err := range w.In.List(w.Context(), "", "") {
		w.Must(err)
		all = append(all, e)
	}
	slices.SortFunc(all, func(a, b objstore.Entry) int { return a.Modified.Compare(b.Modified) })
	for _, e := range all[files:] {
		w.Must(w.In.Delete(w.Context(), e.Key))
	}
}
