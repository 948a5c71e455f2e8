package postgres

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A table that was unlogged for a while looks like any other rewritten table in the catalog. So a repair takes a difference in a
// rewritten part as a change that the log lacks, unless something else explains it. If it cannot tell, it raises the doubt.

// noteMigrated records in the next cursor which columns are new or redefined. They stay so until the copy ends.
func (p *plan) noteMigrated(s state, was manifest.PostgresTable, table fingerprint) {
	job := &p.next.Copy
	for _, c := range table.definition.Columns {
		isMigrated := !slices.Contains(was.ColumnShapes, c.Shape) || s.relabeled[c.Name]
		if isMigrated && !slices.Contains(job.Migrated, c.Name) {
			job.Migrated = append(job.Migrated, c.Name)
		}
	}
}

// notePartStates records in the next cursor what the stream may have missed of each part. The states last until the copy ends.
func (p *plan) notePartStates(s state, was manifest.PostgresTable, table fingerprint, isUpgraded bool) {
	job, now := &p.next.Copy, table.definition
	isUnmatched := p.rekeys || now.Key == nil && !slices.Equal(was.ColumnShapes, table.ColumnShapes)
	isExplained := p.gap != "" || (isUnmatched && !now.MayHaveBeenUnlogged())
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

// unreadParts returns the states of a topic that has none of the table's rows yet.
func unreadParts(oids []uint32) map[uint32]manifest.PartState {
	states := make(map[uint32]manifest.PartState, len(oids))
	for _, oid := range oids {
		states[oid] = manifest.PartUnread
	}
	return states
}

// audit looks for changes that the log lacks among the differences that one copy finds. The zero value looks for none.
type audit struct {
	suspect   map[uint32]bool // the OIDs of the parts in which a new or changed row is such a change
	rewritten []uint32        // the same for a deleted row

	// A row with a key has changed only if it differs in a column that was not migrated. kept has these.
	kept *layout

	hasDoubtedRestore bool
}

// beginAudit prepares the audit of the copy that the cursor describes.
func (r *importer) beginAudit() {
	a, job := &r.audit, &r.cursor.Copy
	a.suspect = make(map[uint32]bool)
	for oid, state := range job.PartStates {
		if state != manifest.PartUnread {
			a.suspect[oid] = true
		}
		if state == manifest.PartRewritten {
			a.rewritten = append(a.rewritten, oid)
		}
	}
	if len(a.suspect) == 0 && !job.IsUnproven || len(r.layout.key) == 0 {
		return
	}
	a.kept = &layout{fields: slices.DeleteFunc(slices.Clone(r.layout.fields), func(f field) bool { return slices.Contains(job.Migrated, f.name) })}
}

// auditRow takes the part of a row that the copy adds.
func (r *importer) auditRow(part uint32, how difference) {
	switch {
	case how == rowMigrated:
	case how == rowAbsent && r.start.Settings.ValueRetention != manifest.Forever: // it may have expired
	case how == rowAbsent && r.cursor.Copy.PartStates[part] == manifest.PartUnread: // its first copy was unfinished
	case r.cursor.Copy.IsUnproven:
		r.doubtRestored()
	case how == rowChanged && r.state.keepsFirst: // that fold ignores updates, also in its history
		r.doubtLog(forEvents, "a repair under fold=first has recorded updated rows again")
	case r.audit.suspect[part]:
		r.doubtUnlogged()
	}
}

// auditDeletes takes the keys of rows that the table no longer has. Postgres tells whether one belongs into a rewritten partition. The
// others were in a partition that has left the table or was truncated.
func (r *importer) auditDeletes(ctx context.Context, keys [][]byte) error {
	if r.cursor.Copy.IsUnproven && len(keys) > 0 {
		r.doubtRestored()
		return nil
	}
	if len(r.audit.rewritten) == 0 || len(keys) == 0 {
		return nil
	}
	if !r.definition.IsPartitioned() {
		r.doubtUnlogged()
		return nil
	}
	if len(r.layout.key) == 0 {
		if slices.ContainsFunc(keys, r.mayNameRewrittenPart) {
			r.doubtUnlogged()
		}
		return nil
	}
	mayHold, err := r.scans.mayHold(ctx, r.audit.rewritten, keys)
	if mayHold {
		r.doubtUnlogged()
	}
	return err
}

// mayNameRewrittenPart reports false only for a generated key that names a part which has left, is new or was truncated. A repair
// matches rows by their values, so any other key can belong to a row that has since moved to another partition.
func (r *importer) mayNameRewrittenPart(key []byte) bool {
	part, isNamed := partInKey(key)
	state := r.cursor.Copy.PartStates[part]
	isExplained := slices.Contains(r.plan.next.FormerParts, part) || state != "" && state != manifest.PartRewritten
	return !isNamed || !isExplained
}

// doubtUnlogged raises the doubt, and ends the search for more such changes.
func (r *importer) doubtUnlogged() {
	r.audit.suspect, r.audit.rewritten = nil, nil
	r.doubtLog(forEachChange, "rows may have changed without being logged, as by ALTER ... USING, in an unlogged table or in a newly attached partition")
}
