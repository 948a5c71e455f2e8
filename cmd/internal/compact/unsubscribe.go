package compact

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
)

func unsubscribe() program.Command {
	options := slices.DeleteFunc(slices.Clone(drivers.Definitions), func(d source.Definition) bool {
		return !slices.Contains([]string{"from", "source", "partition", "publication", "slot"}, d.Name) && !strings.HasPrefix(d.Name, "pulsar-")
	})
	return program.Command{
		Name:  "unsubscribe",
		Usage: "remove a Pulsar subscription or a Postgres replication slot",
		Args:  "[TOPIC]",
		Flags: program.OptionFlags(options),
		Detail: `Example:
  compact unsubscribe orders --from pulsar://broker:6650/public/default/orders
  compact unsubscribe --from postgres://lake@db:5432/shop --publication lake

Run this command when you stop syncing a source for good. It does not change the topic.

Pulsar keeps messages until they are imported, so an unused subscription builds a backlog that can
block producers. If the topic is already deleted, name the subscription with --pulsar-subscription.
A later import subscribes again, and marks the topic as suspect if Pulsar has removed messages in
between.

Postgres keeps its WAL until it is imported, so an unused slot can fill the disk. Identify the slot
with --publication, with --slot, or with any topic that reads from it. All topics that share the
slot lose it. A later sync creates a new slot, repairs those topics, and marks them as suspect
because of the gap.`,
		Run: func(ctx context.Context, s *program.Session) error {
			o, err := s.Options(options)
			if err != nil {
				return err
			}
			if !drivers.Outline(o).IsBroker {
				return program.Usagef("--from must be the address of the source, as in pulsar://broker:6650/public/default/orders or postgres://lake@db:5432/shop")
			}
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			var topic string
			if len(s.Args) > 0 {
				topic = s.Args[0]
			}
			removed, err := drivers.Unsubscribe(ctx, topic, o, source.Env{Store: store})
			if err != nil {
				return err
			}
			err = s.Answer(unsubscribed{Topic: topic, Subscriptions: removed})
			if err != nil || s.JSON() || len(removed) == 0 {
				return err
			}
			what := "replication slot"
			if strings.HasPrefix(strings.ToLower(o.From), "pulsar") {
				what = "subscription"
			}
			_, err = fmt.Fprintf(s.Out, "\nThe %s was removed.\n", what)
			return err
		},
	}
}

// unsubscribed is the answer of unsubscribe.
type unsubscribed struct {
	Topic         string   `json:"topic,omitempty"`
	Subscriptions []string `json:"subscriptions"`
}
