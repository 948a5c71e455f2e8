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
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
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
			boolFlag("repair", "first rebuild missing and damaged key indexes from their segments"),
		}, metricsFlags()...),
		Detail: `Examples:
  compact verify --all
  compact verify 'orders-*'

Reads every object of the newest version, and checks that:
  -  checksums, key indexes and deletion vectors are correct
  -  each key has at most one compacted message
  -  the row counts of all retained versions are consistent
  -  no erased message remains in any version, table, dead letter or rejected record (else exit code 4)
  -  the topic's tables have their log and all their files, except tables in a catalog

--quick only compares object names and sizes with a listing (one request per 1,000 objects), so it
is cheap enough to run daily.

A damaged object is reported by name, with exit code 6. Rebuild key indexes with --repair, and
tables with compact publish --rebuild. Restore other objects from a backup.

The doubts of a suspect topic are listed too, but do not affect the exit code.`,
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
		Doubts  []health.Doubt     `json:"doubts,omitempty"`
	}{v.Topic, v.Version, []manifest.Damaged{}, v.Doubts})
}
