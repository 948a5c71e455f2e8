package compact

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func task() program.Command {
	return program.Command{
		Name:  "task",
		Usage: "run one task of a saved plan",
		Args:  "PLAN INDEX",
		Flags: []cli.Flag{memoryFlag()},
		Detail: `PLAN is the id that "compact plan TOPIC --save" prints. INDEX is the number of the task, from 0.

Tasks can run at the same time, on any machine, and more than once. A write task needs the results
of all resolve tasks. If it starts too early, it ends with exit code 4. Then run it again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			index, err := strconv.Atoi(s.Args[1])
			if err != nil || index < 0 {
				return program.Usagef("%q is not the number of a task (want 0 or more)", s.Args[1])
			}
			p, err := planOf(ctx, s)
			if err != nil {
				return err
			}
			done, err := p.do(ctx, s, index)
			if err != nil {
				return err
			}
			if s.JSON() {
				return s.Out.JSON(done)
			}
			l := output.NewList(s.Out)
			l.Add("topic", done.Topic)
			l.Add("task", fmt.Sprintf("%d (%s)", done.Index, done.Kind))
			l.Add("state", done.State)
			return l.Close()
		},
	}
}

func commit() program.Command {
	return program.Command{
		Name:  "commit",
		Usage: "commit a saved plan when all its tasks are done",
		Args:  "PLAN",
		Flags: []cli.Flag{memoryFlag()},
		Detail: `It prints what compact run prints. If tasks are not done yet, the exit code is 4, and the error
lists them. If another run compacted the topic meanwhile, the exit code is 5: make a new plan.
It can be repeated: a plan that was committed gives already_compacted.`,
		Run: func(ctx context.Context, s *program.Session) error {
			p, err := planOf(ctx, s)
			if err != nil {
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
}

// planOf opens the plan that the first argument names.
func planOf(ctx context.Context, s *program.Session) (*savedPlan, error) {
	maxMemory, err := memory(s)
	if err != nil {
		return nil, err
	}
	store, err := s.Store(ctx)
	if err != nil {
		return nil, err
	}
	return openPlan(ctx, s, store, s.Args[0], maxMemory)
}

func openPlan(ctx context.Context, s *program.Session, store objstore.Store, text string, maxMemory int64) (*savedPlan, error) {
	if _, err := ulid.ParseStrict(text); err != nil {
		return nil, program.Usagef("%q is not the id of a plan", text).WithHint("`compact plan TOPIC --save` prints one")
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
	return &savedPlan{id, t, jobs.RunOptions{Policy: compactor.Policy{Memory: maxMemory}}, used}, nil
}

// do does a task.
func (p *savedPlan) do(ctx context.Context, s *program.Session, index int) (compactor.Done, error) {
	return runner(s).Task(ctx, p.topic, p.id, index, p.options)
}

// commit commits what all tasks have done.
func (p *savedPlan) commit(ctx context.Context, s *program.Session) (a runAnswer, err error) {
	began := time.Now()
	a.RunResult, err = runner(s).Commit(ctx, p.topic, p.id, p.options)
	a.Actual = jobs.Actual{Cost: p.used(), Seconds: time.Since(began).Seconds()}
	return a, err
}
