// Package logical is the method replication. Each table of a publication is a source, and all of them share one replication slot:
//
//	slot ---- one stream ----> spool --+--> changes --+
//	                                   |              +--> topic --> all topics have committed --> the slot advances
//	snapshot (only if needed) ---------+--> copy -----+
//
// A cycle has one end position. Each topic first gets the changes of its table through that position. If it lacks rows that no change
// brings, it then copies or compares them in a snapshot at the same position. That is the first import as well as each repair.
//
//	feed.go        the source.Group: slot and snapshot of a cycle; slot.go finds, creates and advances the slot
//	router.go      divides the stream among the tables
//	plan.go        what a cursor needs: nothing, changes, a copy, or a repair after a gap; evidence.go asks the server where the catalog cannot tell
//	former.go      the topics of tables that were dropped or renamed
//	diverged.go    a database that was restored from a backup; unproven.go has those that may have been
//	table.go       the source.Source; importer.go is one import
//	changes.go     the messages of changes; keyless.go has those of tables without a key, and unsent.go the large columns
//	relations.go   the layouts of changes, which can be older than the table's definition
//	runs.go        the columns of plain changes, for each section of sections.go; changebatches.go adds them as batches
//	early.go       makes these columns while the stream goes on
//	truncate.go    the deletes of a TRUNCATE
//	advice.go      the SQL that a database still needs
package logical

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
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// feed is one cycle of one slot. Read fills it; afterwards its members use it at the same time, and change only themselves.
type feed struct {
	*tables.Session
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

// Discover is Driver.Discover for the tables of a publication.
func Discover(ctx context.Context, t tables.Target, o source.Options, shared *source.Shared) (matches []*source.Match, _ error) {
	f, err := source.Once(shared, t.Group(), func() (*feed, error) { return openFeed(ctx, t) })
	if err != nil {
		return nil, err
	}
	if f.Publication != t.Publication {
		return nil, source.Usagef("another source reads the publication %q through the slot %s; give each publication a {slot} of its own", f.Publication, f.Slot)
	}
	all := slices.Sorted(maps.Keys(f.Catalog.Tables))
	pattern := names.Pattern(t.Tables)
	var siblings []*tables.Synced
	for _, name := range all {
		if pattern.MatchString(name) {
			one := f.newTable(t, name == t.Tables, o.Format.Drop)
			one.Define(f.Catalog.Tables[name])
			siblings = append(siblings, one.Synced)
			matches = append(matches, &source.Match{Name: name, Options: o, Source: one})
		}
	}
	if len(siblings) == 0 && !names.IsPattern(t.Tables) {
		return nil, source.Missing(fmt.Errorf("the publication %q has no table %s; it has %s", t.Publication, t.Tables, database.ShortList(all)))
	}
	tables.NoteUnknownDrops(siblings, o.Format.Drop)
	return matches, nil
}

// openFeed connects, and reads the end of the log and the catalog. It changes nothing.
func openFeed(ctx context.Context, t tables.Target) (*feed, error) {
	s, err := tables.Connect(ctx, t)
	if err != nil {
		return nil, err
	}
	f := &feed{Session: s, spool: new(database.Spool)}
	if err := f.inspect(ctx); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (f *feed) inspect(ctx context.Context) error {
	setup, err := catalog.ReadSetup(ctx, f.Conn)
	if err != nil {
		return err
	}
	f.Started = setup.Started
	var identifyErr, catalogErr error
	f.Identity, identifyErr = f.Conn.Identify(ctx)
	if err := f.Conn.BeginReading(ctx); err != nil {
		return err
	}
	f.Catalog, catalogErr = catalog.Read(ctx, f.Conn, f.Publication, f.Identity.Timeline)
	if err := f.advise(ctx, setup, identifyErr, catalogErr); err != nil {
		return err
	}
	return f.Conn.EndReading(ctx)
}

// Close ends the connections and frees the spool.
func (f *feed) Close() {
	f.Session.Close()
	f.spool.Close()
}

// Read is that of source.Group.
func (f *feed) Read(ctx context.Context, pass source.Pass) error {
	f.Pass = pass
	for _, m := range pass.Members {
		t := m.Source.(*table)
		f.Join(t.Synced, m)
		f.members = append(f.members, t)
	}
	f.addDepartedTypes()
	const maxTries = 3
	err := f.read(ctx)
	for try := 1; try < maxTries && (errors.Is(err, tables.ErrSlotMoved) || errors.Is(err, errSlotUseless)); try++ {
		err = f.read(ctx)
	}
	if err != nil {
		return tables.Classify(err)
	}
	for _, t := range f.members {
		t.note(t.Loaded)
	}
	return f.SaveDrops(ctx)
}

// read is one try. The slot is read before the store, and other cycles write the store before they move the slot. So the store
// is never found behind the slot because of a race.
func (f *feed) read(ctx context.Context) error {
	if f.Snapshot != nil {
		f.Snapshot = nil
		if err := f.Conn.EndReading(ctx); err != nil {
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
	if err := f.snapshotIfNeeded(ctx); err != nil || f.Snapshot == nil { // the changes have shown that a table needs a repair
		return err
	}
	return f.stream(ctx)
}

// loadStore reads the progress of the slot, and then the topics.
func (f *feed) loadStore(ctx context.Context, slot server.Slot) (err error) {
	load := func() (*tables.Progress, error) {
		return tables.LoadProgress(ctx, f.Pass.Env.Store, f.Identity.System, f.Slot, f.reader(slot))
	}
	f.Progress, err = load()
	if err == nil && slot.Exists && slot.Confirmed > f.Progress.Through { // a listing can miss a record that is just being replaced
		f.Progress, err = load()
	}
	if err != nil {
		return err
	}
	for _, t := range f.members {
		t.lane = &lane{table: t.Definition}
	}
	if err := f.LoadTopics(ctx); err != nil || !slot.Exists || f.OwnsSlot() {
		return err
	}
	return f.adoptUpgradedSlot(ctx, slot)
}

// reader returns who reads a slot in this cycle.
func (f *feed) reader(slot server.Slot) tables.SlotReader {
	r := tables.SlotReader{Address: f.Address.String(), Started: f.Started, Slot: slot, Topics: make(map[string]bool)}
	for _, t := range f.members {
		r.Topics[t.Topic] = true
	}
	return r
}

// lacksSnapshot reports whether a member needs a snapshot that was not asked for yet.
func (f *feed) lacksSnapshot() bool {
	if f.Snapshot != nil || f.SnapshotErr != nil {
		return false
	}
	needsCopy := func(t *table) bool { return t.isReadable() && t.needsSnapshot(new(t.plan(t.Loaded))) }
	return f.Pass.IsResync || !f.Pass.IsDryRun && slices.ContainsFunc(f.members, needsCopy)
}

// snapshotIfNeeded moves the end of the cycle to a new snapshot, and reads the catalog again in it. If the server cannot make
// one, only the tables that need it fail.
func (f *feed) snapshotIfNeeded(ctx context.Context) (err error) {
	if !f.lacksSnapshot() {
		return nil
	}
	var s server.Snapshot
	if f.Pass.IsDryRun {
		s, f.SnapshotErr = f.Conn.TakeLooseSnapshot(ctx, f.Window.End)
	} else {
		s, f.SnapshotErr = f.takeClaimedSnapshot(ctx)
	}
	if f.SnapshotErr != nil {
		return ctx.Err()
	}
	f.Snapshot = &s
	f.Window.End = s.At
	before := f.Catalog
	if f.Catalog, err = catalog.Read(ctx, f.Conn, f.Publication, f.Identity.Timeline); err != nil {
		return err
	}
	for name := range f.Catalog.Tables {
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
	if err := f.Conn.Claim(ctx, f.Slot, f.Window.End); err != nil {
		return server.Snapshot{}, err
	}
	return f.Conn.TakeSnapshot(ctx)
}

// redefine takes the table from a newer catalog.
func (t *table) redefine() {
	if t.Current.IsRemembered || t.isRetired() {
		return
	}
	now := t.feed.Catalog.Tables[t.Definition.Name]
	if t.former != nil {
		now = t.feed.Catalog.WithOID(t.Definition.OID)
	}
	t.HasLeft = now == nil
	switch {
	case t.HasLeft:
	case t.former != nil:
		t.defineRenamed(now)
	default:
		t.Define(now)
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
		t.lane = &lane{table: t.Definition, record: t.Loaded.Record(t.Definition.OID), from: f.Window.End}
		t.lane.isRemembered, t.lane.hasParent = t.Current.IsRemembered, t.former != nil && t.former.Parent != ""
		if t.isReadable() && t.Loaded.Cursor != nil {
			next := t.plan(t.Loaded).Next
			t.lane.from = next.Position
			t.lane.former, t.lane.taken = next.FormerParts, t.takenParts(next.FormerParts)
			r.add(t.lane)
			if !f.Pass.IsDryRun && !f.Pass.IsResync { // these may import no changes
				t.decodeEarly(f.early)
			}
		}
	}
	if len(r.lanes) == 0 || f.Window.Confirmed >= f.Window.End {
		return f.gatherEvidence(ctx)
	}
	if err := f.checkFormerRoots(); err != nil {
		return err
	}
	isEnough := func() bool { return false }
	if deadline, ends := ctx.Deadline(); ends && !f.Pass.IsResync {
		// The time counts from the first question. Before it, the stream repeats what most topics have.
		until := sync.OnceValue(func() time.Time { return time.Now().Add(time.Until(deadline) / 4) })
		isEnough = func() bool { return f.spool.FileBytes() > maxSpoolBytes || time.Now().After(until()) }
	}
	f.isCut = false
	if err := f.route(ctx, r, f.Window.Confirmed, isEnough); err != nil {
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
	r := newRouter(f.spool, f.Catalog.Types)
	r.decodeNames = func(m *pgoutput.Message) error { return decodeNames(ctx, f.Decoder, m) }
	r.exists = f.Catalog.HasRelation
	return r
}

// route gives a router the stream from a position on. The window ends where the router does.
func (f *feed) route(ctx context.Context, r *router, from manifest.LSN, isEnough func() bool) error {
	stream, err := f.Conn.Stream(ctx, f.Slot, f.Publication, from)
	if err != nil {
		return f.explainStream(ctx, err)
	}
	defer stream.Close()
	if stream.Confirmed > f.Window.Confirmed {
		return tables.ErrSlotMoved
	}
	reached, err := r.read(stream, f.Window.End, isEnough)
	f.early.wait()
	if err != nil {
		stream.Close()
		return f.explainStream(ctx, err)
	}
	f.isCut = f.isCut || reached < f.Window.End
	f.Window.End = reached
	return nil
}

// restreamPartitioned reads the changes of partitioned tables and former partitions that are ahead of the slot again, each from its own position.
//
// Postgres 14 decides at the first change of a table whether a stream has it and under which name, and keeps to that after ATTACH or
// DETACH PARTITION. After the position of a topic, the catalog shows such a statement, and the partition is
// compared. One before that position was handled by an earlier cycle, so the stream must not begin before it.
func (f *feed) restreamPartitioned(ctx context.Context) error {
	if f.Conn.Version > 14 {
		return nil
	}
	routers := make(map[manifest.LSN]*router)
	for _, t := range f.members {
		from := t.lane.from
		if !t.Definition.IsPartitioned() && !t.lane.wasDiverted || !t.isReadable() || t.Loaded.Cursor == nil || from <= f.Window.Confirmed || from >= f.Window.End {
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
