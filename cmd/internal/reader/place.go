package reader

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

func lastMessageID() program.Command {
	return program.Command{
		Name:  "last-message-id",
		Usage: "print the position of the last message",
		Args:  "TOPIC",
		Flags: viewFlags(),
		Detail: `Example:
  reader last-message-id orders --compacted

The output is a position: 3:0 for entry 0 of ledger 3, or 3:0:1 for message 1 of a batch there.
If there is no message, it is -1:-1.`,
		Run: func(ctx context.Context, s *program.Session) error {
			o, err := options(s)
			if err != nil {
				return err
			}
			r, err := open(ctx, s, o)
			if err != nil {
				return err
			}
			last, err := r.LastMessageID(ctx)
			if err != nil {
				return r.checkLost(ctx, err)
			}
			if s.Out.IsTerminal() && last.IsNone() {
				_, err = fmt.Fprintln(s.Out, "none")
				return err
			}
			_, err = fmt.Fprintln(s.Out, last)
			return err
		},
	}
}

func hasMessage() program.Command {
	return program.Command{
		Name:  "has-message",
		Usage: "print whether there is a message after a position",
		Args:  "TOPIC",
		Flags: append(viewFlags(), &cli.StringFlag{Name: "after", Usage: "a position like 3:0 or 3:0:1, or -1:-1 for any message (required)"}),
		Detail: `Example:
  reader has-message orders --after 3:0

The output is true if reader read --from 3:0 --exclusive would print a message, and else false.`,
		Run: func(ctx context.Context, s *program.Session) error {
			if !s.Flags.IsSet("after") {
				return program.Usagef("--after is missing").WithHint("give a position: --after 3:0, or --after -1:-1 for any message")
			}
			after, err := position("--after", s.Flags.String("after"))
			if err != nil {
				return err
			}
			o, err := options(s)
			if err != nil {
				return err
			}
			o.Start = readerlib.After(after)
			r, err := open(ctx, s, o)
			if err != nil {
				return err
			}
			has, err := r.HasMessageAvailable(ctx)
			if err != nil {
				return r.checkLost(ctx, err)
			}
			_, err = fmt.Fprintln(s.Out, has)
			return err
		},
	}
}
