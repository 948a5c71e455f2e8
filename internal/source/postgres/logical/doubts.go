package logical

import (
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// raiseDoubts raises the doubts that are known before an import adds its first message.
func (r *importer) raiseDoubts() {
	if r.plan.Gap != "" {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "%s", r.plan.Gap)
	}
	if r.plan.retires {
		return
	}
	if r.plan.staysUnproven {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "Postgres has restarted, its log cannot rule out a restore from a backup, and %s is gone", r.Definition.Name)
	}
	if r.Cursor.Copy.IsUnproven && !r.canRuleOutRestore() {
		r.DoubtRestored()
	}
	isRoutedExactly := r.Definition.IsViaRoot && !r.Definition.HasLateRouting
	if r.lane.hasFormerChanges && !isRoutedExactly {
		r.DoubtLog(database.ForAllUses, "a partition was changed around the time that it left the table, so the log may lack its last changes or have later ones")
	}
	if r.plan.mayHaveStrayChanges {
		r.DoubtLog(database.ForAllUses, "rows of a partition may have been removed before it was attached, so the log may have changes that the table never had")
	}
	r.doubtRepeatedRows()
	r.RaiseSharedDoubts()
	r.doubtSkippedChanges()
}

// doubtRepeatedRows reports if both the stream and the rest of a snapshot can bring a row. A comparison could leave such rows out,
// but it would read the whole topic in each cycle, and so might never end.
func (r *importer) doubtRepeatedRows() {
	const reason = "the table was changed while its snapshot spanned several cycles, so the log may have some rows twice"
	job := &r.Cursor.Copy
	if !job.IsActive || job.Compares || !r.lane.hasChangesFrom(r.plan.Next.Position) {
		return
	}
	if job.HasLaterRows {
		r.DoubtLog(database.ForEachChange, "the table was changed during its backfill, so the log may have some rows before the changes that made them")
		return
	}
	if r.Definition.Key == nil {
		r.DoubtLog(database.ForEachChange, reason)
		return
	}
	r.DoubtLog(database.ForEvents, reason) // a history only repeats a version of the row
}

// doubtSkippedChanges is for the scratch topic of a resync, which takes only a snapshot. Its cursor passes the changes that the
// real topic could not import.
func (r *importer) doubtSkippedChanges() {
	of := r.To.Env.ResyncOf
	if of == nil || of.Postgres == nil || r.feed.Pass.IsDryRun || !r.lane.hasChangesFrom(of.Postgres.Position) {
		return
	}
	r.To.Doubts.Raise(manifest.DoubtLogGap, "a resync has taken a snapshot in place of the changes from %s on", of.Postgres.Position)
	if of.ErasedIn > 0 {
		r.To.Doubts.Raise(manifest.DoubtErasedRows, "a resync has left out rows of erased keys, which the database may have written after the erasure")
	}
}
