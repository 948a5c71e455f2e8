package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// former is what has become of a table that a topic no longer finds under its name. The stream knows tables by their OIDs, so the topic
// stays a member of the feed until it has all changes that no other topic gets. Then it is retired, and needs no log any more.
//
//	the table                                        the topic gets its changes
//	was dropped, or has become a partition           until then
//	was renamed, and another topic has it now        until the snapshot with which that topic begins
//	was renamed, and the pattern no longer has it    until then
//	was renamed, and the options name its old name   from now on, too
type former struct {
	name    string // that the table had
	newName string // "" if it was dropped
	parent  string // the table of which it has become a partition, or ""

	left      manifest.LSN // a position after the table has lost its name
	successor *table       // the member that has it under its new name, or nil
	isRetired bool
}

func (f *former) note() string {
	switch {
	case f.parent != "":
		return fmt.Sprintf("the table %s has become a partition of %s; the topic keeps its earlier rows", f.name, f.parent)
	case f.newName == "":
		return fmt.Sprintf("the table %s was dropped; the topic keeps its last rows", f.name)
	}
	return fmt.Sprintf("the table %s was renamed to %s", f.name, f.newName)
}

func (t *table) isDropped() bool { return t.former != nil && t.former.newName == "" }
func (t *table) isRetired() bool { return t.former != nil && t.former.isRetired }

// isGone reports whether the topic no longer follows a table, apart from its last changes.
func (t *table) isGone() bool {
	if t.former == nil {
		return false
	}
	return t.isDropped() || t.isRetired() || !t.isNamed || t.former.successor != nil
}

// Follow is that of source.Group.
func (f *feed) Follow(ctx context.Context, o source.Options, m *manifest.Manifest) (*source.Match, error) {
	c := m.Postgres
	if c == nil || c.Slot != f.slot {
		return nil, nil
	}
	options, err := parse(&o)
	if err != nil {
		return nil, err
	}
	t := &table{feed: f, isNamed: !names.IsPattern(options.tables), givenDrop: o.Format.Drop, former: &former{name: m.Name}}
	stored := definitionOf(c)
	switch {
	case stored != nil:
		t.former.name, t.former.left = stored.Name, stored.Left
	case t.isNamed:
		t.former.name = options.tables
	}
	renamed := f.catalog.WithOID(c.Table.OID)
	hasEnded := t.former.left != 0 && !t.isNamed
	if err := f.checkUnpublished(ctx, t.former, c.Table.OID, renamed != nil || hasEnded); err != nil {
		return nil, err
	}
	if err := f.noteDeparture(ctx, t.former, stored); err != nil {
		return nil, err
	}
	if renamed != nil {
		t.defineRenamed(renamed)
	} else {
		t.defineDropped(c, stored)
	}
	// In another cluster the OID may be that of any table. After pg_upgrade it tells what it told before.
	if c.System != f.identity.System && !slices.Contains(c.Table.Notes, t.former.note()) {
		return nil, nil
	}
	return &source.Match{Name: t.former.name, Options: o, Source: t, IsFormer: true}, nil
}

// checkUnpublished returns an ErrMissing if the table, or another one with its name, exists outside of the publication. Its rows then
// go on changing, and the topic falls behind. With isOnlyName, only a table with the name counts.
func (f *feed) checkUnpublished(ctx context.Context, gone *former, oid uint32, isOnlyName bool) error {
	for _, other := range f.catalog.Tables {
		if other.OID != oid && other.HasPart(oid) {
			gone.parent = other.Name
			return nil
		}
	}
	sqlName, hasName, err := catalog.FindTable(ctx, f.conn, gone.name, oid)
	if err != nil || sqlName == "" || (isOnlyName && !hasName) {
		return err
	}
	return source.Missing(fmt.Errorf("the table %s is not in the publication. To add it, run: ALTER PUBLICATION %s ADD TABLE %[1]s;", sqlName, server.Quote(f.publication)))
}

// noteDeparture finds out what the cursor cannot tell of a table that has just lost its name. stored may be nil.
func (f *feed) noteDeparture(ctx context.Context, gone *former, stored *definition) error {
	d := &f.departed
	d.Lock()
	defer d.Unlock()
	if gone.left == 0 && d.logEnd == 0 { // the catalog is newer than f.identity
		now, err := f.conn.Identify(ctx)
		if err != nil {
			return err
		}
		d.logEnd = now.Flushed
	}
	if gone.left == 0 {
		gone.left = d.logEnd
	}
	if d.types == nil {
		d.types = make(pgtype.Definitions)
	}
	isKnown := func(oid uint32) bool {
		_, isThere := d.types[oid]
		return isThere
	}
	if stored == nil || !slices.ContainsFunc(stored.TypeOIDs(), func(oid uint32) bool { return !isKnown(oid) }) {
		return nil
	}
	types, err := catalog.ReadTypes(ctx, f.conn, stored.TypeOIDs())
	for _, c := range stored.Columns {
		if _, exists := types[c.Type]; c.Family != c.Type && (!exists || types.Family(c.Type) != c.Family) { // a domain that was dropped too
			types[c.Type] = pgtype.Definition{Base: c.Family, Modifier: -1}
		}
	}
	maps.Copy(d.types, types)
	return err
}

// addDepartedTypes adds the types that only dropped tables have to the catalog.
func (f *feed) addDepartedTypes() {
	for oid, definition := range f.departed.types {
		if _, isThere := f.catalog.Types[oid]; !isThere {
			f.catalog.Types[oid] = definition
		}
	}
}

// defineRenamed is define for a table that the topic goes on calling by its old name.
func (t *table) defineRenamed(now *catalog.Table) {
	t.former.newName = now.Name
	renamed := *now
	renamed.Name = t.former.name
	t.define(&renamed)
	t.recordDeparture()
}

// defineDropped is define for a table of which only a cursor is left. stored may be nil.
func (t *table) defineDropped(c *manifest.Postgres, stored *definition) {
	t.current = fingerprint{PostgresTable: c.Clone().Table, shapeOf: func(int) string { return c.Table.Shape }}
	if stored != nil {
		t.current.record = *stored
	}
	t.feed.departed.Lock()
	defer t.feed.departed.Unlock()
	t.definition = t.current.record.Table(c.Table.OID, maps.Clone(t.feed.departed.types))
	t.current.definition, t.current.isRemembered = t.definition, true
	t.current.Notes = nil
	t.recordDeparture()
}

func (t *table) recordDeparture() {
	t.current.Notes = append(t.current.Notes, t.former.note())
	t.current.record.Left = t.former.left
	t.current.record.storeIn(&t.current.PostgresTable)
}

// settleDeparture decides whether the topic of a former table is retired. The window must be open.
func (t *table) settleDeparture() {
	gone, s := t.former, &t.loaded
	if gone == nil || t.loadErr != nil {
		return
	}
	i := slices.IndexFunc(t.feed.members, func(other *table) bool { return other.former == nil && other.definition.OID == t.definition.OID })
	if i >= 0 {
		gone.successor = t.feed.members[i]
	}
	gone.isRetired = false
	switch {
	case !t.hasCursorOfTable():
		gone.isRetired = true
	case !t.isGone():
	case t.feed.window.gapOf(*s) != "":
		gone.isRetired = true // the log no longer has its changes
	case t.isDropped() && (s.definition == nil || s.cursor.Copy.IsActive):
		gone.isRetired = true // without its columns or its rows, the changes are of no use
	case s.definition == nil || s.definition.Left == 0 || s.isOpen || s.cursor.Copy.IsActive:
	case gone.successor != nil:
		gone.isRetired = gone.successor.hasCursorOfTable() && s.position() >= gone.successor.loaded.position()
	default:
		gone.isRetired = s.position() >= gone.left
	}
}

// skipsLastChanges reports whether the changes of a dropped table may have a column of drop under another name. Only its catalog
// could have told.
func (r *importer) skipsLastChanges() bool {
	if !r.isDropped() || len(r.drop) == 0 {
		return false
	}
	return r.lane.misfit > 0 || r.definition.IsPartitioned()
}
