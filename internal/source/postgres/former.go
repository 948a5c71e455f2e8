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
	fate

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
	return t.current.isRemembered || t.isRetired() || !t.isNamed || t.former.successor != nil
}

// Served is that of source.Group.
func (f *feed) Served(ctx context.Context, store objstore.Store, topics []string) []string {
	me := reader{address: f.address.String(), started: f.started, topics: make(map[string]bool)}
	for _, topic := range topics {
		me.topics[topic] = true
	}
	p, err := loadProgress(ctx, store, f.identity.System, f.slot, me)
	if err != nil {
		return topics
	}
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		return !slices.ContainsFunc(p.Topics, func(known fact) bool { return known.Name == topic })
	})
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
	t := f.newTable(options, !names.IsPattern(options.tables), o.Format.Drop)
	t.former = &former{fate: fate{name: m.Name}}
	stored := definitionOf(c)
	switch {
	case stored != nil:
		t.former.name = stored.Name
	case t.isNamed:
		t.former.name = options.tables
	}
	renamed := f.catalog.WithOID(c.Table.OID)
	if renamed != nil {
		t.former.newName = renamed.Name
	}
	if !t.isNamed && t.former.newName == t.former.name { // the options have left the topic, and not the table
		return nil, nil
	}
	hasEnded := stored != nil && stored.Left != 0 && !t.isNamed
	if err := f.checkUnpublished(ctx, t.former, c.Table.OID, renamed != nil || hasEnded); err != nil {
		return nil, err
	}
	t.former.isRecorded = stored != nil && stored.Left != 0 && slices.Contains(c.Table.Notes, t.former.note())
	if t.former.isRecorded {
		t.former.left = stored.Left
	}
	// In another cluster the OID may be that of any table. After pg_upgrade it tells what it told before.
	if c.System != f.identity.System && !t.former.isRecorded {
		return nil, nil
	}
	if err := f.noteDeparture(ctx, t.former, stored); err != nil {
		return nil, err
	}
	isOutOfReach := renamed == nil || (!t.isNamed && renamed.Grant+renamed.Refusal != "")
	if isOutOfReach {
		t.defineRemembered(c, stored)
	} else {
		t.defineRenamed(renamed)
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

// defineRemembered is define for a table of which only a cursor is left. stored may be nil.
func (t *table) defineRemembered(c *manifest.Postgres, stored *definition) {
	t.current = fingerprint{PostgresTable: c.Clone().Table, shapeOf: func(int) string { return c.Table.Shape }}
	if stored != nil {
		t.current.record = *stored
	} else {
		t.current.record.Name, t.current.record.Files = t.former.name, make(map[uint32]catalog.Storage)
		for _, oid := range c.Table.PartOIDs {
			t.current.record.Files[oid] = catalog.Storage{}
		}
	}
	t.current.Membership = "" // so the topic records a gap if the table comes back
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

// settleDeparture decides whether the topic of a former table is complete or retired. The window must be open.
func (t *table) settleDeparture() {
	gone, s := t.former, &t.loaded
	if gone == nil || t.loadErr != nil {
		return
	}
	i := slices.IndexFunc(t.feed.members, func(other *table) bool { return other.former == nil && other.definition.OID == t.definition.OID })
	if i >= 0 {
		gone.successor = t.feed.members[i]
	}
	gone.isRetired = !t.hasCursorOfTable() || (t.IsGone() && s.isRetired())
	switch {
	case gone.isRetired, !t.IsGone(), s.left() == 0, s.isOpen, s.cursor.Copy.IsActive:
		gone.isComplete = false
	case slices.ContainsFunc(t.feed.members, t.isSucceededBy):
		gone.isComplete = true
	default:
		gone.isComplete = gone.isRecorded && gone.successor == nil && s.position() >= gone.left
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
	if other == t || other.loadErr != nil || other.loaded.cursor == nil || other.loaded.cursor.Table.OID != t.definition.OID {
		return false
	}
	isLater := other.former == nil || other.loaded.left() == 0 || other.loaded.left() > t.loaded.left()
	return isLater && t.loaded.position() >= other.loaded.position()
}

// whyAbandoned returns why the topic of a table that is gone cannot import its last changes, or "" if it can or need not.
func (t *table) whyAbandoned() string {
	if !t.IsGone() || t.isRetired() || t.former.isComplete || t.loadErr != nil {
		return ""
	}
	s := &t.loaded
	drop := t.namesInDrop()
	hasChanges := t.lane.hasChangesFrom(s.position())
	hasRenamedDrop := slices.ContainsFunc(drop, func(name string) bool { return t.newNameOf(name, drop) != "" })
	hadDrop := slices.ContainsFunc(drop, func(name string) bool { return len(t.knownNumbers(name)) > 0 })
	switch {
	case gapOf(&t.feed.window, s) != "":
		return "the slot no longer has them"
	case hasRenamedDrop, t.current.isRemembered && hadDrop && hasChanges:
		return "they may have a column of drop under another name"
	case !t.current.isRemembered:
		return ""
	case s.cursor.Copy.IsActive:
		return "a snapshot or a repair was unfinished"
	case hasChanges && s.definition == nil, t.lane.misfit >= s.position():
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
	return oid != t.definition.OID && t.feed.catalog.WithOID(t.definition.OID) == nil && t.feed.catalog.HasRelation(oid)
}

// checkFormerRoots returns an error if reading the window could crash the server; see catalog.Catalog.KeepsFormerRoots.
func (f *feed) checkFormerRoots() error {
	if !f.catalog.KeepsFormerRoots {
		return nil
	}
	for _, t := range f.members {
		mayBeInWindow := t.current.isRemembered && !t.isRetired() && gapOf(&f.window, &t.loaded) == ""
		if mayBeInWindow && slices.ContainsFunc(t.current.PartOIDs, t.hasOutlived) {
			return fmt.Errorf("%w: the table %s was dropped after a partition was detached from it, and Postgres 14 would crash if it sent a later change "+
				"of that partition. Drop the slot with %w; the next cycle then repairs all tables",
				server.ErrSetup, t.former.name, commandline.Run("compact unsubscribe --from ADDRESS --slot "+f.slot, ""))
		}
	}
	return nil
}

// planToRetire returns the plan that retires a topic with the rows that it has.
func (t *table) planToRetire(s topicState) plan {
	p := plan{basePlan: basePlan{next: *s.cursor.Clone(), mustCommit: true}, retires: true}
	p.next.Position = s.position()
	p.next.Table.Notes = []string{t.former.note()}
	last := t.current.record
	if reason := t.whyAbandoned(); reason != "" {
		p.gap = fmt.Sprintf("the last changes of %s are left out, because %s", t.former.name, reason)
		last.IsAbandoned = true
		p.next.Table.Membership = ""
	} else {
		last = *s.definition
	}
	last.IsRetired = true
	last.storeIn(&p.next.Table)
	return p
}
