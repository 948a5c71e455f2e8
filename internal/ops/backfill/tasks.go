package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// taskResult is the checkpoint that a task leaves last.
type taskResult struct {
	HasOlderRows bool `json:"older_rows,omitempty"` // see compactor.TaskOutcome
}

func taskName(index int) string { return "done-" + strconv.Itoa(index) }

// Do does a task, unless it is done. Its errors are compactor.ErrNoTask, compactor.ErrNotDone for a task whose round must wait,
// ErrNeedsMemory, ErrVoid, and those of the source.
func (w *Work) Do(ctx context.Context, index int) (compactor.Done, error) {
	done := compactor.Done{Topic: w.topic.Name(), Plan: w.Plan.ID, Index: index, State: "already_done"}
	if w.IsCommitted() {
		return done, nil
	}
	if tasks := len(rounds) * w.Plan.Tasks; index < 0 || index >= tasks {
		return compactor.Done{}, fmt.Errorf("plan %s: task %d: %w: its tasks are 0 to %d", w.Plan.ID, index, compactor.ErrNoTask, tasks-1)
	}
	round := rounds[index/w.Plan.Tasks]
	done.Kind = compactor.TaskKind(round)
	if w.done[taskName(index)] {
		return done, nil
	}
	result, err := w.doTask(ctx, round, index%w.Plan.Tasks)
	if err == nil && !w.IsCommitted() {
		_, err = w.store(ctx, taskName(index), result)
	}
	if err = w.explain(ctx, err); err != nil {
		return compactor.Done{}, fmt.Errorf("plan %s: task %d: %w", w.Plan.ID, index, err)
	}
	if w.IsCommitted() {
		return done, nil
	}
	if round == Import {
		w.joinIfLast(ctx)
	}
	done.State = "done"
	return done, nil
}

// joinIfLast joins the splits if all import tasks are done. Otherwise all tasks of the next round would begin by reading all results, at the
// same moment. They still do that after an error, and report it.
func (w *Work) joinIfLast(ctx context.Context) {
	if w.listDone(ctx) == nil && w.needs(Import) == nil && !w.done[joinedName] {
		_, _, _ = w.stageAll(ctx)
	}
}

// explain replaces an error that is due to the end of the plan: by nil if that was committed, and else by ErrVoid.
func (w *Work) explain(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, manifest.ErrUnknown) {
		return err
	}
	endErr := w.refresh(ctx)
	if errors.Is(endErr, ErrVoid) || (endErr == nil && w.IsCommitted()) {
		return endErr
	}
	if endErr != nil && errors.Is(err, manifest.ErrMissing) { // that is damage only if the plan is still valid
		return endErr
	}
	return w.topic.Diagnose(ctx, err)
}

func (w *Work) doTask(ctx context.Context, round Round, task int) (result taskResult, err error) {
	if limit := w.env.Job.Policy.Memory; limit > 0 {
		if err := w.checkMemory(2 * limit); err != nil { // half will do, because the rows of a task take about a quarter
			return result, err
		}
	}
	if round == Import {
		return result, w.importSplits(ctx, task)
	}
	staged, m, err := w.stageAll(ctx)
	if err != nil || w.joined.Compaction == "" {
		return result, err
	}
	if round == Write {
		if err := w.needs(Resolve); err != nil {
			return result, err
		}
	}
	// The compaction numbers its tasks in another order.
	index := slices.Index([]Round{Resolve, Write, Hash}, round)*w.Plan.Tasks + task
	_, err = compactor.Do(ctx, staged, w.joined.Compaction, index, w.env.Job)
	if errors.Is(err, compactor.ErrVoid) && !w.joined.HasTimedRows {
		w.env.Inputs.Log.Warn("another run has compacted the topic, so the commit of the backfill compacts its messages", "topic", w.topic.Name())
		return result, nil
	}
	if errors.Is(err, compactor.ErrVoid) {
		return result, errVoid("another run has compacted the topic")
	}
	needsOutcome := (round == Resolve && w.joined.HasTimedRows) || (round == Write && w.env.Prepare != nil)
	if err != nil || !needsOutcome {
		return result, err
	}
	outcome, err := compactor.Outcome(ctx, staged, w.joined.Compaction, index)
	if err == nil && len(outcome.Segments) > 0 {
		err = w.env.Prepare(ctx, m, task, outcome.Segments)
	}
	return taskResult{HasOlderRows: outcome.HasOlderRows}, err
}

// needs returns compactor.ErrNotDone unless all tasks of a round are done.
func (w *Work) needs(round Round) error {
	missing := slices.DeleteFunc(w.Plan.Rounds()[slices.Index(rounds, round)], func(index int) bool { return w.done[taskName(index)] })
	if len(missing) > 0 {
		return fmt.Errorf("%w: %v", compactor.ErrNotDone, missing)
	}
	return nil
}

// stageAll returns a staged topic that has the messages of all splits, and its latest version. It sets w.joined. The first process that
// gets here joins the splits and plans their compaction for all others.
func (w *Work) stageAll(ctx context.Context) (*manifest.Topic, *manifest.Manifest, error) {
	isOwn := w.joined == nil && !w.done[joinedName]
	if w.joined == nil {
		all, err := w.loadJoined(ctx)
		if err != nil {
			return nil, nil, err
		}
		w.joined = all
	}
	staged := w.topic.Stage(w.base, "", w.topic.Objects()) // the compaction is a job of its own
	m, err := staged.Commit(ctx, manifest.Change{Edit: w.joined.edit(w.base)})
	if err == nil && isOwn {
		err = w.planCompaction(ctx, staged, m)
	}
	if err != nil {
		w.joined = nil
	}
	return staged, m, err
}

// loadJoined reads the joined splits, or else the result of each.
func (w *Work) loadJoined(ctx context.Context) (*joined, error) {
	if w.done[joinedName] {
		all := new(joined)
		return all, w.load(ctx, joinedName, all)
	}
	if err := w.needs(Import); err != nil {
		return nil, err
	}
	return w.joinSplits(ctx)
}

// planCompaction saves w.joined with a plan for the compaction of a staged version, or takes that of a faster process.
func (w *Work) planCompaction(ctx context.Context, staged *manifest.Topic, m *manifest.Manifest) error {
	job := compactor.Job{Policy: compactor.Policy{Memory: w.Memory, Tasks: w.Plan.Tasks}, ChecksOrder: w.joined.HasTimedRows}
	plan, err := compactor.NewPlan(ctx, staged, m, job)
	if err != nil {
		return err
	}
	if len(plan.Tasks) > 0 {
		w.joined.Compaction, err = plan.Save(ctx, staged, m)
		if err != nil {
			return err
		}
	}
	own := w.joined.Compaction
	if isFirst, err := w.store(ctx, joinedName, w.joined); isFirst || err != nil {
		return err
	}
	if own != "" {
		_ = w.topic.DeleteCheckpoints(ctx, own) // or a collection does
	}
	w.joined = new(joined)
	return w.load(ctx, joinedName, w.joined)
}

// ErrNeedsMemory says that a process has less memory than the tasks of a plan were sized for.
var ErrNeedsMemory = exit.New(exit.Usage, "the tasks of the backfill need more memory than this process has",
	"no data is lost. Give the task that much memory, or make another plan with the --max-memory of the tasks")

// defaultMemory is what tasks are sized for without a limit, in bytes.
const defaultMemory = 512 << 20

// checkMemory returns ErrNeedsMemory if the plan was made for more bytes. An import task could run in less, but the error should come
// before that work is done.
func (w *Work) checkMemory(available int64) error {
	planned := cmp.Or(w.Memory, defaultMemory)
	if available < planned {
		return fmt.Errorf("%w: they were planned for --max-memory %dMiB", ErrNeedsMemory, planned>>20)
	}
	return nil
}

// Complete does all tasks that are not done, and commits. It takes the tasks of each round from the last, because schedulers begin with the
// first.
func (w *Work) Complete(ctx context.Context) (Result, error) {
	for _, tasks := range w.Plan.Rounds() {
		for _, index := range slices.Backward(tasks) {
			if w.IsCommitted() || w.done[taskName(index)] {
				continue
			}
			// Nobody has chosen this process for the tasks, so it takes them only if it surely has their memory.
			if err := w.checkMemory(cmp.Or(w.env.Job.Policy.Memory, defaultMemory)); err != nil {
				return Result{}, err
			}
			if _, err := w.Do(ctx, index); err != nil {
				return Result{}, err
			}
			if err := w.listDone(ctx); err != nil {
				return Result{}, err
			}
		}
	}
	return w.Commit(ctx)
}
