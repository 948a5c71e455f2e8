package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// feed is one cycle of one slot. Read fills it; afterwards its members use it at the same time, and change only themselves.
type feed struct {
	*session
	members []*table
	useless *server.Slot // the slot as it was when the catalog showed that it cannot be read, or nil
	spool   *database.Spool
	early   *earlyDecoding // nil until a stream begins
	isCut   bool           // the time was too short to read through the end of the log

	// departed is what Follow has found out of tables that were dropped or renamed.
	departed struct {
		sync.Mutex
		logEnd manifest.LSN       // after the catalog was read
		types  pgtype.Definitions // of their columns
	}

	// hasStrangers says that tables have joined the publication since the matches were made. Another cycle may be copying them.
	hasStrangers bool
}

// discoverPublished is Driver.Discover for the tables of a publication.
func discoverPublished(ctx context.Context, t target, o source.Options, shared *source.Shared) (matches []*source.Match, _ error) {
	f, err := source.Once(shared, t.group(), func() (*feed, error) { return openFeed(ctx, t) })
	if err != nil {
		return nil, err
	}
	if f.publication != t.publication {
		return nil, source.Usagef("another source reads the publication %q through the slot %s; give each publication a {slot} of its own", f.publication, f.slot)
	}
	all := slices.Sorted(maps.Keys(f.catalog.Tables))
	pattern := names.Pattern(t.tables)
	var siblings []*synced
	for _, name := range all {
		if pattern.MatchString(name) {
			one := f.newTable(t, name == t.tables, o.Format.Drop)
			one.define(f.catalog.Tables[name])
			siblings = append(siblings, one.synced)
			matches = append(matches, &source.Match{Name: name, Options: o, Source: one})
		}
	}
	if len(siblings) == 0 && !names.IsPattern(t.tables) {
		return nil, source.Missing(fmt.Errorf("the publication %q has no table %s; it has %s", t.publication, t.tables, database.ShortList(all)))
	}
	noteUnknownDrops(siblings, o.Format.Drop)
	return matches, nil
}

// openFeed connects, and reads the end of the log and the catalog. It changes nothing.
func openFeed(ctx context.Context, t target) (*feed, error) {
	s, err := connect(ctx, t)
	if err != nil {
		return nil, err
	}
	f := &feed{session: s, spool: new(database.Spool)}
	if err := f.inspect(ctx); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (f *feed) inspect(ctx context.Context) error {
	setup, err := catalog.ReadSetup(ctx, f.conn)
	if err != nil {
		return err
	}
	f.started = setup.Started
	var identifyErr, catalogErr error
	f.identity, identifyErr = f.conn.Identify(ctx)
	if err := f.conn.BeginReading(ctx); err != nil {
		return err
	}
	f.catalog, catalogErr = catalog.Read(ctx, f.conn, f.publication, f.identity.Timeline)
	if err := f.advise(ctx, setup, identifyErr, catalogErr); err != nil {
		return err
	}
	return f.conn.EndReading(ctx)
}

// Close ends the connections and frees the spool.
func (f *feed) Close() {
	f.session.Close()
	f.spool.Close()
}

// Read is that of source.Group.
func (f *feed) Read(ctx context.Context, pass source.Pass) error {
	f.pass = pass
	for _, m := range pass.Members {
		t := m.Source.(*table)
		f.join(t.synced, m)
		f.members = append(f.members, t)
	}
	f.addDepartedTypes()
	const maxTries = 3
	err := f.read(ctx)
	for try := 1; try < maxTries && (errors.Is(err, errSlotMoved) || errors.Is(err, errSlotUseless)); try++ {
		err = f.read(ctx)
	}
	if err != nil {
		return classify(err)
	}
	for _, t := range f.members {
		t.note(t.loaded)
	}
	return f.saveDrops(ctx)
}

// read is one try. The slot is read before the store, and other cycles write the store before they move the slot. So the store
// is never found behind the slot because of a race.
func (f *feed) read(ctx context.Context) error {
	if f.snapshot != nil {
		f.snapshot = nil
		if err := f.conn.EndReading(ctx); err != nil {
			return err
		}
	}
	slot, err := f.findSlot(ctx)
	if err != nil {
		return err
	}
	if err := f.loadStore(ctx, slot); err != nil {
		return err
	}
	if err := f.openWindow(ctx, slot); err != nil {
		return err
	}
	for _, t := range f.members {
		t.settleDeparture()
		t.expectEvidence()
	}
	if err := f.snapshotIfNeeded(ctx); err != nil {
		return err
	}
	if err := f.stream(ctx); err != nil || !f.lacksSnapshot() {
		return err
	}
	if err := f.snapshotIfNeeded(ctx); err != nil || f.snapshot == nil { // the changes have shown that a table needs a repair
		return err
	}
	return f.stream(ctx)
}

// loadStore reads the progress of the slot, and then the topics.
func (f *feed) loadStore(ctx context.Context, slot server.Slot) (err error) {
	load := func() (*progress, error) {
		return loadProgress(ctx, f.pass.Env.Store, f.identity.System, f.slot, f.reader(slot))
	}
	f.progress, err = load()
	if err == nil && slot.Exists && slot.Confirmed > f.progress.Through { // a listing can miss a record that is just being replaced
		f.progress, err = load()
	}
	if err != nil {
		return err
	}
	for _, t := range f.members {
		t.lane = &lane{table: t.definition}
	}
	if err := f.loadTopics(ctx); err != nil || !slot.Exists || f.ownsSlot() {
		return err
	}
	return f.adoptUpgradedSlot(ctx, slot)
}

// reader returns who reads a slot in this cycle.
func (f *feed) reader(slot server.Slot) reader {
	r := reader{address: f.address.String(), started: f.started, slot: slot, topics: make(map[string]bool)}
	for _, t := range f.members {
		r.topics[t.Topic] = true
	}
	return r
}

// lacksSnapshot reports whether a member needs a snapshot that was not asked for yet.
func (f *feed) lacksSnapshot() bool {
	if f.snapshot != nil || f.snapshotErr != nil {
		return false
	}
	needsCopy := func(t *table) bool { return t.isReadable() && t.needsSnapshot(new(t.plan(t.loaded))) }
	return f.pass.IsResync || !f.pass.IsDryRun && slices.ContainsFunc(f.members, needsCopy)
}

// snapshotIfNeeded moves the end of the cycle to a new snapshot, and reads the catalog again in it. If the server cannot make
// one, only the tables that need it fail.
func (f *feed) snapshotIfNeeded(ctx context.Context) (err error) {
	if !f.lacksSnapshot() {
		return nil
	}
	var s server.Snapshot
	if f.pass.IsDryRun {
		s, f.snapshotErr = f.conn.TakeLooseSnapshot(ctx, f.window.end)
	} else {
		s, f.snapshotErr = f.takeClaimedSnapshot(ctx)
	}
	if f.snapshotErr != nil {
		return ctx.Err()
	}
	f.snapshot = &s
	f.window.end = s.At
	before := f.catalog
	if f.catalog, err = catalog.Read(ctx, f.conn, f.publication, f.identity.Timeline); err != nil {
		return err
	}
	for name := range f.catalog.Tables {
		f.hasStrangers = f.hasStrangers || before.Tables[name] == nil
	}
	f.addDepartedTypes()
	for _, t := range f.members {
		t.redefine()
	}
	return nil
}

// takeClaimedSnapshot claims the log first, so that no overlapping cycle advances the slot past the snapshot.
func (f *feed) takeClaimedSnapshot(ctx context.Context) (server.Snapshot, error) {
	if err := f.conn.Claim(ctx, f.slot, f.window.end); err != nil {
		return server.Snapshot{}, err
	}
	return f.conn.TakeSnapshot(ctx)
}

// redefine takes the table from a newer catalog.
func (t *table) redefine() {
	if t.current.isRemembered || t.isRetired() {
		return
	}
	now := t.feed.catalog.Tables[t.definition.Name]
	if t.former != nil {
		now = t.feed.catalog.WithOID(t.definition.OID)
	}
	t.hasLeft = now == nil
	switch {
	case t.hasLeft:
	case t.former != nil:
		t.defineRenamed(now)
	default:
		t.define(now)
	}
}

// maxSpoolBytes bounds the changes that a cycle with a deadline takes, as they are compressed in its temporary file. A Lambda function
// has 512 MiB for such files.
const maxSpoolBytes = 256 << 20

// stream reads the changes of the window into the spool. If they are too many for this cycle, the window ends earlier.
func (f *feed) stream(ctx context.Context) error {
	f.spool.Close()
	f.early = newEarlyDecoding(f.maxMemory())
	f.spool.OnLarge = f.early.giveUp
	r := f.newRouter(ctx)
	for _, t := range f.members {
		t.lane = &lane{table: t.definition, record: t.loaded.record(t.definition.OID), from: f.window.end}
		t.lane.isRemembered, t.lane.hasParent = t.current.isRemembered, t.former != nil && t.former.parent != ""
		if t.isReadable() && t.loaded.cursor != nil {
			next := t.plan(t.loaded).next
			t.lane.from = next.Position
			t.lane.former, t.lane.taken = next.FormerParts, t.takenParts(next.FormerParts)
			r.add(t.lane)
			if !f.pass.IsDryRun && !f.pass.IsResync { // these may import no changes
				t.decodeEarly(f.early)
			}
		}
	}
	if len(r.lanes) == 0 || f.window.confirmed >= f.window.end {
		return f.gatherEvidence(ctx)
	}
	if err := f.checkFormerRoots(); err != nil {
		return err
	}
	isEnough := func() bool { return false }
	if deadline, ends := ctx.Deadline(); ends && !f.pass.IsResync {
		// The time counts from the first question. Before it, the stream repeats what most topics have.
		until := sync.OnceValue(func() time.Time { return time.Now().Add(time.Until(deadline) / 4) })
		isEnough = func() bool { return f.spool.FileBytes() > maxSpoolBytes || time.Now().After(until()) }
	}
	f.isCut = false
	if err := f.route(ctx, r, f.window.confirmed, isEnough); err != nil {
		return err
	}
	if err := f.restreamPartitioned(ctx); err != nil {
		return err
	}
	if err := f.gatherEvidence(ctx); err != nil {
		return err
	}
	for _, t := range f.members {
		t.checkHistory()
	}
	return f.saveDivergence(ctx)
}

func (f *feed) newRouter(ctx context.Context) *router {
	r := newRouter(f.spool, f.catalog.Types)
	r.decodeNames = func(m *pgoutput.Message) error { return decodeNames(ctx, f.decoder, m) }
	r.exists = f.catalog.HasRelation
	return r
}

// route gives a router the stream from a position on. The window ends where the router does.
func (f *feed) route(ctx context.Context, r *router, from manifest.LSN, isEnough func() bool) error {
	stream, err := f.conn.Stream(ctx, f.slot, f.publication, from)
	if err != nil {
		return f.explainStream(ctx, err)
	}
	defer stream.Close()
	if stream.Confirmed > f.window.confirmed {
		return errSlotMoved
	}
	reached, err := r.read(stream, f.window.end, isEnough)
	f.early.wait()
	if err != nil {
		stream.Close()
		return f.explainStream(ctx, err)
	}
	f.isCut = f.isCut || reached < f.window.end
	f.window.end = reached
	return nil
}

// restreamPartitioned reads the changes of partitioned tables and former partitions that are ahead of the slot again, each from its own position.
//
// Postgres 14 decides at the first change of a table whether a stream has it and under which name, and keeps to that after ATTACH or
// DETACH PARTITION. After the position of a topic, the catalog shows such a statement, and the partition is
// compared. One before that position was handled by an earlier cycle, so the stream must not begin before it.
func (f *feed) restreamPartitioned(ctx context.Context) error {
	if f.conn.Version > 14 {
		return nil
	}
	routers := make(map[manifest.LSN]*router)
	for _, t := range f.members {
		from := t.lane.from
		if !t.definition.IsPartitioned() && !t.lane.wasDiverted || !t.isReadable() || t.loaded.cursor == nil || from <= f.window.confirmed || from >= f.window.end {
			continue
		}
		if routers[from] == nil {
			routers[from] = f.newRouter(ctx)
		}
		l := t.lane
		t.lane = &lane{
			table: l.table, record: l.record, from: from, before: l.before, wasDiverted: l.wasDiverted, former: l.former, taken: l.taken,
			isRemembered: l.isRemembered, hasParent: l.hasParent,
		}
		routers[from].add(t.lane)
	}
	for from, r := range routers {
		if err := f.route(ctx, r, from, func() bool { return false }); err != nil {
			return err
		}
	}
	return nil
}
