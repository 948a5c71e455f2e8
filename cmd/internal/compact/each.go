package compact

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func allFlag() cli.Flag { return boolFlag("all", "apply to every topic in the store") }

const patternHelp = `A topic can be a pattern such as 'orders-*', where * matches any text and ? any character.`

// chosenTopics returns the topics that the arguments names choose, or all topics if --all is set.
// A command that has --all also takes patterns.
func chosenTopics(ctx context.Context, s *program.Session, store objstore.Store, names []string) ([]string, error) {
	switch all := s.Flags.Bool("all"); {
	case all && len(names) > 0:
		return nil, program.Usagef("--all and the topic %q are both given", names[0]).WithHint("name topics, or use --all")
	case all:
		return allTopics(ctx, s, store)
	case len(names) == 0:
		return nil, program.Usagef("no topic is named").WithHint("name topics, or use --all for all of them")
	case !slices.ContainsFunc(names, isPattern) || !hasFlag(s, "all"):
		return names, nil
	}
	existing, err := allTopics(ctx, s, store)
	if err != nil {
		return nil, err
	}
	return matching(existing, names)
}

func hasFlag(s *program.Session, name string) bool {
	return slices.ContainsFunc(s.Flags.Command.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
}

var isPattern = names.IsPattern

// matching returns the names, with the existing topics that match in the place of each pattern. A
// topic whose name looks like a pattern can still be named.
func matching(existing, given []string) (chosen []string, err error) {
	for _, name := range given {
		if !isPattern(name) || slices.Contains(existing, name) {
			chosen = append(chosen, name)
			continue
		}
		pattern := names.Pattern(name)
		before := len(chosen)
		for _, topic := range existing {
			if pattern.MatchString(topic) {
				chosen = append(chosen, topic)
			}
		}
		if len(chosen) == before {
			return nil, program.Missing(fmt.Errorf("no topic matches %q", name))
		}
	}
	return jobs.Unique(chosen), nil
}

func allTopics(ctx context.Context, s *program.Session, store objstore.Store) ([]string, error) {
	var names []string
	for name, err := range manifest.Names(ctx, store) {
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	if len(names) == 0 { // the address of the store may be wrong
		s.Log.Warn("the store has no topics", "store", program.Address(s.Flags.String("store")))
	}
	return names, nil
}

// eachTopic calls work for each of the topics in names, or for all topics if --all is set, and
// publishes metrics. After an error it continues with the next topic.
func eachTopic(ctx context.Context, s *program.Session, names []string, work func(*manifest.Topic) (outcomes, error)) error {
	store, err := s.Store(ctx)
	if err != nil {
		return err
	}
	if names, err = chosenTopics(ctx, s, store, names); err != nil {
		return err
	}
	return eachNamed(ctx, s, store, names, work)
}

// eachNamed is eachTopic for topics that are chosen already.
func eachNamed(ctx context.Context, s *program.Session, store objstore.Store, names []string, work func(*manifest.Topic) (outcomes, error)) error {
	m := newMetrics(s, s.Flags.Command.Name)
	defer m.publish(ctx)
	var failures program.Failures
	for _, name := range names {
		counted, used := jobs.Counting(store)
		began := time.Now()
		var rows outcomes
		t, err := openTopic(ctx, s, counted, name)
		if err == nil {
			rows, err = work(t)
		}
		if s.Flags.Bool("all") {
			var isDeleted bool
			if isDeleted, err = jobs.Deleted(ctx, store, name, err); isDeleted {
				continue
			}
		}
		m.add(newFigures(ctx, name, err, jobs.Actual{Cost: used(), Seconds: time.Since(began).Seconds()}, rows))
		if err != nil && ctx.Err() != nil {
			return err // a signal stopped the command
		}
		failures.Add(err)
	}
	return failures.Err()
}

// openTopic opens a topic. With --create it creates a missing one, with the defaults of the store.
func openTopic(ctx context.Context, s *program.Session, store objstore.Store, name string) (*manifest.Topic, error) {
	if s.Flags.Bool("create") {
		return s.OpenOrCreateTopic(ctx, store, name)
	}
	return s.TopicIn(ctx, store, name)
}
