package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// selectImporter is the importer of the method select. It runs the passes of selectplan.go as one transaction of the topic, and commits
// nothing if they find no difference.
type selectImporter struct {
	*baseImporter
	*selectedTable
	wanted selectPlan
	plan   basePlan // of wanted, unless the snapshot is of no use

	selection selection // of the cursor
	mustSave  bool      // the cursor is committed even without messages

	direct      *sqlScans
	spooled     *spooledScans
	scannedRows int64
}

func newSelectImporter(t *selectedTable, to *source.Import, drop []string) *selectImporter {
	r := &selectImporter{selectedTable: t, direct: t.newScans()}
	r.baseImporter = t.newBaseImporter(to, drop, &r.plan)
	r.UsesTxn, r.forgetsUpdates = true, true
	r.spooled = newSpooledScans(r.direct)
	r.scans, r.leftOut = r.direct, make(map[uint32][]uint64)
	r.cannotResume = t.definition.LacksRowIDs || t.definition.HasGivenKey
	return r
}

func (r *selectImporter) Close() {
	r.direct.release()
	r.spooled.close()
}

func (r *selectImporter) Load(ctx context.Context, a *appender.Appender) error {
	if err := r.loadState(ctx, a); err != nil {
		return err
	}
	if err := r.checkExclusions(&r.state, r.drop); err != nil {
		return err
	}
	r.wanted = r.selectedTable.plan(r.state)
	r.beginAt(&r.wanted.next)
	r.cursor.EventTime = max(r.cursor.EventTime, segments.MillisOf(r.session.snapshot.Time))
	r.selection = r.wanted.selection
	if !r.wanted.isAhead && !r.wanted.isOlder {
		r.plan, r.mustSave = r.wanted.basePlan, r.wanted.mustCommit
		r.noteLostColumns()
	}
	return nil
}

// Next adds all messages by itself, and then reports the end of the input.
func (r *selectImporter) Next(ctx context.Context, _ *format.Record) error {
	switch {
	case r.wanted.isAhead:
		r.isComplete = true
		return io.EOF
	case r.wanted.isOlder:
		err := r.errBehind(r.state.cursor)
		if !errors.Is(err, failure.ErrBlocked) || r.session.pass.IsAudit {
			return err
		}
		r.To.Warn("the server is behind the topic, so the topic waits for it", "server", r.group.point.End, "topic_position", r.state.cursor.Position)
		return io.EOF
	}
	err := r.addAll(ctx)
	if err == database.ErrPaused {
		if !r.IsTimeOver() {
			r.To.Warn("the table was truncated, refreshed or altered after the snapshot, so it waits for the next cycle")
		}
		r.mustSave = r.mustSave || r.cursor.Copy.Row > 0
		return io.EOF
	}
	return cmp.Or(err, io.EOF)
}

func (r *selectImporter) addAll(ctx context.Context) error {
	r.raiseSharedDoubts()
	r.warnOfNotes()
	if r.state.keepsFirst {
		r.DoubtLog(database.ForEvents, "the method select logs no updates under fold=first")
	}
	for isLast := false; !isLast; {
		isLast = !r.selection.IsSpanning
		err := r.runPass(ctx)
		if err == nil || err == database.ErrPaused {
			err = cmp.Or(r.addRewrittenRows(ctx), err)
		}
		if err != nil {
			return err
		}
	}
	r.renumberDrops()
	return r.complete(ctx)
}

// runPass does what the cursor has left of its pass. If that has spanned snapshots, it gives the cursor the next one.
func (r *selectImporter) runPass(ctx context.Context) (err error) {
	s, at := &r.selection, r.group.point
	counted := &census{total: rowCount{all: unknownRows}}
	if !r.definition.LacksRowIDs && !(s.IsSpanning && isWhole(&r.cursor)) {
		if counted, err = r.count(ctx, r.direct, &r.cursor, s.Bound, r.wanted.newSince); err != nil {
			return err
		}
		r.scannedRows = counted.total.all
	}
	if !isWhole(&r.cursor) && counted.total.candidates > 0 && r.state.hasLaterRows() {
		r.DoubtLog(database.ForEachChange, "the table was changed during its backfill, so the log may have some rows before their earlier versions")
	}
	// Release 0.5.0 has not stored EditedIn. Its edits show only as the last point, which an unfinished pass does not leave either.
	hasOtherRows := r.state.hasOtherRows && r.state.cursor != nil && !r.state.cursor.Copy.IsActive
	hasOtherRows = hasOtherRows || r.Start.EditedIn != 0 || r.Start.HasDoubt(manifest.DoubtRestored)
	needsAll := r.definition.Key == nil || r.definition.HasGivenKey || hasOtherRows
	if needsAll && !isWhole(&r.cursor) && !counted.isIdle(*s) {
		s.beginWholePass(&r.cursor, at)
		r.plan.comparesAll = true
		r.mustSave = r.mustSave || hasOtherRows
	}
	// A write that has changed nothing must not count as new after an erasure of its key.
	r.mustSave = r.mustSave || (counted.total.new > 0 && len(r.wanted.keptParts) > 0)

	// Otherwise each cycle would fetch the same rows again, until one of them changes.
	const manyCandidates = 10_000
	r.mustSave = r.mustSave || (counted.total.candidates >= manyCandidates && r.wanted.selection.Bound != 0 && r.wanted.selection.Bound < at.Bound)

	if isWhole(&r.cursor) {
		err = r.compareAll(ctx)
	} else {
		err = r.compareCandidates(ctx, counted)
	}
	if err != nil {
		return err
	}
	s.Bound, s.Rows = s.PassBound, counted.total.all
	r.cursor.Copy, s.PassBound = manifest.PostgresCopy{}, 0
	if s.IsSpanning {
		s.Rows = unknownRows
		s.beginPass(&r.cursor, at)
	}
	return nil
}

func (r *selectImporter) compareAll(ctx context.Context) error {
	job := &r.cursor.Copy
	job.Sweeps = job.Sweeps && !r.selection.IsSpanning // the next pass does it
	if !r.cannotResume {
		return r.copyAll(ctx)
	}
	r.scans = r.spooled
	if r.definition.Key != nil {
		if err := r.checkGivenKey(ctx); err != nil {
			return err
		}
	}
	err := r.copyAll(ctx)
	r.scans, r.scannedRows = r.direct, r.spooled.rows
	return err
}

func (r *selectImporter) copyAll(ctx context.Context) error {
	if err := r.endErasuresOfGoneRows(ctx); err != nil {
		return err
	}
	return r.copy(ctx)
}

func (r *selectImporter) endErasuresOfGoneRows(ctx context.Context) error {
	hasFound, err := r.findErasedAndGone(ctx)
	r.mustSave = r.mustSave || hasFound
	return err
}

// compareCandidates adds those that differ from their stored rows, and then the deletes.
func (r *selectImporter) compareCandidates(ctx context.Context, counted *census) error {
	job, s := &r.cursor.Copy, &r.selection
	isResumed := r.state.cursor.Copy.IsActive // so it is not known how many keys the pass has added
	if len(job.Parts) > 0 && counted.parts[job.Parts[0]].candidates == 0 {
		job.Row = 0
	}
	job.Parts = slices.DeleteFunc(slices.Clone(job.Parts), func(id string) bool { return counted.parts[id].candidates == 0 })
	left := r.regionLeft()
	for i := range left.parts {
		left.parts[i].Filter = candidatesOf(&r.cursor, left.parts[i].OID, s.Bound)
	}
	var absent int64
	if len(job.Parts) > 0 {
		err := r.fetchIfFew(ctx, r.spooled, left, counted.total.candidates)
		if err == nil {
			absent, err = r.compareRegion(ctx, left)
		}
		r.scans = r.direct
		if err != nil {
			return err
		}
	}
	job.Parts, job.Row = nil, 0
	isCounted, gone := !isResumed && s.Rows != unknownRows, s.Rows+absent-counted.total.all
	if s.IsSpanning || r.definition.Key == nil || (isCounted && gone == 0) { // the next pass sweeps, or there is nothing to find
		return nil
	}
	if err := r.endErasuresOfGoneRows(ctx); err != nil {
		return err
	}
	if !isCounted {
		return r.sweep(ctx)
	}
	return r.sweepFor(ctx, r.direct, gone, counted.total.all)
}

// addRewrittenRows adds the rows of erased keys that the database has written again, as a change would bring them back. A transaction that
// was open at the last snapshot has an earlier id than some that it has shown. A row with such an id may be the erased one, so it stays out.
func (r *selectImporter) addRewrittenRows(ctx context.Context) error {
	defer clear(r.leftOut)
	for _, part := range r.definition.Parts {
		if !slices.Contains(r.wanted.keptParts, part.OID) {
			continue
		}
		for ids := range slices.Chunk(r.leftOut[part.OID], 10_000) {
			var list []string
			for _, id := range ids {
				list = append(list, fmt.Sprintf(`"(%d,%d)"`, id>>pageBits, id&(1<<pageBits-1)))
			}
			part.Filter = fmt.Sprintf("ctid = any('{%s}') and %s", strings.Join(list, ","), writtenSince(r.wanted.newSince))
			if err := r.addAgain(ctx, part); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *selectImporter) Mark() {
	if r.mustSave || (r.Txn.IsOpen && r.plan.next.Copy.IsActive) {
		r.selection.storeIn(&r.cursor)
		r.markHere()
	}
}

func (r *selectImporter) Save(to *manifest.Append, _ bool) appender.Urgency {
	return r.saveMark(to, r.plan.comparesAll, r.plan.next.Copy.IsActive)
}
