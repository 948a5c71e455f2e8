package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func verify() program.Command {
	return program.Command{
		Name:  "verify",
		Usage: "check a topic's data for corruption",
		Args:  "[TOPIC...]",
		Flags: append([]cli.Flag{
			allFlag(),
			boolFlag("quick", "only look for missing objects, and read no messages"),
			boolFlag("repair", "first make missing and damaged key indexes again from their segments"),
		}, metricsFlags()...),
		Detail: `Examples: compact verify --all
          compact verify 'orders-*'

It reads all objects of the newest version, and checks:
  - all checksums, key indexes and deletion vectors
  - that each key has at most one compacted message
  - that the row counts of all kept versions are consistent
  - that no message is there that compact erase has removed, nor in older versions, tables, dead
    letters or rejects; if one of these still has it, the exit code is 4
  - that the tables of the topic have their log and all their files, unless they are in a catalog

With --quick it only compares names and sizes with a list of the objects, which takes a request for
each thousand of them. Run it once a day.

If it finds an error, it prints the name of the object, and the exit code is 6. Key indexes can be
made again with --repair, and tables with publish --rebuild. Restore other objects from a backup.

It also lists the doubts of a suspect topic. They do not change the exit code.`,
		Run: func(ctx context.Context, s *program.Session) error {
			o := jobs.VerifyOptions{Quick: s.Flags.Bool("quick"), Repair: s.Flags.Bool("repair"), Survey: new(erase.Survey)}
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			var names []string
			if o.Quick {
				names, err = chosenTopics(ctx, s, store, s.Args)
			} else {
				names, err = chosenLiveTopics(ctx, s, store)
			}
			if err != nil {
				return err
			}
			err = eachNamed(ctx, s, store, names, func(t *manifest.Topic) (outcomes, error) { return nil, verifyTopic(ctx, s, t, o) })
			if o.Quick || ctx.Err() != nil {
				return err
			}
			return allFailures(err, verifyOrphans(ctx, s, store))
		},
	}
}

func verifyTopic(ctx context.Context, s *program.Session, t *manifest.Topic, o jobs.VerifyOptions) error {
	v, err := runner(s).Verify(ctx, t, o)
	for _, f := range v.Findings {
		fmt.Fprintf(s.Err, "%s: %s\n", output.Escape(f.Object), output.Escape(f.Wrong))
	}
	jobs.WarnOfDoubts(s.Log, t.Name(), v.Doubts)
	if v.Erased != nil {
		printHeld(s, t.Name(), v.Erased.Held)
	}
	switch {
	case errors.Is(err, erase.ErrHeld):
		return cmp.Or(err, s.Answer(v))
	case err != nil:
		return err
	case !o.Quick:
		return s.Answer(v)
	}
	return s.Answer(struct {
		Topic   string             `json:"topic"`
		Version manifest.Version   `json:"version,string"`
		Damaged []manifest.Damaged `json:"damaged"`
		Doubts  []jobs.Doubt       `json:"doubts,omitempty"`
	}{v.Topic, v.Version, []manifest.Damaged{}, v.Doubts})
}
