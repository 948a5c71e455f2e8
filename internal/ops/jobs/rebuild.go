package jobs

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Rebuilt is what a rebuild has done.
type Rebuilt struct {
	compactor.RebuildResult
	Doubts    []health.Doubt `json:"doubts,omitempty"`    // that the topic still has
	Published *Published     `json:"published,omitempty"` // the setting publish wants a table
}

// Rebuild computes the compacted view of a topic again under its current fold and order, and brings its table up to
// date if its setting publish is true. If only that fails, the result has the rebuild.
func (j *Runner) Rebuild(ctx context.Context, t *manifest.Topic, policy compactor.Policy) (Rebuilt, error) {
	o := RunOptions{Policy: policy}
	result, err := j.rebuild(ctx, t, o)
	if errors.Is(err, compactor.ErrCannotRebuild) {
		err = fmt.Errorf("%w; %w repairs the topic from its source", err, commandline.Resync(t.Name()))
	}
	if err != nil {
		return Rebuilt{}, err
	}
	r, err := j.afterCompaction(ctx, t, compactor.Result{Manifest: result.Manifest}, o)
	return Rebuilt{result, health.DoubtsOf(result.Manifest, j.Caller), r.Published}, err
}

func (j *Runner) rebuild(ctx context.Context, t *manifest.Topic, o RunOptions) (compactor.RebuildResult, error) {
	m, err := t.Latest(ctx)
	if err != nil {
		return compactor.RebuildResult{}, err
	}
	memory, err := reading.Of(ctx, m)
	if err != nil {
		return compactor.RebuildResult{}, t.Diagnose(ctx, err)
	}
	job, done := j.compaction(t, o)
	defer done()
	return compactor.Rebuild(ctx, t, compactor.RebuildOptions{Job: job, IsChangeStream: memory.IsChangeStream(), HasEvents: memory.HasEvents()})
}

// Rewritten is what a rewrite has done.
type Rewritten struct {
	compactor.RewriteResult
	Published *Published `json:"published,omitempty"` // the setting publish wants a table
}

// Rewrite writes the segments of a topic again that have another layout than its setting, and brings its table up to date if
// its setting publish is true. If only that fails, the result has the rewrite.
func (j *Runner) Rewrite(ctx context.Context, t *manifest.Topic, policy compactor.Policy) (Rewritten, error) {
	result, err := compactor.Rewrite(ctx, t, compactor.Job{Writer: j.Writer, Policy: policy})
	if err != nil {
		return Rewritten{}, err
	}
	r, err := j.afterCompaction(ctx, t, compactor.Result{Manifest: result.Manifest}, RunOptions{Policy: policy})
	return Rewritten{result, r.Published}, err
}
