package manifest

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// maxRecent is how many commit ids a manifest remembers. A writer that stalls for
// more versions than this, while its version is collected, gets ErrUnknown.
const maxRecent = 100

// Edit is a change to a topic as data: what must still hold, and what the next
// version has. It conflicts if something that it was made from has changed.
// The small edits are in this file; each of the others has its own.
type Edit interface {
	// kind is the word for the edit in manifests.
	kind() string
	// apply changes m, a copy of the latest version, or says why it cannot. It reads those
	// parts of the lists that it changes.
	apply(ctx context.Context, m *Manifest) error
}

// apply makes the version that follows base by c. It changes nothing else. Its errors
// are ErrConflict; ErrFenced; ErrUnsupported; ErrTopicNotFound if base says that the topic is deleted;
// ErrInvariant, which is a fault of the edit; and those of reading the lists.
func apply(ctx context.Context, base *Manifest, c Change) (*Manifest, error) {
	if base.Deleted {
		return nil, errNoTopic(base.Name)
	}
	if err := base.CheckWritable(); err != nil {
		return nil, err
	}
	if c.Job < base.MinJob {
		return nil, fmt.Errorf("job %s: %w", c.Job, ErrFenced)
	}
	m := *base
	m.nodes = &nodes{topic: base.nodes.topic, cache: base.nodes.cache, job: c.Job, commit: c.Commit, fresh: make(map[string][]byte)}
	if base.nodes.isStaged {
		maps.Copy(m.nodes.fresh, base.nodes.fresh)
	}
	m.nodes.unknown = make(unknown)
	maps.Copy(m.nodes.unknown, base.unknown)
	m.unknown = m.nodes.unknown
	m.Version++
	m.Commit, m.Parent = c.Commit, base.Commit
	m.Kind, m.Job = c.Edit.kind(), c.Job
	if now := c.Now.UTC(); now.After(base.Time) {
		m.Time = now
	}
	m.Recent = append(slices.Clone(base.Recent), c.Commit)
	m.Recent = m.Recent[max(0, len(m.Recent)-maxRecent):]
	m.Quarantined = slices.Clone(base.Quarantined)
	m.Report = nil
	m.TombstoneExpiry = TombstoneExpiry{}
	err := c.Edit.apply(ctx, &m)
	if err == nil {
		if e, isAppend := c.Edit.(Append); isAppend {
			m.noteGaps(base, e)
		}
		m.followMarks(ctx, base, c.Edit)
		m.raiseLatentGaps()
		err = m.guardHistory(base, c.Edit)
	}
	if err == nil {
		err = m.check()
	}
	if err != nil {
		return nil, fmt.Errorf("%s topic %q: %w", m.Kind, base.Name, err)
	}
	switch {
	case !m.hasWork():
		m.Notice = 0
	case m.Notice == 0:
		m.Notice = m.Version
	}
	return &m, nil
}

// changeList makes changes to a list of m.
func changeList[T item](ctx context.Context, m *Manifest, l *list[T], name string, changes ...change[T]) (err error) {
	slices.SortFunc(changes, func(a, b change[T]) int { return a.from.compare(b.from) })
	*l, err = withChanges(ctx, m.nodes, *l, name, changes...)
	return err
}

func conflict(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrConflict}, args...)...)
}

func broken(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrInvariant}, args...)...)
}

// Set replaces the settings. It conflicts if they are not Was any more. If it changes the fold or the order of a
// topic with compacted rows, it raises DoubtFold.
type Set struct {
	Was, Now Settings

	// KeepsRows says that the compacted rows are also right under the new fold, so that no doubt is raised.
	KeepsRows bool
}

func (Set) kind() string { return "set" }

func (e Set) apply(ctx context.Context, m *Manifest) error {
	if m.Settings != e.Was {
		return conflict("the settings have changed")
	}
	if err := e.Now.Validate(); err != nil {
		return err
	}
	if err := m.checkCanLeaveEvents(e.Now); err != nil {
		return err
	}
	m.noteFold() // a compaction may be running
	m.changeSettings(e.Now, e.KeepsRows)
	if e.Was.EventTimeOrder {
		return m.doubtLateRows(ctx)
	}
	return nil
}

// noteFold notes how compactions may have folded until now.
func (m *Manifest) noteFold() {
	m.EventOrdered = m.EventOrdered || m.Settings.EventTimeOrder
	if f := m.Settings.Fold; f != FoldLast && !slices.Contains(m.Folds, f) {
		m.Folds = append(slices.Clip(m.Folds), f)
	}
}

// Delete ends the topic. The last version stays in the store for good. So it names no
// objects, and has nothing that was learned from messages or their sources.
type Delete struct{}

func (Delete) kind() string { return "delete" }

func (e Delete) apply(_ context.Context, m *Manifest) error {
	m.Deleted = true
	m.Folded = Folded{}
	m.Unfolded = false
	m.Last, m.MaxRead, m.Horizon = segments.None, segments.None, segments.None
	m.RetainedAfter, m.FirstRetained, m.RolledUp = segments.None, segments.None, segments.None
	m.EventNanos = false
	m.lists, m.Quarantined, m.Doubts = lists{}, nil, nil
	m.Schema, m.Settings.Schema, m.Merged, m.LastLog = "", "", nil, ""
	m.LastDelete = DeleteEvent{}
	m.forgetDatabase()
	m.LatentGaps = nil
	m.Points = nil
	m.Backfill, m.Locators = Backfill{}, nil
	return nil
}

// expire is the edit of a Collection: versions below ExpiredBefore expire, jobs below MinJob
// are shut out, and those below Swept have left no garbage. All of them only go up.
type expire struct {
	ExpiredBefore Version
	MinJob, Swept JobID
}

func (expire) kind() string { return "collect" }

func (e expire) apply(_ context.Context, m *Manifest) error {
	if e.ExpiredBefore > m.Version {
		return broken("version %d expires itself", m.Version)
	}
	m.ExpiredBefore = max(m.ExpiredBefore, e.ExpiredBefore)
	m.MinJob, m.Swept = max(m.MinJob, e.MinJob), max(m.Swept, e.Swept)
	return nil
}
