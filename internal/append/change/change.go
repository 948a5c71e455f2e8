// Package change decides what change events do to the stored rows. It is the appender's Stage, and commits nothing.
//
// A change event stands for a whole row, but may lack some of it. The stage makes each stored message complete, so that readers
// and compactions need not know about change events:
//
//	before.go    the rule that finds the row before a change, from which unsent (TOAST) columns are taken
//	unsent.go    applies that rule to a segment, and marks the values that it cannot be sure of
//	late.go      corrects that choice behind an event that came late, under order=event_time; timeline.go sorts them
//	held.go      what the fold needs: the time of an untimed delete, and the removal of fields under fold=partial
//	verdict.go   where the order of events contradicts their times under order=event_time; contested.go breaks the tie or raises a doubt
//	streamspan.go tells which segments and keys can have such a contradiction
//	whole.go     spares that fold its lookups while all rows have the same members
//	earlier.go   reads the earlier messages of keys; values.go keeps their values within the memory limit
//	losers.go    reads those that have lost under order=event_time
//	nulls.go     leaves the null after a delete out of an event table
//	truncate.go  the keys that a TRUNCATE deletes
//	times.go     doubts about event times
//
// Most segments need none of this, and are stored as they were sealed. Any other is read for its keys and change ids, and then
// written again. Cursors have seen the records as they came. After a conflict those are added again, so the earlier
// messages are always those of the version that the commit follows.
//
// Where to find it:
//
//   - Matching a Debezium tombstone with its delete event: nulls.go, deletefilter.go.
//   - A row that replaces a newer one, or lacks its event time: times.go; internal/append/appender/order/order.go.
package change

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/members"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// Stage is the appender.Stage of one run.
type Stage struct {
	order     *order.Checker
	maxMemory int64
	deletes   *deleteFilter // nil until a segment needs it
	members   members.Known

	// truncated has the times of the last TRUNCATE of the run. It changes only while no segment is being completed.
	truncated manifest.StreamTimes
}

// NewStage returns the stage for a run. The runs of one import can share a checker; if it is nil, the run has its own.
// maxMemory is that of the process, in bytes, or 0 for no limit.
func NewStage(checker *order.Checker, maxMemory int64) *Stage {
	return &Stage{order: cmp.Or(checker, &order.Checker{MaxMemory: maxMemory}), maxMemory: maxMemory}
}

// draft is the work on one segment. While the segment fills, it notes what Complete will have to do.
type draft struct {
	*Stage
	run  *appender.Appender
	rule fold.Rule

	hasEvents        bool
	hasOmissions     bool
	hasUntimedDelete bool // a delete of a change stream lacks its event time
	hasSnapshotRows  bool

	snapshots []manifest.SnapshotStep
	times     eventTimes
	nulls     nulls
}

// Begin is that of appender.Stage.
func (s *Stage) Begin(run *appender.Appender, before appender.Draft) appender.Draft {
	d := &draft{Stage: s, run: run, rule: fold.Of(run.Settings()), times: eventTimes{span: order.NewSpan()}}
	d.times.stream.runTime = segments.MillisOf(run.Now())
	if before, ok := before.(*draft); ok {
		d.nulls.wasDeleted = before.nulls.isDeleted
		d.nulls.truncatedBefore = before.nulls.truncates
	}
	return d
}

func (d *draft) Note(rec *appender.Record, at segments.Position) {
	d.checkTimes(rec, at)
	if rec.Event == format.NoEvent {
		return
	}
	d.hasEvents = true
	d.hasOmissions = d.hasOmissions || len(rec.Omissions) > 0
	d.hasSnapshotRows = d.hasSnapshotRows || isSnapshotRow(rec.IsChange, rec.Event)
	if rec.Event >= format.StreamedEvent {
		d.noteSnapshot(manifest.SnapshotStep{IsEnd: rec.Event == format.SnapshotEnd, Time: rec.Messages[0].PublishTime})
	}
}

// isSnapshotRow reports whether an event may belong to the snapshot of a connector.
func isSnapshotRow(isChange bool, event format.EventKind) bool {
	return isChange && event != format.NoEvent && event != format.StreamedEvent
}

// noteSnapshot adds a step, or joins it with the last one if that is of the same kind.
func (d *draft) noteSnapshot(step manifest.SnapshotStep) {
	if last := len(d.snapshots) - 1; last >= 0 && d.snapshots[last].IsEnd == step.IsEnd {
		d.snapshots[last].Time = max(d.snapshots[last].Time, step.Time)
		return
	}
	d.snapshots = append(d.snapshots, step)
}

func (d *draft) MayGrow() bool {
	// checkOrder and findContested hold the keys of a whole commit, and the memory is enough for those of one segment.
	holdsKeys := (d.times.span.HasCheckedRows() && !d.rule.Keeps()) || d.times.stream.mayHoldKeys(d.storedTimes(d.run.Version()))
	return !holdsKeys && !d.hasOmissions && d.needsOfFold(d.run.Version()).isNone()
}

// needsOfFold returns why the rows depend on what their keys hold in a version.
func (d *draft) needsOfFold(m *manifest.Manifest) needs {
	isOpen := func(kind manifest.DoubtKind) bool { return m.HasDoubt(kind) || d.run.HasPendingDoubt(kind) }
	return needs{
		timesDeletes:   d.rule.ByEvent() && d.hasUntimedDelete,
		removesFields:  d.rule.Merges() && d.hasEvents,
		passesMarks:    d.rule.Merges() && m.HasDoubt(manifest.DoubtLostValue),
		checksSnapshot: d.rule.Keeps() && d.hasSnapshotRows && (isOpen(manifest.DoubtLostValue) || isOpen(manifest.DoubtReusedColumn)),
	}
}

func (d *draft) Complete(ctx context.Context, rows appender.Rows, edit *manifest.Append, add func(*segments.Message) error) (isRewritten bool, _ error) {
	edit.Snapshots = d.snapshots
	aborted := make(txnfilter.IDs)
	for _, abort := range edit.Aborts {
		aborted.Add(abort)
	}
	if err := d.checkOrder(ctx, rows, aborted, edit); err != nil {
		return false, err
	}
	contested, err := d.findContested(ctx, rows, aborted, edit)
	if err != nil {
		return false, err
	}
	needs := d.needsOfFold(rows.Base)
	if !d.hasOmissions && needs.isNone() && len(contested) == 0 {
		return false, nil
	}
	hasWholeRows := needs == onlyRemovingFields && d.replacesWholeRows(ctx, rows)
	if hasWholeRows && !d.hasOmissions {
		return false, nil
	}
	values := &values{room: d.run.SegmentBytes()}
	defer values.close()
	c := &completion{
		rows: rows, aborted: aborted, hasOmissions: d.hasOmissions,
		earlier: newEarlier(d.run.Topic(), values, d.run.SegmentBytes()),
	}
	c.unsent, c.held = newUnsent(c.earlier, d.rule), newHeld(c.earlier, d.rule, needs, rows.HasUndecided)
	c.held.hasWholeRows = hasWholeRows
	before := stream{times: d.storedTimes(rows.Base), runClock: d.times.stream.runClock}
	before.times.Imported = max(before.times.Imported, d.times.stream.times.Imported) // as in findContested
	c.held.contest.stream, c.unsent.stream = before, before
	for _, key := range contested {
		c.held.want([]byte(key))
	}
	isRewritten, err = c.run(ctx, edit, add)
	if c.isReading && (errors.Is(err, readerlib.ErrSnapshotExpired) || errors.Is(err, objstore.ErrNotFound)) {
		return false, fmt.Errorf("%w: look up the older rows: %v", manifest.ErrConflict, err) // their files were deleted meanwhile
	}
	return isRewritten, err
}

// completion is one call of Complete for a segment that may have to be written again.
type completion struct {
	rows         appender.Rows
	aborted      txnfilter.IDs // by markers of the segment
	hasOmissions bool

	earlier   *earlier
	isReading bool // the topic, as opposed to writing to it
	unsent    *unsent
	held      *held

	hasMarkAfterSnapshot bool // a marked row follows the last row of all snapshots in the segment
}

// mayShowMarks reports whether the marked rows of the segment still need a snapshot. In an event table, no later row replaces one.
func (c *completion) mayShowMarks() bool {
	if c.held.rule.KeepsAll() {
		return c.hasMarkAfterSnapshot
	}
	return c.held.mayShowMarks()
}

func (c *completion) run(ctx context.Context, edit *manifest.Append, add func(*segments.Message) error) (isRewritten bool, _ error) {
	if c.held.timesDeletes && !c.rows.Base.Last.IsNone() {
		c.isReading = true
		if err := c.held.findTimedDeletes(ctx, c.rows.All(ctx, segments.Headers)); err != nil {
			return false, err
		}
		c.isReading = false
	}
	if err := c.index(ctx); err != nil {
		return false, err
	}
	if c.unsent.isEmpty() && c.held.isEmpty() {
		return false, nil
	}
	c.isReading = true
	if err := c.unsent.plan(ctx, c.rows); err != nil {
		return false, err
	}
	if err := c.held.load(ctx); err != nil {
		return false, err
	}
	c.isReading = false
	if err := c.write(ctx, add); err != nil {
		return false, err
	}
	if version := c.earlier.version; version != nil && !edit.CopiedFrom.Valid { // that of a cursor is older
		edit.CopiedFrom = segments.Some(version.Version)
	}
	edit.LostValues = manifest.LostValues{
		Reason: c.unsent.reason, AreHidden: !c.mayShowMarks(),
		IsLogInexact: c.unsent.isLogInexact || (!c.unsent.isEmpty() && c.rows.Base.HasDoubt(manifest.DoubtRestored)),
	}
	edit.Doubts = append(edit.Doubts, c.held.contest.doubts()...)
	if c.held.hasKeptRows {
		edit.Snapshots = append(edit.Snapshots, manifest.SnapshotStep{HasKeptRows: true})
	}
	return true, nil
}

// index is the first pass. It finds out which earlier messages are needed.
func (c *completion) index(ctx context.Context) error {
	if c.hasOmissions {
		if err := c.unsent.chooseKeys(ctx, c.rows); err != nil {
			return err
		}
	}
	number := 0
	for row, err := range c.rows.All(ctx, segments.Headers) {
		if err != nil {
			return err
		}
		isFolded := row.Key != nil && !c.isHiddenFromFold(row)
		if isFolded {
			c.held.index(row)
		}
		if c.hasOmissions {
			c.unsent.index(number, row, c.isAborted(row), c.held.untimed[row.Position])
		}
		if c.hasOmissions && isFolded && c.unsent.byEvent {
			c.unsent.stream.follow(orderedRowOf(row))
		}
		number++
	}
	return nil
}

func (c *completion) isAborted(row *appender.Row) bool { return c.aborted.Hides(row.Kind, row.Txn) }

// isHiddenFromFold reports whether held passes over a row. It follows an aborted one if the stored events depend on that; see held.
func (c *completion) isHiddenFromFold(row *appender.Row) bool {
	return c.isAborted(row) && row.Kind != segments.KindCommit && !c.held.timesDeletes && !c.held.removesFields
}

// write is the second pass.
func (c *completion) write(ctx context.Context, add func(*segments.Message) error) error {
	number := 0
	for row, err := range c.rows.All(ctx, segments.All) {
		if err != nil {
			return err
		}
		if err := c.unsent.fill(number, &row.Message); err != nil {
			return err
		}
		var deleted *segments.Message
		if c.isAborted(row) {
			row.Exactness = segments.Exact // no table shows it, so it must cause no doubt
		}
		if !c.isHiddenFromFold(row) {
			if deleted, err = c.held.apply(row); err != nil {
				return err
			}
		}
		if err := c.unsent.offer(number, &row.Message); err != nil {
			return err
		}
		if row.Event == format.SnapshotEnd {
			c.hasMarkAfterSnapshot = false
		}
		if row.Exactness != segments.Exact {
			c.hasMarkAfterSnapshot = true
		}
		if deleted != nil {
			if err := add(deleted); err != nil {
				return err
			}
		}
		if err := add(&row.Message); err != nil {
			return err
		}
		number++
	}
	return nil
}
