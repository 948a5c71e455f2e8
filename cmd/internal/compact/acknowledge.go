package compact

import (
	"context"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func acknowledge() program.Command {
	return program.Command{
		Name:  "acknowledge",
		Usage: "mark a suspect topic as checked, without repairing it",
		Args:  "TOPIC [KIND...]",
		Detail: `Examples:
  compact acknowledge orders
  compact acknowledge orders late_file

A topic is suspect while it has doubts, which are recorded reasons why it may differ from its
source. compact status TOPIC lists each doubt with its kind and remedy.

Use this command after you have checked the table, or if you accept the difference. It clears the
doubts of the given kinds, or all doubts, and changes no rows. If the problem happens again, the
topic becomes suspect again.`,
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
