package polling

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
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// selectImporter is the importer of the method select. It runs the passes of plan.go as one transaction of the topic, and commits
// nothing if they find no difference.
type selectImporter struct {
	*tables.Importer
	*selectedTable
	wanted selectPlan
	plan   tables.Plan // of wanted, unless the snapshot is of no use

	selection selection // of the cursor
	mustSave  bool      // the cursor is committed even without messages

	direct      *snapshot.ServerScans
	spooled     *snapshot.SpooledScans
	scannedRows int64
}

func newSelectImporter(t *selectedTable, to *source.Import, drop []string) *selectImporter {
	r := &selectImporter{selectedTable: t, direct: t.NewScans()}
	r.Importer = t.NewImporter(to, drop, &r.plan)
	r.UsesTxn, r.ForgetsUpdates = true, true
	r.spooled = snapshot.NewSpooledScans(r.direct)
	r.Scans, r.LeftOut = r.direct, make(map[uint32][]uint64)
	r.CannotResume = t.Definition.LacksRowIDs || t.Definition.HasGivenKey
	return r
}

func (r *selectImporter) Close() {
	r.direct.Release()
	r.spooled.Close()
}

func (r *selectImporter) Load(ctx context.Context, a *appender.Appender) error {
	if err := r.LoadState(ctx, a); err != nil {
		return err
	}
	if err := r.checkExclusions(&r.State, r.Drop); err != nil {
		return err
	}
	r.wanted = r.selectedTable.plan(r.State)
	r.BeginAt(&r.wanted.Next)
	r.Cursor.EventTime = max(r.Cursor.EventTime, segments.MillisOf(r.Session.Snapshot.Time))
	r.selection = r.wanted.selection
	if !r.wanted.IsAhead && !r.wanted.isOlder {
		r.plan, r.mustSave = r.wanted.Plan, r.wanted.MustCommit
		r.NoteLostColumns()
	}
	return nil
}

// Next adds all messages by itself, and then reports the end of the input.
func (r *selectImporter) Next(ctx context.Context, _ *format.Record) error {
	switch {
	case r.wanted.IsAhead:
		r.IsComplete = true
		return io.EOF
	case r.wanted.isOlder:
		err := r.errBehind(r.State.Cursor)
		if !errors.Is(err, failure.ErrBlocked) || r.Session.Pass.IsAudit {
			return err
		}
		r.To.Warn("the server is behind the topic, so the topic waits for it", "server", r.group.point.End, "topic_position", r.State.Cursor.Position)
		return io.EOF
	}
	err := r.addAll(ctx)
	if err == database.ErrPaused {
		if !r.IsTimeOver() {
			r.To.Warn("the table was truncated, refreshed or altered after the snapshot, so it waits for the next cycle")
		}
		r.mustSave = r.mustSave || r.Cursor.Copy.Row > 0
		return io.EOF
	}
	return cmp.Or(err, io.EOF)
}

func (r *selectImporter) addAll(ctx context.Context) error {
	r.RaiseSharedDoubts()
	r.WarnOfNotes()
	if r.State.KeepsFirst {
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
	r.RenumberDrops()
	return r.Complete(ctx)
}

// runPass does what the cursor has left of its pass. If that has spanned snapshots, it gives the cursor the next one.
func (r *selectImporter) runPass(ctx context.Context) (err error) {
	s, at := &r.selection, r.group.point
	counted := &census{total: snapshot.RowCount{All: unknownRows}}
	if !r.Definition.LacksRowIDs && !(s.IsSpanning && isWhole(&r.Cursor)) {
		if counted, err = r.count(ctx, r.direct, &r.Cursor, s.Bound, r.wanted.newSince); err != nil {
			return err
		}
		r.scannedRows = counted.total.All
	}
	if !isWhole(&r.Cursor) && counted.total.Candidates > 0 && r.State.HasLaterRows() {
		r.DoubtLog(database.ForEachChange, "the table was changed during its backfill, so the log may have some rows before their earlier versions")
	}
	// Release 0.5.0 has not stored EditedIn. Its edits show only as the last point, which an unfinished pass does not leave either.
	hasOtherRows := r.State.HasOtherRows && r.State.Cursor != nil && !r.State.Cursor.Copy.IsActive
	hasOtherRows = hasOtherRows || source.IsEdited(r.Start)
	needsAll := r.Definition.Key == nil || r.Definition.HasGivenKey || hasOtherRows
	if needsAll && !isWhole(&r.Cursor) && !counted.isIdle(*s) {
		s.beginWholePass(&r.Cursor, at)
		r.plan.ComparesAll = true
		r.mustSave = r.mustSave || hasOtherRows
	}
	// A write that has changed nothing must not count as new after an erasure of its key.
	r.mustSave = r.mustSave || (counted.total.New > 0 && len(r.wanted.keptParts) > 0)

	// Otherwise each cycle would fetch the same rows again, until one of them changes.
	const manyCandidates = 10_000
	r.mustSave = r.mustSave || (counted.total.Candidates >= manyCandidates && r.wanted.selection.Bound != 0 && r.wanted.selection.Bound < at.Bound)

	if isWhole(&r.Cursor) {
		err = r.compareAll(ctx)
	} else {
		err = r.compareCandidates(ctx, counted)
	}
	if err != nil {
		return err
	}
	s.Bound, s.Rows = s.PassBound, counted.total.All
	r.Cursor.Copy, s.PassBound = manifest.PostgresCopy{}, 0
	if s.IsSpanning {
		s.Rows = unknownRows
		s.beginPass(&r.Cursor, at)
	}
	return nil
}

func (r *selectImporter) compareAll(ctx context.Context) error {
	job := &r.Cursor.Copy
	job.Sweeps = job.Sweeps && !r.selection.IsSpanning // the next pass does it
	if !r.CannotResume {
		return r.copyAll(ctx)
	}
	r.Scans = r.spooled
	if r.Definition.Key != nil {
		if err := r.CheckGivenKey(ctx); err != nil {
			return err
		}
	}
	err := r.copyAll(ctx)
	r.Scans, r.scannedRows = r.direct, r.spooled.Rows
	return err
}

func (r *selectImporter) copyAll(ctx context.Context) error {
	if err := r.endErasuresOfGoneRows(ctx); err != nil {
		return err
	}
	return r.Copy(ctx)
}

func (r *selectImporter) endErasuresOfGoneRows(ctx context.Context) error {
	hasFound, err := r.FindErasedAndGone(ctx)
	r.mustSave = r.mustSave || hasFound
	return err
}

// compareCandidates adds those that differ from their stored rows, and then the deletes.
func (r *selectImporter) compareCandidates(ctx context.Context, counted *census) error {
	job, s := &r.Cursor.Copy, &r.selection
	isResumed := r.State.Cursor.Copy.IsActive // so it is not known how many keys the pass has added
	if len(job.Parts) > 0 && counted.parts[job.Parts[0]].Candidates == 0 {
		job.Row = 0
	}
	job.Parts = slices.DeleteFunc(slices.Clone(job.Parts), func(id string) bool { return counted.parts[id].Candidates == 0 })
	left := r.RegionLeft()
	for i := range left.Parts {
		left.Parts[i].Filter = candidatesOf(&r.Cursor, left.Parts[i].OID, s.Bound)
	}
	var absent int64
	if len(job.Parts) > 0 {
		err := r.FetchIfFew(ctx, r.spooled, left, counted.total.Candidates)
		if err == nil {
			absent, err = r.CompareRegion(ctx, left)
		}
		r.Scans = r.direct
		if err != nil {
			return err
		}
	}
	job.Parts, job.Row = nil, 0
	isCounted, gone := !isResumed && s.Rows != unknownRows, s.Rows+absent-counted.total.All
	if s.IsSpanning || r.Definition.Key == nil || (isCounted && gone == 0) { // the next pass sweeps, or there is nothing to find
		return nil
	}
	if err := r.endErasuresOfGoneRows(ctx); err != nil {
		return err
	}
	if !isCounted {
		return r.Sweep(ctx)
	}
	return r.SweepFor(ctx, r.direct, gone, counted.total.All)
}

// addRewrittenRows adds the rows of erased keys that the database has written again, as a change would bring them back. A transaction that
// was open at the last snapshot has an earlier id than some that it has shown. A row with such an id may be the erased one, so it stays out.
func (r *selectImporter) addRewrittenRows(ctx context.Context) error {
	defer clear(r.LeftOut)
	for _, part := range r.Definition.Parts {
		if !slices.Contains(r.wanted.keptParts, part.OID) {
			continue
		}
		for ids := range slices.Chunk(r.LeftOut[part.OID], 10_000) {
			var list []string
			for _, id := range ids {
				list = append(list, fmt.Sprintf(`"(%d,%d)"`, id>>tables.PageBits, id&(1<<tables.PageBits-1)))
			}
			part.Filter = fmt.Sprintf("ctid = any('{%s}') and %s", strings.Join(list, ","), writtenSince(r.wanted.newSince))
			if err := r.AddAgain(ctx, part); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *selectImporter) Mark() {
	if r.mustSave || (r.Txn.IsOpen && r.plan.Next.Copy.IsActive) {
		r.selection.storeIn(&r.Cursor)
		r.MarkHere()
	}
}

func (r *selectImporter) Save(to *manifest.Append, _ bool) appender.Urgency {
	return r.SaveMark(to, r.plan.ComparesAll, r.plan.Next.Copy.IsActive)
}
