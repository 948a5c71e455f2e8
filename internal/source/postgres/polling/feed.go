// Package polling is the method select. It has no slot, and gives a comparison the rows that may have changed.
//
//	feed.go    the source.Group: one snapshot for all tables; gone.go has the tables that were dropped or renamed
//	plan.go    which rows a cursor has to compare, and why that is exact
//	table.go   the source.Source; importer.go is one import
//	guard.go   refuses to store what a publication or drop has kept out
package polling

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
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// selectFeed is the source.Group of the method select. All its tables are read in one snapshot.
type selectFeed struct {
	*tables.Session
	point server.Point // after Read
}

// Discover is Driver.Discover. A pattern takes views only if the options have a key for them.
func Discover(ctx context.Context, t tables.Target, o source.Options, shared *source.Shared) (matches []*source.Match, _ error) {
	f, err := source.Once(shared, t.Group(), func() (*selectFeed, error) { return openSelectFeed(ctx, t) })
	if err != nil {
		return nil, err
	}
	var key []string
	if o.Format.Key != "" {
		key = slices.Compact(slices.Sorted(slices.Values(mapping.SplitList(o.Format.Key))))
	}
	o.Format.Key = "" // the cursor knows the key, as it knows a primary key
	all := slices.Sorted(maps.Keys(f.Catalog.Tables))
	pattern := names.Pattern(t.Tables)
	var siblings []*tables.Synced
	for _, name := range all {
		definition, isNamed := f.Catalog.Tables[name], name == t.Tables
		if !pattern.MatchString(name) || (definition.IsView && key == nil && !isNamed) {
			continue
		}
		one := &selectedTable{Synced: f.NewSynced(t, isNamed, o.Format.Drop), group: f, givenKey: key}
		one.Define(definition.With(key, o.Format.Drop))
		siblings = append(siblings, one.Synced)
		matches = append(matches, &source.Match{Name: name, Options: o, Source: one})
	}
	if len(matches) == 0 && !names.IsPattern(t.Tables) {
		return nil, source.Missing(fmt.Errorf("the database has no table %s; it has %s", t.Tables, database.ShortList(all)))
	}
	tables.NoteUnknownDrops(siblings, o.Format.Drop)
	return matches, nil
}

// openSelectFeed connects, and reads the catalog.
func openSelectFeed(ctx context.Context, t tables.Target) (*selectFeed, error) {
	connected, err := tables.Connect(ctx, t)
	if err != nil {
		return nil, err
	}
	f := &selectFeed{Session: connected}
	if err = f.takePoint(ctx); err == nil {
		f.Catalog, err = catalog.ReadSelectable(ctx, f.Conn, f.point.Log)
	}
	if err == nil {
		err = f.releasePoint(ctx)
	}
	if err != nil {
		f.Close()
		return nil, tables.Classify(err)
	}
	return f, nil
}

// takePoint makes all connections read the database as it is now.
func (f *selectFeed) takePoint(ctx context.Context) (err error) {
	if f.point, err = f.Conn.TakePoint(ctx); err != nil {
		return err
	}
	at := f.point.At
	f.Snapshot, f.Started = &f.point.Snapshot, f.point.Started
	f.Identity = server.Identity{System: f.point.System, Timeline: fmt.Sprint(f.point.Timeline), Flushed: at}
	f.Window = tables.Window{System: f.point.System, Slot: f.Slot, Confirmed: at, End: at, Flushed: at}
	return nil
}

func (f *selectFeed) releasePoint(ctx context.Context) error {
	f.Snapshot = nil
	return f.Conn.EndReading(ctx)
}

// Read is that of source.Group. The topics are read before the snapshot is taken. So on one server, it is newer than all that they have.
func (f *selectFeed) Read(ctx context.Context, pass source.Pass) (err error) {
	f.Pass = pass
	var members []*selectedTable
	for _, m := range pass.Members {
		if t, isThere := m.Source.(*selectedTable); isThere {
			f.Join(t.Synced, m)
			members = append(members, t)
		}
	}
	me := tables.SlotReader{Address: f.Address.String(), Started: f.Started}
	if f.Progress, err = tables.LoadProgress(ctx, pass.Env.Store, f.Identity.System, f.Slot, me); err != nil {
		return err
	}
	f.Progress.IsClaimed = true
	if err := f.LoadTopics(ctx); err != nil {
		return err
	}
	if err := f.takePoint(ctx); err != nil {
		return tables.Classify(err)
	}
	if f.Catalog, err = catalog.ReadSelectable(ctx, f.Conn, f.point.Log); err != nil {
		return tables.Classify(err)
	}
	for _, t := range members {
		now := f.Catalog.Tables[t.Definition.Name]
		t.HasLeft = now == nil
		if now != nil {
			t.Define(now.With(t.givenKey, t.GivenDrop))
		}
		if now != nil && f.point.System == "" {
			t.Current.Notes = append(t.Current.Notes, "each cycle fetches all rows, because the role may not call the server's WAL functions")
		}
	}
	if err := f.warnOfFormerSlots(ctx); err != nil {
		return err
	}
	return f.SaveDrops(ctx)
}

// warnOfFormerSlots reports each slot that the members have read before their method changed, for as long as nothing else advances it,
// and no other source of the sync file reads it. A standby cannot see the slots of its primary.
func (f *selectFeed) warnOfFormerSlots(ctx context.Context) error {
	isChecked := make(map[string]bool)
	for _, t := range f.Sources {
		was := selectionAfter(t.Loaded.Cursor, f.point)
		former := tables.Target{Address: f.Address, Method: tables.ByReplication, Slot: was.FormerSlot}
		if was.FormerSlot == "" || isChecked[was.FormerSlot] || slices.Contains(f.Pass.Groups, former.Group()) {
			continue
		}
		isChecked[was.FormerSlot] = true
		slot, err := f.Conn.Slot(ctx, was.FormerSlot)
		if err != nil {
			return err
		}
		isLeft := slot.Exists && slot.Confirmed <= was.SlotLeftAt
		isUnseen := f.point.IsStandby && t.Loaded.Cursor.Select == nil
		if isLeft && slot.Restart != 0 && slot.Restart < f.point.At {
			f.Retained = max(f.Retained, int64(f.point.At-slot.Restart))
		}
		if isLeft || isUnseen {
			f.Pass.Env.Log.Warn("the method select needs no replication slot, and one that nothing reads fills the disk of Postgres; "+
				"unless another source reads it, drop it on the primary with compact unsubscribe, as the role that has made it", "slot", was.FormerSlot)
		}
	}
	return nil
}

// Served is that of source.Group. The database keeps nothing for a topic.
func (f *selectFeed) Served(context.Context, objstore.Store, []string) []string { return nil }

// Acknowledge is that of source.Group, and has nothing to do.
func (f *selectFeed) Acknowledge(context.Context) error { return nil }
