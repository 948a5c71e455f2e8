package pipeline

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// The turn of a topic fills its history after each update, so that the trim of the same turn need not wait. For the rest, the
// history is a topic without a source, with a task, a mark and a result of its own. Its task takes its turn at the end of
// the topic's, so the two share a shard and their memory, and a busy topic cannot starve its history.

// historyTable returns the value of the key "to" for the histories of a source.
func (s *spec) historyTable() string {
	if s.to == "" || strings.Contains(s.to, "*") {
		return s.to
	}
	folder := s.to
	if strings.Contains(folder, "://") {
		folder, _, _ = strings.Cut(folder, "?")
	}
	return strings.TrimRight(folder, "/") + manifest.HistorySuffix + s.to[len(folder):]
}

// checkHistoryTable returns an error if the history of s would have the table of another source.
func (s *spec) checkHistoryTable(other *spec) error {
	hasFixedTable := s.history == manifest.HistoryOn && s.isSingle() && s.to != ""
	if hasFixedTable && s.historyTable() == other.ownTable {
		return fmt.Errorf("the table of line %d is also that of the history of the source in line %d", other.line, s.line)
	}
	return nil
}

// A source can have the name that the history of another one would get, as the table orders_history has beside orders. Whichever of
// the two exists keeps that name. In a tie the source gets it. The other one gets a name with a dot.

// besideHistorySuffix follows the name of a topic of a pattern if a history has that name.
const besideHistorySuffix = ".table"

// besideHistory returns the topic for a match of a pattern that would get a topic with a name.
func (c *cycle) besideHistory(ctx context.Context, s *spec, topic string) string {
	if _, mayBeHistory := names.Origin(topic); !mayBeHistory || s.isSingle() || c.wasOf(s, topic) {
		return topic
	}
	other := topic + besideHistorySuffix
	if c.wasOf(s, other) {
		return other
	}
	if !c.listing.Has(topic) {
		return topic
	}
	if m, _ := c.newTask(s, topic, nil, nil).latest(ctx); m == nil || !m.IsHistory() { // the look meets the same error
		return topic
	}
	c.log.Warn("a history has the name of the source, so its topic gets another one", "history", topic, "topic", other)
	return other
}

// chooseHistoryName returns the name that the history of the topic has or gets. m is the latest version of the topic.
func (t *task) chooseHistoryName(ctx context.Context, m *manifest.Manifest) (string, error) {
	if m.HasHistory() {
		return m.HistoryName(), nil
	}
	candidates := names.Histories(t.result.Topic)
	isTaken := make(map[string]bool)
	for _, name := range candidates {
		t.mu.Lock()
		isTaken[name] = t.owners[name] != nil
		t.mu.Unlock()
		if !t.listing.Has(name) {
			continue
		}
		head, err := t.newTask(t.source, name, nil, nil).latest(ctx)
		if err != nil || (head != nil && head.IsHistory()) {
			return name, err
		}
		isTaken[name] = isTaken[name] || head != nil
	}
	if isTaken[candidates[0]] {
		return candidates[1], nil
	}
	return candidates[0], nil
}

func (t *task) keepsHistory() bool { return t.historyState == manifest.HistoryOn }

// nextHistoryState returns the state that a cycle gives to a history. Like a setting, it stays as it is if the file says nothing.
func nextHistoryState(stored, inFile manifest.HistoryState, exists bool) manifest.HistoryState {
	switch {
	case inFile == manifest.HistoryOn:
		return inFile
	case stored == manifest.HistoryNone, stored == manifest.HistoryDeleted:
		return stored
	case !exists:
		return manifest.HistoryDeleted
	case inFile == manifest.HistoryOff:
		return inFile
	}
	return stored
}

// planHistory finds out what the history of the topic needs. m is nil for a new topic. Without a history it takes no request.
func (t *task) planHistory(ctx context.Context, m *manifest.Manifest) {
	if m == nil {
		m = new(manifest.Manifest)
	}
	if t.source.history != manifest.HistoryOn && !m.HasHistory() {
		return
	}
	if !t.step(ctx, "the history", func() error { return t.lookAtHistory(ctx, m) }) {
		t.needs = needs{}
	}
	t.needs.update = t.needs.update || t.needsTurn()
}

func (t *task) lookAtHistory(ctx context.Context, m *manifest.Manifest) (err error) {
	stored := m.History.State
	t.historyName, err = t.chooseHistoryName(ctx, m)
	if err != nil {
		return err
	}
	if err := manifest.CheckName(t.historyName); err != nil {
		return err
	}
	follower := t.newHistoryTask()
	var head *manifest.Manifest
	exists := !follower.isNew
	staysOff := t.source.history == manifest.HistoryOff || stored == manifest.HistoryOff && t.source.history == manifest.HistoryNone
	if !exists || !staysOff {
		head, err = follower.latest(ctx)
		if err != nil {
			return err
		}
		exists = head != nil
	}
	t.historyState = nextHistoryState(stored, t.source.history, exists)
	t.needs.switchHistory = t.historyState != stored || t.keepsHistory() && !exists
	if !t.keepsHistory() {
		return nil
	}
	if err := t.checkHistoryOwner(ctx, m, head); err != nil {
		return err
	}
	t.history = follower
	t.needs.fill = head == nil || !m.AwaitsSnapshot() &&
		(head.Origin.Through != m.Horizon || head.Origin.RebuiltIn != m.RebuiltIn || head.Origin.LogDoubt != m.LastLogDoubt())
	if head == nil {
		follower.needs = needs{create: true, update: true}
		follower.result.Steps = follower.steps()
		return nil
	}
	follower.grouped = head
	follower.look(ctx)
	follower.needs.update = follower.needs.update || t.needs.fill || t.needs.ingest
	follower.result.Steps = follower.steps()
	return nil
}

// checkHistoryOwner returns an error if the name of the history belongs to another topic. head is the latest version of
// the topic with that name, or nil.
func (t *task) checkHistoryOwner(ctx context.Context, m, head *manifest.Manifest) error {
	if head == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.owners[t.historyName] != nil {
			return history.NameTaken(t.historyName)
		}
		return nil
	}
	id := m.Topic
	if id == "" { // another cycle may have created both topics since the listing
		topic, err := manifest.Open(ctx, t.store, t.result.Topic, t.Topics)
		if err == nil {
			id = topic.ID()
		} else if !errors.Is(err, manifest.ErrTopicNotFound) {
			return err
		}
	}
	return history.CheckOwner(head, id)
}

// ofHistory returns what stands for the source in the task of a history.
func (s *spec) ofHistory(name string) *spec {
	return &spec{line: s.line, from: s.from, topic: name, to: s.historyTable(), publishes: s.publishes}
}

func (t *task) newHistoryTask() *task {
	follower := t.newTask(t.source.ofHistory(t.historyName), t.historyName, nil, nil)
	follower.result.HistoryOf = t.result.Topic
	follower.isNew = !t.listing.Has(t.historyName)
	return follower
}

// checkIsNoHistory returns an error if a source would fill the history of another topic. m can be nil.
func (t *task) checkIsNoHistory(m *manifest.Manifest) error {
	if m == nil || !m.IsHistory() || t.result.HistoryOf != "" {
		return nil
	}
	origin, _ := names.Origin(m.Name)
	return fmt.Errorf("%w: the topic is the history of %q; name another with topic, or use exclude", ErrFile, origin)
}

// startHistory switches the history on, if that is due.
func (t *turn) startHistory(ctx context.Context) error {
	if !t.needs.switchHistory || !t.keepsHistory() {
		return nil
	}
	if err := history.StartAs(ctx, t.topic, t.historyName); err != nil {
		return err
	}
	if follower := t.history; follower.needs.create {
		follower.isNew = true
		follower.mark.mark = mark{kept: instantOf(t.Topics.Now())}
		follower.changed()
	}
	if usual := t.result.Topic + manifest.HistorySuffix; t.historyName != usual {
		t.log.Warn("another topic has the usual name of the history, so it gets another one", "topic", t.result.Topic, "history", t.historyName)
	}
	if !t.wasEmpty {
		t.log.Warn("the history is switched on; it begins with the changes that the topic still has", "topic", t.result.Topic, "history", t.historyName)
	}
	t.needs.switchHistory = false
	t.changed()
	return nil
}

// stopHistory switches the history off, if that is due.
func (t *turn) stopHistory(ctx context.Context) error {
	if !t.needs.switchHistory || t.keepsHistory() {
		return nil
	}
	if _, err := t.topic.Commit(ctx, manifest.Change{Edit: manifest.SetHistory{State: t.historyState}}); err != nil {
		return err
	}
	t.log.Warn("the history is switched off: it gets no more rows, and trims do not wait for it", "topic", t.result.Topic, "history", t.historyName)
	t.needs.switchHistory = false
	t.changed()
	return nil
}

// fillHistory copies the changes that the topic has compacted. A failure is that of the history, and the topic goes on.
func (t *turn) fillHistory(ctx context.Context) {
	follower := t.history
	if follower == nil {
		return
	}
	t.needs.fill = false
	isComplete := len(follower.errs) == 0 && follower.step(ctx, "the history", func() error {
		o := history.Options{Writer: t.Jobs.Writer, Memory: t.memory}
		if t.total != forever {
			var cancel func()
			o.Until, cancel = context.WithTimeout(ctx, timeLeft(ctx)/3) // the rest is for its compaction and its table
			defer cancel()
		}
		r, err := history.Fill(ctx, t.topic, o)
		follower.noteFill(r)
		if err == nil && !r.IsComplete {
			return errLater
		}
		return err
	})
	t.isHistoryBehind = !isComplete
	if !isComplete {
		t.mark.settled = 0 // so the next cycle updates the topic, and fills again
	}
}

func (t *task) noteFill(r history.Result) {
	t.result.Messages += r.Rows
	if r.IsComplete && t.result.State == Behind {
		t.result.State = Synced
	}
	if r.StartsAfter.Valid {
		t.log.Warn("the history begins with the compacted state of its topic, because the log no longer tells the earlier changes",
			"topic", t.result.Topic, "complete_after", r.StartsAfter.V.String())
	}
	if r.IsRebuilt {
		t.log.Warn("the history is computed again, because its topic was rebuilt", "topic", t.result.Topic)
	}
}

// takeHistoryTurn compacts, publishes and maintains the history.
func (t *turn) takeHistoryTurn(ctx context.Context) turnOutcome {
	follower := t.history
	if follower == nil {
		return turnFinished
	}
	follower.awaitNotes()
	follower.needs.create = false
	mayPublish, err := t.mayPublish(ctx)
	if err == nil && t.source.publishes && !mayPublish || t.wasEmpty && t.update == updateSkipped && t.importErr != nil {
		return turnFinished // the topic has no table yet either
	}
	follower.needs.update = true
	follower.memory = t.memory
	outcome := follower.takeTurn(ctx, 0)
	if t.isHistoryBehind && len(follower.errs) == 0 {
		t.needs.update = true
		return turnHasBacklog
	}
	return outcome
}
