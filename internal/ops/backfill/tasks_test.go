package backfill_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

func TestATaskOrACommitWaitsForTheRoundsThatItNeeds(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.newPlan(2)
	for _, step := range []struct{ do, waiting []int }{
		{do: []int{1}, waiting: []int{2, 4, 6}},
		{do: []int{0}, waiting: []int{6}},
		{do: []int{4}, waiting: []int{6, 7}}, // the resolve tasks make up for the hash tasks
		{do: []int{5, 7}},
	} {
		f.do(step.do...)
		for _, index := range step.waiting {
			if _, err := f.tryTask(index); !errors.Is(err, compactor.ErrNotDone) {
				t.Errorf("task %d after %v: got %v", index, step.do, err)
			}
		}
		if _, err := f.open().Commit(t.Context()); !errors.Is(err, compactor.ErrNotDone) {
			t.Fatalf("the commit after %v: got %v", step.do, err)
		}
	}
	f.do(6)
	_, err := f.open().Commit(t.Context())
	f.Must(err)
	f.wantSameAsImport()
}

func TestATaskReportsItsRoundAndWhetherItWasDoneBefore(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.newPlan(1)
	for index, round := range []compactor.TaskKind{"import", "hash", "resolve", "write"} {
		for _, state := range []string{"done", "already_done"} {
			if done, err := f.tryTask(index); err != nil || done.Kind != round || string(done.State) != state {
				t.Errorf("task %d: got %+v, %v; want %s", index, done, err, state)
			}
		}
	}
	for _, index := range []int{-1, 4} {
		if _, err := f.tryTask(index); !errors.Is(err, compactor.ErrNoTask) {
			t.Errorf("task %d: got %v", index, err)
		}
	}
}

func TestARepeatedImportTaskSkipsTheSplitsThatAreDone(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.newPlan(2)
	unreadable := errors.New("unreadable")
	f.source.parts[2].err = unreadable
	if _, err := f.tryTask(0); !errors.Is(err, unreadable) {
		t.Fatalf("got %v", err)
	}
	f.source.parts[2].err = nil
	f.do(0, 1)
	if want := []int{0, 2, 2, 1}; !slices.Equal(f.source.imports, want) {
		t.Errorf("the splits were imported as %v, want %v", f.source.imports, want)
	}
	f.complete()
	f.wantSameAsImport()
}

func TestOfTwoProcessesWithTheSameTaskOnlyTheFirstCounts(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.newPlan(1)
	segmentObjects := func() (n int) {
		for entry, err := range f.Store.List(t.Context(), "", "") {
			f.Must(err)
			if strings.HasSuffix(entry.Key, ".arrow") {
				n++
			}
		}
		return n
	}
	for index := range 4 {
		slower := f.open()
		f.do(index)
		before := segmentObjects()
		_, err := slower.Do(t.Context(), index)
		f.Must(err)
		if after := segmentObjects(); before == 0 || after != before {
			t.Errorf("the second task %d has made %d segments of %d", index, after, before)
		}
	}

	slower := f.open()
	f.complete()
	_, err := slower.Commit(t.Context())
	f.Must(err)
	f.wantSameAsImport()
}

func TestACommittedPlanAddsNothingMoreEvenIfItIsForgotten(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.newPlan(1)
	late := f.open()
	f.complete()
	f.Must(f.open().Forget(t.Context()))

	if done, err := late.Do(t.Context(), 0); err != nil || done.State != "already_done" {
		t.Errorf("a task that began before the commit: got %+v, %v", done, err)
	}
	if r := f.complete(); r != (backfill.Result{}) {
		t.Errorf("the second commit: got %+v", r)
	}
	if isBackfill, err := backfill.IsBackfill(t.Context(), f.Topic.Topic, f.plan.ID); !isBackfill || err != nil {
		t.Errorf("IsBackfill: got %t, %v", isBackfill, err)
	}
	f.wantSameAsImport()
}

func TestAnotherProcessCompletesABackfillThatWasKilledAtAnyWrite(t *testing.T) {
	for writes := 0; ; writes++ {
		f := newFixture(t, threeFiles()[:2])
		f.newPlan(1)
		f.through = fault.New(f.Store, killAfter(writes))
		_, err := f.open().Complete(t.Context())

		f.through = f.Store
		f.complete()
		f.wantSameAsImport()
		if err == nil {
			return
		}
	}
}

// killAfter lets so many writes succeed. The next one loses its answer, and all later requests fail but deletes. So a process that
// cleans up after a write with an unknown outcome does harm.
func killAfter(writes int) fault.Hook {
	var begun atomic.Int64
	return func(op fault.Op) fault.Fault {
		n := begun.Load()
		if op.Verb == fault.Put {
			n = begun.Add(1) - 1
		}
		switch {
		case n > int64(writes) && op.Verb != fault.Delete:
			return fault.Before
		case n == int64(writes) && op.Verb == fault.Put:
			return fault.After
		}
		return fault.None
	}
}

func TestATaskNeedsHalfOfThePlannedMemoryAndASyncAllOfIt(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.env.Job.Policy.Memory = 1 << 30
	f.newPlan(1)

	f.env.Job.Policy.Memory = 512<<20 - 1
	if _, err := f.tryTask(0); !errors.Is(err, backfill.ErrNeedsMemory) {
		t.Errorf("a task with less than half: got %v", err)
	}
	f.env.Job.Policy.Memory = 512 << 20
	f.do(0)
	for _, memory := range []int64{0, 1<<30 - 1} { // no limit counts as 512 MiB
		f.env.Job.Policy.Memory = memory
		if _, err := f.open().Complete(t.Context()); !errors.Is(err, backfill.ErrNeedsMemory) {
			t.Errorf("a sync with %d bytes: got %v", memory, err)
		}
	}
	f.env.Job.Policy.Memory = 1 << 30
	f.complete()
}

func TestOnlyAsManyTasksImportAsTheSourceCanServe(t *testing.T) {
	f := newFixture(t, threeFiles())
	f.source.maxTasks = 2
	f.newPlan(3)
	f.do(2, 1, 0)
	if want := []int{1, 0, 2}; !slices.Equal(f.source.imports, want) || f.plan.Importers != 2 {
		t.Errorf("%+v has imported the splits %v, want %v", f.plan, f.source.imports, want)
	}
	f.complete()
	f.wantSameAsImport()
}
