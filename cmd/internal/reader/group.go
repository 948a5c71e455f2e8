package reader

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/readerlib/consume"
	"github.com/ledgerfold/ledgerfold/segments"
)

// place is how far a group has read, as a position that --from and --to accept.
type place struct {
	Through string `json:"through,omitempty"` // the last message that was read
	From    string `json:"from,omitempty"`    // the first entry to read, if Through is not set
}

func placeOf(progress consume.Progress) place {
	p := segments.None
	if progress.Through.Valid {
		p = progress.Through.V
	}
	switch {
	case p.IsNone():
		return place{From: segments.At(0, 0).String()}
	case p != p.EndOfEntry():
		return place{Through: p.String()}
	case p.Entry == math.MaxInt64:
		return place{From: segments.At(p.Ledger+1, 0).String()}
	}
	return place{From: p.NextEntry().String()}
}

// String is for tables.
func (p place) String() string {
	if p.From != "" {
		return "before " + p.From
	}
	return p.Through
}

// groupLine is a group as JSON.
type groupLine struct {
	Topic string `json:"topic"`
	Group string `json:"group"`
	place
	Behind     int64  `json:"behind"`
	Unfinished int    `json:"unfinished"`
	First      string `json:"first_unfinished,omitempty"`
	Saved      string `json:"saved"` // by the store's clock
	Holder     string `json:"holder"`
	Reason     string `json:"reason,omitempty"`
}

func groups() program.Command {
	return program.Command{
		Name:  "groups",
		Usage: "list consumer groups and their progress",
		Args:  "TOPIC",
		Detail: `Example:
  reader groups orders

BEHIND counts the entries that the group has not read; a batch is one entry. UNFINISHED
counts the messages that it has read but not finished. Both are as of the last time that the
group has stored its progress.`,
		Run: func(ctx context.Context, s *program.Session) error {
			t, err := s.Topic(ctx, s.Args[0])
			if err != nil {
				return err
			}
			list, err := consume.Groups(ctx, t)
			if err != nil {
				return err
			}
			m, err := t.Latest(ctx)
			if err != nil {
				return err
			}
			table := output.NewTable(s.Out, "group", "read through", "behind", "unfinished", "first unfinished", "saved", "reason")
			for _, g := range list {
				behind, err := g.Progress.Behind(ctx, m)
				if err != nil {
					return err
				}
				l := groupLine{
					Topic: m.Name, Group: g.Name, place: placeOf(g.Progress), Behind: behind, Unfinished: len(g.Progress.Unfinished),
					Saved: g.Saved.UTC().Format(time.RFC3339), Holder: g.Holder, Reason: g.Reason,
				}
				if l.Unfinished > 0 {
					l.First = g.Progress.Unfinished[0].Position.String()
				}
				if s.JSON() {
					err = s.Out.JSON(l)
				} else {
					err = table.Row(l.Group, l.place, l.Behind, l.Unfinished, l.First, l.Saved, l.Reason)
				}
				if err != nil {
					return err
				}
			}
			return table.Close()
		},
	}
}

func group() program.Command {
	return program.Command{
		Name:  "group",
		Usage: "reset or delete a consumer group",
		Args:  "reset|delete TOPIC",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "group", Usage: "name of the group (required)"},
			&cli.StringFlag{Name: "to", Usage: "with reset: earliest, latest, a position, or @TIME (required)"},
			&cli.BoolFlag{Name: "compacted", Usage: "with reset: find @TIME in the compacted view"},
		},
		Detail: `Example:
  reader group reset orders --group mail --to earliest

reset makes the group continue from another position. Messages after it are processed again,
and messages before it that were not finished are skipped. delete removes the progress of the
group, so that its next run starts like a new group.

A reader consume that is running with the group stops with exit code 5 when it stores its
progress the next time.`,
		Run: runGroup,
	}
}

// groupAnswer is what reset and delete print.
type groupAnswer struct {
	Topic string `json:"topic"`
	Group string `json:"group"`
	State string `json:"state"` // reset or deleted
	place
}

func runGroup(ctx context.Context, s *program.Session) error {
	action, name, to := s.Args[0], s.Flags.String("group"), s.Flags.String("to")
	switch {
	case action != "reset" && action != "delete":
		return program.Usagef("unknown action %q; use reset or delete", action)
	case name == "":
		return program.Usagef("--group is missing").WithHint("name the group: --group NAME")
	case action == "delete" && (s.Flags.IsSet("to") || s.Flags.IsSet("compacted")):
		return program.Usagef("--to and --compacted work only with reset")
	case action == "reset" && to == "":
		return program.Usagef("--to is missing").WithHint("say where the group continues: --to earliest, latest, a position, or @TIME")
	}
	if err := manifest.CheckName(name); err != nil {
		return program.Usagef("--group: %w", err)
	}
	o, err := options(s)
	if err != nil {
		return err
	}
	if action == "reset" {
		if o.Start, err = start(s, "--to", to, false); err != nil {
			return err
		}
	}
	t, err := s.Topic(ctx, s.Args[1])
	if err != nil {
		return err
	}
	answer := groupAnswer{Topic: t.Name(), Group: name, State: "deleted"}
	if action == "delete" {
		err = consume.DeleteGroup(ctx, t, name)
	} else {
		r, openErr := readerlib.Open(ctx, t, o)
		if openErr != nil {
			return checkLost(ctx, t, nil, openErr)
		}
		progress := consume.Progress{Through: segments.Some(r.Place())}
		answer.State, answer.place = "reset", placeOf(progress)
		err = consume.ResetGroup(ctx, t, name, progress, "reset to "+to)
	}
	if errors.Is(err, manifest.ErrTakenOver) {
		err = fmt.Errorf("nothing was changed: %w", err)
	}
	if err != nil {
		return err
	}
	if s.JSON() {
		return s.Out.JSON(answer)
	}
	l := output.NewList(s.Out)
	l.Add("topic", answer.Topic)
	l.Add("group", answer.Group)
	l.Add("state", answer.State)
	if action == "reset" {
		l.Add("position", answer.place)
	}
	return l.Close()
}
