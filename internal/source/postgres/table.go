package postgres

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
	"github.com/ledgerfold/ledgerfold/manifest"
)

// table is the source.Source of one table, and a member of its feed.
type table struct {
	*synced
	feed *feed

	former   *former // nil unless the table was dropped or renamed
	lane     *lane
	evidence evidence
	reached  fact // what is known of the topic; zero: it has no cursor that the slot continues
}

func (f *feed) newTable(options target, isNamed bool, drop []string) *table {
	t := &table{synced: f.newSynced(options, isNamed, drop), feed: f}
	t.departure = t
	return t
}

func (t *table) isReadable() bool {
	return t.loadErr == nil && t.Refusal() == nil && t.checkActions() == nil && !t.isRetired()
}

// needsSnapshot reports whether a plan of the table copies or compares rows.
func (t *table) needsSnapshot(p *plan) bool {
	return p.next.Copy.IsActive && !p.retires && !t.current.isRemembered
}

// plan returns what a topic needs. What the stream has shown of the cursor that was loaded holds only for that one.
func (t *table) plan(topic topicState) plan {
	s := state{topicState: topic}
	if t.IsGone() && s.isRetired() {
		return planAhead(s.cursor)
	}
	if s.hasLaterRows() && !t.loaded.hasLaterRows() { // the snapshot of this cycle may be older than they are
		return planAhead(s.cursor)
	}
	if t.IsRetiring() && s.turn() == t.loaded.turn() {
		return t.planToRetire(topic)
	}
	s.proof = t.proofOf(topic)
	s.misfit, s.relabeled = t.lane.misfit, t.lane.relabeled
	s.misnamed, s.mayShareKeys = t.lane.misnamed, t.lane.mayShareKeys
	s.streamed, s.canTestKeys = t.evidence.streamed, t.evidence.keys != nil
	if t.lane.hasChangesFrom(s.position()) {
		s.truncated, s.truncatesSome = t.lane.truncated, t.lane.truncatesSome
	}
	s.writes, s.isCut = t.lane.writes, t.feed.isCut
	w := t.feed.window
	if s.turn() != t.loaded.turn() { // it was committed after the end of the log was asked for
		w.flushed = max(w.flushed, s.position())
	}
	return planOf(&w, s, t.current)
}

// takenParts returns those former partitions whose changes are imported. Nothing in the stream tells when a partition has left. So its
// changes are left out if it has probably stayed published, or if no repair could undo a wrong one. They are also left out if they may
// have a dropped column, which only the partition's catalog could locate.
func (t *table) takenParts(former []uint32) []uint32 {
	hasDrops := len(t.givenDrop) > 0 || len(t.loaded.cursor.Dropped) > 0
	if t.definition.IsViaRoot || t.definition.HasOpenPublication || t.loaded.keepsFirst || hasDrops {
		return nil
	}
	taken := slices.Clone(former)
	for _, other := range t.feed.catalog.Tables {
		taken = slices.DeleteFunc(taken, other.HasPart)
	}
	return taken
}

// checkHistory compares the cursor with the transactions before it that the stream has sent again. A server that was restored from a
// backup, slot included, has others at the same positions.
func (t *table) checkHistory() {
	c, w := t.loaded.cursor, &t.feed.window
	if c == nil || !t.isReadable() {
		return
	}
	p := t.plan(t.loaded)
	isComparable := t.lane.from <= w.end && !t.lane.wasDiverted && p.gap == "" && p.next.PartsFrom <= w.confirmed
	if isComparable && t.lane.contradicts(c.Last, w.confirmed) {
		t.loaded.isDiverged = true
	}
	isRepeated := t.lane.repeatsEndOf(c)
	hasAllParts := isComparable || t.lane.from <= w.end && !t.lane.wasDiverted && len(p.next.FormerParts) == 0
	t.noteProof(isRepeated, c.Changes == 0 && hasAllParts && !t.lane.contradicts(c.Last, w.confirmed))
}

// note remembers how far a topic is complete, which decides how far the slot may advance.
func (t *table) note(s topicState) {
	t.reached = fact{}
	if t.IsGone() && s.isRetired() {
		t.former.isRetired = true
	}
	if s.cursor == nil || t.isRetired() {
		return
	}
	p := t.plan(s)
	if (p.retires && p.gap != "") || p.next.Last != s.cursor.Last || !t.feed.window.continues(s.cursor) {
		return // a gap
	}
	t.reached = fact{Name: t.Topic, Topic: s.topic, Last: s.cursor.Last, Through: s.position()}
	if t.isReadable() && t.lane.from <= s.position() && !t.lane.hasChangesFrom(s.position()) && t.lane.misfit < s.position() {
		t.reached.Through = max(t.reached.Through, t.feed.window.end)
	}
}

// needsFrom returns the position from which Postgres must keep its log for the topic.
func (t *table) needsFrom() manifest.LSN {
	switch {
	case t.reached.Topic != "" && !t.definition.IsUnlogged:
		return t.reached.Through
	case t.Refusal() != nil, t.isRetired(), t.hasNotBegun():
		return t.feed.window.end
	}
	return 0 // it could not be read, or has yet to record a gap
}

// hasNotBegun reports whether the topic has no cursor, as far as this cycle knows. It will begin with a snapshot, and needs no earlier log.
func (t *table) hasNotBegun() bool {
	return t.loadErr == nil && t.loaded.cursor == nil && t.reached.Topic == ""
}

func (t *table) Backlog(ctx context.Context, job *source.Job, m *manifest.Manifest, _ func(string) bool) (source.Backlog, error) {
	if t.isRetired() {
		return source.Backlog{Lag: source.Lag{IsKnown: true, IsGone: t.IsGone()}}, nil
	}
	b, s, err := t.beginBacklog(ctx, job, m)
	if err != nil || b.IsEmpty {
		return b, err
	}
	p := t.plan(s)
	b.Lag = t.backlog(&p)
	b.IsGone = t.IsGone()
	b.HasWork = !p.isAhead && (p.mustCommit || t.lane.hasChangesFrom(p.next.Position) || t.feed.isCut)
	b.Position = max(t.feed.window.end, p.next.Position).String()
	if t.needsSnapshot(&p) && !p.isAhead {
		b.RecordBytes = 2 * t.definition.RowBytes // as JSON
		return b, t.feed.snapshotErr
	}
	return b, nil
}

// backlog counts the changes in the spool, and estimates the rows to copy.
func (t *table) backlog(p *plan) source.Lag {
	b := t.feed.lag()
	if p.isAhead || p.retires {
		return b
	}
	if t.lane.hasChangesFrom(p.next.Position) {
		b.Records, b.Oldest = t.lane.changes, time.UnixMicro(t.lane.first.Micros)
	}
	if t.needsSnapshot(p) {
		b.Records += max(t.definition.Rows, 1)
	}
	if t.feed.isCut {
		b.Records = max(b.Records, 1)
	}
	return b
}

func (t *table) DryRun(ctx context.Context, job *source.Job, to *source.Import) error {
	t.warnOfDefinition(job)
	if to == nil || t.isRetired() {
		return nil
	}
	s, err := stateOf(ctx, to.Latest, t.feed.progress)
	if err != nil {
		return err
	}
	r := t.newImporter(to, nil)
	r.Start, r.state, r.plan = to.Latest, s, t.plan(s)
	r.cursor = r.plan.next
	if r.hasWork() {
		r.raiseDoubts()
	}
	return nil
}

// errOvertaken says that another cycle has changed the topic so that this one cannot continue it.
var errOvertaken = fmt.Errorf("%w: another cycle is reading the same table", manifest.ErrConflict)

func (t *table) Import(ctx context.Context, to *source.Import) error {
	if t.IsGone() && t.feed.pass.IsResync {
		return source.Missing(errors.New(t.former.note()))
	}
	settings, drop, err := t.beginImport(ctx, to)
	if err != nil {
		return err
	}
	var r *importer
	err = t.runImport(ctx, to, settings, func() database.Try {
		r = t.newImporter(to, drop)
		return r
	})
	if !t.current.isRemembered {
		to.Result.Repair = r.plan.repair
	}
	to.Result.IsUnfinished = err == nil && !r.plan.retires && (!r.isComplete || t.feed.isCut)
	if err != nil || to.Result.IsUnfinished {
		to.Result.Lag = t.backlog(&r.plan)
		to.Result.Lag.Records = max(to.Result.Lag.Records, 1)
	}
	return err
}

// IsAt is that of source.Positioned.
func (t *table) IsAt(m *manifest.Manifest) bool {
	c, end := m.Postgres, t.feed.window.end
	return c != nil && c.Select == nil && !c.Copy.IsActive && c.Changes == 0 && c.Position <= end
}

// Divide implements source.Splitter. It stores the cursor with which the backfill begins. The feed must have been read.
func (t *table) Divide(ctx context.Context, to *source.Import, tasks int) (source.Division, error) {
	if err := database.CheckEmpty(to, t.definition.Name); err != nil {
		return source.Division{}, err
	}
	_, drop, err := t.beginImport(ctx, to)
	if err := cmp.Or(err, t.feed.snapshotErr); err != nil {
		return source.Division{}, err
	}
	if !t.feed.canCopy() {
		return source.Division{}, errors.New("the time was too short to read the changes of the slot")
	}
	return t.planSplits(ctx, to, planOf(&t.feed.window, state{}, t.current).next, drop, tasks)
}

// ImportSplit implements source.Splitter. It needs no Read of the feed.
func (t *table) ImportSplit(ctx context.Context, to *source.Import, s source.Split) (jsontext.Value, error) {
	return nil, t.copySplit(ctx, to, s)
}
