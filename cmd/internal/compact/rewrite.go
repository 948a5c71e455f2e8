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
		Usage: "write old segments again, after a change of layout",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{allFlag(), memoryFlag()},
		Detail: `Example: compact set orders layout=columns
         compact rewrite orders

A change of layout applies only to new segments. This command writes the others again. No message
changes. The next publish or sync writes the files of the table again, with the same rows, and
gc frees the old segments when their versions have expired.

Other jobs can run at the same time. If the command is interrupted, run it again to do the rest.`,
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
