package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A backfill is planned by a cycle that takes only its topic, and that makes a plan in place of the import. Its tasks need no cycle.
// Its commit is followed by an ordinary cycle of the topic, which publishes the table. Any other cycle that meets the plan works on it.

// backfillEnv returns the environment for the plans of a topic that a source fills.
func backfillEnv(env *Env, s *spec, t *manifest.Topic, inputs source.Env, memory int64) backfill.Env {
	inputs.MaxMemory, inputs.Progress = memory, env.Progress
	b := backfill.Env{
		Entry: strconv.FormatUint(digest(s.id(), s.way, slices.Sorted(slices.Values(s.settings))), 36), Inputs: inputs,
		Job: compactor.Job{Writer: env.Jobs.Writer, Policy: compactor.Policy{Memory: memory}},
	}
	if s.publishes {
		o := jobs.PublishOptions{To: s.tableFor(t.Name())}
		o.Policy.Memory = memory
		b.Prepare = func(ctx context.Context, m *manifest.Manifest, task int, compacted []manifest.Segment) error {
			return env.Jobs.Prepare(ctx, t, m, task, compacted, o)
		}
	}
	return b
}

func (t *turn) backfillEnv() backfill.Env {
	b := backfillEnv(&t.Env, t.source, t.topic, t.inputs(), t.memory)
	b.Match = func(context.Context, string) (*source.Match, error) { return t.match, nil }
	b.Job.Policy.Memory = t.file.Limits.Memory // the tasks of a plan are sized for a whole process
	return b
}

// PlannedBy returns the backfill that a cycle has planned for a topic, or nil.
func PlannedBy(r Result) *backfill.Planned {
	if r.Backfill == nil {
		return nil
	}
	return &backfill.Planned{Plan: *r.Backfill, Estimate: r.estimate}
}

// planBackfill takes the place of the import in a cycle with Env.PlansBackfill.
func (t *turn) planBackfill(ctx context.Context) error {
	t.store.bypass()
	env, schedule := t.backfillEnv(), t.schedule()
	env.Commands = commandline.Sync{Program: schedule.Program, File: schedule.File}
	plan, err := backfill.New(ctx, t.topic, env, t.match, t.Tasks)
	if err != nil {
		return err
	}
	if plan.ID != "" {
		t.result.Backfill = &plan.Plan
		t.result.estimate = plan.Estimate
	}
	t.needs = needs{}
	m, _ := t.topic.Latest(ctx) // after an error, the health is that of the look
	t.see(ctx, m)
	return nil
}

// joinBackfill works on the unfinished backfill of the topic, and returns the next phase. An import would make the plan void.
func (t *turn) joinBackfill(ctx context.Context) phase {
	var work *backfill.Work
	isOver := t.step(ctx, "the backfill", func() (err error) {
		t.endPreload()
		t.store.bypass()
		if work, err = t.openBackfill(ctx); work == nil {
			return err
		}
		r, err := work.Complete(ctx)
		t.noteBackfill(r)
		if err == nil {
			t.backfilled = work
		}
		switch {
		case errors.Is(err, backfill.ErrVoid):
			work = nil
			return nil
		case errors.Is(err, backfill.ErrNeedsMemory), isCut(ctx, err): // its own tasks may well be running
			t.log.Warn("the topic waits for its backfill", "topic", t.topic.Name(), "plan", work.Plan.ID, "reason", err)
			return errLater
		}
		return err
	})
	switch {
	case !isOver:
		return phaseEnd
	case work != nil && t.source.Group != "":
		return phaseUpdate // the log of the group was read before the last rows were copied
	}
	return phaseIngest
}

// openBackfill returns nil if the plan is void, or if its tasks have stopped for so long that a collection would give it up.
func (t *turn) openBackfill(ctx context.Context) (*backfill.Work, error) {
	m, err := t.topic.Latest(ctx)
	if err != nil {
		return nil, err
	}
	p, err := backfill.ProgressOf(ctx, t.topic, m)
	if p == nil || t.Topics.Now().Sub(p.UpdatedAt) > max(t.file.Upkeep.Keep, time.Hour) {
		return nil, err
	}
	work, err := backfill.Open(ctx, t.topic, p.ID, t.backfillEnv())
	if errors.Is(err, backfill.ErrVoid) {
		t.log.Warn("the plan of the backfill is void, so this process imports the source", "topic", t.topic.Name(), "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return work, nil
}

func (t *task) noteBackfill(r backfill.Result) {
	t.result.Messages += r.Messages
	t.result.Rejected += r.Rejected
	if r.Messages > 0 {
		t.changed()
	}
	if r.Rejected > 0 {
		t.errs = append(t.errs, errRejected(r, t.source))
	}
	warnOfCut(t.log, t.result.Topic, r)
}

func warnOfCut(log *slog.Logger, topic string, r backfill.Result) {
	if r.Cut != "" {
		log.Warn("the backfill has ended early, so one process imports the rest", "topic", topic, "reason", r.Cut)
	}
}

// Backfill is the work of one process on the plan of a backfill. The caller closes it.
type Backfill struct {
	work   *backfill.Work
	file   *File
	env    Env
	source *spec
	topic  string
	shared source.Shared
	added  backfill.Result
}

// OpenBackfill opens a plan of a topic that a source of the file fills.
func (f *File) OpenBackfill(ctx context.Context, env Env, t *manifest.Topic, plan manifest.JobID) (*Backfill, error) {
	b := &Backfill{file: f, env: env, topic: t.Name()}
	b.env.Topics.MaxMemory = f.Limits.Memory
	b.shared.MaxMemory = f.Limits.Memory
	var err error
	if t.Env().MaxMemory != f.Limits.Memory {
		if t, err = manifest.Open(ctx, t.Objects(), t.Name(), b.env.Topics); err != nil {
			return nil, err
		}
	}
	name, err := backfill.SourceOf(ctx, t, plan)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(f.sources, func(s *spec) bool { return s.takes(name) && !f.yields(s, name) && s.topicFor(name) == t.Name() })
	var work backfill.Env
	switch {
	case at >= 0:
		b.source = f.sources[at]
		work = backfillEnv(&b.env, b.source, t, b.inputs(), f.Limits.Memory)
		work.Match = b.match
	case name != "": // otherwise the plan is committed or void, and needs no source
		return nil, fmt.Errorf("%w: no source of %s has the topic %q", ErrFile, f.Name, t.Name())
	}
	b.work, err = backfill.Open(ctx, t, plan, work)
	if err != nil {
		return nil, fmt.Errorf("plan %s: %w", plan, err)
	}
	return b, nil
}

func (b *Backfill) log() *slog.Logger { return cmp.Or(b.env.Jobs.Log, b.file.Logger(nil)) }

func (b *Backfill) inputs() source.Env {
	env := source.Env{
		Store: b.env.Store, Topics: b.env.Topics, Writer: b.env.Jobs.Writer, Log: drivers.Respelling(b.log(), option.Key), Bucket: b.env.Bucket,
		NeedsKeys: b.source.publishes, Doubted: func(manifest.Doubt) {}, // the commit reports them
	}
	if env.Bucket == nil {
		env.Bucket = b.shared.Bucket
	}
	return env
}

// match discovers the source again.
func (b *Backfill) match(ctx context.Context, name string) (*source.Match, error) {
	matches, err := drivers.For(&b.source.options).Discover(ctx, b.source.options, &b.shared)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(matches, func(m *source.Match) bool { return m.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("%w: %s is gone", source.ErrSplitChanged, name)
	}
	b.source.identify(matches[at], mark{})
	return matches[at], nil
}

// Do does a task; see backfill.Work.Do. The error has no secrets.
func (b *Backfill) Do(ctx context.Context, index int) (compactor.Done, error) {
	done, err := b.work.Do(ctx, index)
	if err != nil {
		b.noteFailure(ctx, err)
		return done, b.file.HideIn(option.Key.Respell(err))
	}
	return done, nil
}

// noteFailure makes the topic failing, as a cycle does, if a task has an error that another try would meet again.
func (b *Backfill) noteFailure(ctx context.Context, err error) {
	mayPass := slices.Contains([]exit.Class{exit.Retryable, exit.Conflict}, exit.Of(err).Class)
	mayPass = mayPass || errors.Is(err, backfill.ErrNeedsMemory) // on another machine
	if mayPass || b.source == nil || ctx.Err() != nil || errors.Is(err, compactor.ErrNoTask) || errors.Is(err, compactor.ErrNoPlan) {
		return
	}
	env := b.env
	env.Only, env.isTask, env.Lifetime = b.topic, true, ctx
	c, listErr := b.file.newCycle(ctx, ctx, env)
	defer c.close()
	if listErr != nil {
		return // the error of the task is enough
	}
	t := c.newTask(b.source, b.topic, nil, err)
	t.importErr = err
	m, _ := t.latest(ctx) // without it, the topic only lacks its other problems
	t.see(ctx, m)
	results := newResults(nil)
	results.add(t)
	_, _ = c.conclude(ctx, results) // it has a result
}

// Commit commits the plan; see backfill.Work.Commit. Publish must follow. Both can be repeated.
func (b *Backfill) Commit(ctx context.Context) (err error) {
	b.added, err = b.work.Commit(ctx)
	if err != nil {
		return b.file.HideIn(err)
	}
	warnOfCut(b.log(), b.topic, b.added)
	return nil
}

// Publish is File.Sync for the topic alone. It imports what has changed since the plan was made, and publishes the table.
func (b *Backfill) Publish(ctx context.Context, env Env) (Report, error) {
	env.Only, env.committed = b.topic, b.added
	report, err := b.file.Sync(ctx, env)
	isBehind := slices.ContainsFunc(report.Results, func(r Result) bool { return r.State == Behind || r.State == Failed })
	if err == nil && !isBehind {
		_ = b.work.Forget(ctx) // or a collection does
	}
	return report, err
}

// Rejected returns an ingest.ErrRejected if the tasks of the commit have set records aside, as a cycle does.
func (b *Backfill) Rejected() error {
	if b.added.Rejected == 0 {
		return nil
	}
	return fmt.Errorf("topic %q: %w", b.topic, errRejected(b.added, b.source))
}

func errRejected(r backfill.Result, s *spec) error {
	return fmt.Errorf("%w: %d; they are in %s", ingest.ErrRejected, r.Rejected, s.options.Rejects)
}

// Close ends the connections to the source.
func (b *Backfill) Close() { b.shared.Close() }
