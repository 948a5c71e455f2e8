package compact

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func rewrite() program.Command {
	return program.Command{
		Name:  "rewrite",
		Usage: "convert existing segments after changing the layout setting",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{allFlag(), memoryFlag()},
		Detail: `Example:
  compact set orders layout=columns
  compact rewrite orders

A new layout setting applies only to new segments. This command converts the existing ones, without
changing any message. The next publish or sync rewrites the table's files with the same rows, and gc
deletes the old segments once their versions expire.

Other jobs can run at the same time. If the command is interrupted, run it again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			maxMemory, err := memory(s)
			if err != nil {
				return err
			}
			return eachTopic(ctx, s, s.Args, func(t *manifest.Topic) (outcomes, error) {
				result, err := runner(s).Rewrite(ctx, t, compactor.Policy{Memory: maxMemory})
				if err != nil {
					return nil, err
				}
				return nil, s.Answer(result)
			})
		},
	}
}
