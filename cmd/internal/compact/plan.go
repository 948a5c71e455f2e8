package compact

import (
	"context"
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func plan(format TableFormat) program.Command {
	return program.Command{
		Name:    "plan",
		Usage:   "plan a compaction or a backfill that several machines share",
		Args:    "TOPIC",
		NoStore: true,
		Flags: append([]cli.Flag{
			boolFlag("backfill", "save a plan that imports the backlog of the topic's source, compacts it and writes the table"),
			boolFlag("price", "estimate the maximum cost in requests, bytes and dollars on S3 Standard"),
			boolFlag("save", "save the plan in the store, for compact task and compact commit"),
			&cli.Int64Flag{Name: "tasks", Usage: "number of tasks in each round", DefaultText: "as many as the memory requires"},
			priceFileFlag(),
		}, planFlags(format)...),
		Detail: `With --save, several machines can share a compaction. Here tasks 8 to 11 hash the keys, tasks 0 to 3
resolve them, and tasks 4 to 7 write the result. Each task can run on any machine:

  PLAN=$(compact plan orders --save --tasks 4 -o json | jq -r .plan)
  for round in "8 9 10 11" "0 1 2 3" "4 5 6 7"; do
    for i in $round; do compact task $PLAN $i & done; wait
  done
  compact commit $PLAN

The JSON has these numbers as "rounds". A plan covers all new messages, in any memory.
--price assumes that every message is kept, so most runs cost much less.

With --backfill, the tasks also import the topic's source in the sync file: files, or the first
snapshot of a database table. The rounds are import, hash, resolve and write. On one machine:
  PLAN=$(compact plan orders --backfill --tasks 8 -o json | jq -r .plan)
  for first in 0 8 16 24; do
    seq $first $((first + 7)) | xargs -P 8 -n 1 compact task $PLAN || break
  done
  compact commit $PLAN
Give the plan the --max-memory that each task has. It prints the expected requests and their price.
docs/large-tables.md has the details.`,
		Run: func(ctx context.Context, s *program.Session) error {
			if s.Flags.Bool("backfill") {
				return runBackfillPlan(ctx, s, format)
			}
			maxMemory, err := memory(s)
			if err != nil {
				return err
			}
			prices, err := readPriceFile(s)
			if err != nil {
				return err
			}
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			policy := compactor.Policy{Memory: maxMemory, Tasks: int(s.Flags.Int64("tasks"))}
			answer, err := makePlan(ctx, s, store, s.Args[0], policy, s.Flags.Bool("save"))
			if err != nil {
				return err
			}
			if s.Flags.Bool("price") || prices != nil {
				answer.Price = priceOf(answer.Cost)
				answer.addDeprecatedPrice(ctx, s, prices)
			}
			if s.JSON() {
				answer.addDeprecated(ctx, s, policy)
				return s.Out.JSON(answer)
			}
			return listPlan(s.Out, answer.ID, answer.Topic, answer.Plan, answer.Price)
		},
	}
}

func runBackfillPlan(ctx context.Context, s *program.Session, format TableFormat) error {
	y, err := syncerOfPlan(ctx, s, format)
	if err != nil {
		return err
	}
	answer, err := y.planBackfill(ctx, s.Args[0], int(s.Flags.Int64("tasks")))
	if err != nil {
		return err
	}
	if s.JSON() {
		return s.Out.JSON(answer)
	}
	return answer.list(s.Out)
}

// makePlan plans the next step of a run. A plan that is saved can be opened by its ID.
func makePlan(ctx context.Context, s *program.Session, store objstore.Store, topic string, policy compactor.Policy, save bool) (planAnswer, error) {
	if err := policy.Validate(); err != nil {
		return planAnswer{}, program.Usagef("number of tasks: %w", err)
	}
	t, err := s.TopicIn(ctx, store, topic)
	if err != nil {
		return planAnswer{}, err
	}
	m, err := t.Latest(ctx)
	if err != nil {
		return planAnswer{}, err
	}
	answer := planAnswer{Topic: m.Name, topic: t, from: m}
	answer.Plan, err = compactor.NewPlan(ctx, t, m, compactor.Job{Policy: policy})
	if err != nil {
		return answer, err
	}
	answer.Rounds = answer.Plan.Rounds()
	if save && !answer.Plan.IsEmpty() {
		answer.ID, err = answer.Plan.Save(ctx, t, m)
	}
	return answer, err
}

// planAnswer is a plan as it is printed. Its topic is the name of the topic, as in all answers.
// In compactor.Plan it is the id.
type planAnswer struct {
	ID    manifest.JobID `json:"plan,omitempty"` // if it was saved
	Topic string         `json:"topic"`
	*compactor.Plan
	Rounds [][]int `json:"rounds"` // the numbers of the tasks that can run at the same time
	Price  *price  `json:"price,omitempty"`
	deprecatedPlan

	topic *manifest.Topic
	from  *manifest.Manifest
}

func listPlan(out *output.Writer, id manifest.JobID, topic string, p *compactor.Plan, price *price) error {
	l := output.NewList(out)
	l.Add("topic", topic)
	l.Add("from version", fmt.Sprint(p.Version))
	if p.IsEmpty() {
		l.Add("to do", fmt.Sprintf("nothing; the horizon stays at %s (%s)", output.Text(p.From), p.Stop))
	} else {
		l.Add("horizon", fmt.Sprintf("%s to %s (%s)", output.Text(p.From), p.To, p.Stop))
		l.Add("originals to fold", len(p.Inputs))
		if p.Left != nil {
			l.Add("left to plan next", fmt.Sprintf("%d originals through %s, with %s rows in %s",
				p.Left.Segments, p.Left.Through, humanize.Comma(p.Left.Rows), humanize.IBytes(uint64(p.Left.Bytes))))
		}
		l.Add("tombstones to expire", fmt.Sprintf("in %d segments", len(p.Expire)))
		if len(p.ExpireValues) > 0 {
			l.Add("values to expire", fmt.Sprintf("in %d segments", len(p.ExpireValues)))
		}
		l.Add("tasks", len(p.Tasks))
		if p.HashTasks > 0 {
			l.Add("hash tasks", fmt.Sprintf("%d, from number %d", p.HashTasks, len(p.Tasks)))
		}
		if id != "" {
			l.Add("plan", id)
		}
	}
	if price != nil {
		price.list(l)
	}
	return l.Close()
}
