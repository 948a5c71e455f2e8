package compact

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/restore"
)

func restoreCommand() program.Command {
	return program.Command{
		Name:  "restore",
		Usage: "roll a topic back to an earlier state",
		Args:  "TOPIC",
		Flags: []cli.Flag{
			stringFlag("as-of", "restore the state at this time: "+program.TimeHelp),
			stringFlag("version", "restore the version with this number"),
			stringFlag("tag", "restore the version with this tag"),
			boolFlag("dry-run", "only count the keys that would change"),
		},
		Detail: `Example:
  compact restore orders --as-of 2h --dry-run

For each key that has changed since then, appends a message with the earlier value, or a tombstone.
No message or version is removed, so another restore can undo this one.

--as-of also works after compact gc has deleted the version of that time, by replaying the log. It
fails if trimmed or expired messages would make the result inexact.

A message that arrives during the restore remains the latest for its key. If the command is
interrupted, run it again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			version, err := program.ChosenVersion(s)
			if err != nil {
				return err
			}
			o := jobs.RestoreOptions{Version: version, Settings: restore.Settings{DryRun: s.Flags.Bool("dry-run")}}
			if !s.Flags.IsSet("as-of") && !s.Flags.IsSet("version") && !s.Flags.IsSet("tag") {
				return program.Usagef("which state? use --as-of, --version or --tag")
			}
			t, err := s.Topic(ctx, s.Args[0])
			if err != nil {
				return err
			}
			if s.Flags.IsSet("as-of") {
				o.At, _ = s.ParseTime(s.Flags.String("as-of")) // ChosenVersion has parsed it, too
			}
			result, err := runner(s).Restore(ctx, t, o)
			if err != nil {
				return err
			}
			for _, warning := range result.Warnings() {
				s.Log.Warn(s.Commands().Fill(warning, t.Name()), "topic", t.Name())
			}
			return s.Answer(result)
		},
	}
}
