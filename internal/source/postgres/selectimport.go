package postgres

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// selectImporter is the importer of the method select. It runs the passes of selectplan.go as one transaction of the topic, and commits
// nothing if they find no difference.
type selectImporter struct {
	importer
	selected *selectedTable
	planned  selectPlan

	selection selection // of the cursor
	mustSave  bool      // the cursor is committed even without messages

	direct      *sqlScans
	spooled     *spooledScans
	scannedRows int64
}

func newSelectImporter(t *selectedTable, to *source.Import, drop []string) *selectImporter {
	r := &selectImporter{importer: importer{table: t.table, to: to, drop: drop, usesTxn: true}, selected: t}
	r.direct = &sqlScans{feed: t.feed, table: t.definition}
	r.spooled = newSpooledScans(r.direct)
	r.scans, r.leftOut = r.direct, make(map[uint32][]uint64)
	r.cannotResume = t.definition.LacksRowIDs || t.definition.HasGivenKey
	return r
}

func (r *selectImporter) close() {
	r.direct.release()
	r.spooled.close()
}

func (r *selectImporter) Load(ctx context.Context, a *appender.Appender) error {
	if err := r.loadState(ctx, a); err != nil {
		return err
	}
	if err := r.selected.checkExclusions(&r.state, r.drop); err != nil {
		return err
	}
	r.planned = r.selected.plan(r.state)
	r.cursor, r.turn = *r.planned.next.Clone(), r.state.turn()
	r.cursor.Dropped = r.numbersOf(r.drop)
	r.cursor.EventTime = max(r.cursor.EventTime, segments.MillisOf(r.feed.snapshot.Time))
	r.selection, r.layout = r.planned.selection, r.storedLayout()
	if !r.planned.isAhead && !r.planned.isOlder {
		r.plan, r.mustSave = r.planned.plan, r.planned.mustCommit
		r.noteLostColumns()
	}
	return nil
}

// Next adds all messages by itself, and then reports the end of the input.
func (r *selectImporter) Next(ctx context.Context, _ *format.Record) error {
	switch {
	case r.planned.isAhead:
		r.isComplete = true
		return io.EOF
	case r.planned.isOlder:
		err := r.selected.errBehind(r.state.cursor)
		if !errors.Is(err, failure.ErrBlocked) || r.feed.pass.IsAudit {
			return err
		}
		r.to.Warn("the server is behind the topic, so the topic waits for it", "server", r.selected.group.point.End, "topic_position", r.state.cursor.Position)
		return io.EOF
	}
	err := r.addAll(ctx)
	if err == errPaused {
		if stop := r.to.Env.Stop; stop == nil || !stop() {
			r.to.Warn("the table was truncated, refreshed or altered after the snapshot, so it waits for the next cycle")
		}
		r.mustSave = r.mustSave || r.cursor.Copy.Row > 0
		return io.EOF
	}
	return cmp.Or(err, io.EOF)
}

func (r *selectImporter) addAll(ctx context.Context) error {
	r.raiseDoubts()
	r.warnOfNotes()
	if r.state.keepsFirst {
		r.doubtLog(forEvents, "the method select logs no updates under fold=first")
	}
	for isLast := false; !isLast; {
		isLast = !r.selection.IsSpanning
		err := r.runPass(ctx)
		if err == nil || err == errPaused {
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
	s, at := &r.selection, r.selected.group.point
	counted := &census{total: rowCount{all: unknownRows}}
	if !r.definition.LacksRowIDs && !(s.IsSpanning && isWhole(&r.cursor)) {
		if counted, err = r.selected.count(ctx, r.direct, &r.cursor, s.Bound, r.planned.newSince); err != nil {
			return err
		}
		r.scannedRows = counted.total.all
	}
	if !isWhole(&r.cursor) && counted.total.candidates > 0 && r.state.hasLaterRows() {
		r.doubtLog(forEachChange, "the table was changed during its backfill, so the log may have some rows before their earlier versions")
	}
	// Release 0.5.0 has not stored EditedIn. Its edits show only as the last point, which an unfinished pass does not leave either.
	hasOtherRows := r.state.hasOtherRows && r.state.cursor != nil && !r.state.cursor.Copy.IsActive
	hasOtherRows = hasOtherRows || r.start.EditedIn != 0 || r.start.HasDoubt(manifest.DoubtRestored)
	needsAll := r.definition.Key == nil || r.definition.HasGivenKey || hasOtherRows
	if needsAll && !isWhole(&r.cursor) && !counted.isIdle(*s) {
		s.beginWholePass(&r.cursor, at)
		r.plan.comparesAll = true
		r.mustSave = r.mustSave || hasOtherRows
	}
	// A write that has changed nothing must not count as new after an erasure of its key.
	r.mustSave = r.mustSave || (counted.total.new > 0 && len(r.planned.keptParts) > 0)

	// Otherwise each cycle would fetch the same rows again, until one of them changes.
	const manyCandidates = 10_000
	r.mustSave = r.mustSave || (counted.total.candidates >= manyCandidates && r.planned.selection.Bound != 0 && r.planned.selection.Bound < at.Bound)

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
	if err := r.findErasedAndGone(ctx); err != nil {
		return err
	}
	return r.copy(ctx)
}

// Up to so many candidates are fetched once, and looked up in the topic. With more it is faster to read the whole topic.
const maxLookedUp = 50_000

// compareCandidates adds those that differ from their stored rows, and then the deletes.
func (r *selectImporter) compareCandidates(ctx context.Context, counted *census) error {
	job, s := &r.cursor.Copy, &r.selection
	isResumed := r.state.cursor.Copy.IsActive // so it is not known how many keys the pass has added
	if len(job.Parts) > 0 && counted.parts[job.Parts[0]].candidates == 0 {
		job.Row = 0
	}
	job.Parts = slices.DeleteFunc(slices.Clone(job.Parts), func(id string) bool { return counted.parts[id].candidates == 0 })
	c := comparison{importer: &r.importer, region: r.regionLeft()}
	for i := range c.region.parts {
		c.region.parts[i].Filter = candidatesOf(&r.cursor, c.region.parts[i].OID, s.Bound)
	}
	if len(job.Parts) > 0 {
		err := r.fetchIfFew(ctx, c.region, counted.total.candidates)
		if err == nil {
			err = c.addRows(ctx)
		}
		r.scans, r.candidates = r.direct, nil
		if err != nil {
			return err
		}
	}
	job.Parts, job.Row = nil, 0
	isCounted, gone := !isResumed && s.Rows != unknownRows, s.Rows+c.absent-counted.total.all
	if s.IsSpanning || r.definition.Key == nil || (isCounted && gone == 0) { // the next pass sweeps, or there is nothing to find
		return nil
	}
	if err := r.findErasedAndGone(ctx); err != nil {
		return err
	}
	if !isCounted {
		return r.sweep(ctx)
	}
	return r.sweepFor(ctx, gone, counted.total.all)
}

// fetchIfFew makes the comparison of some candidates scan the table only once, and read only their stored rows.
func (r *selectImporter) fetchIfFew(ctx context.Context, rows region, count int64) error {
	if count > maxLookedUp || r.feed.decoder != nil {
		return nil
	}
	r.scans = r.spooled
	few, room := new(candidates), reconcile.SorterBytes(r.to.Env.MaxMemory)
	err := r.eachRow(ctx, r.spooled, rows, r.layout, func(key []byte, row *scannedRow) error {
		if room < 0 {
			return nil
		}
		few.keys = append(few.keys, slices.Clone(key))
		value, err := row.value()
		few.values = append(few.values, slices.Clone(value))
		room -= int64(len(value))
		return err
	})
	if room >= 0 && !r.state.isOpen && !r.state.keepsAll {
		r.candidates = few
	}
	return err
}

func (r *selectImporter) Mark() {
	if r.mustSave || (r.state.isOpen && r.plan.next.Copy.IsActive) {
		r.selection.storeIn(&r.cursor)
		r.marked = r.mark()
	}
}

func (r *selectImporter) Committed(context.Context) { r.turn++ }
