package manifest

import (
	"fmt"
	"slices"
)

// An event table is a topic whose compacted view keeps every committed message. All other folds rely on the compacted
// tier having at most one row of a key. So a topic that leaves fold=all remains an event table, and is neither compacted
// nor trimmed, until a rebuild has folded its rows. Until then, setting fold=all again undoes the change.

// foldAll is named once a topic has had fold=all. A program that does not know it would drop events, or misread the timeline.
var foldAll = feature{name: "fold_all", need: byReaders, isUsed: func(m *Manifest) bool {
	return m.Settings.Fold == FoldAll || slices.Contains(m.Folds, FoldAll)
}}

// IsEventTable reports whether the compacted view can have several messages of a key, each of which is a row of the
// topic's tables. That is so with fold=all, and after a change to another fold until the topic is rebuilt.
func (m *Manifest) IsEventTable() bool { return m.Settings.Fold == FoldAll || m.Unfolded }

// CheckCompactable returns an ErrSetting if the topic has left fold=all, and must be rebuilt before it is compacted or trimmed.
func (m *Manifest) CheckCompactable() error {
	if !m.Unfolded || m.Settings.Fold == FoldAll {
		return nil
	}
	return fmt.Errorf("%w: the topic was changed from fold=all to %s, and still has a row for each message; "+
		"run `compact repair` to keep one for each key, or set fold=all again", ErrSetting, m.Settings.foldText())
}

// checkCanLeaveEvents refuses settings that need a rebuild which the topic no longer has the originals for.
func (m *Manifest) checkCanLeaveEvents(next Settings) error {
	if !m.Unfolded || next.Fold == FoldAll || m.RetainedAfter.IsNone() {
		return nil
	}
	return fmt.Errorf("%w: the topic must keep fold=all: another fold needs a rebuild, and the originals through %s are trimmed; "+
		"copy its compacted view to a new topic instead", ErrSetting, m.RetainedAfter)
}

// DeleteRetention returns how long the compacted view shows a tombstone after its first compaction. It is
// TombstoneRetention, or Forever with fold=all, where deletes expire by ValueRetention like all other messages.
func (s Settings) DeleteRetention() Duration {
	if s.Fold == FoldAll {
		return Forever
	}
	return s.TombstoneRetention
}
