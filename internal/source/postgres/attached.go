package postgres

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

// A table can be published before it becomes a partition, and can then have the keys of other partitions. The stream does not show
// when it was attached. But Postgres attaches it only after such rows were removed.

// partWrites is what a stream has had of the partitions of a table, by their OIDs.
type partWrites struct {
	changed map[uint32]bool

	// firstRemoval has the first transaction that deleted a row or may have changed its key, under the partition's own name.
	firstRemoval map[uint32]pgoutput.Xid
}

// joinedParts returns the partitions that were created or attached since the table had the parts with some IDs.
func joinedParts(had []string, table *catalog.Table) (joined []catalog.Part) {
	isKnown := make(map[string]bool, len(had))
	for _, id := range had {
		isKnown[catalog.AttachmentOf(id)] = true
	}
	for _, part := range table.Parts {
		if part.OID != table.OID && !isKnown[catalog.AttachmentOf(part.ID)] {
			joined = append(joined, part)
		}
	}
	return joined
}

// mayPrecedeAttach reports whether the stream may have changes of rows that a joined partition lost before it was attached.
func (s *state) mayPrecedeAttach(part catalog.Part, table *catalog.Table) bool {
	removal, hasRemoval := s.writes.firstRemoval[part.OID]
	if part.CreatedBy != 0 {
		return hasRemoval && !removal.IsAfter(part.CreatedBy)
	}
	mayHaveBeenUnlogged := part.FileNode != part.OID // the first file is named after the OID
	mayKeepRootName := table.HasLateRouting && table.IsViaRoot && slices.Contains(s.cursor.Table.PartOIDs, part.OID)
	return hasRemoval || s.isCut || s.writes.changed[part.OID] && (mayHaveBeenUnlogged || mayKeepRootName)
}
