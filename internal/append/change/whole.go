package change

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/topic/members"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// replacesWholeRows reports whether only the events with unsent columns can need a delete before them under fold=partial. An event
// needs one if it lacks a member of its key's row, which otherwise takes a lookup of each key. But the events of a table all have the same
// members until a column is dropped. It leaves errors to the lookups.
func (d *draft) replacesWholeRows(ctx context.Context, rows appender.Rows) bool {
	files, err := rows.Files(ctx)
	if err != nil {
		return false
	}
	base := rows.Base
	hasOpenTxn := base.Last.EntryPosition().After(base.MaxRead)
	for _, file := range files {
		hasOpenTxn = hasOpenTxn || file.Info().Counts.InTxn > 0
	}
	if hasOpenTxn && rows.HasUndecided { // see held
		return false
	}
	incomplete, err := d.incompleteRows(ctx, rows)
	if err != nil {
		return false
	}
	whole, ok := members.WholeOf(ctx, incomplete, files...)
	if !ok {
		return false
	}
	compacted, err := manifest.Collect(base.Compacted(ctx, manifest.All))
	if err != nil {
		return false
	}
	originals, err := manifest.Collect(base.Originals(ctx, segments.Range{After: base.Horizon, Through: base.Last}))
	return err == nil && d.members.AreReplacedBy(ctx, whole, d.run.Topic(), append(compacted, originals...))
}

// incompleteRows returns the positions of the rows with unsent columns.
func (d *draft) incompleteRows(ctx context.Context, rows appender.Rows) (map[segments.Position]bool, error) {
	if !d.hasOmissions {
		return nil, nil
	}
	incomplete := make(map[segments.Position]bool)
	for row, err := range rows.All(ctx, segments.Headers) {
		if err != nil {
			return nil, err
		}
		if row.Omission != nil {
			incomplete[row.Position] = true
		}
	}
	return incomplete, nil
}
