package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/source"
)

// followFormer asks the group of a source about the topics that the source had and has not found now, as after a table was dropped or
// renamed. Each topic that the group still knows gets a task in f.
func (c *cycle) followFormer(ctx context.Context, s *spec, f *find) {
	group := c.shared.Group(s.Group)
	if group == nil {
		return
	}
	topics := c.formerTopics(s, f, c.wasOf)
	if strays := c.formerTopics(s, f, c.hasNoSource); len(strays) > 0 && !s.isSingle() {
		topics = append(topics, group.Served(ctx, c.Store, strays)...)
	}
	tasks := make([]*task, len(topics))
	var following errgroup.Group
	following.SetLimit(maxLooks / 2)
	for i, topic := range topics {
		following.Go(func() error {
			tasks[i] = c.follow(ctx, group, s, topic)
			return nil
		})
	}
	_ = following.Wait() // each task has its own error
	for _, t := range tasks {
		switch {
		case t == nil:
		case !s.isSingle() && t.absence != nil && !c.wasOf(s, t.result.Topic):
		case !s.isSingle():
			if c.claim(s, t.result.Topic) == nil {
				f.tasks = append(f.tasks, t)
			}
		case t.absence != nil:
			f.tasks[0].sourceErr = fmt.Errorf("%w; %w", f.err, t.absence)
		default:
			f.tasks = []*task{t}
		}
	}
}

// formerTopics returns the existing topics for which f has no match. A pattern has those that pass a test.
func (c *cycle) formerTopics(s *spec, f *find, mayBeOf func(*spec, string) bool) (topics []string) {
	if s.isSingle() {
		if topic := s.topicFor(s.Name); errors.Is(f.err, source.ErrMissing) && c.listing.Has(topic) {
			return []string{topic}
		}
		return nil
	}
	if f.err != nil {
		return nil
	}
	for _, topic := range c.listing.Names() {
		if mayBeOf(s, topic) && !f.topics[topic] && !s.excludes(topic) && c.takes(s, topic) {
			topics = append(topics, topic)
		}
	}
	return topics
}

// wasOf reports whether a topic had its last turn for a source.
func (c *cycle) wasOf(s *spec, topic string) bool {
	return c.marks[c.markFolder(topic)].source == s.id()
}

// hasNoSource reports whether a topic had its last turn for a source that the file no longer has. That may be an earlier form of any
// source, since a new pattern or address gives a source another id.
func (c *cycle) hasNoSource(_ *spec, topic string) bool {
	hadTurn := c.marks[c.markFolder(topic)].source != 0
	return hadTurn && !slices.ContainsFunc(c.file.sources, func(s *spec) bool { return c.wasOf(s, topic) })
}

// follow returns the task of a topic whose source was not found, or nil if the group does not know it.
func (c *cycle) follow(ctx context.Context, group source.Group, s *spec, topic string) *task {
	t := c.newTask(s, topic, nil, nil)
	m, err := t.latestForGroup(ctx)
	if m != nil && err == nil {
		t.match, err = group.Follow(ctx, s.options, m)
	}
	switch {
	case errors.Is(err, source.ErrMissing):
		t.absence = err
	case err != nil: // without the topic as a member, the group would let its last records go
		t.sourceErr = orTimeout(ctx, err)
		t.holdsGroup = true
	case t.match == nil, !s.takes(t.match.Name), c.file.yields(s, t.match.Name):
		return nil
	default:
		s.identify(t.match, t.mark.mark)
	}
	return t
}
