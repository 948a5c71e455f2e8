package compact

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func trim() program.Command {
	return program.Command{
		Name:  "trim",
		Usage: "delete original messages that are past their retention",
		Args:  "[TOPIC...]",
		Flags: append([]cli.Flag{allFlag()}, metricsFlags()...),
		Detail: `Examples:
  compact trim --all
  compact trim 'orders-*'

Compaction keeps the log of original messages. This command removes those that are already compacted
and older than the topic's retention setting. Run compact gc afterwards to free the space.

Whole ledgers are removed, oldest first, and the last ledger is always kept. A ledger that keeps
growing, such as a Kafka partition, is trimmed segment by segment, except for the segment with the
last message.`,
		Run: func(ctx context.Context, s *program.Session) error {
			return eachTopic(ctx, s, s.Args, func(t *manifest.Topic) (outcomes, error) {
				result, err := runner(s).Trim(ctx, t)
				if err != nil {
					return nil, err
				}
				return nil, s.Answer(result)
			})
		},
	}
}
