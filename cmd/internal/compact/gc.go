package compact

import (
	"cmp"
	"context"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func gc() program.Command {
	return program.Command{
		Name:  "gc",
		Usage: "free space by deleting old versions and unused objects",
		Args:  "[TOPIC...]",
		Flags: append([]cli.Flag{
			allFlag(),
			boolFlag("dry-run", "list what would be deleted, with the reason, and change nothing"),
			&cli.StringFlag{Name: "keep-age", Value: "24h", Usage: "keep replaced versions and uncommitted objects for this long; must be longer than any job or read"},
			&cli.StringFlag{Name: "hold-age", Value: "168h", Usage: "how long reader read --hold can protect a version"},
			boolFlag("all-jobs", "list all objects of the topic, to find those that stalled jobs wrote after an earlier gc"),
			&cli.Int64Flag{Name: "keep-versions", Value: 1, Usage: "minimum number of recent versions to keep"},
		}, metricsFlags()...),
		Detail: `Example:
  compact gc --all --dry-run

A version expires --keep-age after a newer one replaced it, unless it is tagged or held by a reader.
The command deletes:
  -  expired versions, and the objects that only they use
  -  uncommitted objects of jobs that started more than --keep-age ago

A job that was suspended for days can still write objects after gc has cleaned up behind it. Run gc
--all-jobs about once a month to delete those.

A running read fails if its version is deleted. If gc is interrupted, run it again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			ages, err := agesOf(s)
			if err != nil {
				return err
			}
			if ages.Keep == time.Duration(manifest.Forever) {
				return program.Usagef("--keep-age forever would delete nothing; use a duration, as in 24h")
			}
			n := s.Flags.Int64("keep-versions")
			if n < 1 || n > 1<<30 {
				return program.Usagef("--keep-versions is %d, want at least 1", n)
			}
			keep := ages.At(s.Now())
			keep.Versions, keep.AllJobs = int(n), s.Flags.Bool("all-jobs")
			return eachTopic(ctx, s, s.Args, func(t *manifest.Topic) (outcomes, error) {
				if s.Flags.Bool("dry-run") {
					return nil, listGarbage(ctx, s, t, keep)
				}
				result, err := runner(s).GC(ctx, t, jobs.GCOptions{Keep: keep})
				if err != nil {
					return nil, err
				}
				return nil, s.Answer(result)
			})
		},
	}
}

// agesOf reads --keep-age and --hold-age.
func agesOf(s *program.Session) (jobs.Ages, error) {
	keep, err := duration(s, "keep-age")
	hold, holdErr := duration(s, "hold-age")
	return jobs.Ages{Keep: time.Duration(keep), Hold: time.Duration(hold)}, cmp.Or(err, holdErr)
}

// listGarbage prints what a collection would delete.
func listGarbage(ctx context.Context, s *program.Session, t *manifest.Topic, keep manifest.Keep) error {
	table := output.NewTable(s.Out, "topic", "object", "bytes", "reason")
	show := func(g manifest.Garbage) error {
		if !s.JSON() {
			return table.Row(t.Name(), g.Key, g.Bytes, string(g.Reason))
		}
		return s.Out.JSON(struct {
			Topic  string `json:"topic"`
			Object string `json:"object"`
			Bytes  int64  `json:"bytes"`
			Reason string `json:"reason"`
		}{t.Name(), g.Key, g.Bytes, string(g.Reason)})
	}
	if _, err := runner(s).GC(ctx, t, jobs.GCOptions{Keep: keep, DryRun: true, Each: show}); err != nil {
		return err
	}
	return table.Close()
}
