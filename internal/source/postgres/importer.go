package postgres

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// importer is one import of a table, and its cursor. It adds the changes in the spool, and then what the plan wants of the snapshot.
//
// Nobody may see half of that. A small import is therefore one commit. Any other is one transaction of the topic, which stays open
// through kills and across cycles, until an import reaches the end of its window with nothing left to copy.
type importer struct {
	endedErasures digestList // see erased.go

	appender.NoCursor
	*table
	to   *source.Import
	drop []string

	run    *appender.Appender
	start  *manifest.Manifest // the version that the import began with
	state  state
	plan   plan
	layout *layout // of the table as it is now

	cursor     manifest.Postgres // through the last message that was added
	isComplete bool              // the topic has all of the window
	usesTxn    bool
	isSplit    bool // it is that of a backfill; see backfill.go
	latentGaps manifest.LatentGaps
	marked     mark
	turn       int64 // of the last commit

	hasOtherKeys bool // a change was stored under another key than the table has

	filled map[string][]string // by key, the columns that an update has got from the snapshot; see unsent.go
	audit  audit               // of the copy; see unlogged.go

	scans scans

	// Only the method select needs these.
	cannotResume bool                // a later import cannot go on behind a row, so a comparison must not pause
	candidates   *candidates         // whose stored rows a comparison needs; nil: all
	leftOut      map[uint32][]uint64 // by part, the ids of the rows that were not added because they are erased; nil: they are not noted

	memory limits.Memory
	bad    *format.Error // what decode has found wrong with the last row, or nil

	line     int64
	bytes    int64
	steps    int
	record   format.Record
	messages [2]segments.Message
	key      []byte
	value    []byte
}

// mark is what the next commit stores.
type mark struct {
	cursor        *manifest.Postgres // nil: there is nothing to commit
	isComplete    bool
	latentGaps    manifest.LatentGaps
	endedErasures []segments.Digest
}

// loadState reads the state of the topic. An import cannot go on behind another writer, since what it has compared may have changed.
// So it starts again then.
func (r *importer) loadState(ctx context.Context, a *appender.Appender) (err error) {
	if r.run != nil {
		return ingest.ErrSourceMoved
	}
	r.run, r.start, r.memory = a, a.Version(), limits.Memory(r.to.Env.Topics.MaxMemory)
	r.state, err = stateOf(ctx, r.start, r.feed.progress)
	return err
}

func (r *importer) hasCursor() bool { return r.turn > 0 }

func (r *importer) close() { r.scans.release() }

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
	r.cursor, r.turn = *r.plan.next.Clone(), r.state.turn()
	if r.to.Env.ResyncOf != nil && r.reached.Through >= r.cursor.Position { // what the slot's progress says of the topic stays of use
		r.cursor.Last = r.reached.Last
	}
	r.cursor.Dropped = r.numbersOf(r.drop)
	r.layout = r.storedLayout()
	r.noteLostColumns()
	if !r.plan.isAhead && r.plan.gap == "" && r.cursor.Position < r.lane.from && r.state.cursor != nil {
		return errOvertaken // the spool lacks changes that this cursor needs
	}
	return nil
}

// storedLayout returns the layout of the table without the columns to drop.
func (r *importer) storedLayout() *layout {
	return layoutOfColumns(r.definition, func(name string) bool { return !slices.Contains(r.drop, name) })
}

// noteIfOwn is table.note, unless the topic is the scratch topic of a resync.
func (r *importer) noteIfOwn(s state) {
	if r.to.Env.ResyncOf == nil {
		r.note(s)
	}
}

func (r *importer) hasWork() bool {
	return !r.plan.isAhead && (r.plan.mustCommit || r.lane.hasChangesFrom(r.plan.next.Position))
}

// errPaused ends an import whose time is over, or whose snapshot is of no use. What it has added is committed.
var errPaused = errors.New("the import continues later")

// Next adds all messages by itself, and then reports the end of the input.
func (r *importer) Next(ctx context.Context, _ *format.Record) error {
	if !r.hasWork() {
		r.isComplete = true
		return io.EOF
	}
	err := r.addAll(ctx)
	if err == errPaused {
		return io.EOF
	}
	return cmp.Or(err, io.EOF)
}

// maxSmallBytes is the size of the changes, as Postgres sends them, up to which an import is one commit.
const maxSmallBytes = 1 << 20

func (r *importer) addAll(ctx context.Context) error {
	if r.needsSnapshot(&r.plan) && r.feed.snapshotErr != nil {
		return r.feed.snapshotErr
	}
	r.raiseDoubts()
	r.warnOfNotes()
	if r.plan.retires {
		return errPaused
	}
	isLarge := r.lane.bytes > min(maxSmallBytes, r.run.Settings().SegmentBytes/2)
	r.usesTxn = r.state.isOpen || r.cursor.Copy.IsActive || r.lane.hasTruncate || isLarge
	err := r.addChanges(ctx)
	if len(r.filled) > 0 && (err == errPaused || r.feed.isCut) {
		r.doubtFilled() // the next cycle has the other changes that the snapshot contains, and does not know these keys
	}
	if err != nil {
		return err
	}
	if r.current.isRemembered && r.cursor.Copy.IsActive {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "some of the last changes of %s could not be applied to the stored rows", r.definition.Name)
		r.cursor.Copy = manifest.PostgresCopy{}
	}
	if r.cursor.Copy.IsActive {
		if err := r.copy(ctx); err != nil {
			return err
		}
	}
	return r.complete(ctx)
}

// complete ends the transaction of the topic, if one is open.
func (r *importer) complete(ctx context.Context) error {
	if r.state.isOpen {
		r.because(input.CommitMarker)
		r.line++
		marker := format.Record{Line: r.line, Kind: segments.KindCommit, Txn: r.state.txn}
		marker.Mark = segments.Some(r.state.txn.Least) // so the topic keeps one interval for all that have ended
		if err := r.run.Take(ctx, &marker); err != nil {
			return err
		}
	}
	r.isComplete = true
	return nil
}

// nextStep begins a change or a copied row. A segment, and the import, can end between two steps of a transaction of the topic.
func (r *importer) nextStep(ctx context.Context, mayPause bool) error {
	r.steps++
	if r.maySplit() || r.line == 0 {
		r.line++
	}
	if r.steps%stepsPerCheck != 0 {
		return nil
	}
	if mayPause && r.isTimeToPause() {
		return errPaused
	}
	return ctx.Err()
}

// stepsPerCheck is after how many steps an import asks whether to pause. So each import takes at least about so many.
const stepsPerCheck = 1024

// maySplit reports whether the import may take several commits.
func (r *importer) maySplit() bool { return r.usesTxn || r.isSplit }

func (r *importer) isTimeToPause() bool {
	return r.maySplit() && r.to.Env.Stop != nil && r.to.Env.Stop()
}

// batching returns the batches that the appender takes. Their MostBytes is 0 if it takes none.
func (r *importer) batching() rows.Batching {
	return rows.Batching{Setting: r.run.Settings().BatchBytes, MostBytes: appender.BatchBytesOf(r.run), SkipsJSON: r.run.Version().ColumnChecksums != ""}
}

// because says why the next rows are added one by one, unless the appender takes no batches at all.
func (r *importer) because(why input.Reason) {
	if appender.BatchBytesOf(r.run) > 0 {
		appender.Because(r.run, why)
	}
}

// add adds a message, which is a delete if value is nil. omission may be nil.
func (r *importer) add(ctx context.Context, key, value []byte, omission *format.Omission) error {
	return r.take(ctx, append(r.messages[:0], r.messageOf(key, value)), omission)
}

// addDelete adds the delete of a row that the table no longer has.
func (r *importer) addDelete(ctx context.Context, key []byte) error {
	m := r.messageOf(key, nil)
	m.Producer = r.deleter()
	return r.take(ctx, append(r.messages[:0], m), nil)
}

// deleter returns the producer of such deletes. They have none under a row filter, where one may stand for an update that hides the row, or
// while the topic is cleared for rows that are copied next.
func (r *importer) deleter() (producer segments.Null[string]) {
	if r.definition.HasFilter() || r.cursor.Copy.Clears {
		return producer
	}
	return segments.Some(primarykey.Deleter)
}

// addMove adds an update that gives a row the key r.key. As in a re-keying, the delete of the old key and the value share an entry,
// by which an erasure follows the row.
func (r *importer) addMove(ctx context.Context, oldKey []byte, omission *format.Omission) error {
	move := append(r.messages[:0], r.messageOf(oldKey, nil), r.messageOf(r.key, r.value))
	move[0].Producer = segments.Some(primarykey.Updater)
	for i := range move {
		move[i].Position.Batch, move[i].BatchSize = int32(i), int32(len(move))
	}
	if omission != nil {
		omission.Batch = 1
	}
	return r.take(ctx, move, omission)
}

func (r *importer) messageOf(key, value []byte) segments.Message {
	return segments.Message{
		BatchSize: 1, Key: key, Value: value, PublishTime: format.Untimed, EventTime: segments.Some(r.cursor.EventTime),
		Txn: segments.Null[segments.TxnID]{V: r.state.txn, Valid: r.usesTxn},
	}
}

// take adds the messages of one entry. Only the last can have a value.
func (r *importer) take(ctx context.Context, messages []segments.Message, omission *format.Omission) error {
	rec := &r.record
	rec.Line, rec.Messages, rec.Batch, rec.Omissions = r.line, messages, len(messages) > 1, nil
	rec.Event = r.event()
	if omission != nil {
		rec.Omissions = []format.Omission{*omission}
	}
	r.state.isOpen = r.usesTxn
	r.bytes += int64(len(messages[len(messages)-1].Value))
	err := r.run.Take(ctx, rec) // it may commit the earlier messages, and their mark must lack these
	for i := 0; err == nil && r.start.ErasedIn > 0 && i < len(messages); i++ {
		if m := &messages[i]; m.Value != nil || m.Producer.Valid {
			err = r.endErasure(ctx, m.Key)
		}
	}
	return err
}

// event returns the kind of event that makes a row replace the older one under every fold. For fold=partial that takes a look at the
// older row. A split needs none: if it has a key twice, the changes of that row follow.
func (r *importer) event() format.EventKind {
	if r.isSplit && r.start.Settings.Fold == manifest.FoldPartial {
		return format.NoEvent
	}
	return format.OtherEvent
}

func (r *importer) mark() mark {
	return mark{r.cursor.Clone(), r.isComplete, r.latentGaps, slices.Clip(r.endedErasures.all)}
}

func (r *importer) Mark() {
	if r.hasWork() {
		r.marked = r.mark()
	}
}

func (r *importer) Save(to *manifest.Append, _ bool) appender.Urgency {
	if r.marked.cursor == nil {
		return appender.Unchanged
	}
	to.Postgres = r.marked.cursor
	to.Postgres.Turn = r.turn + 1
	to.LatentGaps, to.EndedErasures = r.marked.latentGaps, r.marked.endedErasures
	if r.usesTxn || len(to.EndedErasures) > 0 {
		to.CopiedFrom = segments.Some(r.start.Version) // a copy knows only of the erasures through that version
	}
	if r.plan.comparesAll && (r.state.hasLostValue || r.feed.method == bySelect) {
		to.Settles = r.start.SettledBy(jobreport.Report{Job: jobreport.Comparison, KeptRows: r.state.keepsFirst})
	}
	if r.marked.isComplete {
		to.ConsistentAt = r.feed.window.end.String()
		to.Types = r.layout.declared()
		keepsOlderRows := r.run.Settings().Fold == manifest.FoldFirst || r.run.Settings().Fold == manifest.FoldAll
		to.ReplacesTypes = r.needsSnapshot(&r.plan) && !keepsOlderRows
	}
	return appender.Required
}

func (r *importer) Committed(context.Context) {
	r.turn++
	s := r.state
	s.cursor, s.through = r.marked.cursor, 0
	s.definition = definitionOf(s.cursor)
	r.noteIfOwn(s)
}

// warnOfNotes tells the notes that the topic does not have yet.
func (r *importer) warnOfNotes() {
	for _, note := range r.cursor.Table.Notes {
		if r.state.cursor == nil || !slices.Contains(r.state.cursor.Table.Notes, note) {
			r.to.Env.Log.Warn(note, "topic", r.Topic)
		}
	}
}

// Bytes is that of ingest.Live.
func (r *importer) Bytes() int64 { return r.bytes }

// KeySpelling is that of ingest.Live.
func (r *importer) KeySpelling() string { return "" }
