package compact

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func task(format TableFormat) program.Command {
	return program.Command{
		Name:    "task",
		Usage:   "run one task of a saved plan",
		Args:    "PLAN INDEX",
		NoStore: true,
		Flags:   planFlags(format),
		Detail: `PLAN is the id that compact plan prints with --save or --backfill. INDEX is the number of the
task, from 0.

Tasks can run at the same time, on any machine, and more than once. A task that starts before the
rounds it needs have ended has exit code 4. Then run it again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			index, err := strconv.Atoi(s.Args[1])
			if err != nil || index < 0 {
				return program.Usagef("%q is not the number of a task (want 0 or more)", s.Args[1])
			}
			p, err := planOf(ctx, s, format)
			if err != nil {
				return err
			}
			began := time.Now()
			done, err := p.do(ctx, s, index)
			if err != nil {
				return err
			}
			if s.JSON() {
				return s.Out.JSON(taskAnswer{done, jobs.Actual{Cost: p.used(), Seconds: time.Since(began).Seconds()}})
			}
			l := output.NewList(s.Out)
			l.Add("topic", done.Topic)
			l.Add("task", fmt.Sprintf("%d (%s)", done.Index, cmp.Or(done.Kind, "its plan is committed")))
			l.Add("state", done.State)
			return l.Close()
		},
	}
}

// taskAnswer is what a task prints.
type taskAnswer struct {
	compactor.Done
	Actual jobs.Actual `json:"actual"` // for the objects of the topic, and not for those of a source or a table
}

func commit(format TableFormat) program.Command {
	return program.Command{
		Name:    "commit",
		Usage:   "commit a saved plan when all its tasks are done",
		Args:    "PLAN",
		NoStore: true,
		Flags:   planFlags(format),
		Detail: `It prints what compact run prints. If tasks are not done yet, the exit code is 4, and the error
lists them. If another run compacted the topic meanwhile, the exit code is 5: make a new plan.
It can be repeated: a plan that was committed gives already_compacted.

The commit of a backfill ends with a sync cycle of its topic, which imports what has changed since the
plan and publishes the table. It prints what compact sync prints.`,
		Run: func(ctx context.Context, s *program.Session) error {
			p, err := planOf(ctx, s, format)
			if err != nil {
				return err
			}
			if p.syncer != nil {
				_, err := p.syncer.commitBackfill(ctx, p, s.JSON())
				return err
			}
			answer, err := p.commit(ctx, s)
			if err != nil {
				return err
			}
			report := newRunReport(s)
			if err := report.add(answer); err != nil {
				return err
			}
			return report.close()
		},
	}
}

// savedPlan is a plan in the store, and its topic.
type savedPlan struct {
	id      manifest.JobID
	topic   *manifest.Topic
	options jobs.RunOptions
	used    func() compactor.Cost
	syncer  *syncer // nil unless it is a backfill
}

// planOf opens the plan that the first argument names.
func planOf(ctx context.Context, s *program.Session, format TableFormat) (*savedPlan, error) {
	syncer := sync.OnceValues(func() (*syncer, error) { return syncerOfPlan(ctx, s, format) })
	if s.Flags.String("sync") != "" { // the file may name the store
		if _, err := syncer(); err != nil {
			return nil, err
		}
	}
	maxMemory, err := memory(s)
	if err != nil {
		return nil, err
	}
	store, err := s.Store(ctx)
	if err != nil {
		return nil, err
	}
	return openPlan(ctx, s, store, s.Args[0], maxMemory, syncer)
}

// openPlan opens a plan. It calls syncer only for that of a backfill.
func openPlan(ctx context.Context, s *program.Session, store objstore.Store, text string, maxMemory int64, syncer func() (*syncer, error)) (*savedPlan, error) {
	if _, err := ulid.ParseStrict(text); err != nil {
		return nil, program.Usagef("%q is not the id of a plan", text).WithHint("`compact plan TOPIC` prints one with --save or --backfill, unless there is nothing to do")
	}
	id := manifest.JobID(text)
	name, err := manifest.TopicOfPlan(ctx, store, id)
	if err == nil && name == "" {
		name, err = manifest.TopicOfCommittedPlan(ctx, store, id)
	}
	if err != nil {
		return nil, err
	}
	if name == "" {
		return nil, fmt.Errorf("plan %s: %w", id, compactor.ErrNoPlan)
	}
	counted, used := jobs.Counting(store)
	t, err := s.TopicIn(ctx, counted, name)
	if err != nil {
		return nil, err
	}
	p := &savedPlan{id: id, topic: t, options: jobs.RunOptions{Policy: compactor.Policy{Memory: maxMemory}}, used: used}
	isBackfill, err := backfill.IsBackfill(ctx, t, id)
	if isBackfill {
		p.syncer, err = syncer()
	}
	return p, err
}

// do does a task.
func (p *savedPlan) do(ctx context.Context, s *program.Session, index int) (compactor.Done, error) {
	if p.syncer != nil {
		return p.syncer.backfillTask(ctx, p, index)
	}
	return runner(s).Task(ctx, p.topic, p.id, index, p.options)
}

// commit commits what all tasks have done.
func (p *savedPlan) commit(ctx context.Context, s *program.Session) (a runAnswer, err error) {
	began := time.Now()
	a.RunResult, err = runner(s).Commit(ctx, p.topic, p.id, p.options)
	a.Actual = jobs.Actual{Cost: p.used(), Seconds: time.Since(began).Seconds()}
	return a, err
}
