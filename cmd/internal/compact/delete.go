package compact

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/segments"
)

func deleteTopic() program.Command {
	return program.Command{
		Name:  "delete",
		Usage: "delete topics and all their messages",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{allFlag(), boolFlag("yes", "do not ask for confirmation"),
			boolFlag("retire", "also delete their histories and tables, and the slot or subscription that no other topic reads")},
		Explicit: []string{"all", "retire"},
		Detail: `Examples:
  compact delete orders
  compact delete 'test-*' --yes
  compact delete 'public.*' --retire

This cannot be undone. A new topic can use the name. If the command was interrupted, run it again.
Tables, histories, replication slots and subscriptions stay unless you add --retire, and the command
names them. To retire a source, remove it from the sync file first, or the next sync starts it again.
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
			d := &deletion{s: s, store: store, retires: s.Flags.Bool("retire"), topics: names}
			if d.retires {
				d.addHistories(ctx)
			}
			isOne := slices.Equal(names, s.Args) && len(names) == 1
			if err := confirmDelete(ctx, s, d.topics, isOne); err != nil {
				return err
			}
			return d.run(ctx)
		},
	}
}

// deletion is one call of the command.
type deletion struct {
	s       *program.Session
	store   objstore.Store
	retires bool
	topics  []string
}

// deleted is the answer for a topic.
type deleted struct {
	Topic  string   `json:"topic"`
	State  string   `json:"state"`
	Tables []string `json:"deleted_tables,omitempty"`
	Stays  []string `json:"stays,omitempty"`
}

// addHistories puts the history of each topic before it, so that an interrupted command still finds it. The deletion reports any errors.
func (d *deletion) addHistories(ctx context.Context) {
	var all []string
	for _, name := range d.topics {
		if t, err := d.s.TopicIn(ctx, d.store, name); err == nil {
			all = append(all, historyOf(ctx, t)...)
		}
		all = append(all, name)
	}
	d.topics = jobs.Unique(all)
}

// historyOf returns the name of the history that a topic has filled, if that exists.
func historyOf(ctx context.Context, t *manifest.Topic) []string {
	m, err := t.Latest(ctx)
	if err != nil {
		return nil
	}
	history, err := t.Sibling(ctx, m.HistoryName())
	if err != nil {
		return nil
	}
	if h, err := history.Latest(ctx); err != nil || !h.IsHistory() || h.Origin.Topic != t.ID() {
		return nil
	}
	return []string{history.Name()}
}

func (d *deletion) run(ctx context.Context) error {
	reports, _ := lag.Read(ctx, d.store) // a store that is damaged must not keep its topics
	err := eachNamed(ctx, d.s, d.store, d.topics, func(t *manifest.Topic) (outcomes, error) {
		answer, err := d.delete(ctx, t, reports)
		if err != nil {
			return nil, err
		}
		return nil, d.s.Answer(answer)
	})
	if err != nil {
		return err
	}
	return d.releaseHolds(ctx, reports)
}

func (d *deletion) delete(ctx context.Context, t *manifest.Topic, reports lag.Reports) (deleted, error) {
	answer := deleted{Topic: t.Name(), State: "deleted"}
	tables, _ := runner(d.s).TablesOf(ctx, t) // KeepPlaces reports that error
	for _, table := range tables {
		if !d.retires || !table.CanDelete() {
			answer.Stays = append(answer.Stays, "the table "+table.Address)
			continue
		}
		if err := table.Delete(ctx); err != nil {
			return answer, err
		}
		answer.Tables = append(answer.Tables, table.Address)
	}
	// A damaged topic, or one in a full store, must still be deleted.
	if err := erase.KeepPlaces(ctx, t); errors.Is(err, segments.ErrCorrupt) || objstore.IsOutcome(err) {
		d.s.Log.Warn("compact erase will not find the tables of this topic outside the store", "topic", t.Name(), "err", err)
	} else if err != nil {
		return answer, err
	}
	if m, err := t.Recent(ctx); err == nil {
		if reports.HoldOf(m.Name, d.s.Now()) == "" { // no sync has noted how to reach it
			warnOfSubscriptions(d.s, m)
		}
		if history := m.HistoryName(); m.HasHistory() && !slices.Contains(d.topics, history) {
			d.s.Log.Warn("the history of the topic is not deleted with it", "topic", t.Name(), "history", history)
			answer.Stays = append(answer.Stays, "the history "+history)
		}
	}
	return answer, t.Delete(ctx, manifest.Change{})
}

// releaseHolds removes the slots and subscriptions that only the deleted topics have read, or says how to.
func (d *deletion) releaseHolds(ctx context.Context, reports lag.Reports) error {
	isOwn := make(map[string]bool)
	for _, topic := range d.topics {
		if id := reports.HoldOf(topic, d.s.Now()); id != "" {
			isOwn[id] = true
		}
	}
	if len(isOwn) == 0 {
		return nil
	}
	left, err := program.TopicNames(ctx, d.s, d.store)
	if err != nil {
		return err
	}
	for _, h := range reports.Abandoned(left, d.s.Now()) {
		if !isOwn[h.ID] {
			continue
		}
		delete(isOwn, h.ID)
		p := health.OfAbandoned(h, d.s.Commands())
		if !d.retires {
			d.s.Log.Warn(p.Summary, "name", h.Name, "remedy", "unless the sync file still has its source, run `"+p.Command+"`")
		} else if err := d.unsubscribe(ctx, h); err != nil {
			return program.Usagef("the topics are deleted, but %s stays: %w", h.Name, err).WithHint("run %s", p.Command)
		}
	}
	if len(isOwn) > 0 {
		d.s.Log.Warn("the replication slot stays, because other topics read it")
	}
	return nil
}

func (d *deletion) unsubscribe(ctx context.Context, h lag.Hold) error {
	option := "slot"
	if h.Topic != "" {
		option = "pulsar-subscription"
	}
	o := source.Options{From: os.ExpandEnv(h.From)}
	if err := drivers.Set(&o, option, h.Name); err != nil {
		return err
	}
	drivers.Complete(&o, "", os.Getenv)
	if _, err := pipeline.Unsubscribe(ctx, d.store, h.Topic, h.Name, o); err != nil {
		return err
	}
	return d.s.Answer(unsubscribed{Subscriptions: []string{h.Name}})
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
func confirmDelete(ctx context.Context, s *program.Session, names []string, isOne bool) error {
	list := listOf(names)
	if s.Flags.Bool("retire") {
		list += " and the tables"
	}
	switch yes := s.Flags.Bool("yes"); {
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
