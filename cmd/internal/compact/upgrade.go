package compact

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func upgrade() program.Command {
	return program.Command{
		Name:  "upgrade",
		Usage: "convert topics from an older storage format",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{allFlag(), boolFlag("dry-run", "list the topics that need an upgrade, and change nothing")},
		Detail: `Examples:
  compact upgrade --all --dry-run
  compact upgrade --all

It copies no messages and deletes nothing. Versions, tags, groups, producers and sources stay. Older
programs refuse an upgraded topic, so replace them first; see docs/reference/upgrading.md. If the command
was interrupted, run it again. Other topics are left as they are. ` + patternHelp,
		Run: func(ctx context.Context, s *program.Session) error {
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			names, err := chosenTopics(ctx, s, store, s.Args)
			if err != nil {
				return err
			}
			var failures program.Failures
			for _, name := range names {
				result, err := manifest.Upgrade(ctx, store, name, manifest.Env{Now: s.Now}, s.Flags.Bool("dry-run"))
				switch {
				case err == nil:
					err = s.Answer(result)
				case ctx.Err() != nil:
					return err
				case s.Flags.Bool("all") && errors.Is(err, manifest.ErrTopicNotFound):
					continue // it was deleted
				}
				failures.Add(err)
			}
			return failures.Err()
		},
	}
}
