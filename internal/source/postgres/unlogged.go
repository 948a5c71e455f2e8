package postgres

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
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

	// A row with a key has changed only if it differs in a column that was not migrated. kept has the indexes of these in values, by
	// their names as JSON spells them.
	kept    map[string]int
	values  [][]byte
	scanner jsonscan.Scanner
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
	if len(a.suspect) == 0 || len(r.layout.key) == 0 {
		return
	}
	a.kept = make(map[string]int)
	for _, f := range r.layout.fields {
		if !slices.Contains(job.Migrated, f.name) {
			a.kept[string(f.member[len(`,"`):len(f.member)-len(`":`)])] = len(a.values)
			a.values = append(a.values, nil)
		}
	}
}

// comparedDigest returns the digest by which rows are compared. In an audit, its second half is of the kept columns alone.
func (r *importer) comparedDigest(l *layout, value []byte) segments.Digest {
	d := r.digestOf(l, value)
	if r.audit.kept != nil {
		kept := r.run.Topic().Hasher().Digest(r.audit.keptOf(value))
		copy(d[len(d)/2:], kept[:])
	}
	return d
}

// differInKeptColumns takes two results of comparedDigest.
func differInKeptColumns(a, b segments.Digest) bool {
	return reconcile.IdentityOf(a)[1] != reconcile.IdentityOf(b)[1]
}

// keptOf returns the values of the kept columns, in the order of the table. An absent one counts as null.
func (a *audit) keptOf(value []byte) []byte {
	if _, err := a.scanner.Value(value); err != nil {
		return value
	}
	clear(a.values)
	for _, m := range a.scanner.Members {
		if i, isKept := a.kept[string(m.Name(value))]; isKept && string(m.Value(value)) != "null" {
			a.values[i] = m.Value(value)
		}
	}
	return bytes.Join(a.values, []byte(","))
}

// auditRow takes the part of a row that the copy adds.
func (r *importer) auditRow(part uint32, how difference) {
	switch {
	case how == rowMigrated:
	case how == rowAbsent && r.start.Settings.ValueRetention != manifest.Forever: // it may have expired
	case how == rowChanged && r.state.keepsFirst: // that fold ignores updates, also in its history
		r.doubtLog(forEvents, "a repair under fold=first has recorded updated rows again")
	case r.audit.suspect[part]:
		r.doubtUnlogged()
	}
}

// auditDeletes takes the keys of rows that the table no longer has. Postgres tells whether one belongs into a rewritten partition. The
// others were in a partition that has left the table or was truncated.
func (r *importer) auditDeletes(ctx context.Context, keys [][]byte) error {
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
