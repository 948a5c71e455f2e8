package backfill_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func progressOf(t *testing.T, f *fixture) *backfill.Progress {
	t.Helper()
	p, err := backfill.ProgressOf(t.Context(), f.Topic.Topic, f.Head())
	f.Must(err)
	return p
}

func TestProgressNamesTheFirstRoundWithTasksLeft(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.newPlan(2)
	for _, step := range []struct {
		do     []int
		splits int
		round  backfill.Round
		left   []int
	}{
		{nil, 0, backfill.Import, []int{0, 1}},
		{[]int{0}, 2, backfill.Import, []int{1}},
		{[]int{1, 3}, 3, backfill.Hash, []int{2}},
		{[]int{5}, 3, backfill.Resolve, []int{4}}, // nothing needs the other hash task now
		{[]int{4}, 3, backfill.Write, []int{6, 7}},
		{[]int{6, 7}, 3, "commit", nil},
	} {
		f.do(step.do...)
		if p := progressOf(t, f); p.Plan != f.plan || p.SplitsDone != step.splits || p.Round != step.round || !slices.Equal(p.TasksLeft, step.left) {
			t.Errorf("after %v: got %+v", step.do, p)
		}
	}
	f.complete()
	if p := progressOf(t, f); p != nil {
		t.Errorf("after the commit: got %+v", p)
	}
}

func TestAVoidPlanHasNoProgress(t *testing.T) {
	for _, name := range []string{"another import", "other settings", "a deleted plan"} {
		f := plannedBehindRows(t)
		voidingEvents[name](f)
		if p := progressOf(t, f); p != nil {
			t.Errorf("after %s: got %+v", name, p)
		}
	}
}

func TestACollectionSparesAPlanOnlyWhileItsTasksMakeProgress(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.newPlan(2)
	since := progressOf(t, f).UpdatedAt.Add(time.Nanosecond) // the clock of the store advances with each write
	keep := manifest.Keep{MinJob: manifest.JobID(f.NewID())}
	if got, err := backfill.Spare(t.Context(), f.Through(f.Store), keep, since); err != nil || got.MinJob != keep.MinJob {
		t.Errorf("an abandoned plan: got %+v, %v", got, err)
	}
	f.do(0)
	if got, err := backfill.Spare(t.Context(), f.Through(f.Store), keep, since); err != nil || got.MinJob != f.plan.ID {
		t.Errorf("an active plan: got %+v, %v", got, err)
	}
}
