package pipeline

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// passes returns the indexes of the sources, with those of one source.Group together. The order is random, since time may end before
// the last ones.
func (f *File) passes() (all [][]int) {
	at := make(map[string]int)
	for i, s := range f.sources {
		pass, isKnown := at[s.Group]
		if !isKnown || s.Group == "" {
			pass = len(all)
			at[s.Group] = pass
			all = append(all, nil)
		}
		all[pass] = append(all[pass], i)
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// readGroup is a group that the cycle has read, with its first entry in the file.
type readGroup struct {
	source.Group
	first *spec
}

// readGroup reads the log of a group for its tasks, and returns them. It does nothing for a source without a group.
func (c *cycle) readGroup(ctx context.Context, first *spec, tasks []*task) []*task {
	group := c.shared.Group(first.Group)
	if group == nil {
		return tasks
	}
	whole := c.newTask(first, "", nil, nil)
	whole.store.bypass()
	pass := source.NewPass(whole.inputs())
	pass.IsDryRun, pass.IsResync = c.DryRun, c.Resync != "" || c.isAudit
	pass.IsAudit = c.isAudit
	for _, s := range c.file.sources {
		pass.Groups = append(pass.Groups, s.Group)
	}
	pass.HasOtherMembers = c.Only != "" && !pass.IsResync
	for _, t := range tasks {
		if t.match != nil {
			member := source.Member{Source: t.match.Source, Topic: t.result.Topic, KeepsAll: t.source.keepsAll(), Latest: t.latestForGroup}
			pass.Members = append(pass.Members, member)
		}
		pass.HasOtherMembers = pass.HasOtherMembers || t.holdsGroup
	}
	if c.Only != "" && len(pass.Members) == 0 {
		return tasks
	}
	err := group.Read(ctx, pass)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.groups = append(c.groups, readGroup{group, first})
		return tasks
	}
	err = orTimeout(ctx, err)
	for _, t := range tasks {
		if t.match != nil {
			t.match, t.sourceErr = nil, err
		}
	}
	if len(pass.Members) == 0 {
		whole.sourceErr = err
		return append(tasks, whole)
	}
	return tasks
}

// latestForGroup is latest, and keeps a small version for the look. The version may be old by then, but a turn reads the topic again.
func (t *task) latestForGroup(ctx context.Context) (*manifest.Manifest, error) {
	m, err := t.latest(ctx)
	t.grouped = nil
	if err == nil && !t.hasReadMuch() {
		t.grouped = m
	}
	return m, err
}

// acknowledge tells the groups that the turns are over. It calls done with a task for each that fails.
func (c *cycle) acknowledge(ctx context.Context, done func(*task)) {
	if c.DryRun || c.Only != "" {
		return
	}
	for _, group := range c.groups {
		if err := group.Acknowledge(ctx); err != nil && ctx.Err() == nil {
			done(c.newTask(group.first, "", nil, fmt.Errorf("the topics are committed, but the source still keeps their changes: %w", err)))
		}
	}
}

// mayPublish reports whether the topic gets its table. That of a database gets none before its first commit, since an empty table
// would be a state that the database may never have had.
func (t *turn) mayPublish(ctx context.Context) (bool, error) {
	if !t.source.publishes || t.source.Group == "" {
		return t.source.publishes, nil
	}
	m, err := t.topic.Recent(ctx)
	if err != nil {
		return false, err
	}
	hasBegun := m.AwaitsSnapshot() || len(m.Points) > 0 || !m.Last.IsNone()
	return hasBegun, nil
}
