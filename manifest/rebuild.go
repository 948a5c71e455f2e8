package manifest

import (
	"context"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// rebuilt is named once a topic was rebuilt. Between other versions, a row that the compacted view has lost never
// comes back. A reader that relied on this would miss changes, and a compaction in flight would leave two rows of a key.
var rebuilt = feature{name: "rebuilt", need: byReaders, isUsed: func(m *Manifest) bool { return m.RebuiltIn != 0 }}

// Rebuild replaces all compacted segments by new ones that were folded from the originals. The horizon stays. It
// conflicts if the topic was compacted, rebuilt, trimmed or erased since Was, or if its fold or order has changed.
// Appends do not matter to it.
type Rebuild struct {
	Was *Manifest // that it was made from

	// Outputs cover everything through the horizon. All their objects are new, so none is moved: collections rely on
	// an object being named by consecutive versions, and tables on its deleted rows staying deleted.
	Outputs []Segment
	Rows    RowAccount // of the originals through the horizon

	// Settles is applied first, and then Doubts are raised.
	Settles Settle
	Doubts  []Doubt
}

func (Rebuild) kind() string { return "rebuild" }

func (e Rebuild) apply(ctx context.Context, m *Manifest) error {
	if err := m.checkFoldsAs(e.Was); err != nil {
		return err
	}
	switch {
	case m.ErasedIn != e.Was.ErasedIn:
		return conflict("a key was erased")
	case m.RetainedAfter != e.Was.RetainedAfter:
		return conflict("the topic was trimmed")
	case !reflect.DeepEqual(m.lists.Compacted, e.Was.lists.Compacted):
		return conflict("the topic was compacted")
	case len(m.Quarantined) > 0:
		return conflict("a segment is quarantined")
	case slices.ContainsFunc(e.Outputs, func(s Segment) bool { return s.Moved }):
		return broken("a rebuild moves an original")
	}
	if err := checkSegments(e.Outputs, segments.Range{After: segments.None, Through: m.Horizon}); err != nil {
		return err
	}
	m.Report = &Report{Rows: e.Rows, Older: OlderAccount{Superseded: m.CompactedTotals().Live}}
	m.RebuiltIn = m.Version
	m.noteExpired(m.ValuesSince, m.Report)
	m.CompactedAt = m.Time
	m.noteFold()
	m.Unfolded = m.Settings.Fold == FoldAll
	m.recordFolded()
	m.settle(e.Settles)
	m.raise(e.Doubts)
	if err := m.doubtLateRows(ctx); err != nil {
		return err
	}
	if err := m.restoreReplacedTypes(ctx); err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Compacted, "compacted", change[Segment]{key{}, endKey, joinEmpty(e.Outputs)})
}

// checkFoldsAs returns a conflict if work that was planned from an earlier version no longer fits the compacted view
// of m, because m was rebuilt or has another fold or order. was can be nil.
func (m *Manifest) checkFoldsAs(was *Manifest) error {
	switch {
	case was == nil:
		return nil
	case m.RebuiltIn != was.RebuiltIn:
		return conflict("the topic was rebuilt")
	case !m.Settings.FoldsAs(was.Settings):
		return conflict("the fold or the order has changed")
	}
	return nil
}
