package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// baseImporter is the part of one try of an import that both methods have.
type baseImporter struct {
	copier
	source  *synced
	planned *basePlan
	drop    []string

	state      topicState // when the import began
	isComplete bool       // the topic has all of the window

	marked mark
	turn   int64 // of the last commit
}

// mark is what the next commit stores.
type mark struct {
	cursor     *manifest.Postgres // nil: there is nothing to commit
	isComplete bool
	findings   database.Findings
}

// newBaseImporter returns one that leaves out some columns. The method's Load sets the plan.
func (t *synced) newBaseImporter(to *source.Import, drop []string, planned *basePlan) *baseImporter {
	r := &baseImporter{source: t, planned: planned, drop: drop}
	r.Writer = database.Writer{To: to, TableName: t.definition.Name, EventTime: &r.cursor.EventTime, Remedy: r.withRemedy}
	r.table, r.decoder, r.at = t.definition, t.session.decoder, t.session.window.end
	r.scans = t.session.replacedScans
	if r.scans == nil {
		r.scans = t.newScans()
	}
	return r
}

// HasCursor is that of database.Try.
func (r *baseImporter) HasCursor() bool { return r.turn > 0 }

// Close is that of database.Try.
func (r *baseImporter) Close() { r.scans.release() }

// loadState begins Cursor.Load.
func (r *baseImporter) loadState(ctx context.Context, a *appender.Appender) (err error) {
	if err := r.Begin(ctx, a); err != nil {
		return err
	}
	r.state, err = stateOf(ctx, r.Start, r.source.session.progress)
	return err
}

// beginAt takes the first cursor of a plan.
func (r *baseImporter) beginAt(next *manifest.Postgres) {
	r.cursor, r.turn = *next.Clone(), r.state.turn()
	r.cursor.Dropped = r.source.numbersOf(r.drop)
	r.layout = r.storedLayout()
}

// storedLayout returns the layout of the table without the columns to drop.
func (r *baseImporter) storedLayout() *layout {
	return layoutOfColumns(r.table, func(name string) bool { return !slices.Contains(r.drop, name) })
}

// raiseSharedDoubts raises those doubts of a plan that do not depend on the method.
func (r *baseImporter) raiseSharedDoubts() {
	if c := r.state.cursor; c != nil && r.state.definition == nil && !c.Table.HasMoney && r.cursor.Table.HasMoney && r.state.hasRows {
		r.DoubtLog(database.ForAllUses, "an earlier release has stored money as text in dollars, and a repair has recorded the rows again with their amounts")
	}
	if of := r.To.Env.ResyncOf; of != nil && of.Postgres != nil && of.Settings.Fold == manifest.FoldFirst {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "a resync has replaced the first values of the rows with those that the database has now")
	}
	if r.To.Env.AlsoDrop != nil {
		r.To.Doubts.Raise(manifest.DoubtResync, "a resync has begun to read the table with another drop")
	}
	if r.planned.rekeys {
		r.To.NoteEarlierKeys()
	}
	if r.planned.rekeys && r.Start.ErasedIn > 0 {
		r.To.Doubts.Raise(manifest.DoubtUnerased, "the key of the table has changed, so erased rows that the database still has are added again")
	}
	if of := r.To.Env.ResyncOf; of != nil && of.ErasedIn > 0 && of.Postgres != nil && (r.source.definition.Key == nil || of.Postgres.Table.Key != r.cursor.Table.Key) {
		r.To.Doubts.Raise(manifest.DoubtUnerased, "a resync has given the rows other keys, so erased rows that the database still has are added again")
	}
}

// noteLostColumns lists the columns that the topic has had, and that its table no longer has under their names.
func (r *baseImporter) noteLostColumns() {
	if r.state.definition == nil || r.source.current.isRemembered || r.To.Env.ResyncOf != nil {
		return
	}
	var lost []string
	for _, c := range r.state.definition.Columns {
		if !slices.Contains(r.source.definition.ColumnNames(), c.Name) && !slices.Contains(r.drop, c.Name) {
			lost = append(lost, strconv.Quote(c.Name))
		}
	}
	if len(lost) > 0 {
		r.To.Doubts.Raise(manifest.DoubtLostColumn, "%s no longer has %s", r.source.definition.Name, strings.Join(lost, ", "))
	}
}

// warnOfNotes tells the notes that the topic does not have yet.
func (r *baseImporter) warnOfNotes() {
	for _, note := range r.cursor.Table.Notes {
		if r.state.cursor == nil || !slices.Contains(r.state.cursor.Table.Notes, note) {
			r.To.Env.Log.Warn(note, "topic", r.source.Topic)
		}
	}
}

// copy is copyRest in the snapshot of the session. Without a useful one it returns database.ErrPaused.
func (r *baseImporter) copy(ctx context.Context) error {
	s := r.source.session
	if !s.canCopy() {
		return database.ErrPaused
	}
	r.cursor.EventTime = max(r.cursor.EventTime, segments.MillisOf(s.snapshot.Time))
	return r.copyRest(ctx)
}

// complete ends an import that has reached a state of the table.
func (r *baseImporter) complete(ctx context.Context) error {
	err := r.EndTxn(ctx)
	r.isComplete = err == nil
	return err
}

// markHere is Cursor.Mark for an import that has something to commit.
func (r *baseImporter) markHere() { r.marked = mark{r.cursor.Clone(), r.isComplete, r.Findings()} }

// markedCursor returns the cursor of the last mark.
func (r *baseImporter) markedCursor() *manifest.Postgres { return r.marked.cursor }

// saveMark is Cursor.Save. settles says that the import repairs the rows that are in doubt, and hasCopied that it has read the snapshot.
func (r *baseImporter) saveMark(to *manifest.Append, settles, hasCopied bool) appender.Urgency {
	if r.marked.cursor == nil {
		return appender.Unchanged
	}
	to.Postgres = r.marked.cursor
	to.Postgres.Turn = r.turn + 1
	r.SaveFindings(to, r.marked.findings)
	if settles {
		to.Settles = r.Start.SettledBy(jobreport.Report{Job: jobreport.Comparison, KeptRows: r.state.keepsFirst})
	}
	if r.marked.isComplete {
		to.ConsistentAt = r.at.String()
		to.Types = r.layout.declared()
		to.ReplacesTypes = hasCopied && !r.KeepsOlderRows()
	}
	return appender.Required
}

// Committed is that of appender.Cursor.
func (r *baseImporter) Committed(context.Context) { r.turn++ }

// withRemedy adds the key of a bad row to its error, and what to do in the database. The hints of the programs name rejects.
func (r *baseImporter) withRemedy(key []byte, cause error) error {
	correct := "; correct the row"
	if errors.As(cause, new(limits.NeedsMemory)) {
		correct = ". Without more memory, delete or shrink the row"
	}
	t := r.source
	err := fmt.Errorf("in the row with the key %.100q, %w", key, cause)
	switch {
	case t.departure.IsGone():
		return fmt.Errorf("%w; add the topic to exclude, or set such rows aside with rejects", err)
	case r.state.cursor == nil, t.session.method == bySelect: // the next cycle reads the row as it is then
		return fmt.Errorf("%w%s", err, correct)
	case r.state.keepsAll, t.checkResync(r.Run.Version(), r.drop) != nil: // the slot keeps the change, and no resync can pass it
		return fmt.Errorf("%w; to go on without this change, set such rows aside with rejects", err)
	}
	return fmt.Errorf("%w%s and run %w", err, correct, commandline.Resync(t.Topic))
}
