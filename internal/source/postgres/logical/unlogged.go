package logical

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// notePartStates records in the next cursor what the stream may have missed of each part. The states last until the copy ends.
func (p *plan) notePartStates(s state, was manifest.PostgresTable, table tables.Fingerprint, isUpgraded bool) {
	job, now := &p.Next.Copy, table.Definition
	isUnmatched := p.Rekeys || now.Key == nil && !slices.Equal(was.ColumnShapes, table.ColumnShapes)
	isExplained := p.Gap != "" || (isUnmatched && !now.MayHaveBeenUnlogged())
	var takesAll []catalog.Part // see mayBeStoredOtherwise
	if now.Key == nil && now.KeepsDeletedRows() {
		takesAll = joinedParts(was.Parts, now)
	}
	states := make(map[uint32]manifest.PartState)
	for _, part := range now.Parts {
		state := job.PartStates[part.OID]
		_, isSame := slices.BinarySearch(was.Parts, part.ID)
		_, isKnown := slices.BinarySearch(was.PartOIDs, part.OID)
		switch {
		case isExplained:
			state = manifest.PartUnread
		case isSame && isUpgraded && state == "": // nothing else would show that the store was restored before the upgrade
			state = manifest.PartRewritten
		case isSame, state == manifest.PartUnread:
		case isKnown, part.IsRewritten:
			state = manifest.PartRewritten
			if slices.ContainsFunc(takesAll, func(p catalog.Part) bool { return p.OID == part.OID }) {
				state = manifest.PartAttached
			}
		case now.HasLateRouting:
			state = manifest.PartAttached
		default:
			state = manifest.PartUnread
		}
		if state == manifest.PartRewritten && (now.HidesPartTruncates() || s.truncated[part.OID]) {
			state = manifest.PartTruncated
		}
		if state != "" {
			states[part.OID] = state
		}
	}
	job.PartStates = states
}
