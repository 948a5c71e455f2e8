package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
)

// PlanCommands returns the commands with which several machines share a compaction, or a backfill of a table in a format.
func PlanCommands(format TableFormat) []program.Command {
	return []program.Command{plan(format), task(format), commit(format)}
}

// planFlags are those of all these commands.
func planFlags(format TableFormat) []cli.Flag {
	file := &cli.StringFlag{Name: "sync", Usage: "sync file with the source of a backfill", DefaultText: "./" + pipeline.DefaultFile}
	return append([]cli.Flag{file, memoryFlag()}, format.Flags...)
}

// syncerOfPlan returns the syncer for the file that a backfill reads its source from.
func syncerOfPlan(ctx context.Context, s *program.Session, format TableFormat) (*syncer, error) {
	name := s.Flags.String("sync")
	if name != "" {
		return newSyncer(ctx, s, name, format)
	}
	if _, err := os.Stat(pipeline.DefaultFile); errors.Is(err, fs.ErrNotExist) {
		return nil, program.Usagef("a backfill needs its sync file, and there is no %s in this folder", pipeline.DefaultFile).
			WithHint("name the file with --sync FILE")
	}
	y, err := newSyncer(ctx, s, pipeline.DefaultFile, format)
	if err != nil || s.IsTyped("store") {
		return y, err
	}
	return y, program.CheckStoreVariable(s.Flags.String("store"))
}

// backfillAnswer is the plan of a backfill as it is printed.
type backfillAnswer struct {
	Topic string `json:"topic"`
	State string `json:"state"` // planned, or nothing_to_do
	*backfill.Planned
	Rounds [][]int `json:"rounds"` // the numbers of the tasks that can run at the same time

	Dollars float64 `json:"dollars,omitempty"` // for the requests of the estimate
}

// planBackfill saves a plan for the backlog of a topic's source.
func (y *syncer) planBackfill(ctx context.Context, topic string, tasks int) (backfillAnswer, error) {
	if tasks < 0 || tasks > backfill.MaxTasks {
		return backfillAnswer{}, program.Usagef("number of tasks: tasks are %d, want 0 to %d", tasks, backfill.MaxTasks)
	}
	env := y.backfillEnv(ctx)
	env.Only, env.PlansBackfill, env.Tasks = topic, true, tasks
	report, err := y.file.Sync(ctx, env)
	if err := cmp.Or(err, errors.Join(report.Errors()...), context.Cause(ctx)); err != nil {
		return backfillAnswer{}, err
	}
	for _, r := range report.Results {
		if p := pipeline.PlannedBy(r); p != nil {
			return backfillAnswer{topic, "planned", p, p.Rounds(), requestPrice(p.Estimate.Gets, p.Estimate.Puts)}, nil
		}
		if r.State == pipeline.Behind {
			return backfillAnswer{}, fmt.Errorf("topic %q: the plan is not complete: %w", topic, context.DeadlineExceeded)
		}
	}
	return backfillAnswer{Topic: topic, State: "nothing_to_do", Rounds: [][]int{}}, nil
}

// backfillEnv is env without the time limit of the file, which is meant for scheduled cycles.
func (y *syncer) backfillEnv(ctx context.Context) pipeline.Env {
	env, _ := y.prepare(pipeline.Env{Lifetime: ctx})
	y.file.Limits.Duration = 0
	return env
}

func (a backfillAnswer) list(out *output.Writer) error {
	l := output.NewList(out)
	l.Add("topic", a.Topic)
	if a.Planned == nil {
		l.Add("to do", "nothing; the topic has all of its source")
		return l.Close()
	}
	l.Add("source", size(a.Bytes))
	l.Add("splits", a.Splits)
	for i, name := range []string{"import", "hash", "resolve", "write"} {
		l.Add(name+" tasks", fmt.Sprintf("%d to %d", a.Rounds[i][0], a.Rounds[i][a.Tasks-1]))
	}
	e := a.Estimate
	l.Add("rows, about", humanize.Comma(e.Rows))
	l.Add("requests, about", fmt.Sprintf("%s (%s to read, %s to write)", humanize.Comma(e.Gets+e.Puts), humanize.Comma(e.Gets), humanize.Comma(e.Puts)))
	l.Add("dollars, about", fmt.Sprintf("%.4f (%s)", a.Dollars, priceName))
	l.Add("disk of a task", size(e.DiskBytes))
	l.Add("plan", a.ID)
	return l.Close()
}

// backfillTask does a task of a backfill.
func (y *syncer) backfillTask(ctx context.Context, p *savedPlan, index int) (compactor.Done, error) {
	b, err := y.file.OpenBackfill(ctx, y.backfillEnv(ctx), p.topic, p.id)
	if err != nil {
		return compactor.Done{}, err
	}
	defer b.Close()
	return b.Do(ctx, index)
}

// commitBackfill commits a backfill, and prints the cycle of its topic.
func (y *syncer) commitBackfill(ctx context.Context, p *savedPlan, asJSON bool) ([]syncAnswer, error) {
	b, err := y.file.OpenBackfill(ctx, y.backfillEnv(ctx), p.topic, p.id)
	if err != nil {
		return nil, err
	}
	defer b.Close()
	if err := b.Commit(ctx); err != nil {
		return nil, err
	}
	answers, failures := y.run(ctx, pipeline.Env{Lifetime: ctx}, asJSON, func(env pipeline.Env) (pipeline.Report, error) {
		y.file.Limits.Duration = 0
		return b.Publish(ctx, env)
	})
	return answers, cmp.Or(context.Cause(ctx), failures.Err(), b.Rejected())
}
