package manifest

import (
	"cmp"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A marked row is one that is not segments.Exact. The doubts about such rows follow from the counts of the segments, so no job
// has to predict which row a fold will show:
//
//   - An edit that can bring a marked row into the table raises DoubtLostValue.
//   - The edit after which the table has no marked row settles it. That is usually a compaction.
//   - An event table or a history shows its rows for good. A marked row gives it DoubtLogGap or DoubtChanges.

// inexactRows keeps out programs that would copy a marked row without its mark.
var inexactRows = feature{name: "inexact_rows", need: byWriters, isUsed: (*Manifest).hasMarks}

func (m *Manifest) hasMarks() bool {
	return m.OriginalTotals().Counts.Inexact+m.CompactedTotals().Counts.Inexact > 0
}

func anyHasMarks(list []Segment) bool {
	return slices.ContainsFunc(list, func(s Segment) bool { return s.Info.Counts.Inexact > 0 })
}

const inexactReason = "an update did not send its large columns, and the topic may not have had the values that they had at that time"

// followMarks raises and settles the doubts about marked rows. The edit has made m from base.
func (m *Manifest) followMarks(ctx context.Context, base *Manifest, edit Edit) {
	switch e := edit.(type) {
	case Append:
		if anyHasMarks(e.Segments) {
			m.doubtMarks(cmp.Or(e.LostValues.Reason, inexactReason), !e.LostValues.AreHidden)
		}
	case AppendHistory:
		if e.Segment != nil && e.Segment.Info.Counts.Inexact > 0 {
			m.doubtMarks(inexactReason, false)
		}
	case RebuildHistory:
		if anyHasMarks(e.Outputs) {
			m.doubtMarks(inexactReason, false)
		}
	case Set:
		if !m.Settings.FoldsAs(base.Settings) && m.hasUncompactedMarks(ctx) {
			m.doubtMarks(inexactReason, true)
		}
	case Rebuild:
		if anyHasMarks(e.Outputs) && m.showsMarks(ctx) {
			m.doubtMarks(inexactReason, true)
		}
		m.settleMarks(ctx)
	case Compact, Erase:
		m.settleMarks(ctx)
	}
}

// doubtMarks raises the doubts for new marked rows. mayBeLatest is false if other messages of their keys are known to win.
func (m *Manifest) doubtMarks(reason string, mayBeLatest bool) {
	if m.IsHistory() {
		m.raise([]Doubt{{Kind: DoubtChanges, Reason: reason}})
		return
	}
	if m.IsEventTable() {
		m.raise([]Doubt{{Kind: DoubtLogGap, Reason: reason}})
	}
	if mayBeLatest {
		// The marks of an event table never go, so there a snapshot ends the doubt. The next one is read from its first row,
		// because an update is outside of snapshots.
		m.raise([]Doubt{{Kind: DoubtLostValue, Reason: reason, Resending: Resending{IsReady: true, HasMarks: !m.IsEventTable()}}})
	}
}

func (m *Manifest) settleMarks(ctx context.Context) {
	settle := m.SettledBy(jobreport.Report{Job: jobreport.MarksGone})
	if len(settle.Kinds) > 0 && !m.hasUncompactedMarks(ctx) && !m.showsMarks(ctx) {
		m.settle(settle)
	}
}

// withMarks returns m without the segments that have no marked row, as PublishedSince does.
func (m *Manifest) withMarks() *Manifest {
	some := *m
	some.want = func(sum Totals) bool { return sum.Counts.Inexact > 0 }
	return &some
}

// hasUncompactedMarks reports whether an original that reaches beyond the horizon has a marked row. What cannot be read
// counts as marked, here and in showsMarks: damage must neither fail a commit nor settle a doubt.
func (m *Manifest) hasUncompactedMarks(ctx context.Context) bool {
	for range m.withMarks().Originals(ctx, segments.Range{After: m.Horizon, Through: m.Last}) {
		return true
	}
	return false
}

// showsMarks reports whether a compacted segment has a marked row that is not deleted.
func (m *Manifest) showsMarks(ctx context.Context) bool {
	for s, err := range m.withMarks().Compacted(ctx, All) {
		if err != nil || s.Deletions == nil {
			return true
		}
		if isLive, err := m.nodes.topic.hasLiveMarks(ctx, s); isLive || err != nil {
			return true
		}
	}
	return false
}

func (t *Topic) hasLiveMarks(ctx context.Context, s *Segment) (bool, error) {
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return false, err
	}
	marked, err := file.Inexact()
	if err != nil {
		return false, err
	}
	deleted, err := t.Deletions(ctx, s)
	if err != nil {
		return false, err
	}
	marked.AndNot(deleted)
	return !marked.IsEmpty(), nil
}

// LostValues is what an Append says about its inexact rows.
type LostValues struct {
	// Reason describes the first marked row of the segments. It may be empty.
	Reason string

	// AreHidden says that the table will show none of the marked rows: each loses at once, or is replaced within the append.
	AreHidden bool

	// IsLogInexact says that a message without a mark may have later or earlier values than its change had. The latest rows are right.
	IsLogInexact bool

	// Deprecated: set the Exactness of the messages instead. Rows raise DoubtLostValue for these keys, and Repaired ends it for them.
	Rows, Repaired []segments.Digest
}
