package logical

import (
	"cmp"
	"context"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// importer is one import of a table, and its cursor. It adds the changes in the spool, and then what the plan wants of the snapshot.
type importer struct {
	*tables.Importer
	*table
	plan plan

	hasOtherKeys bool                // a change was stored under another key than the table has
	filled       map[string][]string // by key, the columns that an update has got from the snapshot; see unsent.go
}

func (t *table) newImporter(to *source.Import, drop []string) *importer {
	r := &importer{table: t}
	r.Importer = t.NewImporter(to, drop, &r.plan.Plan)
	return r
}

// Load plans the import.
func (r *importer) Load(ctx context.Context, a *appender.Appender) error {
	if err := r.LoadState(ctx, a); err != nil {
		return err
	}
	r.noteIfOwn(r.State)
	r.plan = r.table.plan(r.State)
	if r.Current.IsRemembered && !r.plan.retires {
		r.plan.staysUnproven = r.plan.Next.Copy.IsUnproven
		r.plan.Next.Copy = manifest.PostgresCopy{} // there is nothing left to compare with
	}
	r.BeginAt(&r.plan.Next)
	r.HasGap, r.FormerParts = r.plan.Gap != "", r.plan.Next.FormerParts
	r.HasForgottenParts = r.State.Cursor != nil && r.State.Cursor.Copy.IsActive
	if r.To.Env.ResyncOf != nil && r.reached.Through >= r.Cursor.Position { // what the slot's progress says of the topic stays of use
		r.Cursor.Last = r.reached.Last
	}
	r.NoteLostColumns()
	if !r.plan.IsAhead && r.plan.Gap == "" && r.Cursor.Position < r.lane.from && r.State.Cursor != nil {
		return errOvertaken // the spool lacks changes that this cursor needs
	}
	return nil
}

// noteIfOwn is table.note, unless the topic is the scratch topic of a resync.
func (r *importer) noteIfOwn(s tables.State) {
	if r.To.Env.ResyncOf == nil {
		r.note(s)
	}
}

func (r *importer) hasWork() bool {
	return !r.plan.IsAhead && (r.plan.MustCommit || r.lane.hasChangesFrom(r.plan.Next.Position))
}

// Next adds all messages by itself, and then reports the end of the input.
func (r *importer) Next(ctx context.Context, _ *format.Record) error {
	if !r.hasWork() {
		r.IsComplete = true
		return io.EOF
	}
	err := r.addAll(ctx)
	if err == database.ErrPaused {
		return io.EOF
	}
	return cmp.Or(err, io.EOF)
}

func (r *importer) addAll(ctx context.Context) error {
	if r.needsSnapshot(&r.plan) && r.feed.SnapshotErr != nil {
		return r.feed.SnapshotErr
	}
	if r.Cursor.Copy.Compares && !r.plan.retires {
		if err := r.To.Env.CheckUndo(r.Start); err != nil {
			return err
		}
	}
	r.raiseDoubts()
	r.WarnOfNotes()
	if r.plan.retires {
		return database.ErrPaused
	}
	r.UsesTxn = r.Txn.IsOpen || r.Cursor.Copy.IsActive || r.lane.hasTruncate || r.IsLarge(r.lane.bytes)
	err := r.addChanges(ctx)
	if len(r.filled) > 0 && (err == database.ErrPaused || r.feed.isCut) {
		r.doubtFilled() // the next cycle has the other changes that the snapshot contains, and does not know these keys
	}
	if err != nil {
		return err
	}
	if r.Current.IsRemembered && r.Cursor.Copy.IsActive {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "some of the last changes of %s could not be applied to the stored rows", r.Definition.Name)
		r.Cursor.Copy = manifest.PostgresCopy{}
	}
	if r.Cursor.Copy.IsActive {
		if err := r.Copy(ctx); err != nil {
			return err
		}
	}
	return r.Complete(ctx)
}

func (r *importer) Mark() {
	if r.hasWork() {
		r.MarkHere()
	}
}

func (r *importer) Save(to *manifest.Append, _ bool) appender.Urgency {
	replacesAllRows := r.plan.Next.Copy.Compares && !r.plan.retires && len(r.Definition.Unpublished) == 0 && !r.State.KeepsFirst
	undoesEdits := replacesAllRows && source.IsEdited(r.Start)
	return r.SaveMark(to, r.plan.ComparesAll && (r.State.HasLostValue || undoesEdits), r.needsSnapshot(&r.plan))
}

func (r *importer) Committed(ctx context.Context) {
	r.Importer.Committed(ctx)
	s := r.State
	s.Cursor, s.Through = r.MarkedCursor(), 0
	s.Definition = tables.DefinitionOf(s.Cursor)
	r.noteIfOwn(s)
}
