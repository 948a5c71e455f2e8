package postgres

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// raiseDoubts raises the doubts that are known before an import adds its first message.
func (r *importer) raiseDoubts() {
	if r.plan.gap != "" {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "%s", r.plan.gap)
	}
	if r.plan.retires {
		return
	}
	if r.plan.staysUnproven {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "Postgres has restarted, its log cannot rule out a restore from a backup, and %s is gone", r.definition.Name)
	}
	if r.cursor.Copy.IsUnproven && !r.canRuleOutRestore() {
		r.doubtRestored()
	}
	isRoutedExactly := r.definition.IsViaRoot && !r.definition.HasLateRouting
	if r.lane.hasFormerChanges && !isRoutedExactly {
		r.doubtLog(forAllUses, "a partition was changed around the time that it left the table, so the log may lack its last changes or have later ones")
	}
	if r.plan.mayHaveStrayChanges {
		r.doubtLog(forAllUses, "rows of a partition may have been removed before it was attached, so the log may have changes that the table never had")
	}
	if c := r.state.cursor; c != nil && r.state.definition == nil && !c.Table.HasMoney && r.cursor.Table.HasMoney && r.state.hasRows {
		r.doubtLog(forAllUses, "an earlier release has stored money as text in dollars, and a repair has recorded the rows again with their amounts")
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

// doubtLog reports that the log may be wrong for some uses, although the latest rows are correct. That is a doubt if the topic
// has one of these uses, and otherwise a latent gap.
func (r *importer) doubtLog(uses []manifest.LogUse, reason string) {
	if slices.ContainsFunc(uses, r.start.UsesLog) {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "%s", reason)
		return
	}
	r.latentGaps = r.latentGaps.With(reason, uses...)
}

// The uses that a flaw in the log can affect.
var (
	forAllUses     = []manifest.LogUse{manifest.ForHistory, manifest.ForEvents, manifest.ForFirstValues}
	forEachChange  = []manifest.LogUse{manifest.ForHistory, manifest.ForEvents}
	forEvents      = []manifest.LogUse{manifest.ForEvents}
	forFirstValues = []manifest.LogUse{manifest.ForFirstValues}
)

// doubtRepeatedRows reports if both the stream and the rest of a snapshot can bring a row. A comparison could leave such rows out,
// but it would read the whole topic in each cycle, and so might never end.
func (r *importer) doubtRepeatedRows() {
	const reason = "the table was changed while its snapshot spanned several cycles, so the log may have some rows twice"
	job := &r.cursor.Copy
	if !job.IsActive || job.Compares || !r.lane.hasChangesFrom(r.plan.next.Position) {
		return
	}
	if job.HasLaterRows {
		r.doubtLog(forEachChange, "the table was changed during its backfill, so the log may have some rows before the changes that made them")
		return
	}
	if r.definition.Key == nil {
		r.doubtLog(forEachChange, reason)
		return
	}
	r.doubtLog(forEvents, reason) // a history only repeats a version of the row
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

// noteLostColumns lists the columns that the topic has had, and that its table no longer has under their names.
func (r *importer) noteLostColumns() {
	if r.state.definition == nil || r.current.isRemembered || r.to.Env.ResyncOf != nil {
		return
	}
	var lost []string
	for _, c := range r.state.definition.Columns {
		if !slices.Contains(r.definition.ColumnNames(), c.Name) && !slices.Contains(r.drop, c.Name) {
			lost = append(lost, strconv.Quote(c.Name))
		}
	}
	if len(lost) > 0 {
		r.to.Doubts.Raise(manifest.DoubtLostColumn, "%s no longer has %s", r.definition.Name, strings.Join(lost, ", "))
	}
}
