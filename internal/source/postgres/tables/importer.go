package tables

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Importer is the part of one try of an import that both methods have.
type Importer struct {
	snapshot.Copier
	source  *Synced
	planned *Plan
	Drop    []string

	State      State // when the import began
	IsComplete bool  // the topic has all of the window

	marked mark
	turn   int64 // of the last commit
}

// mark is what the next commit stores.
type mark struct {
	cursor     *manifest.Postgres // nil: there is nothing to commit
	isComplete bool
	findings   database.Findings
}

// NewImporter returns one that leaves out some columns. The method's Load sets the plan.
func (t *Synced) NewImporter(to *source.Import, drop []string, planned *Plan) *Importer {
	r := &Importer{source: t, planned: planned, Drop: drop}
	r.Writer = database.Writer{To: to, TableName: t.Definition.Name, EventTime: &r.Cursor.EventTime, Remedy: r.withRemedy}
	r.Table, r.Decoder, r.At = t.Definition, t.Session.Decoder, t.Session.Window.End
	r.Scans = t.Session.ReplacedScans
	if r.Scans == nil {
		r.Scans = t.NewScans()
	}
	return r
}

// HasCursor is that of database.Try.
func (r *Importer) HasCursor() bool { return r.turn > 0 }

// Close is that of database.Try.
func (r *Importer) Close() { r.Scans.Release() }

// LoadState begins Cursor.Load.
func (r *Importer) LoadState(ctx context.Context, a *appender.Appender) (err error) {
	if err := r.Begin(ctx, a); err != nil {
		return err
	}
	r.State, err = StateOf(ctx, r.Start, r.source.Session.Progress)
	return err
}

// BeginAt takes the first cursor of a plan.
func (r *Importer) BeginAt(next *manifest.Postgres) {
	r.Cursor, r.turn = *next.Clone(), r.State.Turn()
	r.Cursor.Dropped = r.source.numbersOf(r.Drop)
	r.Layout = r.storedLayout()
}

// storedLayout returns the layout of the table without the columns to drop.
func (r *Importer) storedLayout() *snapshot.Layout {
	return snapshot.LayoutOfColumns(r.Table, func(name string) bool { return !slices.Contains(r.Drop, name) })
}

// RaiseSharedDoubts raises those doubts of a plan that do not depend on the method.
func (r *Importer) RaiseSharedDoubts() {
	if c := r.State.Cursor; c != nil && r.State.Definition == nil && !c.Table.HasMoney && r.Cursor.Table.HasMoney && r.State.HasRows {
		r.DoubtLog(database.ForAllUses, "an earlier release has stored money as text in dollars, and a repair has recorded the rows again with their amounts")
	}
	if of := r.To.Env.ResyncOf; of != nil && of.Postgres != nil && of.Settings.Fold == manifest.FoldFirst {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "a resync has replaced the first values of the rows with those that the database has now")
	}
	if r.To.Env.AlsoDrop != nil {
		r.To.Doubts.Raise(manifest.DoubtResync, "a resync has begun to read the table with another drop")
	}
	if r.planned.Rekeys {
		r.To.NoteEarlierKeys()
	}
	if r.planned.Rekeys && r.Start.ErasedIn > 0 {
		r.To.Doubts.Raise(manifest.DoubtUnerased, "the key of the table has changed, so erased rows that the database still has are added again")
	}
	if of := r.To.Env.ResyncOf; of != nil && of.ErasedIn > 0 && of.Postgres != nil && (r.source.Definition.Key == nil || of.Postgres.Table.Key != r.Cursor.Table.Key) {
		r.To.Doubts.Raise(manifest.DoubtUnerased, "a resync has given the rows other keys, so erased rows that the database still has are added again")
	}
}

// NoteLostColumns lists the columns that the topic has had, and that its table no longer has under their names.
func (r *Importer) NoteLostColumns() {
	if r.State.Definition == nil || r.source.Current.IsRemembered || r.To.Env.ResyncOf != nil {
		return
	}
	var lost []string
	for _, c := range r.State.Definition.Columns {
		if !slices.Contains(r.source.Definition.ColumnNames(), c.Name) && !slices.Contains(r.Drop, c.Name) {
			lost = append(lost, strconv.Quote(c.Name))
		}
	}
	if len(lost) > 0 {
		r.To.Doubts.Raise(manifest.DoubtLostColumn, "%s no longer has %s", r.source.Definition.Name, strings.Join(lost, ", "))
	}
}

// WarnOfNotes tells the notes that the topic does not have yet.
func (r *Importer) WarnOfNotes() {
	for _, note := range r.Cursor.Table.Notes {
		if r.State.Cursor == nil || !slices.Contains(r.State.Cursor.Table.Notes, note) {
			r.To.Env.Log.Warn(note, "topic", r.source.Topic)
		}
	}
}

// Copy is CopyRest in the snapshot of the session. Without a useful one it returns database.ErrPaused.
func (r *Importer) Copy(ctx context.Context) error {
	s := r.source.Session
	if !s.CanCopy() {
		return database.ErrPaused
	}
	r.Cursor.EventTime = max(r.Cursor.EventTime, segments.MillisOf(s.Snapshot.Time))
	return r.CopyRest(ctx)
}

// Complete ends an import that has reached a state of the table.
func (r *Importer) Complete(ctx context.Context) error {
	err := r.EndTxn(ctx)
	r.IsComplete = err == nil
	return err
}

// MarkHere is Cursor.Mark for an import that has something to commit.
func (r *Importer) MarkHere() { r.marked = mark{r.Cursor.Clone(), r.IsComplete, r.Findings()} }

// MarkedCursor returns the cursor of the last mark.
func (r *Importer) MarkedCursor() *manifest.Postgres { return r.marked.cursor }

// SaveMark is Cursor.Save. settles says that the import repairs the rows that are in doubt, and hasCopied that it has read the snapshot.
func (r *Importer) SaveMark(to *manifest.Append, settles, hasCopied bool) appender.Urgency {
	if r.marked.cursor == nil {
		return appender.Unchanged
	}
	to.Postgres = r.marked.cursor
	to.Postgres.Turn = r.turn + 1
	r.SaveFindings(to, r.marked.findings)
	if settles {
		to.Settles = r.Start.SettledBy(jobreport.Report{Job: jobreport.Comparison, KeptRows: r.State.KeepsFirst})
	}
	if r.marked.isComplete {
		to.ConsistentAt = r.At.String()
		to.Types = r.Layout.Declared()
		to.ReplacesTypes = hasCopied && !r.KeepsOlderRows()
	}
	return appender.Required
}

// Committed is that of appender.Cursor.
func (r *Importer) Committed(context.Context) { r.turn++ }

// withRemedy adds the key of a bad row to its error, and what to do in the database. The hints of the programs name rejects.
func (r *Importer) withRemedy(key []byte, cause error) error {
	correct, err := database.BadRow(key, cause)
	t := r.source
	switch {
	case t.Departure.IsGone():
		return fmt.Errorf("%w; add the topic to exclude, or set such rows aside with rejects", err)
	case r.State.Cursor == nil, t.Session.Method == BySelect: // the next cycle reads the row as it is then
		return fmt.Errorf("%w%s", err, correct)
	case r.State.keepsAll, t.checkResync(r.Run.Version(), r.Drop) != nil: // the slot keeps the change, and no resync can pass it
		return fmt.Errorf("%w; to go on without this change, set such rows aside with rejects", err)
	}
	return fmt.Errorf("%w%s and run %w", err, correct, commandline.Resync(t.Topic))
}
