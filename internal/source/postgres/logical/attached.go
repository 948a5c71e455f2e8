package logical

import (
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

// A table can be published before it becomes a partition, and can then have the keys of other partitions. The stream does not show
// when it was attached. But Postgres attaches it only after such rows were removed.

// partWrites is what a stream has had of the partitions of a table, by their OIDs.
type partWrites struct {
	firstChange map[uint32]pgoutput.Xid

	// firstRemoval has the oldest transaction that deleted a row or may have changed its key, by the OID under which that arrived.
	firstRemoval map[uint32]pgoutput.Xid
}

func newPartWrites() partWrites {
	return partWrites{firstChange: make(map[uint32]pgoutput.Xid), firstRemoval: make(map[uint32]pgoutput.Xid)}
}

// note takes a change of a partition.
func (w *partWrites) note(part uint32, change *pgoutput.Message, by pgoutput.Xid) {
	if w.firstChange[part] == 0 {
		w.firstChange[part] = by
	}
	if len(change.Old) == 0 {
		return
	}
	if first := w.firstRemoval[change.Table]; first == 0 || first.IsAfter(by) {
		w.firstRemoval[change.Table] = by
	}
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

// noteJoined decides what the partitions that have joined a table need, and reports whether that is a repair of all its rows.
func (p *plan) noteJoined(s state, had []string, table *catalog.Table) (needsRepair bool) {
	for _, part := range joinedParts(had, table) {
		_, hasChanges := s.writes.firstChange[part.OID]
		if hasChanges {
			p.Next.Copy.Sweeps = true // the stream can lack the removal of these rows
		}
		mayPrecede := s.mayPrecedeAttach(part, table)
		if mayPrecede && (part.CreatedBy == 0 || table.HasOpenPublication) {
			p.mayHaveStrayChanges = true
		}
		needsRepair = needsRepair || mayPrecede || s.IsCut || hasChanges && part.CreatedBy == 0
	}
	return needsRepair
}

// mayPrecedeAttach reports whether there are signs that the stream has changes of rows that a partition lost before it was attached.
func (s *state) mayPrecedeAttach(part catalog.Part, table *catalog.Table) bool {
	change, hasChange := s.writes.firstChange[part.OID]
	removal, hasRemoval := s.writes.firstRemoval[part.OID]
	isRewritten := !part.HasFirstFile() || s.truncated[part.OID]
	hidesRemovals := table.HasLateRouting && table.IsViaRoot // they can arrive under the name of the table
	if part.CreatedBy == 0 {
		return hasRemoval || s.IsCut || hasChange && (isRewritten || hidesRemovals)
	}
	if !hasChange || change.IsAfter(part.CreatedBy) {
		return false
	}
	if !hasRemoval && hidesRemovals {
		removal, hasRemoval = s.writes.firstRemoval[table.OID]
	}
	return isRewritten || hasRemoval && !removal.IsAfter(part.CreatedBy)
}
