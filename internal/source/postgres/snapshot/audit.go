package snapshot

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A table that was unlogged for a while looks like any other rewritten table in the catalog. So a repair takes a difference in a
// rewritten part as a change that the log lacks, unless something else explains it. If it cannot tell, it raises the doubt.

// audit looks for changes that the log lacks among the differences that one copy finds. The zero value looks for none.
type audit struct {
	suspect   map[uint32]bool // the OIDs of the parts in which a new or changed row is such a change
	rewritten []uint32        // the same for a deleted row

	// A row with a key has changed only if it differs in a column that was not migrated. kept has these.
	kept *Layout

	hasDoubtedRestore bool
}

// beginAudit prepares the audit of the copy that the cursor describes.
func (r *Copier) beginAudit() {
	a, job := &r.audit, &r.Cursor.Copy
	a.suspect = make(map[uint32]bool)
	for oid, state := range job.PartStates {
		if state != manifest.PartUnread {
			a.suspect[oid] = true
		}
		if state == manifest.PartRewritten {
			a.rewritten = append(a.rewritten, oid)
		}
	}
	if len(a.suspect) == 0 && !job.IsUnproven || len(r.Layout.Key) == 0 {
		return
	}
	a.kept = &Layout{Fields: slices.DeleteFunc(slices.Clone(r.Layout.Fields), func(f Field) bool { return slices.Contains(job.Migrated, f.Name) })}
}

// auditRow takes the part of a row that the copy adds.
func (r *Copier) auditRow(part uint32, how database.Difference) {
	switch {
	case how == database.RowMigrated:
	case how == database.RowAbsent && r.Start.Settings.ValueRetention != manifest.Forever: // it may have expired
	case how == database.RowAbsent && r.Cursor.Copy.PartStates[part] == manifest.PartUnread: // its first copy was unfinished
	case r.Cursor.Copy.IsUnproven:
		r.DoubtRestored()
	case how == database.RowChanged && r.keepsFirst(): // that fold ignores updates, also in its history
		r.DoubtLog(database.ForEvents, "a repair under fold=first has recorded updated rows again")
	case r.audit.suspect[part]:
		r.doubtUnlogged()
	}
}

// auditDeletes takes the keys of rows that the table no longer has. Postgres tells whether one belongs into a rewritten partition. The
// others were in a partition that has left the table or was truncated.
func (r *Copier) auditDeletes(ctx context.Context, keys [][]byte) error {
	if r.Cursor.Copy.IsUnproven && len(keys) > 0 {
		r.DoubtRestored()
		return nil
	}
	if len(r.audit.rewritten) == 0 || len(keys) == 0 {
		return nil
	}
	if !r.Table.IsPartitioned() {
		r.doubtUnlogged()
		return nil
	}
	if len(r.Layout.Key) == 0 {
		if slices.ContainsFunc(keys, r.mayNameRewrittenPart) {
			r.doubtUnlogged()
		}
		return nil
	}
	mayHold, err := r.Scans.MayHold(ctx, r.audit.rewritten, keys)
	if mayHold {
		r.doubtUnlogged()
	}
	return err
}

// mayNameRewrittenPart reports false only for a generated key that names a part which has left, is new or was truncated. A repair
// matches rows by their values, so any other key can belong to a row that has since moved to another partition.
func (r *Copier) mayNameRewrittenPart(key []byte) bool {
	part, isNamed := partInKey(key)
	state := r.Cursor.Copy.PartStates[part]
	isExplained := slices.Contains(r.FormerParts, part) || state != "" && state != manifest.PartRewritten
	return !isNamed || !isExplained
}

// doubtUnlogged raises the doubt, and ends the search for more such changes.
func (r *Copier) doubtUnlogged() {
	r.audit.suspect, r.audit.rewritten = nil, nil
	r.DoubtLog(database.ForEachChange, "rows may have changed without being logged, as by ALTER ... USING, in an unlogged table or in a newly attached partition")
}

// DoubtRestored reports that the repair of an unproven topic has found a difference, or could miss one.
func (r *Copier) DoubtRestored() {
	if !r.audit.hasDoubtedRestore {
		r.DoubtLog(database.ForAllUses, "Postgres has restarted, and its log cannot rule out a restore from a backup; if it was restored, the topic may have changes that the database has lost")
	}
	r.audit.hasDoubtedRestore = true
}
