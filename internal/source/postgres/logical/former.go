package logical

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// former is what has become of a table that a topic no longer finds under its name. The stream knows tables by their OIDs, so the topic
// stays a member of the feed until it has all changes that no other topic gets. Then it commits that it is retired, and only that commit
// lets the slot pass it.
//
//	the table                                        the topic gets its changes
//	was dropped, or has become a partition           until then
//	was renamed, and another topic has it now        until the snapshot with which that topic begins
//	was renamed, and the pattern no longer has it    until then
//	was renamed, and the options name its old name   from now on, too
//
// A table that is gone can be neither corrected nor copied again. So if its last changes cannot be imported exactly, the topic abandons
// them: it keeps its last consistent state, records a gap, and is retired.
type former struct {
	tables.Fate

	left       manifest.LSN // a position after the table has lost its name
	successor  *table       // the member that has it under its new name, or nil
	isRecorded bool         // the cursor has this departure and that position
	isComplete bool         // the topic has all its changes
	isRetired  bool
}

func (t *table) isRetired() bool { return t.former != nil && t.former.isRetired }

// IsGone is that of source.Departing.
func (t *table) IsGone() bool {
	if t.former == nil {
		return false
	}
	return t.Current.IsRemembered || t.isRetired() || !t.IsNamed || t.former.successor != nil
}

// Served is that of source.Group.
func (f *feed) Served(ctx context.Context, store objstore.Store, topics []string) []string {
	me := tables.SlotReader{Address: f.Address.String(), Started: f.Started, Topics: make(map[string]bool)}
	for _, topic := range topics {
		me.Topics[topic] = true
	}
	p, err := tables.LoadProgress(ctx, store, f.Identity.System, f.Slot, me)
	if err != nil {
		return topics
	}
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		return !slices.ContainsFunc(p.Topics, func(known tables.Fact) bool { return known.Name == topic })
	})
}

// Follow is that of source.Group.
func (f *feed) Follow(ctx context.Context, o source.Options, m *manifest.Manifest) (*source.Match, error) {
	c := m.Postgres
	if c == nil || c.Slot != f.Slot {
		return nil, nil
	}
	options, err := tables.Parse(&o)
	if err != nil {
		return nil, err
	}
	t := f.newTable(options, !names.IsPattern(options.Tables), o.Format.Drop)
	t.former = &former{Fate: tables.Fate{Name: m.Name}}
	stored := tables.DefinitionOf(c)
	switch {
	case stored != nil:
		t.former.Name = stored.Name
	case t.IsNamed:
		t.former.Name = options.Tables
	}
	renamed := f.Catalog.WithOID(c.Table.OID)
	if renamed != nil {
		t.former.NewName = renamed.Name
	}
	if !t.IsNamed && t.former.NewName == t.former.Name { // the options have left the topic, and not the table
		return nil, nil
	}
	hasEnded := stored != nil && stored.Left != 0 && !t.IsNamed
	if err := f.checkUnpublished(ctx, t.former, c.Table.OID, renamed != nil || hasEnded); err != nil {
		return nil, err
	}
	t.former.isRecorded = stored != nil && stored.Left != 0 && slices.Contains(c.Table.Notes, t.former.Note())
	if t.former.isRecorded {
		t.former.left = stored.Left
	}
	// In another cluster the OID may be that of any table. After pg_upgrade it tells what it told before.
	if c.System != f.Identity.System && !t.former.isRecorded {
		return nil, nil
	}
	if err := f.noteDeparture(ctx, t.former, stored); err != nil {
		return nil, err
	}
	isOutOfReach := renamed == nil || (!t.IsNamed && renamed.Grant+renamed.Refusal != "")
	if isOutOfReach {
		t.defineRemembered(c, stored)
	} else {
		t.defineRenamed(renamed)
	}
	return &source.Match{Name: t.former.Name, Options: o, Source: t, IsFormer: true}, nil
}

// checkUnpublished returns an ErrMissing if the table, or another one with its name, exists outside of the publication. Its rows then
// go on changing, and the topic falls behind. With isOnlyName, only a table with the name counts.
func (f *feed) checkUnpublished(ctx context.Context, gone *former, oid uint32, isOnlyName bool) error {
	for _, other := range f.Catalog.Tables {
		if other.OID != oid && other.HasPart(oid) {
			gone.Parent = other.Name
			return nil
		}
	}
	sqlName, hasName, err := catalog.FindTable(ctx, f.Conn, gone.Name, oid)
	if err != nil || sqlName == "" || (isOnlyName && !hasName) {
		return err
	}
	return source.Missing(fmt.Errorf("the table %s is not in the publication. To add it, run: ALTER PUBLICATION %s ADD TABLE %[1]s;", sqlName, server.Quote(f.Publication)))
}

// noteDeparture finds out what the cursor cannot tell of a table that has just lost its name. stored may be nil.
func (f *feed) noteDeparture(ctx context.Context, gone *former, stored *tables.Definition) error {
	d := &f.departed
	d.Lock()
	defer d.Unlock()
	if gone.left == 0 && d.logEnd == 0 { // the catalog is newer than f.identity
		now, err := f.Conn.Identify(ctx)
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
	types, err := catalog.ReadTypes(ctx, f.Conn, stored.TypeOIDs())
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
		if _, isThere := f.Catalog.Types[oid]; !isThere {
			f.Catalog.Types[oid] = definition
		}
	}
}

// defineRenamed is define for a table that the topic goes on calling by its old name.
func (t *table) defineRenamed(now *catalog.Table) {
	t.former.NewName = now.Name
	renamed := *now
	renamed.Name = t.former.Name
	t.Define(&renamed)
	t.recordDeparture()
}

// defineRemembered is define for a table of which only a cursor is left. stored may be nil.
func (t *table) defineRemembered(c *manifest.Postgres, stored *tables.Definition) {
	t.Current = tables.Fingerprint{PostgresTable: c.Clone().Table, ShapeOf: func(int) string { return c.Table.Shape }}
	if stored != nil {
		t.Current.Record = *stored
	} else {
		t.Current.Record.Name, t.Current.Record.Files = t.former.Name, make(map[uint32]catalog.Storage)
		for _, oid := range c.Table.PartOIDs {
			t.Current.Record.Files[oid] = catalog.Storage{}
		}
	}
	t.Current.Membership = "" // so the topic records a gap if the table comes back
	t.feed.departed.Lock()
	defer t.feed.departed.Unlock()
	t.Definition = t.Current.Record.Table(c.Table.OID, maps.Clone(t.feed.departed.types))
	t.Current.Definition, t.Current.IsRemembered = t.Definition, true
	t.Current.Notes = nil
	t.recordDeparture()
}

func (t *table) recordDeparture() {
	t.Current.Notes = append(t.Current.Notes, t.former.Note())
	t.Current.Record.Left = t.former.left
	t.Current.Record.StoreIn(&t.Current.PostgresTable)
}

// settleDeparture decides whether the topic of a former table is complete or retired. The window must be open.
func (t *table) settleDeparture() {
	gone, s := t.former, &t.Loaded
	if gone == nil || t.LoadErr != nil {
		return
	}
	i := slices.IndexFunc(t.feed.members, func(other *table) bool { return other.former == nil && other.Definition.OID == t.Definition.OID })
	if i >= 0 {
		gone.successor = t.feed.members[i]
	}
	gone.isRetired = !t.HasCursorOfTable() || (t.IsGone() && s.IsRetired())
	switch {
	case gone.isRetired, !t.IsGone(), s.Left() == 0, s.IsOpen, s.Cursor.Copy.IsActive:
		gone.isComplete = false
	case slices.ContainsFunc(t.feed.members, t.isSucceededBy):
		gone.isComplete = true
	default:
		gone.isComplete = gone.isRecorded && gone.successor == nil && s.Position() >= gone.left
	}
}

// HasSuccessor is that of departure.
func (t *table) HasSuccessor() bool { return t.former != nil && t.former.successor != nil }

// IsRetiring reports whether all that is left for the topic is the commit that retires it.
func (t *table) IsRetiring() bool {
	return t.former != nil && (t.former.isComplete || t.whyAbandoned() != "")
}

// isSucceededBy reports whether another topic has had the table later, and goes on where this one ends. The table may have lost that
// topic's name too.
func (t *table) isSucceededBy(other *table) bool {
	if other == t || other.LoadErr != nil || other.Loaded.Cursor == nil || other.Loaded.Cursor.Table.OID != t.Definition.OID {
		return false
	}
	isLater := other.former == nil || other.Loaded.Left() == 0 || other.Loaded.Left() > t.Loaded.Left()
	return isLater && t.Loaded.Position() >= other.Loaded.Position()
}

// whyAbandoned returns why the topic of a table that is gone cannot import its last changes, or "" if it can or need not.
func (t *table) whyAbandoned() string {
	if !t.IsGone() || t.isRetired() || t.former.isComplete || t.LoadErr != nil {
		return ""
	}
	s := &t.Loaded
	drop := t.NamesInDrop()
	hasChanges := t.lane.hasChangesFrom(s.Position())
	hasRenamedDrop := slices.ContainsFunc(drop, func(name string) bool { return t.NewNameOf(name, drop) != "" })
	hadDrop := slices.ContainsFunc(drop, func(name string) bool { return len(t.KnownNumbers(name)) > 0 })
	switch {
	case gapOf(&t.feed.Window, s) != "":
		return "the slot no longer has them"
	case hasRenamedDrop, t.Current.IsRemembered && hadDrop && hasChanges:
		return "they may have a column of drop under another name"
	case !t.Current.IsRemembered:
		return ""
	case s.Cursor.Copy.IsActive:
		return "a snapshot or a repair was unfinished"
	case hasChanges && s.Definition == nil, t.lane.misfit >= s.Position():
		return "the topic does not know their columns or their partition"
	case slices.ContainsFunc(slices.Collect(maps.Keys(t.lane.described)), t.hasOutlived):
		return "some may have come after their partition was detached"
	case hasChanges && t.lane.truncatesSome:
		return "they truncate partitions whose bounds are no longer known"
	}
	return ""
}

// hasOutlived reports whether an OID is that of a partition which still exists.
func (t *table) hasOutlived(oid uint32) bool {
	return oid != t.Definition.OID && t.feed.Catalog.WithOID(t.Definition.OID) == nil && t.feed.Catalog.HasRelation(oid)
}

// checkFormerRoots returns an error if reading the window could crash the server; see catalog.Catalog.KeepsFormerRoots.
func (f *feed) checkFormerRoots() error {
	if !f.Catalog.KeepsFormerRoots {
		return nil
	}
	for _, t := range f.members {
		mayBeInWindow := t.Current.IsRemembered && !t.isRetired() && gapOf(&f.Window, &t.Loaded) == ""
		if mayBeInWindow && slices.ContainsFunc(t.Current.PartOIDs, t.hasOutlived) {
			return fmt.Errorf("%w: the table %s was dropped after a partition was detached from it, and Postgres 14 would crash if it sent a later change "+
				"of that partition. Drop the slot with %w; the next cycle then repairs all tables",
				server.ErrSetup, t.former.Name, commandline.Run("compact unsubscribe --from ADDRESS --slot "+f.Slot, ""))
		}
	}
	return nil
}

// planToRetire returns the plan that retires a topic with the rows that it has.
func (t *table) planToRetire(s tables.State) plan {
	p := plan{Plan: tables.Plan{Next: *s.Cursor.Clone(), MustCommit: true}, retires: true}
	p.Next.Position = s.Position()
	p.Next.Table.Notes = []string{t.former.Note()}
	last := t.Current.Record
	if reason := t.whyAbandoned(); reason != "" {
		p.Gap = fmt.Sprintf("the last changes of %s are left out, because %s", t.former.Name, reason)
		last.IsAbandoned = true
		p.Next.Table.Membership = ""
	} else {
		last = *s.Definition
	}
	last.IsRetired = true
	last.StoreIn(&p.Next.Table)
	return p
}
