package mysql

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// importer is one try of an import, and its cursor. It adds the changes of the lane, and then what the plan wants of the snapshot.
type importer struct {
	database.Writer
	*table
	drop []string

	origin *cursor // that the topic has, or for a resync the real topic; nil if there is none
	plan   plan
	cursor cursor  // through the last message that was added; see txn
	layout *layout // of its definition

	// Keeping the cursor's position up to date would cost more than adding a row. So it follows from this index of a transaction.
	txn    uint64
	hasTxn bool

	hasMoved     bool // the cursor has something to commit
	hasBegunCopy bool
	hasScanned   bool
	isAtPoint    bool // the topic equals the table
	isDone       bool // the cycle has nothing left for the topic

	marked mark
	turn   int64 // of the last commit
}

// mark is what the next commit stores.
type mark struct {
	cursor    *manifest.Database // nil: there is nothing to commit
	isAtPoint bool
	findings  database.Findings
}

func (t *table) newImporter(to *source.Import, drop []string) *importer {
	r := &importer{table: t, drop: drop}
	r.Writer = database.Writer{To: to, TableName: t.name.String(), EventTime: &r.cursor.EventTime, Remedy: r.withRemedy}
	return r
}

// HasCursor is that of database.Try.
func (r *importer) HasCursor() bool { return r.turn > 0 }

// Close is that of database.Try.
func (r *importer) Close() {}

// Load plans the import.
func (r *importer) Load(ctx context.Context, a *appender.Appender) (err error) {
	if err := r.Begin(ctx, a); err != nil {
		return err
	}
	if r.plan, err = r.table.plan(r.Start); err != nil {
		return err
	}
	r.cursor = r.plan.next
	if d := r.Start.DatabaseCursor; d != nil {
		r.turn = d.Turn
	}
	r.origin, _ = cursorOf(r.Start) // the plan has read it
	if r.origin == nil {
		r.origin, _ = cursorOf(r.To.Env.ResyncOf) // a resync also replaces one that is damaged
	}
	return nil
}

// Next adds all messages by itself, and then reports the end of the input.
func (r *importer) Next(ctx context.Context, _ *format.Record) (err error) {
	switch {
	case r.isFormer && r.cursor.IsGone:
		r.isDone = true
	case !r.hasWork(&r.plan):
		r.isDone = !r.plan.isBehind
	case r.isFormer:
		err = r.addLast(ctx)
	default:
		err = r.addAll(ctx)
	}
	if err == database.ErrPaused {
		return io.EOF
	}
	return cmp.Or(err, io.EOF)
}

func (r *importer) addAll(ctx context.Context) error {
	job := &r.cursor.Copy
	if job.isActive && r.feed.snapshotErr != nil {
		return r.feed.snapshotErr
	}
	if job.Compares || job.Sweeps {
		if err := r.To.Env.CheckUndo(r.Start); err != nil {
			return err
		}
	}
	r.raiseDoubts()
	canScan := r.hasSnapshot() && (r.plan.jumps || r.plan.resumes || r.feed.snapshot.lower.HasAll(r.cursor.read()))
	if err := r.addLane(ctx, job.isActive); err != nil {
		return err
	}
	if r.plan.jumps && !canScan {
		return r.waitForSnapshot()
	}
	r.moveToEnd()
	if job.isActive && !canScan {
		return r.waitForSnapshot()
	}
	if job.isActive {
		r.hasBegunCopy = true
		if err := r.copy(ctx); err != nil {
			return err
		}
	}
	return r.complete(ctx)
}

func (r *importer) waitForSnapshot() error {
	if r.overlap != nil && !r.hasSnapshot() {
		r.To.Warn("the table was made stale again during each try to take its snapshot, so it waits for the next cycle", "cause", r.plan.repair)
	}
	return database.ErrPaused
}

// addLane adds the changes that the cursor lacks. hasMore says that further messages follow.
func (r *importer) addLane(ctx context.Context, hasMore bool) error {
	r.UsesTxn = r.Txn.IsOpen || hasMore || (r.changes != nil && r.IsLarge(r.changes.bytes))
	if r.cursor.Definition == nil {
		return nil
	}
	if err := r.useDefinition(ctx, r.cursor.Definition); err != nil {
		return err
	}
	if !r.plan.takesChanges || !r.changes.hasChangesAfter(r.cursor.position) {
		return nil
	}
	return r.addChanges(ctx, r.changes, true)
}

func (r *importer) useDefinition(ctx context.Context, d *catalog.Definition) (err error) {
	r.cursor.Definition = d
	r.layout, err = r.newLayout(ctx, d, func(name string) bool { return !hasName(r.drop, name) })
	return err
}

// moveToEnd moves the cursor to the end of the cycle.
func (r *importer) moveToEnd() {
	f, c := r.feed, &r.cursor
	c.position, c.isInside, c.Rows = f.position, false, 0
	if f.last != (stamp{}) || r.plan.gap != "" {
		c.Last = f.last
	}
	c.Name, c.IsGone, c.renamedTo, c.End = r.name, false, nil, f.end
	c.LogsCascades = f.setup.LogsCascades && (c.LogsCascades || !f.isCut)
	for _, note := range f.setup.Notes {
		if !slices.Contains(c.notes, note) {
			r.To.Warn(note)
		}
	}
	c.notes = f.setup.Notes
	r.hasTxn, r.hasMoved = false, true
}

func (r *importer) complete(ctx context.Context) error {
	if err := r.EndTxn(ctx); err != nil {
		return err
	}
	r.isAtPoint, r.isDone = true, true
	return nil
}

// addLast is addAll for a table that is gone. No repair can follow, so the topic takes only changes that make a state of the table.
func (r *importer) addLast(ctx context.Context) error {
	if r.feed.isCut && !r.hasEnded() {
		return r.addAll(ctx)
	}
	was, _ := cursorOf(r.Start) // the plan has read it
	r.cursor.Copy = was.Copy
	isStale := slices.ContainsFunc(r.causesAfter(was.position), func(c cause) bool { return c != byDDL && c != byParentDDL })
	isWhole := !isStale && r.lost == "" && !was.Copy.isActive
	if !isWhole || r.hasSkips {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "the last changes of %s are left out, because it is gone and cannot be compared", r.name)
	}
	r.plan.takesChanges = isWhole
	if err := r.addLane(ctx, false); err != nil {
		return err
	}
	if isWhole {
		r.moveToEnd()
	}
	note := names.LostNote(r.name.String())
	r.To.Warn(note + "; the topic keeps its last rows")
	r.cursor.IsGone, r.cursor.notes, r.cursor.renamedTo = true, []string{note}, slices.Sorted(maps.Keys(r.newNames))
	r.hasMoved, r.isDone, r.plan.settles = true, true, false
	if !isWhole {
		return nil
	}
	return r.complete(ctx)
}

// raiseDoubts raises those that are known before an import adds its first message.
func (r *importer) raiseDoubts() {
	p, doubts := &r.plan, &r.To.Doubts
	if p.gap != "" {
		doubts.Raise(manifest.DoubtLogGap, "%s", p.gap)
	}
	if p.flaw != "" {
		r.doubtChanges(database.ForAllUses, p.flaw)
	}
	switch job := &p.next.Copy; {
	case !job.isActive || job.Compares || !p.takesChanges || !r.changes.hasChangesAfter(p.next.position):
	case job.HasLaterRows:
		r.DoubtLog(database.ForEachChange, "the table was changed during its backfill, so the log may have some rows before the changes that made them")
	default: // a history only repeats a version of the row
		r.DoubtLog(database.ForEvents, "the table was changed while its snapshot spanned several cycles, so the log may have some rows twice")
	}
	if r.To.Env.AlsoDrop != nil {
		doubts.Raise(manifest.DoubtResync, "a resync has begun to read the table with another drop")
	}
	if of, _ := cursorOf(r.To.Env.ResyncOf); of != nil {
		r.doubtResync(of)
	}
}

func (r *importer) doubtChanges(uses []manifest.LogUse, reason string) {
	r.DoubtLog(uses, reason+", so a comparison has recorded only the net effect of some changes")
}

// doubtResync is for the scratch topic of a resync, which takes only a snapshot. of is the cursor of the real topic.
func (r *importer) doubtResync(of *cursor) {
	real, doubts := r.To.Env.ResyncOf, &r.To.Doubts
	if real.Settings.Fold == manifest.FoldFirst {
		doubts.Raise(manifest.DoubtLogGap, "a resync has replaced the first values of the rows with those that the database has now")
	}
	if real.ErasedIn > 0 && r.definition != nil && of.Definition.KeySpelling() != r.definition.KeySpelling() {
		doubts.Raise(manifest.DoubtUnerased, "a resync has given the rows other keys, so erased rows that the database still has are added again")
	}
	isLost := r.lost != "" && of.isSame(r.from)
	hasSkips := r.hasSkips && !of.position.Has(r.endedAt)
	missesWrites := slices.ContainsFunc(r.causesAfter(of.position), func(c cause) bool { return causes[c].missesWrites || c == byCascade })
	if r.feed.pass.IsDryRun || !(isLost || hasSkips || missesWrites || r.changes.hasChangesAfter(of.position)) {
		return
	}
	doubts.Raise(manifest.DoubtLogGap, "a resync has taken a snapshot in place of the changes after %s", of.position)
	if real.ErasedIn > 0 {
		doubts.Raise(manifest.DoubtErasedRows, "a resync has left out rows of erased keys, which the database may have written after the erasure")
	}
}

// doubtMigration raises the doubts about a table that gets another definition.
func (r *importer) doubtMigration(was, now *catalog.Definition) {
	var lost []string
	for _, c := range was.Columns {
		isKept := slices.ContainsFunc(now.Columns, func(other catalog.Column) bool { return other.Name == c.Name })
		if !isKept && !hasName(r.drop, c.Name) {
			lost = append(lost, strconv.Quote(c.Name))
		}
	}
	if len(lost) > 0 {
		r.To.Doubts.Raise(manifest.DoubtLostColumn, "%s no longer has %s", r.name, strings.Join(lost, ", "))
	}
	if was.KeySpelling() == now.KeySpelling() {
		return
	}
	r.cursor.Copy.Rekeys = true
	r.To.NoteEarlierKeys()
	if r.Start.ErasedIn > 0 {
		r.To.Doubts.Raise(manifest.DoubtUnerased, "the key of the table has changed, so erased rows that the database still has are added again")
	}
}

// Mark is that of appender.Cursor.
func (r *importer) Mark() {
	if !r.hasMoved {
		return
	}
	c := r.cursor
	if !r.IsSplit {
		c.ReadAt = r.feed.now.UnixMicro()
	}
	if r.hasTxn {
		c.position = c.position.Clone()
		c.position.AddAll(r.feed.start)
		r.feed.sequence.AddTo(&c.position, r.txn)
	}
	c.order = c.orderAfter(r.origin)
	r.marked = mark{c.stored(r.feed.conn.Engine()), r.isAtPoint, r.Findings()}
}

// Save is that of appender.Cursor.
func (r *importer) Save(to *manifest.Append, _ bool) appender.Urgency {
	if r.marked.cursor == nil {
		return appender.Unchanged
	}
	to.DatabaseCursor = new(*r.marked.cursor)
	to.DatabaseCursor.Turn = r.turn + 1
	r.SaveFindings(to, r.marked.findings)
	if r.plan.settles {
		to.Settles = r.Start.SettledBy(jobreport.Report{Job: jobreport.Comparison})
	}
	if r.marked.isAtPoint {
		to.ConsistentAt = cmp.Or(r.marked.cursor.Position, "0") // a server may have logged nothing so far
		to.ReplacesTypes = r.hasScanned && !r.KeepsOlderRows()
	}
	if r.marked.isAtPoint || r.IsSplit {
		to.Types = r.layout.declared()
	}
	return appender.Required
}

// Committed is that of appender.Cursor.
func (r *importer) Committed(context.Context) { r.turn++ }

// withRemedy adds the key of a bad row to its error, and what to do in the database. The hints of the programs name rejects.
func (r *importer) withRemedy(key []byte, cause error) error {
	correct, err := database.BadRow(key, cause)
	switch version := r.Run.Version(); {
	case r.isFormer:
		return fmt.Errorf("%w; add the topic to exclude, or set such rows aside with rejects", err)
	case !r.hasTxn: // it is of a snapshot, and the next cycle reads the row as it is then
		return fmt.Errorf("%w%s", err, correct)
	case version.IsEventTable(), r.checkResync(version) != nil: // the log keeps the change, and no resync can pass it
		return fmt.Errorf("%w; to go on without this change, set such rows aside with rejects", err)
	}
	return fmt.Errorf("%w%s and run %w", err, correct, commandline.Resync(r.Topic))
}

// advanceTime gives the next messages an event time, unless the earlier ones had a later one.
func (r *importer) advanceTime(micros int64) {
	r.cursor.EventTime = max(r.cursor.EventTime, segments.Millis(micros/1000))
}
