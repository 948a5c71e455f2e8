package compact

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/segments"
)

func deleteTopic() program.Command {
	return program.Command{
		Name:     "delete",
		Usage:    "delete topics and all their messages",
		Args:     "[TOPIC...]",
		Flags:    []cli.Flag{allFlag(), boolFlag("yes", "do not ask for confirmation")},
		Explicit: []string{"all"},
		Detail: `Examples:
  compact delete orders
  compact delete 'test-*' --yes

This cannot be undone. A new topic can use the name. If the command was interrupted, run it again.
On a terminal, it asks before it deletes something. ` + patternHelp,
		Run: func(ctx context.Context, s *program.Session) error {
			ctx = file.WithReserve(ctx)
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			names, err := chosenTopics(ctx, s, store, s.Args)
			if err != nil || len(names) == 0 {
				return err
			}
			if err := confirmDelete(ctx, s, names); err != nil {
				return err
			}
			return eachNamed(ctx, s, store, names, func(t *manifest.Topic) (outcomes, error) {
				// A damaged topic, or one in a full store, must still be deleted.
				if err := erase.KeepPlaces(ctx, t); errors.Is(err, segments.ErrCorrupt) || objstore.IsOutcome(err) {
					s.Log.Warn("compact erase will not find the tables of this topic outside the store", "topic", t.Name(), "err", err)
				} else if err != nil {
					return nil, err
				}
				if m, err := t.Recent(ctx); err == nil {
					warnOfSubscriptions(s, m)
					history := m.HistoryName()
					if m.HasHistory() && !slices.Contains(names, history) {
						s.Log.Warn("the history of the topic is not deleted with it", "topic", t.Name(), "history", history)
					}
				}
				if err := t.Delete(ctx, manifest.Change{}); err != nil {
					return nil, err
				}
				return nil, s.Answer(struct {
					Topic string `json:"topic"`
					State string `json:"state"`
				}{t.Name(), "deleted"})
			})
		},
	}
}

// listOf lists topics for a question.
func listOf(names []string) string {
	n := len(names)
	if n == 1 {
		return fmt.Sprintf("%q", names[0])
	}
	const most = 10
	list := fmt.Sprintf("%d topics: %s", n, strings.Join(names[:min(n, most)], ", "))
	if n > most {
		list += ", ..."
	}
	return list
}

// confirmDelete returns nil if the user wants to delete these topics. A script that names one topic
// means it.
func confirmDelete(ctx context.Context, s *program.Session, names []string) error {
	isOne := slices.Equal(names, s.Args) && len(names) == 1
	list := listOf(names)
	switch yes := s.Flags.Bool("yes"); {
	case yes && isOne:
		return program.Usagef("--yes is for several topics").WithHint("leave it out to delete the topic %s. Nothing was deleted", list)
	case yes, isOne && !s.Interactive:
		return nil
	case !s.Interactive:
		return program.Usagef("this would delete %s", list).WithHint("add --yes to delete them. Nothing was deleted")
	case s.Ask(ctx, "Delete "+list+" with all messages? This cannot be undone. Type yes: ") != "yes":
		return program.Usagef("the answer was not yes").WithHint("nothing was deleted")
	}
	return nil
}

// warnOfSubscriptions tells what goes on keeping records for a topic that is deleted.
func warnOfSubscriptions(s *program.Session, m *manifest.Manifest) {
	if m.ReadsPulsar() {
		s.Log.Warn("Pulsar keeps all new messages until you run `compact unsubscribe` with --pulsar-subscription",
			"topic", m.Name, "subscriptions", m.Subscriptions())
	}
	if m.Postgres != nil && m.Postgres.Select == nil {
		s.Log.Warn("if no sync reads the slot any more, Postgres keeps its log until you run `compact unsubscribe` with --slot",
			"topic", m.Name, "slot", m.Postgres.Slot)
	}
}
