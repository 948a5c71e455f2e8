package compact

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
)

func rebuild() program.Command {
	return program.Command{
		Name:  "rebuild",
		Usage: "recompute the compacted view after changing fold or order",
		Args:  "TOPIC",
		Flags: []cli.Flag{memoryFlag()},
		Detail: `Example:
  compact set orders order=event_time
  compact rebuild orders

A new fold or order setting applies only to messages that are not compacted yet. This command
compacts all original messages again with the current settings, and replaces the compacted view in
one commit. The next publish or sync updates the tables. Erased keys and expired values do not come
back.

The command fails if it needs original messages that were trimmed. Other jobs can run at the same
time. If it is interrupted, run it again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			maxMemory, err := memory(s)
			if err != nil {
				return err
			}
			t, err := s.Topic(ctx, s.Args[0])
			if err != nil {
				return err
			}
			result, err := runner(s).Rebuild(ctx, t, compactor.Policy{Memory: maxMemory})
			if err != nil {
				return err
			}
			jobs.WarnOfDoubts(s.Log, t.Name(), result.Doubts)
			return s.Answer(result)
		},
	}
}
