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
		return !slices.Contains([]string{"from", "source", "partition"}, d.Name) && !strings.HasPrefix(d.Name, "pulsar-")
	})
	return program.Command{
		Name:  "unsubscribe",
		Usage: "remove the subscription that makes Pulsar keep messages for a topic",
		Args:  "TOPIC",
		Flags: program.OptionFlags(options),
		Detail: `Example: compact unsubscribe orders --from pulsar://broker:6650/public/default/orders

Pulsar keeps each message until an import has stored it. Run this command when you stop importing
a topic, or its backlog grows until a quota blocks the producers. The topic is not changed. If it is
imported again later, it gets a new subscription, and is suspect if Pulsar has trimmed meanwhile.
If the topic was deleted already, name its subscription with --pulsar-subscription.`,
		Run: func(ctx context.Context, s *program.Session) error {
			o, err := s.Options(options)
			if err != nil {
				return err
			}
			if !drivers.Outline(o).IsBroker {
				return program.Usagef("--from must be the address of the source, as in pulsar://broker:6650/public/default/orders")
			}
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			removed, err := drivers.Unsubscribe(ctx, s.Args[0], o, source.Env{Store: store})
			if err != nil {
				return err
			}
			return s.Answer(unsubscribed{Topic: s.Args[0], Subscriptions: removed})
		},
	}
}

// unsubscribed is the answer of unsubscribe.
type unsubscribed struct {
	Topic         string   `json:"topic"`
	Subscriptions []string `json:"subscriptions"`
}
