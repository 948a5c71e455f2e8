// Package misfit finds the rows that keep a column from having its earlier type.
package misfit

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Find sets the Row of each column to a compacted row of a version whose value does not fit the earlier type, or to none. It
// reads the newest segments first, and stops when it has a row for each column. Otherwise it reads all rows.
func Find(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, list []manifest.TextColumn) error {
	left := make(map[int]*columns.Widener)
	for i := range list {
		was, err := columns.Decode(list[i].Was)
		if err != nil {
			return fmt.Errorf("the earlier type of column %q: %w", list[i].Name, err)
		}
		list[i].Row, left[i] = segments.None, &columns.Widener{Schema: was}
	}
	if len(left) == 0 {
		return nil
	}
	for s, err := range m.CompactedBackward(ctx) {
		if err != nil {
			return err
		}
		err := eachRow(ctx, t, m, s, func(row *segments.Message) bool {
			for i, w := range left {
				w.Add(row)
				switch {
				case !list[i].IsIn(&w.Schema):
				case list[i].Was == manifest.NoColumn && hasField(row.Value, list[i].Name): // an object, so it has not added the column
					w.Schema, _ = columns.Decode(list[i].Was) // that has succeeded before
				default:
					list[i].Row = row.Position
					delete(left, i)
				}
			}
			return len(left) > 0
		})
		if err != nil || len(left) == 0 {
			return err
		}
	}
	return nil
}

// hasField reports whether a value is a JSON object with a field for a column.
func hasField(value []byte, column string) bool {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(value, &fields) // other values have none
	for name := range fields {
		if colname.Same(name, column) {
			return true
		}
	}
	return false
}

// eachRow passes the messages of a compacted segment that tables show to a function, until that returns false.
func eachRow(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, s *manifest.Segment, do func(*segments.Message) bool) error {
	if s.LiveRows() == 0 {
		return nil
	}
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	live, err := t.Deletions(ctx, s)
	if err != nil {
		return err
	}
	live.Flip(0, uint64(s.Info.Counts.Rows()))
	var room []byte
	for block, err := range file.GatherBlocks(ctx, live) {
		if err != nil {
			return err
		}
		for _, i := range block.Picked() {
			var row segments.Row
			block.Row(i, &row)
			whole, err := row.Rebuilt(&room)
			if err != nil {
				return err
			}
			isShown := m.IsEventTable() || (whole.Key != nil && whole.Kind != segments.KindTombstone)
			if isShown && !do(&whole) {
				return nil
			}
		}
	}
	return nil
}
