package compact

import (
	"context"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func acknowledge() program.Command {
	return program.Command{
		Name:     "acknowledge",
		Usage:    "mark a suspect topic as checked, without repairing it",
		Args:     "[TOPIC] [KIND...]",
		Flags:    []cli.Flag{allFlag()},
		Explicit: []string{"all"},
		Detail: `Examples:
  compact acknowledge orders
  compact acknowledge orders late_file
  compact acknowledge 'public.*' log_gap
  compact acknowledge --all log_gap

A topic is suspect while it has doubts, which are recorded reasons why it may differ from its
source. compact status TOPIC lists each doubt with its kind and remedy.

Use this command after you have checked the table, or if you accept the difference. It clears the
doubts of the given kinds, or all doubts, and changes no rows. If the problem happens again, the
topic becomes suspect again. The kind stale says that no sync is meant to read the topic any more.
The kinds gone and renamed accept that its table has left the database. A history follows its topic.

` + patternHelp,
		Run: func(ctx context.Context, s *program.Session) error {
			topics, kinds := splitKinds(s.Args, s.Flags.Bool("all"))
			return eachTopic(ctx, s, topics, func(t *manifest.Topic) (outcomes, error) {
				result, err := runner(s).Acknowledge(ctx, t, kinds)
				if err != nil {
					return nil, err
				}
				if s.Out.IsTerminal() && !s.JSON() {
					printAcknowledged(s.Out, result, s.Commands())
					return nil, nil
				}
				return nil, s.Answer(result)
			})
		},
	}
}

// printAcknowledged says in sentences what acknowledge has done.
func printAcknowledged(out *output.Writer, a jobs.Acknowledged, commands commandline.Sync) {
	kindsOf := func(doubts []health.Doubt) string {
		var kinds []string
		for _, d := range doubts {
			kinds = append(kinds, string(d.Kind))
		}
		return english.WordSeries(kinds, "and")
	}
	if len(a.Removed) > 0 {
		out.Paragraph("", a.Topic+": acknowledged "+kindsOf(a.Removed)+". No row has changed.")
	}
	if a.IsRetired {
		out.Paragraph("", a.Topic+": no sync is expected any more.")
	}
	if a.IsGone {
		out.Paragraph("", a.Topic+": acknowledged that its table no longer changes.")
	}
	if a.History != "" {
		out.Paragraph("", a.History+": acknowledged with its topic.")
	}
	if len(a.Removed) == 0 && !a.IsRetired && !a.IsGone {
		out.Paragraph("", a.Topic+": nothing to acknowledge.")
	}
	if len(a.Doubts) > 0 {
		out.Paragraph("", a.Topic+" is still suspect because of "+kindsOf(a.Doubts)+".")
		out.Command("Next: ", commands.Command("status", a.Topic))
	}
}

// splitKinds splits the arguments of acknowledge. The first is a topic or a pattern, unless --all is given.
func splitKinds(args []string, all bool) (topics []string, kinds []manifest.DoubtKind) {
	if !all && len(args) > 0 {
		topics, args = args[:1], args[1:]
	}
	for _, name := range args {
		kinds = append(kinds, manifest.DoubtKind(name))
	}
	return topics, kinds
}
