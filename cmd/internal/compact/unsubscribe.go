package compact

import (
	"context"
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
		Usage: "remove the subscription of Pulsar, or drop the replication slot of Postgres",
		Args:  "[TOPIC]",
		Flags: program.OptionFlags(options),
		Detail: `Example: compact unsubscribe orders --from pulsar://broker:6650/public/default/orders
         compact unsubscribe --from postgres://lake@db:5432/shop --publication lake

Pulsar keeps each message until an import has stored it. Run this command when you stop importing
a topic, or its backlog grows until a quota blocks the producers. The topic is not changed. If it is
imported again later, it gets a new subscription, and is suspect if Pulsar has trimmed meanwhile.
If the topic was deleted already, name its subscription with --pulsar-subscription.

Postgres keeps its log until all tables of a slot are stored, which can fill its disk. Name the slot
by --publication, by --slot, or by any topic that reads it. All these topics lose the slot. If they
are synced again later, they get a new one, are repaired, and are suspect because of the gap.`,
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
			return s.Answer(unsubscribed{Topic: topic, Subscriptions: removed})
		},
	}
}

// unsubscribed is the answer of unsubscribe.
type unsubscribed struct {
	Topic         string   `json:"topic,omitempty"`
	Subscriptions []string `json:"subscriptions"`
}
