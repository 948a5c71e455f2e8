package logical

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// table is the source.Source of one table, and a member of its feed.
type table struct {
	*tables.Synced
	feed *feed

	former   *former // nil unless the table was dropped or renamed
	lane     *lane
	evidence evidence
	reached  tables.Fact // what is known of the topic; zero: it has no cursor that the slot continues
}

func (f *feed) newTable(options tables.Target, isNamed bool, drop []string) *table {
	t := &table{Synced: f.NewSynced(options, isNamed, drop), feed: f}
	t.Departure = t
	return t
}

func (t *table) isReadable() bool {
	return t.LoadErr == nil && t.Refusal() == nil && t.CheckActions() == nil && !t.isRetired()
}

// needsSnapshot reports whether a plan of the table copies or compares rows.
func (t *table) needsSnapshot(p *plan) bool {
	return p.Next.Copy.IsActive && !p.retires && !t.Current.IsRemembered
}

// plan returns what a topic needs. What the stream has shown of the cursor that was loaded holds only for that one.
func (t *table) plan(topic tables.State) plan {
	s := state{State: topic}
	if t.IsGone() && s.IsRetired() {
		return planAhead(s.Cursor)
	}
	if s.HasLaterRows() && !t.Loaded.HasLaterRows() { // the snapshot of this cycle may be older than they are
		return planAhead(s.Cursor)
	}
	if t.IsRetiring() && s.Turn() == t.Loaded.Turn() {
		return t.planToRetire(topic)
	}
	s.Proof = t.proofOf(topic)
	s.misfit, s.Relabeled = t.lane.misfit, t.lane.relabeled
	s.Misnamed, s.MayShareKeys = t.lane.misnamed, t.lane.mayShareKeys
	s.Streamed, s.canTestKeys = t.evidence.streamed, t.evidence.keys != nil
	if t.lane.hasChangesFrom(s.Position()) {
		s.truncated, s.truncatesSome = t.lane.truncated, t.lane.truncatesSome
	}
	s.writes, s.IsCut = t.lane.writes, t.feed.isCut
	w := t.feed.Window
	if s.Turn() != t.Loaded.Turn() { // it was committed after the end of the log was asked for
		w.Flushed = max(w.Flushed, s.Position())
	}
	return planOf(&w, s, t.Current)
}

// takenParts returns those former partitions whose changes are imported. Nothing in the stream tells when a partition has left. So its
// changes are left out if it has probably stayed published, or if no repair could undo a wrong one. They are also left out if they may
// have a dropped column, which only the partition's catalog could locate.
func (t *table) takenParts(former []uint32) []uint32 {
	hasDrops := len(t.GivenDrop) > 0 || len(t.Loaded.Cursor.Dropped) > 0
	if t.Definition.IsViaRoot || t.Definition.HasOpenPublication || t.Loaded.KeepsFirst || hasDrops {
		return nil
	}
	taken := slices.Clone(former)
	for _, other := range t.feed.Catalog.Tables {
		taken = slices.DeleteFunc(taken, other.HasPart)
	}
	return taken
}

// checkHistory compares the cursor with the transactions before it that the stream has sent again. A server that was restored from a
// backup, slot included, has others at the same positions.
func (t *table) checkHistory() {
	c, w := t.Loaded.Cursor, &t.feed.Window
	if c == nil || !t.isReadable() {
		return
	}
	p := t.plan(t.Loaded)
	isComparable := t.lane.from <= w.End && !t.lane.wasDiverted && p.Gap == "" && p.Next.PartsFrom <= w.Confirmed
	if isComparable && t.lane.contradicts(c.Last, w.Confirmed) {
		t.Loaded.IsDiverged = true
	}
	isRepeated := t.lane.repeatsEndOf(c)
	hasAllParts := isComparable || t.lane.from <= w.End && !t.lane.wasDiverted && len(p.Next.FormerParts) == 0
	t.noteProof(isRepeated, c.Changes == 0 && hasAllParts && !t.lane.contradicts(c.Last, w.Confirmed))
}

// note remembers how far a topic is complete, which decides how far the slot may advance.
func (t *table) note(s tables.State) {
	t.reached = tables.Fact{}
	if t.IsGone() && s.IsRetired() {
		t.former.isRetired = true
	}
	if s.Cursor == nil || t.isRetired() {
		return
	}
	p := t.plan(s)
	if (p.retires && p.Gap != "") || p.Next.Last != s.Cursor.Last || !t.feed.Window.Continues(s.Cursor) {
		return // a gap
	}
	t.reached = tables.Fact{Name: t.Topic, Topic: s.Topic, Last: s.Cursor.Last, Through: s.Position()}
	if t.isReadable() && t.lane.from <= s.Position() && !t.lane.hasChangesFrom(s.Position()) && t.lane.misfit < s.Position() {
		t.reached.Through = max(t.reached.Through, t.feed.Window.End)
	}
}

// needsFrom returns the position from which Postgres must keep its log for the topic.
func (t *table) needsFrom() manifest.LSN {
	switch {
	case t.reached.Topic != "" && !t.Definition.IsUnlogged:
		return t.reached.Through
	case t.Refusal() != nil, t.isRetired(), t.hasNotBegun():
		return t.feed.Window.End
	}
	return 0 // it could not be read, or has yet to record a gap
}

// hasNotBegun reports whether the topic has no cursor, as far as this cycle knows. It will begin with a snapshot, and needs no earlier log.
func (t *table) hasNotBegun() bool {
	return t.LoadErr == nil && t.Loaded.Cursor == nil && t.reached.Topic == ""
}

func (t *table) Backlog(ctx context.Context, job *source.Job, m *manifest.Manifest, _ func(string) bool) (source.Backlog, error) {
	if t.isRetired() {
		return source.Backlog{Lag: source.Lag{IsKnown: true, IsGone: t.IsGone()}}, nil
	}
	b, s, err := t.BeginBacklog(ctx, job, m)
	if err != nil || b.IsEmpty {
		return b, err
	}
	p := t.plan(s)
	b.Lag = t.backlog(&p)
	b.IsGone = t.IsGone()
	b.HasWork = !p.IsAhead && (p.MustCommit || t.lane.hasChangesFrom(p.Next.Position) || t.feed.isCut)
	b.Position = max(t.feed.Window.End, p.Next.Position).String()
	if t.needsSnapshot(&p) && !p.IsAhead {
		b.RecordBytes = 2 * t.Definition.RowBytes // as JSON
		return b, t.feed.SnapshotErr
	}
	return b, nil
}

// backlog counts the changes in the spool, and estimates the rows to copy.
func (t *table) backlog(p *plan) source.Lag {
	b := t.feed.Lag()
	if p.IsAhead || p.retires {
		return b
	}
	if t.lane.hasChangesFrom(p.Next.Position) {
		b.Records, b.Oldest = t.lane.changes, time.UnixMicro(t.lane.first.Micros)
	}
	if t.needsSnapshot(p) {
		b.Records += max(t.Definition.Rows, 1)
	}
	if t.feed.isCut {
		b.Records = max(b.Records, 1)
	}
	return b
}

func (t *table) DryRun(ctx context.Context, job *source.Job, to *source.Import) error {
	t.WarnOfDefinition(job)
	if to == nil || t.isRetired() {
		return nil
	}
	s, err := tables.StateOf(ctx, to.Latest, t.feed.Progress)
	if err != nil {
		return err
	}
	r := t.newImporter(to, nil)
	r.Start, r.State, r.plan = to.Latest, s, t.plan(s)
	r.Cursor = r.plan.Next
	if r.hasWork() {
		r.raiseDoubts()
	}
	return nil
}

// errOvertaken says that another cycle has changed the topic so that this one cannot continue it.
var errOvertaken = fmt.Errorf("%w: another cycle is reading the same table", manifest.ErrConflict)

func (t *table) Import(ctx context.Context, to *source.Import) error {
	if t.IsGone() && t.feed.Pass.IsResync {
		return source.Missing(errors.New(t.former.Note()))
	}
	settings, drop, err := t.BeginImport(ctx, to)
	if err != nil {
		return err
	}
	var r *importer
	err = t.RunImport(ctx, to, settings, func() database.Try {
		r = t.newImporter(to, drop)
		return r
	})
	if !t.Current.IsRemembered {
		to.Result.Repair = r.plan.Repair
	}
	to.Result.IsUnfinished = err == nil && !r.plan.retires && (!r.IsComplete || t.feed.isCut)
	if err != nil || to.Result.IsUnfinished {
		to.Result.Lag = t.backlog(&r.plan)
		to.Result.Lag.Records = max(to.Result.Lag.Records, 1)
	}
	return err
}

// IsAt is that of source.Positioned.
func (t *table) IsAt(m *manifest.Manifest) bool {
	c, end := m.Postgres, t.feed.Window.End
	return c != nil && c.Select == nil && !c.Copy.IsActive && c.Changes == 0 && c.Position <= end
}

// Divide implements source.Splitter. It stores the cursor with which the backfill begins. The feed must have been read.
func (t *table) Divide(ctx context.Context, to *source.Import, tasks int) (source.Division, error) {
	if err := database.CheckEmpty(to, t.Definition.Name); err != nil {
		return source.Division{}, err
	}
	_, drop, err := t.BeginImport(ctx, to)
	if err := cmp.Or(err, t.feed.SnapshotErr); err != nil {
		return source.Division{}, err
	}
	if !t.feed.CanCopy() {
		return source.Division{}, errors.New("the time was too short to read the changes of the slot")
	}
	return t.PlanSplits(ctx, to, planOf(&t.feed.Window, state{}, t.Current).Next, drop, tasks)
}

// ImportSplit implements source.Splitter. It needs no Read of the feed.
func (t *table) ImportSplit(ctx context.Context, to *source.Import, s source.Split) (jsontext.Value, error) {
	return nil, t.CopySplit(ctx, to, s)
}
