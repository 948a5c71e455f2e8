package compact

import (
	"context"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func acknowledge() program.Command {
	return program.Command{
		Name:  "acknowledge",
		Usage: "accept the doubts of a suspect topic without repairing it",
		Args:  "TOPIC [KIND...]",
		Detail: `Examples: compact acknowledge orders
          compact acknowledge orders late_file

A topic is suspect while it has doubts: stored reasons why it may differ from its source.
compact status TOPIC lists them, with their kinds and remedies. Use this command if you have checked
the table, or accept the difference. It removes the doubts of the given kinds, or all of them, and
changes no row. A new case makes the topic suspect again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			t, err := s.Topic(ctx, s.Args[0])
			if err != nil {
				return err
			}
			var kinds []manifest.DoubtKind
			for _, name := range s.Args[1:] {
				kinds = append(kinds, manifest.DoubtKind(name))
			}
			result, err := runner(s).Acknowledge(ctx, t, kinds)
			if err != nil {
				return err
			}
			return s.Answer(result)
		},
	}
}
