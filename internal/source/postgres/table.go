package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// table is the source.Source of one table, and a member of its feed.
type table struct {
	source.Member
	feed       *feed
	definition *catalog.Table // see define
	current    fingerprint    // of the definition

	isNamed        bool     // by the options, and not only matched by their pattern
	givenDrop      []string // by the options
	omitsInherited bool     // likewise
	unknownDrops   []string // columns to drop that no table of its pattern has

	loaded   state             // of the topic when the feed read it
	settings manifest.Settings // likewise
	loadErr  error
	pending  pendingDrop // of the record when the feed read it
	hasLeft  bool        // the publication, during the cycle
	former   *former     // nil unless the table was dropped or renamed
	lane     *lane
	evidence evidence
	reached  fact // what is known of the topic; zero: it has no cursor that the slot continues
}

// define sets what the catalog says of the table.
func (t *table) define(d *catalog.Table) {
	d = d.Inheriting(t.omitsInherited, t.feed.method == bySelect)
	t.definition = d
	t.current = fingerprintOf(d)
	for _, o := range d.Omissions {
		if o.Column == "" || !slices.Contains(t.givenDrop, o.Column) {
			t.current.Notes = append(t.current.Notes, o.Text)
		}
	}
}

func (t *table) load(ctx context.Context) {
	t.lane = &lane{table: t.definition}
	t.pending = t.feed.progress.Pending[t.Topic]
	var m *manifest.Manifest
	m, t.loadErr = t.Latest(ctx)
	if t.loadErr == nil {
		t.loaded, t.loadErr = stateOf(ctx, m, t.feed.progress)
	}
	if m != nil {
		t.settings = m.Settings
	}
}

// refusal returns why the table cannot be replicated, or nil.
func (t *table) refusal() error {
	switch d := t.definition; {
	case t.hasLeft && t.feed.method == bySelect:
		return fmt.Errorf("%w: %s was just dropped or renamed", manifest.ErrConflict, d.SQLName)
	case t.hasLeft:
		return fmt.Errorf("%w: %s has just left the publication", manifest.ErrConflict, d.SQLName)
	case d.Refusal != "":
		return source.Usagef("%s", d.Refusal)
	case d.Grant != "" && t.feed.method == bySelect:
		return option.Errorf("%w: the role may not read all of %s. Put the columns that it may not read into {drop}, or let the owner run: %s", failure.ErrDenied, d.SQLName, d.Grant)
	case d.Grant != "":
		return fmt.Errorf("%w: the role may not read %s. Its owner can run: %s", failure.ErrDenied, d.SQLName, d.Grant)
	}
	return nil
}

// checkActions returns an error if the topic needs changes that the publication leaves out. An event table needs only inserts.
func (t *table) checkActions() error {
	keepsAll := t.KeepsAll || t.loaded.keepsAll
	if len(t.definition.Unpublished) == 0 || keepsAll {
		return nil
	}
	return source.Usagef("%s Or, to keep a row for each published change, give the topic fold=all", catalog.LackingActions(t.feed.publication, t.definition.Unpublished))
}

func (t *table) isReadable() bool {
	return t.loadErr == nil && t.refusal() == nil && t.checkActions() == nil && !t.isRetired()
}

// needsSnapshot reports whether a plan of the table copies or compares rows.
func (t *table) needsSnapshot(p *plan) bool {
	return p.next.Copy.IsActive && !p.retires && !t.current.isRemembered
}

// plan returns what a topic needs. What the stream has shown of the cursor that was loaded holds only for that one.
func (t *table) plan(s state) plan {
	if t.IsGone() && s.isRetired() {
		return plan{next: *s.cursor.Clone(), isAhead: true}
	}
	if s.hasLaterRows() && !t.loaded.hasLaterRows() { // the snapshot of this cycle may be older than they are
		return plan{next: *s.cursor.Clone(), isAhead: true}
	}
	if t.isRetiring() && s.turn() == t.loaded.turn() {
		return t.planToRetire(s)
	}
	s.proof = t.proofOf(s)
	s.misfit, s.relabeled = t.lane.misfit, t.lane.relabeled
	s.misnamed, s.mayShareKeys, s.evidence = t.lane.misnamed, t.lane.mayShareKeys, t.evidence
	if t.lane.hasChangesFrom(s.position()) {
		s.truncated, s.truncatesSome = t.lane.truncated, t.lane.truncatesSome
	}
	s.writes, s.isCut = t.lane.writes, t.feed.isCut
	w := t.feed.window
	if s.turn() != t.loaded.turn() { // it was committed after the end of the log was asked for
		w.flushed = max(w.flushed, s.position())
	}
	return w.plan(s, t.current)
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
func (t *table) note(s state) {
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
	case t.refusal() != nil, t.isRetired(), t.hasNotBegun():
		return t.feed.window.end
	}
	return 0 // it could not be read, or has yet to record a gap
}

// hasNotBegun reports whether the topic has no cursor, as far as this cycle knows. It will begin with a snapshot, and needs no earlier log.
func (t *table) hasNotBegun() bool {
	return t.loadErr == nil && t.loaded.cursor == nil && t.reached.Topic == ""
}

// check returns why the table cannot be imported with some options. dropped are the columns of drop that the topic has met before.
func (t *table) check(drop, dropped []string) error {
	if err := cmp.Or(t.loadErr, t.refusal(), t.checkActions()); err != nil {
		return err
	}
	if t.isRetiring() || t.current.isRemembered { // no change with such a column is imported
		return nil
	}
	for _, name := range drop {
		switch now := t.newNameOf(name, drop); {
		case now != "":
			return source.Usagef("the column %q of {drop} is now called %q in %s, and would be stored", name, now, t.definition.Name).
				WithHint("put the new name into {drop}, and run `compact repair TOPIC`")
		case slices.Contains(t.definition.Key, name):
			return source.Usagef("{drop} has the column %q, which is a part of the key of %s", name, t.definition.Name)
		case slices.Contains(t.unknownDrops, name) && !slices.Contains(dropped, name):
			return source.Usagef("no table of the source has the column %q of {drop}, which takes whole columns", name)
		}
	}
	return t.checkEarlierDrop(drop)
}

// beginBacklog returns the state of a topic, or why the table cannot be read. If that is no fault, the backlog is empty.
func (t *table) beginBacklog(ctx context.Context, job *source.Job, m *manifest.Manifest) (b source.Backlog, s state, err error) {
	if t.definition.IsUnlogged && m == nil && !t.isNamed {
		return source.Backlog{Lag: source.NoLag, IsEmpty: true, Absence: t.definition.Refusal}, s, nil
	}
	b.IsGone, b.Retained = t.IsGone(), t.feed.retained
	b.IsRefused = t.definition.Refusal != "" && t.feed.method != bySelect && !t.definition.IsUnlogged
	var memory reading.Memory
	if m != nil && len(t.unknownDrops) > 0 {
		if memory, err = reading.Of(ctx, m); err != nil {
			return b, s, err
		}
	}
	if err := t.check(job.Format.Drop, memory.Dropped); err != nil {
		return b, s, err
	}
	s, err = stateOf(ctx, m, t.feed.progress)
	return b, s, err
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
	if t.definition.Breaks != "" {
		job.Env.Log.Warn("Postgres refuses updates and deletes of a published table: "+t.definition.Breaks, "topic", t.Topic)
	}
	for _, note := range t.current.Notes {
		job.Env.Log.Warn(note, "topic", t.Topic)
	}
	if to == nil || t.isRetired() {
		return nil
	}
	s, err := stateOf(ctx, to.Latest, t.feed.progress)
	if err != nil {
		return err
	}
	r := &importer{table: t, to: to, start: to.Latest, state: s, plan: t.plan(s)}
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
	err = t.runImport(ctx, to, settings, func() tableImport {
		r = &importer{table: t, to: to, drop: drop, scans: t.feed.scansOf(t.definition)}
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

// tableImport is one try of an import, under either method.
type tableImport interface {
	ingest.Live
	hasCursor() bool
	close()
}

// runImport tries until no other writer has overtaken the import, and fills in the part of the result that the methods share.
func (t *table) runImport(ctx context.Context, to *source.Import, settings ingest.Settings, newTry func() tableImport) error {
	settings.ExpectedBytes = t.definition.Rows * t.definition.RowBytes
	var try tableImport
	err := conflict.Policy{On: []error{ingest.ErrSourceMoved}}.Retry(ctx, to.Topic, func() error {
		try = newTry()
		defer try.close()
		added, err := ingest.RunLive(ctx, to.Topic, try, settings)
		to.Add(&added)
		return err
	})
	if err == nil && to.Result.State == ingest.Empty && try.hasCursor() {
		to.Result.State = ingest.AlreadyIngested
	}
	to.Result.Lag = t.feed.lag()
	return err
}

// beginImport returns the settings of an import and the columns that it drops, or why the table cannot be imported.
func (t *table) beginImport(ctx context.Context, to *source.Import) (settings ingest.Settings, drop []string, err error) {
	if settings, err = to.LogSettings(ctx, to.Format); err != nil {
		return settings, nil, err
	}
	drop = slices.Concat(settings.Format.Drop, to.Env.AlsoDrop)
	if t.IsGone() { // no resync could follow a change of the option
		drop = append(drop, t.namesInDrop()...)
	}
	if err := errors.Join(t.check(drop, to.Saved.Dropped), t.checkResync(to.Env.ResyncOf, drop)); err != nil {
		return settings, nil, err
	}
	to.Saved.Findings().Add("", to.Format.Drop...)
	return settings, drop, nil
}

// Continues is that of source.Successor: a topic goes on with its table under any name.
func (t *table) Continues(_ context.Context, m *manifest.Manifest) (bool, error) {
	return m.Postgres != nil && t.feed.window.continues(m.Postgres) && m.Postgres.Table.OID == t.definition.OID, nil
}

// IsAt is that of source.Positioned.
func (t *table) IsAt(m *manifest.Manifest) bool {
	c, end := m.Postgres, t.feed.window.end
	return c != nil && c.Select == nil && !c.Copy.IsActive && c.Changes == 0 && c.Position <= end
}

// checkResync returns an error if the snapshot cannot replace the rows of a version, which is nil outside of a resync.
func (t *table) checkResync(m *manifest.Manifest, drop []string) error {
	if m == nil || m.Postgres == nil || t.feed.pass.IsAudit {
		return nil
	}
	if m.MaxRead != m.Last {
		return errors.New("an import of the topic is unfinished; let cycles with the earlier options complete it first")
	}
	if m.Postgres.System != t.feed.window.system || m.Postgres.Table.OID != t.current.OID {
		return nil // the rows are those of another table
	}
	hasSameDrop := slices.Equal(slices.Sorted(maps.Keys(m.Postgres.Dropped)), slices.Sorted(slices.Values(drop)))
	if t.definition.Key == nil && showsEachChange(m) && hasSameDrop && !hasDoubtExcept(m, manifest.DoubtLogGap) {
		return source.Usagef("%s has no key, so a resync may record a delete and an insert of each row", t.definition.Name).
			WithHint("the topic needs none: its options are unchanged, and ordinary cycles repair it. `compact acknowledge` clears a log_gap")
	}
	if m.Settings.Fold == manifest.FoldFirst && hasSameDrop && !hasDoubtExcept(m, manifest.DoubtLogGap, manifest.DoubtLostValue) {
		return source.Usagef("the topic has fold=first, so a resync would replace the first values of all rows with those that %s has now", t.definition.Name).
			WithHint("to give one row its current values, delete it in the database and insert it again")
	}
	return nil
}

func hasDoubtExcept(m *manifest.Manifest, kinds ...manifest.DoubtKind) bool {
	return slices.ContainsFunc(m.Doubts, func(d manifest.Doubt) bool { return !slices.Contains(kinds, d.Kind) })
}
