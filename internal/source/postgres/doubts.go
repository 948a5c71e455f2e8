package postgres

import (
	"cmp"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// raiseDoubts raises the doubts that are known before an import adds its first message.
func (r *importer) raiseDoubts() {
	if r.plan.gap != "" {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "%s", r.plan.gap)
	}
	isRoutedExactly := r.definition.IsViaRoot && !r.definition.HasLateRouting
	if r.lane.hasFormerChanges && !isRoutedExactly {
		r.doubtFirstValues("a partition was changed around the time that it left the table, so the log may lack its last changes or have later ones")
	}
	if r.plan.mayHaveStrayChanges {
		r.doubtFirstValues("rows of a partition may have been removed before it was attached, so the log may have changes that the table never had")
	}
	r.doubtRepeatedRows()
	if of := r.to.Env.ResyncOf; of != nil && of.Postgres != nil && of.Settings.Fold == manifest.FoldFirst {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "a resync has replaced the first values of the rows with those that the database has now")
	}
	if r.to.Env.AlsoDrop != nil {
		r.to.Doubts.Raise(manifest.DoubtResync, "a resync has begun to read the table with another drop")
	}
	r.doubtSkippedChanges()
	if r.plan.rekeys {
		r.to.NoteEarlierKeys()
	}
	if r.plan.rekeys && r.start.ErasedIn > 0 {
		r.to.Doubts.Raise(manifest.DoubtUnerased, "the key of the table has changed, so erased rows that the database still has are added again")
	}
	if of := r.to.Env.ResyncOf; of != nil && of.ErasedIn > 0 && of.Postgres != nil && (r.definition.Key == nil || of.Postgres.Table.Key != r.cursor.Table.Key) {
		r.to.Doubts.Raise(manifest.DoubtUnerased, "a resync has given the rows other keys, so erased rows that the database still has are added again")
	}
}

// doubtChanges reports that the log may be inexact although the latest rows are correct. Unless a table shows each change, that is
// only a manifest.LatentGap.
func (r *importer) doubtChanges(reason string) {
	if showsEachChange(r.start) {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "%s", reason)
		return
	}
	r.cursor.LatentGap.Reason = cmp.Or(r.cursor.LatentGap.Reason, reason)
}

// doubtFirstValues is doubtChanges for changes that can also decide a row under fold=first.
func (r *importer) doubtFirstValues(reason string) {
	if r.state.keepsFirst {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "%s", reason)
		return
	}
	r.doubtChanges(reason)
}

// doubtRepeatedRows reports if both the stream and the rest of a snapshot can bring a row. A comparison could leave such rows out,
// but it would read the whole topic in each cycle, and so might never end.
func (r *importer) doubtRepeatedRows() {
	const reason = "the table was changed while its snapshot spanned several cycles, so the log may have some rows twice"
	job := &r.cursor.Copy
	if !job.IsActive || job.Compares || !r.lane.hasChangesFrom(r.plan.next.Position) {
		return
	}
	if r.definition.Key == nil || r.start.IsEventTable() {
		r.doubtChanges(reason)
		return
	}
	r.cursor.LatentGap.EventsReason = reason // a history only repeats a version of the row
}

// doubtSkippedChanges is for the scratch topic of a resync, which takes only a snapshot. Its cursor passes the changes that the
// real topic could not import.
func (r *importer) doubtSkippedChanges() {
	of := r.to.Env.ResyncOf
	if of == nil || of.Postgres == nil || r.feed.pass.IsDryRun || !r.lane.hasChangesFrom(of.Postgres.Position) {
		return
	}
	r.to.Doubts.Raise(manifest.DoubtLogGap, "a resync has taken a snapshot in place of the changes from %s on", of.Postgres.Position)
	if of.ErasedIn > 0 {
		r.to.Doubts.Raise(manifest.DoubtErasedRows, "a resync has left out rows of erased keys, which the database may have written after the erasure")
	}
}

// showsEachChange reports whether a table has a row for each message of the topic, and not only its latest state.
func showsEachChange(m *manifest.Manifest) bool { return m.IsEventTable() || m.HasHistory() }
