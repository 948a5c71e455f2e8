package compact

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/manifest"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func unsubscribe() program.Command {
	options := slices.DeleteFunc(slices.Clone(drivers.Definitions), func(d source.Definition) bool {
		return !slices.Contains([]string{"from", "source", "partition", "publication", "slot"}, d.Name) && !strings.HasPrefix(d.Name, "pulsar-")
	})
	return program.Command{
		Name:  "unsubscribe",
		Usage: "remove a Pulsar subscription or a Postgres replication slot",
		Args:  "[TOPIC]",
		Flags: append(program.OptionFlags(options),
			boolFlag("if-abandoned", "remove it only if compact status still says that no sync reads it, and no sync file names it"),
			boolFlag("leave", "leave it on its server, and only stop listing it as a problem, because another program reads it or its server is gone")),
		Explicit: []string{"if-abandoned", "leave"},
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
			if s.Flags.Bool("leave") {
				return forgetHold(ctx, s, store, o.From)
			}
			holds := holdsOf(s, store)
			holds.IfAbandoned = s.Flags.Bool("if-abandoned")
			removed, err := holds.Unsubscribe(ctx, topic, cmp.Or(s.Flags.String("slot"), s.Flags.String("pulsar-subscription")), o)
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

func holdsOf(s *program.Session, store objstore.Store) pipeline.Holds {
	return pipeline.Holds{Store: store, Location: runner(s).Location(), Now: s.Now(), File: s.Commands().File, FileFlags: parseOptionsFor(deltaTables).Flags}
}

// unsubscribed is the answer of unsubscribe.
type unsubscribed struct {
	Topic         string   `json:"topic,omitempty"`
	Subscriptions []string `json:"subscriptions"`
}

// forgetHold is unsubscribe with --leave.
func forgetHold(ctx context.Context, s *program.Session, store objstore.Store, from string) error {
	name := cmp.Or(s.Flags.String("slot"), s.Flags.String("pulsar-subscription"))
	if name == "" {
		return program.Usagef("--leave needs --slot or --pulsar-subscription")
	}
	if err := holdsOf(s, store).Forget(ctx, name, from); err != nil {
		return err
	}
	return s.Answer(struct {
		Forgotten string `json:"forgotten"`
	}{name})
}

// noteReadByHand ends the alarm about the slot or the subscription that an import into a topic has read.
func noteReadByHand(ctx context.Context, s *program.Session, store objstore.Store, t *manifest.Topic) {
	m, err := t.Recent(ctx)
	if err == nil {
		err = holdsOf(s, store).ReadByHand(ctx, m)
	}
	if err != nil && ctx.Err() == nil {
		s.Log.Debug("the status may still say that nothing reads the source", "err", err)
	}
}
