package postgres

import (
	"cmp"
	"context"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// importer is one import of a table, and its cursor. It adds the changes in the spool, and then what the plan wants of the snapshot.
type importer struct {
	*baseImporter
	*table
	plan plan

	hasOtherKeys bool                // a change was stored under another key than the table has
	filled       map[string][]string // by key, the columns that an update has got from the snapshot; see unsent.go
}

func (t *table) newImporter(to *source.Import, drop []string) *importer {
	r := &importer{table: t}
	r.baseImporter = t.newBaseImporter(to, drop, &r.plan.basePlan)
	return r
}

// Load plans the import.
func (r *importer) Load(ctx context.Context, a *appender.Appender) error {
	if err := r.loadState(ctx, a); err != nil {
		return err
	}
	r.noteIfOwn(r.state)
	r.plan = r.table.plan(r.state)
	if r.current.isRemembered && !r.plan.retires {
		r.plan.staysUnproven = r.plan.next.Copy.IsUnproven
		r.plan.next.Copy = manifest.PostgresCopy{} // there is nothing left to compare with
	}
	r.beginAt(&r.plan.next)
	r.hasGap, r.formerParts = r.plan.gap != "", r.plan.next.FormerParts
	r.hasForgottenParts = r.state.cursor != nil && r.state.cursor.Copy.IsActive
	if r.To.Env.ResyncOf != nil && r.reached.Through >= r.cursor.Position { // what the slot's progress says of the topic stays of use
		r.cursor.Last = r.reached.Last
	}
	r.noteLostColumns()
	if !r.plan.isAhead && r.plan.gap == "" && r.cursor.Position < r.lane.from && r.state.cursor != nil {
		return errOvertaken // the spool lacks changes that this cursor needs
	}
	return nil
}

// noteIfOwn is table.note, unless the topic is the scratch topic of a resync.
func (r *importer) noteIfOwn(s topicState) {
	if r.To.Env.ResyncOf == nil {
		r.note(s)
	}
}

func (r *importer) hasWork() bool {
	return !r.plan.isAhead && (r.plan.mustCommit || r.lane.hasChangesFrom(r.plan.next.Position))
}

// Next adds all messages by itself, and then reports the end of the input.
func (r *importer) Next(ctx context.Context, _ *format.Record) error {
	if !r.hasWork() {
		r.isComplete = true
		return io.EOF
	}
	err := r.addAll(ctx)
	if err == database.ErrPaused {
		return io.EOF
	}
	return cmp.Or(err, io.EOF)
}

func (r *importer) addAll(ctx context.Context) error {
	if r.needsSnapshot(&r.plan) && r.feed.snapshotErr != nil {
		return r.feed.snapshotErr
	}
	r.raiseDoubts()
	r.warnOfNotes()
	if r.plan.retires {
		return database.ErrPaused
	}
	r.UsesTxn = r.Txn.IsOpen || r.cursor.Copy.IsActive || r.lane.hasTruncate || r.IsLarge(r.lane.bytes)
	err := r.addChanges(ctx)
	if len(r.filled) > 0 && (err == database.ErrPaused || r.feed.isCut) {
		r.doubtFilled() // the next cycle has the other changes that the snapshot contains, and does not know these keys
	}
	if err != nil {
		return err
	}
	if r.current.isRemembered && r.cursor.Copy.IsActive {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "some of the last changes of %s could not be applied to the stored rows", r.definition.Name)
		r.cursor.Copy = manifest.PostgresCopy{}
	}
	if r.cursor.Copy.IsActive {
		if err := r.copy(ctx); err != nil {
			return err
		}
	}
	return r.complete(ctx)
}

func (r *importer) Mark() {
	if r.hasWork() {
		r.markHere()
	}
}

func (r *importer) Save(to *manifest.Append, _ bool) appender.Urgency {
	return r.saveMark(to, r.plan.comparesAll && r.state.hasLostValue, r.needsSnapshot(&r.plan))
}

func (r *importer) Committed(ctx context.Context) {
	r.baseImporter.Committed(ctx)
	s := r.state
	s.cursor, s.through = r.markedCursor(), 0
	s.definition = definitionOf(s.cursor)
	r.noteIfOwn(s)
}
