package compact

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func quarantine() program.Command {
	return program.Command{
		Name:  "quarantine",
		Usage: "list or release damaged segments that block compaction",
		Args:  "TOPIC",
		Flags: []cli.Flag{
			program.ListFlag("lift", "check this object again, and lift its quarantine if it is intact"),
		},
		Detail: `If compact run finds a missing or damaged segment, it quarantines the segment, and compacts only the
messages before it. Restore the object from a backup. The next run checks it, and lifts the
quarantine. --lift does this at once. If the object is still damaged, the exit code is 6.`,
		Run: func(ctx context.Context, s *program.Session) error {
			t, m, err := s.Latest(ctx)
			if err != nil {
				return err
			}
			if objects := s.Flags.StringSlice("lift"); len(objects) > 0 {
				return lift(ctx, s, t, objects)
			}
			table := output.NewTable(s.Out, "object", "covers", "since", "cause")
			for _, q := range m.Quarantined {
				if s.JSON() {
					err = s.Out.JSON(q)
				} else {
					err = table.Row(q.Object, q.Range, q.Since, q.Cause)
				}
				if err != nil {
					return err
				}
			}
			return table.Close()
		},
	}
}

func lift(ctx context.Context, s *program.Session, t *manifest.Topic, objects []string) error {
	watch := newRunWatch(s, t.Name())
	defer watch.close()
	result, err := compactor.Lift(ctx, t, compactor.Job{Observe: watch.observe}, objects)
	if err != nil && !errors.Is(err, compactor.ErrQuarantined) {
		return err
	}
	return errors.Join(err, s.Answer(result))
}
