package backfill_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// randomParts returns rows and deletes of a few keys. Some files have several pieces.
func randomParts(random *rand.Rand) (parts []part) {
	name := 0
	for range 3 + random.IntN(3) {
		name += min(1, random.IntN(3))
		p := part{name: fmt.Sprint("file", name)}
		for range 1 + random.IntN(8) {
			op, column := "UUUD"[random.IntN(4)], "abc"[random.IntN(3)]
			p.text += fmt.Sprintf(`{"id":%d,"op":"%c","%c":1,"at":%d}`+"\n", random.IntN(6), op, column, 1772582400+random.IntN(9))
		}
		parts = append(parts, p)
	}
	return parts
}

func TestABackfillLeavesTheRowsAndCursorsOfAnOrdinaryImport(t *testing.T) {
	for i, setting := range []string{"fold=last", "fold=first", "fold=partial", "fold=all", "order=event_time"} {
		for round := range 2 {
			t.Run(fmt.Sprintf("%s, round %d", setting, round), func(t *testing.T) {
				random := rand.New(rand.NewPCG(uint64(i), uint64(round)))
				f := newFixture(t, randomParts(random), setting)
				f.match.Options.Format.EventTime = "at"
				f.newPlan(1 + random.IntN(3))

				// The tasks of a round run in any order, and one of them twice.
				for _, tasks := range f.plan.Rounds() {
					tasks = append(tasks, tasks[random.IntN(len(tasks))])
					random.Shuffle(len(tasks), func(a, b int) { tasks[a], tasks[b] = tasks[b], tasks[a] })
					f.do(tasks...)
				}
				if m := f.Head(); !m.Last.IsNone() {
					t.Errorf("the topic has messages through %s before the commit", m.Last)
				}
				r, err := f.open().Commit(t.Context())
				f.Must(err)

				if want := (backfill.Result{Messages: int64(len(f.Originals()))}); r != want {
					t.Errorf("got %+v, want %+v", r, want)
				}
				f.wantSameAsImport()
				_, err = compactor.Verify(t.Context(), f.Topic.Topic, f.Head())
				f.Must(err)
				if added := f.sync(); added != 0 {
					t.Errorf("the next import has added %d messages", added)
				}
			})
		}
	}
}

func TestABackfillContinuesATopicThatHasRows(t *testing.T) {
	f := newFixture(t, threeFiles()[:1])
	f.sync()
	f.source.parts, f.source.skipped = threeFiles(), 1
	f.newPlan(2)
	if r := f.complete(); r.Messages != 3 {
		t.Errorf("got %+v", r)
	}
	f.wantSameAsImport()
}

func TestARowThatReplacesANewerOneOfAnotherSplitRaisesADoubt(t *testing.T) {
	for second, want := range map[string]bool{`{"id":1,"at":"2026-01-01"}`: true, `{"id":2,"at":"2026-01-01"}`: false} {
		f := newFixture(t, files(`{"id":1,"at":"2026-01-02"}`, second))
		f.match.Options.Format.EventTime = "at"
		f.newPlan(2)
		f.complete()
		if m := f.Head(); m.HasDoubt(manifest.DoubtOlderRow) != want {
			t.Errorf("after %s, the doubts are %v", second, m.Doubts)
		}
	}
}

func TestTheDoubtsOfAllSplitsReachTheTopic(t *testing.T) {
	f := newFixture(t, files(`{"id":1,"at":"2026-01-02"}`, `{"id":2,"at":null}`, `{"id":3,"at":"2026-01-02"}`), "order=event_time")
	f.match.Options.Format.EventTime = "at"
	f.newPlan(1)
	f.complete()
	if m := f.Head(); !m.HasDoubt(manifest.DoubtUntimed) {
		t.Errorf("the doubts are %v", m.Doubts)
	}
}

func TestTheWriteTasksPrepareTheTableFilesOfAllCompactedSegments(t *testing.T) {
	f := newFixture(t, threeFiles())
	var prepared []manifest.Segment
	f.env.Prepare = func(_ context.Context, _ *manifest.Manifest, _ int, compacted []manifest.Segment) error {
		prepared = append(prepared, compacted...)
		return nil
	}
	f.newPlan(2)
	f.complete()
	for s, err := range f.Head().Compacted(t.Context(), manifest.All) {
		f.Must(err)
		if s.Object != "" && !slices.ContainsFunc(prepared, func(p manifest.Segment) bool { return p.Object == s.Object }) {
			t.Errorf("%s was not prepared", s.Object)
		}
	}
	f.wantSameAsImport()
}
