package compactor

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A change event is a whole row under every fold, but its stored message can depend on the fold under which it was added:
//
//   - Under fold=partial, release 0.3.0 has stored an update without its unsent columns. Without a merge they are lost.
//   - Under the other folds, nothing marks a field that the source has removed. A merge brings it back.
//
// The message does not tell which case it is. The present view does, because it was folded under the right rule. So a
// rebuild of such a topic compares the columns of each row with those in the view, and refuses to change them.

// columnSet has the hashes of the top-level names of a value, in order.
type columnSet []uint32

// mayChangeColumns reports whether a rebuild of a topic with change events must compare columns.
func mayChangeColumns(m *manifest.Manifest) bool {
	return fold.Of(m.Settings).Merges() || slices.Contains(m.Folds, manifest.FoldPartial)
}

func columnsOf(value []byte) (set columnSet, isObject bool) {
	names := partial.Names(value)
	for _, name := range names {
		set = append(set, uint32(xxhash.Sum64String(colname.Key(name))))
	}
	return set.with(nil), len(names) > 0 || partial.IsObject(value)
}

// with returns the union of two sets. It may overwrite s.
func (s columnSet) with(other columnSet) columnSet {
	s = append(s, other...)
	slices.Sort(s)
	return slices.Compact(s)
}

func (s columnSet) includes(other columnSet) bool {
	return !slices.ContainsFunc(other, func(column uint32) bool {
		_, has := slices.BinarySearch(s, column)
		return !has
	})
}

// checkColumns returns an ErrCannotRebuild if the row that a key has come to would lose columns or get removed ones back.
func checkColumns(rule fold.Rule, shown, rebuilt *header) error {
	isSameMessage := shown.At == rebuilt.At
	switch {
	case shown.Deletes || rebuilt.Deletes:
		return nil
	case rule.Merges() && isSameMessage && !shown.columns.includes(rebuilt.columns):
		return fmt.Errorf("%w: fold=partial would give the change event at %s fields that its source has removed", ErrCannotRebuild, rebuilt.At)
	case rule.NeedsHistory() && !isSameMessage:
		return nil // fold=first, or the change from it, chooses a row of another time, which can have other columns
	case !rule.Merges() && !rebuilt.columns.includes(shown.columns):
		return fmt.Errorf("%w: the change event at %s would lose columns that its row has now; under fold=partial, events may have been stored without their unsent columns",
			ErrCannotRebuild, rebuilt.At)
	}
	return nil
}
