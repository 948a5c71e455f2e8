package compactor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// savePlan saves a plan with so many tasks of each kind.
func (w *world) savePlan(tasks int) (manifest.JobID, *Plan) {
	w.Helper()
	m, job := w.Head(), w.job()
	job.Policy.Tasks = tasks
	p, err := NewPlan(context.Background(), w.Topic.Topic, m, job)
	w.Must(err)
	plan, err := p.Save(context.Background(), w.Topic.Topic, m)
	w.Must(err)
	return plan, p
}

func (w *world) do(plan manifest.JobID, index int) (Done, error) {
	return Do(context.Background(), w.Topic.Topic, plan, index, w.job())
}

func (w *world) finish(plan manifest.JobID) (Result, error) {
	return Finish(context.Background(), w.Topic.Topic, plan, w.job())
}

// Tasks are done in any order, but write tasks after all resolve tasks, and a plan is
// committed once, with the account that one run has.
func TestTasksMakeWhatOneRunMakes(t *testing.T) {
	whole := wideWorld(t)
	want := whole.run()
	w := wideWorld(t)
	w.policy.RangeBytes = 100 // tasks stay as many as were asked for
	plan, p := w.savePlan(3)
	if p.of(TaskResolve) != 3 || p.of(TaskWrite) != 3 {
		t.Fatalf("tasks %+v, want 3 of each kind", p.Tasks)
	}
	if _, err := w.do(plan, 9); !errors.Is(err, ErrNoTask) {
		t.Errorf("task 9: %v", err)
	}
	for n, i := range []int{2, 0, 1, 5, 3, 4} {
		if n == 2 {
			if _, err := w.do(plan, 4); !errors.Is(err, ErrNotDone) || !strings.Contains(err.Error(), "[1]") {
				t.Errorf("a write task before all resolve tasks: %v", err)
			}
		}
		if _, err := w.finish(plan); !errors.Is(err, ErrNotDone) {
			t.Errorf("finished before task %d: %v", i, err)
		}
		for _, state := range []string{"done", "already_done"} {
			if done, err := w.do(plan, i); err != nil || done.State != state || done.Index != i {
				t.Errorf("task %d: %+v, %v, want %s", i, done, err, state)
			}
		}
	}
	w.pass(hour)
	got, err := w.finish(plan)
	w.Must(err)
	if got.Report != want.Report || got.Horizon != want.Horizon || !slices.Equal(w.rows(), whole.rows()) {
		t.Errorf("%+v, want %+v, or other rows", got, want)
	}
	m := w.Head()
	if last := testtopic.Tier(m.Compacted).All()[len(testtopic.Tier(m.Compacted).All())-1]; !last.CompactedAt.Equal(w.Now) {
		t.Errorf("the retention of tombstones counts from %s, and the commit was at %s", last.CompactedAt, w.Now)
	}
	if again, err := w.finish(plan); err != nil || again.State != StateAlreadyCompacted || w.Head().Version != m.Version {
		t.Errorf("finished again: %s, %v", again.State, err)
	}
	w.verify()
}

// The position ranges of write tasks are saved once: a process that would divide them
// otherwise uses the ones that are there.
func TestAllProcessesUseTheSameRanges(t *testing.T) {
	w := wideWorld(t)
	plan, p := w.savePlan(3)
	for i := range p.Tasks[:4] {
		_, err := w.do(plan, i)
		w.Must(err)
	}
	c, err := openCheckpoint(t.Context(), w.Topic.Topic, plan)
	w.Must(err)
	var saved division
	if err := c.load(t.Context(), divisionResult, &saved); err != nil || len(saved.Ranges) != 3 {
		t.Fatalf("saved ranges %v, %v, want 3", saved.Ranges, err)
	}
	other, mine, err := agree(t.Context(), c, divisionResult, &division{Ranges: saved.Ranges[:1]})
	if err != nil || mine || !slices.Equal(other.Ranges, saved.Ranges) {
		t.Errorf("another process uses %v, %v, want %v", other, err, saved.Ranges)
	}

	// Nothing of the result that came too late is left.
	for i, one := range []manifest.Segment{{Object: "first"}, {Object: "second", Moved: true, LiveTombstones: 1}} {
		counts, mine, err := agree(t.Context(), c, "x", &written{Segments: []manifest.Segment{one}})
		w.Must(err)
		if got := counts.Segments[0]; mine != (i == 0) || got.Object != "first" || got.Moved || got.LiveTombstones > 0 {
			t.Errorf("%+v counts, want the first one", got)
		}
	}
}

// Write tasks end between entries, also in the middle of an original.
func TestRangesEndWithinAnOriginal(t *testing.T) {
	tier.Slow(t)
	var text strings.Builder
	for entry := range 200 {
		for i := range 3 {
			fmt.Fprintf(&text, "0:%d:%d/3 k%d=%s\n", entry, i, (7*entry+i)%300, long)
		}
	}
	for tasks := 2; tasks < 6; tasks++ {
		w := newWorld(t, "segment_bytes=1MiB", "batch_bytes=1KiB", "max_dead_share=0.2")
		w.add(text.String())
		plan, p := w.savePlan(tasks)
		for i := range p.Tasks {
			_, err := w.do(plan, i)
			w.Must(err)
		}
		_, err := w.finish(plan)
		w.Must(err)
		if segments := len(testtopic.Tier(w.Head().Compacted).All()); segments != tasks {
			t.Errorf("%d tasks made %d segments", tasks, segments)
		}
		w.verify()
	}
}

// isLate reports whether err says that a plan can't be committed any more.
func isLate(err error) bool {
	return errors.Is(err, manifest.ErrConflict) || errors.Is(err, ErrNoPlan)
}

// Another process does the same task, or commits the plan, before any store call of this one.
func TestOfTwoProcessesTheFirstCounts(t *testing.T) {
	whole := wideWorld(t)
	whole.run()
	for at, calls := int64(0), int64(1); at < calls; at += int64(tier.Rounds(t, 12, 4, 4)) {
		w := wideWorld(t)
		w.policy.Parallel = 1
		before := w.Head().Version
		plan, p := w.savePlan(2)
		topic, store := w.hooked(func(n int64, _ fault.Op) fault.Fault {
			if n != at {
				return fault.None
			}
			for i := range p.Tasks {
				if _, err := w.do(plan, i); err != nil && !isLate(err) {
					t.Errorf("before call %d: the other process: task %d: %v", at, i, err)
				}
			}
			if _, err := w.finish(plan); err != nil && !isLate(err) {
				t.Errorf("before call %d: the other process: %v", at, err)
			}
			return fault.None
		})
		for i := range p.Tasks {
			if _, err := Do(t.Context(), topic, plan, i, w.job()); err != nil && !isLate(err) {
				t.Errorf("before call %d: task %d: %v", at, i, err)
			}
		}
		if _, err := Finish(t.Context(), topic, plan, w.job()); err != nil && !isLate(err) {
			t.Errorf("before call %d: %v", at, err)
		}
		calls = store.Calls() // a few more than were asked about
		if commits := w.Head().Version - before; commits != 1 || !slices.Equal(w.rows(), whole.rows()) {
			t.Errorf("before call %d: %d commits, want 1, or other rows", at, commits)
		}
		w.verify()
	}
}

// A plan is refused after its topic has changed.
func TestAPlanThatWasOvertakenIsRefused(t *testing.T) {
	for name, change := range map[string]func(*world){
		"a compaction": func(w *world) { w.run() },
		"a setting":    func(w *world) { w.Set("keyless=drop") },
		"a collection that shuts out the job": func(w *world) {
			c, err := w.PlanCollection(context.Background(), manifest.Keep{MinJob: manifest.JobID(w.NewID())})
			w.Must(err)
			w.Must(c.Commit(context.Background(), manifest.Change{}))
		},
	} {
		w := wideWorld(t)
		plan, p := w.savePlan(2)
		_, err := w.do(plan, 0)
		w.Must(err)
		change(w)
		for i := range p.Tasks {
			if _, err := w.do(plan, i); !isLate(err) {
				t.Errorf("after %s: task %d: %v", name, i, err)
			}
		}
		if _, err := w.finish(plan); !isLate(err) {
			t.Errorf("after %s: %v", name, err)
		}
	}
}

// A run that was killed at its commit is resumed: what it has written is not written again.
// If a checkpoint is damaged, the next run begins anew.
func TestAKilledRunIsResumed(t *testing.T) {
	tier.Slow(t)
	whole := wideWorld(t)
	all := whole.run()
	killed := func() *world {
		w := wideWorld(t)
		w.policy.TaskBytes = 1500
		topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
			if puts(op, "m") {
				return fault.Before
			}
			return fault.None
		})
		if _, err := Run(t.Context(), topic, w.job()); err == nil {
			t.Fatal("the run has committed")
		}
		return w
	}
	w := killed()
	var checkpoints []string
	for key := range w.orphans() {
		if _, object, _ := strings.Cut(key, "/"); strings.HasPrefix(object, "j/") {
			checkpoints = append(checkpoints, object)
		}
	}
	if len(checkpoints) < 4 {
		t.Fatalf("checkpoints %q", checkpoints)
	}
	for _, damaged := range append(checkpoints, "") {
		w := killed()
		if damaged != "" {
			w.replace(damaged, flipped)
		}
		r := w.run()
		if r.Resumed != (damaged == "") || r.State != StateCompacted || !slices.Equal(w.rows(), whole.rows()) {
			t.Errorf("%q is damaged: resumed %t, %s, or other rows", damaged, r.Resumed, r.State)
		}
		if r.Resumed && r.Wrote.Bytes > all.Wrote.Bytes/2 {
			t.Errorf("%d bytes were written, and %d without a killed run", r.Wrote.Bytes, all.Wrote.Bytes)
		}
		w.verify()
	}
}

// A run resumes a plan, and then compacts what was appended since. It does not resume a plan
// that goes too far for its memory.
func TestWhatIsResumed(t *testing.T) {
	for _, bytes := range []int64{0, 1} {
		w := wideWorld(t)
		w.savePlan(2)
		w.add("90:0 z=1")
		w.policy = Policy{FoldBytes: bytes, TaskBytes: 500}
		if r := w.run(); r.Resumed != (bytes == 0) || r.Horizon != w.Head().Last {
			t.Errorf("with %d bytes to fold: resumed %t, horizon %s", bytes, r.Resumed, r.Horizon)
		}
	}
}

// A run whose plan another one has resumed and committed deletes nothing.
func TestARunThatWasResumedDeletesNothing(t *testing.T) {
	w := wideWorld(t)
	w.policy.TaskBytes = 1500
	other := Result{}
	topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
		if puts(op, "m") && other.Version == 0 {
			other = w.run()
		}
		return fault.None
	})
	_, err := Run(t.Context(), topic, w.job())
	w.Must(err)
	if !other.Resumed {
		t.Errorf("the other run: %+v, want it to resume the plan", other)
	}
	w.verify()
}

// A process with little memory writes smaller segments than the settings say.
func TestAPlanIsValidInAnyMemory(t *testing.T) {
	whole := wideWorld(t)
	whole.run()
	for _, planned := range []int64{0, 128 << 20} {
		w := wideWorld(t)
		w.Set("segment_bytes=64MiB")
		w.policy.Memory = planned
		plan, p := w.savePlan(2)
		for _, i := range slices.Concat(p.Rounds()...) {
			w.policy.Memory = []int64{128 << 20, 0, 64 << 20}[i%3]
			_, err := w.do(plan, i)
			w.Must(err)
		}
		_, err := w.finish(plan)
		w.Must(err)
		if !slices.Equal(w.rows(), whole.rows()) {
			t.Errorf("planned for %d bytes: the rows differ from those of one run", planned)
		}
		w.verify()
	}
}
