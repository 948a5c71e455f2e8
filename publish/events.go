package publish

import (
	"cmp"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// hasRow reports whether a live message of a compacted segment is a row of the table.
func (r *run) hasRow(block *segments.Rows, i int) bool {
	return r.m.IsEventTable() || block.Keys().IsValid(i) && block.Kind(i) != segments.KindTombstone
}

// rowsOf returns how many rows of the table a compacted segment has at most, and whether it has exactly so many. The
// manifest does not tell how many live messages have no key.
func (r *run) rowsOf(s *manifest.Segment) (rows int64, isExact bool) {
	if r.m.IsEventTable() {
		return s.LiveRows(), true
	}
	return s.LiveRows() - s.LiveTombstones, s.Info.Counts.Keyless == 0
}

// changesKind reports whether the table becomes an event table, or ceases to be one. Its files then have the wrong rows.
func (r *run) changesKind() bool {
	was, err := columns.Decode(cmp.Or(r.snapshot.Schema, "*"))
	return err == nil && was.HasOp() != r.m.IsEventTable()
}
