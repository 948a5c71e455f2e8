package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// selectFeed is the source.Group of the method select. All its tables are read in one snapshot.
type selectFeed struct {
	*session
	point server.Point // after Read
}

// discoverSelectable is Driver.Discover. A pattern takes views only if the options have a key for them.
func discoverSelectable(ctx context.Context, t target, o source.Options, shared *source.Shared) (matches []*source.Match, _ error) {
	f, err := source.Once(shared, t.group(), func() (*selectFeed, error) { return openSelectFeed(ctx, t) })
	if err != nil {
		return nil, err
	}
	var key []string
	if o.Format.Key != "" {
		key = slices.Compact(slices.Sorted(slices.Values(mapping.SplitList(o.Format.Key))))
	}
	o.Format.Key = "" // the cursor knows the key, as it knows a primary key
	all := slices.Sorted(maps.Keys(f.catalog.Tables))
	pattern := names.Pattern(t.tables)
	var siblings []*synced
	for _, name := range all {
		definition, isNamed := f.catalog.Tables[name], name == t.tables
		if !pattern.MatchString(name) || (definition.IsView && key == nil && !isNamed) {
			continue
		}
		one := &selectedTable{synced: f.newSynced(t, isNamed, o.Format.Drop), group: f, givenKey: key}
		one.define(definition.With(key, o.Format.Drop))
		siblings = append(siblings, one.synced)
		matches = append(matches, &source.Match{Name: name, Options: o, Source: one})
	}
	if len(matches) == 0 && !names.IsPattern(t.tables) {
		return nil, source.Missing(fmt.Errorf("the database has no table %s; it has %s", t.tables, database.ShortList(all)))
	}
	noteUnknownDrops(siblings, o.Format.Drop)
	return matches, nil
}

// openSelectFeed connects, and reads the catalog.
func openSelectFeed(ctx context.Context, t target) (*selectFeed, error) {
	connected, err := connect(ctx, t)
	if err != nil {
		return nil, err
	}
	f := &selectFeed{session: connected}
	if err = f.takePoint(ctx); err == nil {
		f.catalog, err = catalog.ReadSelectable(ctx, f.conn, f.point.Log)
	}
	if err == nil {
		err = f.releasePoint(ctx)
	}
	if err != nil {
		f.Close()
		return nil, classify(err)
	}
	return f, nil
}

// takePoint makes all connections read the database as it is now.
func (f *selectFeed) takePoint(ctx context.Context) (err error) {
	if f.point, err = f.conn.TakePoint(ctx); err != nil {
		return err
	}
	at := f.point.At
	f.snapshot, f.started = &f.point.Snapshot, f.point.Started
	f.identity = server.Identity{System: f.point.System, Timeline: fmt.Sprint(f.point.Timeline), Flushed: at}
	f.window = window{system: f.point.System, slot: f.slot, confirmed: at, end: at, flushed: at}
	return nil
}

func (f *selectFeed) releasePoint(ctx context.Context) error {
	f.snapshot = nil
	return f.conn.EndReading(ctx)
}

// Read is that of source.Group. The topics are read before the snapshot is taken. So on one server, it is newer than all that they have.
func (f *selectFeed) Read(ctx context.Context, pass source.Pass) (err error) {
	f.pass = pass
	var members []*selectedTable
	for _, m := range pass.Members {
		if t, isThere := m.Source.(*selectedTable); isThere {
			f.join(t.synced, m)
			members = append(members, t)
		}
	}
	me := reader{address: f.address.String(), started: f.started}
	if f.progress, err = loadProgress(ctx, pass.Env.Store, f.identity.System, f.slot, me); err != nil {
		return err
	}
	f.progress.isClaimed = true
	if err := f.loadTopics(ctx); err != nil {
		return err
	}
	if err := f.takePoint(ctx); err != nil {
		return classify(err)
	}
	if f.catalog, err = catalog.ReadSelectable(ctx, f.conn, f.point.Log); err != nil {
		return classify(err)
	}
	for _, t := range members {
		now := f.catalog.Tables[t.definition.Name]
		t.hasLeft = now == nil
		if now != nil {
			t.define(now.With(t.givenKey, t.givenDrop))
		}
		if now != nil && f.point.System == "" {
			t.current.Notes = append(t.current.Notes, "each cycle fetches all rows, because the role may not call the server's WAL functions")
		}
	}
	if err := f.warnOfFormerSlots(ctx); err != nil {
		return err
	}
	return f.saveDrops(ctx)
}

// warnOfFormerSlots reports each slot that the members have read before their method changed, for as long as nothing else advances it.
// A standby cannot see the slots of its primary.
func (f *selectFeed) warnOfFormerSlots(ctx context.Context) error {
	isChecked := make(map[string]bool)
	for _, t := range f.sources {
		was := selectionAfter(t.loaded.cursor, f.point)
		if was.FormerSlot == "" || isChecked[was.FormerSlot] {
			continue
		}
		isChecked[was.FormerSlot] = true
		slot, err := f.conn.Slot(ctx, was.FormerSlot)
		if err != nil {
			return err
		}
		isLeft := slot.Exists && slot.Confirmed <= was.SlotLeftAt
		isUnseen := f.point.IsStandby && t.loaded.cursor.Select == nil
		if isLeft && slot.Restart != 0 && slot.Restart < f.point.At {
			f.retained = max(f.retained, int64(f.point.At-slot.Restart))
		}
		if isLeft || isUnseen {
			f.pass.Env.Log.Warn("the method select needs no replication slot, and one that nothing reads fills the disk of Postgres; "+
				"drop it on the primary with compact unsubscribe, as the role that has made it", "slot", was.FormerSlot)
		}
	}
	return nil
}

// Served is that of source.Group. The database keeps nothing for a topic.
func (f *selectFeed) Served(context.Context, objstore.Store, []string) []string { return nil }

// Acknowledge is that of source.Group, and has nothing to do.
func (f *selectFeed) Acknowledge(context.Context) error { return nil }
