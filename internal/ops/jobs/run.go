package jobs

import (
	"context"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/topic/preview"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// RunOptions limit a run. The zero value has no limits.
type RunOptions struct {
	Policy compactor.Policy
	Until  context.Context // see compactor.Job and Deadline

	preview *preview.Channel
}

// RunResult is what a run has done.
type RunResult struct {
	compactor.Result
	Published *Published `json:"published,omitempty"` // the setting publish wants a table
}

// Run compacts a topic, and brings its table up to date if its setting publish is true. If only that
// fails, the result has the compaction.
func (j *Runner) Run(ctx context.Context, t *manifest.Topic, o RunOptions) (RunResult, error) {
	result, err := j.compact(ctx, t, o)
	if err != nil {
		return RunResult{}, err
	}
	return j.afterCompaction(ctx, t, result, o)
}

// Task does one task of a saved plan.
func (j *Runner) Task(ctx context.Context, t *manifest.Topic, plan manifest.JobID, index int, o RunOptions) (compactor.Done, error) {
	job, done := j.compaction(t, o)
	defer done()
	return compactor.Do(ctx, t, plan, index, job)
}

// Commit is Run for a saved plan whose tasks are done.
func (j *Runner) Commit(ctx context.Context, t *manifest.Topic, plan manifest.JobID, o RunOptions) (RunResult, error) {
	job, done := j.compaction(t, o)
	defer done()
	result, err := compactor.Finish(ctx, t, plan, job)
	if err != nil {
		return RunResult{}, err
	}
	return j.afterCompaction(ctx, t, result, o)
}

func (j *Runner) compact(ctx context.Context, t *manifest.Topic, o RunOptions) (compactor.Result, error) {
	job, done := j.compaction(t, o)
	defer done()
	return compactor.Run(ctx, t, job)
}

func (j *Runner) compaction(t *manifest.Topic, o RunOptions) (job compactor.Job, done func()) {
	job, done = compactor.Job{Writer: j.Writer, Policy: o.Policy, Until: o.Until, Preview: o.preview}, func() {}
	if j.Watch != nil {
		job.Observe, done = j.Watch(t.Name())
	}
	return job, done
}

func (j *Runner) afterCompaction(ctx context.Context, t *manifest.Topic, result compactor.Result, o RunOptions) (RunResult, error) {
	if !result.Manifest.Settings.Publish {
		return RunResult{Result: result}, nil
	}
	table, err := j.publish(ctx, t, PublishOptions{RunOptions: o}, result)
	if err != nil {
		return RunResult{Result: result}, err
	}
	return RunResult{result, &table}, nil
}
