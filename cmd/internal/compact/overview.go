package compact

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

func topics() program.Command {
	list := program.ListCommand()
	list.Usage = "list topics with their size, last message and health"
	list.Args = "[TOPIC...]"
	list.Flags = append(list.Flags, boolFlag("names", "list only the names, which is faster (one request per 1,000 topics)"))
	list.Detail = `Examples:
  compact topics
  compact topics 'orders-*'

` + wordsHelp + ` SIZE is what the topic stores, without its table. HEALTH is one of:
` + healthHelp
	names := list.Run
	list.Run = func(ctx context.Context, s *program.Session) error {
		if s.Flags.Bool("names") && len(s.Args) == 0 {
			return names(ctx, s)
		}
		store, err := s.Store(ctx)
		if err != nil {
			return err
		}
		chosen, err := program.TopicNames(ctx, s, store)
		if err == nil && len(s.Args) > 0 {
			chosen, err = matching(chosen, s.Args)
		}
		if err != nil {
			return err
		}
		return listTopics(ctx, s, store, chosen)
	}
	return list
}

// overview is what compact topics says of a topic.
type overview struct {
	Topic       string     `json:"topic"`
	Health      string     `json:"health"`
	Originals   tierStatus `json:"originals"`
	Compacted   tierStatus `json:"compacted"`
	LastMessage time.Time  `json:"last_message,omitzero"`
	LastRun     time.Time  `json:"last_run,omitzero"`

	Rows   *int64    `json:"rows,omitempty"` // of the table
	Synced time.Time `json:"synced_at,omitzero"`

	Doubts []health.Doubt `json:"doubts,omitempty"`

	messages, stored int64
	err              error
}

func listTopics(ctx context.Context, s *program.Session, store objstore.Store, names []string) error {
	table := output.NewTable(s.Out, "topic", "rows", "messages", "size", "last message", "last sync", "health")
	table.MayHide("last message", "size", "messages")
	reports, err := lag.Read(ctx, store)
	if err != nil {
		s.Log.Warn("it is not known whether sources are failing", "err", err)
	}
	reads := ahead.Reader[string, overview]{MaxJobs: jobs.MaxTopics, Do: func(ctx context.Context, name string) overview {
		return overviewOf(ctx, s, store, name, reports)
	}}
	var failures program.Failures
	for o := range reads.Run(ctx, slices.Values(names)) {
		failures.Add(o.err)
		if errors.Is(o.err, manifest.ErrTopicNotFound) {
			continue
		}
		var err error
		if s.JSON() {
			err = s.Out.JSON(o)
		} else {
			err = table.Row(o.Topic, rowsCell(o.Rows), humanize.Comma(o.messages), size(o.stored),
				output.Ago(o.LastMessage, s.Now()), output.Ago(o.Synced, s.Now()), healthCell(o.Health))
		}
		if err != nil {
			return err
		}
	}
	failures.Add(table.Close())
	return failures.Err()
}

// healthCell highlights a health that needs a person.
func healthCell(word string) any {
	if word != "" && !health.IsHealthy(word) {
		return output.Alarm(word)
	}
	return word
}

func overviewOf(ctx context.Context, s *program.Session, store objstore.Store, name string, reports lag.Reports) overview {
	t, err := s.TopicIn(ctx, store, name)
	var m *manifest.Manifest
	if err == nil {
		m, err = t.Latest(ctx)
	}
	var h health.State
	if err == nil {
		h, err = runner(s).StateOf(ctx, t, m, reports)
	}
	var stored jobs.Stored
	if err == nil && h.State != health.Damaged {
		stored, err = jobs.StoredBy(ctx, m)
	}
	if err != nil {
		return overview{Topic: name, Health: "failed", err: err}
	}
	o := overview{
		Topic: name, Health: h.State, Doubts: h.Doubts, LastRun: m.CompactedAt,
		Rows: h.Rows, Synced: h.Synced, messages: jobs.MessagesOf(m), stored: stored.Bytes,
		Originals: tierOf(m.OriginalTotals()), Compacted: tierOf(m.CompactedTotals()),
	}
	o.Compacted.LiveRows = new(m.CompactedTotals().Live)
	for _, last := range []segments.Null[segments.Millis]{m.OriginalTotals().MaxPublish, m.CompactedTotals().MaxPublish} {
		if last.Valid && last.V.Time().After(o.LastMessage) {
			o.LastMessage = last.V.Time()
		}
	}
	return o
}
