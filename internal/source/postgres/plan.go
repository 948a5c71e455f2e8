package postgres

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// window is the part of a log that a cycle can read: the transactions that commit from confirmed on, and before end.
type window struct {
	system, slot   string
	started        string // see catalog.Setup
	confirmed, end manifest.LSN
	flushed        manifest.LSN // the end of the log after the topics were read
	isNewSlot      bool

	formerSystem string // the cluster from which pg_upgrade has carried the slot over, or ""
}

// continues reports whether the positions of a cursor are those of the window's log.
func (w *window) continues(c *manifest.Postgres) bool {
	return c.System == w.system || (c.System == w.formerSystem && c.System != "")
}

// state is what a plan needs to know of a topic. The zero value is that of a topic that does not exist.
type state struct {
	topic   manifest.TopicID
	cursor  *manifest.Postgres
	through manifest.LSN // by the progress of the slot; it may be before the cursor

	definition *definition // of the cursor, or nil

	hasRows      bool
	keepsFirst   bool // it has fold=first
	keepsAll     bool // it has fold=all
	hasLostValue bool // an update has lacked a value that the topic did not have, or an audit has found differences; a repair corrects both

	txn    segments.TxnID // the open one of this source, or its next one
	isOpen bool

	proof
	hasOtherRows bool // another writer has appended last, as a restore does

	// What the stream has shown.
	misfit        manifest.LSN    // see lane.misfit
	truncated     map[uint32]bool // see lane.truncated
	truncatesSome bool            // see lane.truncatesSome
	misnamed      map[string]bool // see lane.misnamed
	relabeled     map[string]bool // see lane.relabeled
	mayShareKeys  bool            // see lane.mayShareKeys
	evidence      evidence
	writes        partWrites
	isCut         bool // it has ended early, so any part may have more changes
}

// coordinator is the first half of the ids of this source's transactions in a topic. It spells "postgres".
const coordinator = 0x706f737467726573

func stateOf(ctx context.Context, m *manifest.Manifest, p *progress) (s state, _ error) {
	if m == nil {
		return s, nil
	}
	s = state{topic: m.Topic, cursor: m.Postgres, hasRows: !m.Last.IsNone(), keepsFirst: m.Settings.Fold == manifest.FoldFirst}
	s.definition, s.keepsAll = definitionOf(s.cursor), m.Settings.Fold == manifest.FoldAll
	s.hasLostValue = (m.HasDoubt(manifest.DoubtLostValue) || m.HasDoubt(manifest.DoubtWrongRows)) && !s.keepsFirst
	s.hasOtherRows = len(m.Points) > 0 && m.Points[len(m.Points)-1].Source == ""
	if s.cursor != nil {
		s.through = p.throughOf(m.Topic, s.cursor.Last)
		s.isDiverged = p.isDiverged(m.Topic, s.turn())
	}
	var txns txnfilter.State
	s.txn.Most = coordinator
	for range 2 { // the ended ones tell the next id, and those around that id whether it is open
		around, err := m.Transactions(ctx, s.txn)
		if err != nil {
			return s, err
		}
		for _, interval := range around {
			txns.Learn(interval)
		}
		s.txn.Least = txns.Next(coordinator)
	}
	s.isOpen = txns.IsOpen(s.txn)
	return s, nil
}

// position returns the position before which the topic has all transactions.
func (s *state) position() manifest.LSN {
	switch {
	case s.cursor == nil:
		return 0
	case s.cursor.Changes > 0:
		return s.cursor.Position
	}
	return max(s.cursor.Position, s.through)
}

func (s *state) hasLaterRows() bool { return s.cursor != nil && s.cursor.Copy.HasLaterRows }

func (s *state) turn() int64 {
	if s.cursor == nil {
		return 0
	}
	return s.cursor.Turn
}

// fingerprint is what the catalog says of a table now.
type fingerprint struct {
	manifest.PostgresTable
	definition *catalog.Table
	record     definition               // that PostgresTable has
	shapeOf    func(columns int) string // see catalog.Table.Shape

	isRemembered bool // the table can no longer be read, so this is what its cursor says
}

func fingerprintOf(t *catalog.Table) fingerprint {
	columns := t.ColumnCount()
	f := fingerprint{
		PostgresTable: manifest.PostgresTable{OID: t.OID, Membership: t.Membership, Key: t.KeyDigest(), Shape: t.Shape(columns), Columns: columns},
		definition:    t,
		shapeOf:       t.Shape,
	}
	for _, part := range t.Parts {
		f.Parts = append(f.Parts, part.ID)
		f.PartOIDs = append(f.PartOIDs, part.OID)
	}
	slices.Sort(f.PartOIDs)
	for _, c := range t.Columns {
		f.ColumnShapes = append(f.ColumnShapes, c.Shape)
		f.ColumnVersions = append(f.ColumnVersions, c.Version)
	}
	f.KeyColumns = t.KeyNumbers()
	f.HasMoney = t.HasMoney()
	f.record = definition{Record: t.Record()}
	f.record.storeIn(&f.PostgresTable)
	return f
}

// plan is what a topic needs, apart from the changes in the spool.
type plan struct {
	next manifest.Postgres // the cursor with which an import begins

	isAhead     bool   // another cycle has brought the topic beyond the window, so this one knows less and leaves it alone
	retires     bool   // the table is gone, and the topic only records that it needs no more changes; see former
	mustCommit  bool   // there is work even without changes
	gap         string // why the log lacks changes; "" if it does not
	repair      string // why the topic is compared with its table; "" if it is not
	rekeys      bool   // the rows get other keys
	comparesAll bool   // a repair of the whole table begins

	mayHaveStrayChanges bool // see state.mayPrecedeAttach
	hasUnprovenChanges  bool // see proof
	staysUnproven       bool // the table is gone, so no repair can follow a restart

	appliesTruncates bool // the TRUNCATE of a partition deletes its rows at its place in the log; see truncate.go

	// current has the OIDs of the tables and partitions whose rows the topic has as they are at its cursor. DDL may since have
	// replaced the values of any column that is not in next.Copy.Unaltered.
	current []uint32
}

func (p *plan) hasRowsOf(oid uint32) bool { return slices.Contains(p.current, oid) }

// plan compares a topic with the window and with its table. It reads and changes nothing.
func (w *window) plan(s state, table fingerprint) (p plan) {
	wasSelected := s.cursor != nil && s.cursor.Select != nil
	if wasSelected && w.continues(s.cursor) && w.end < s.cursor.Position && s.cursor.Position <= w.flushed {
		return plan{next: *s.cursor.Clone(), isAhead: true}
	}
	if s.cursor == nil || wasSelected {
		p.next = manifest.Postgres{System: w.system, Slot: w.slot, Position: w.end, Last: manifest.PostgresCommit{LSN: w.end}, Table: table.PostgresTable}
		sweeps := s.hasRows || s.isCut // the rest of a cut window can bring rows that the catalog no longer explains
		p.next.Copy = manifest.PostgresCopy{IsActive: true, Parts: table.Parts, Compares: s.hasRows, Sweeps: sweeps, PartStates: unreadParts(table.PartOIDs)}
		p.next.Copy.Unaltered = table.definition.ColumnNames()
		p.next.Copied, p.next.Started = w.end, w.started
		p.mustCommit, p.comparesAll = true, s.hasRows
		if s.hasRows {
			p.repair = "the topic had rows before its first snapshot"
		}
		if wasSelected {
			p.repair, p.next.EventTime = otherMethod, s.cursor.EventTime
			p.noteKey(&s, carryOver(&s, &table), &table)
		}
		return p
	}
	p.next = *s.cursor.Clone()
	next := &p.next
	next.Position = s.position()
	p.gap = w.gapOf(s)
	if p.gap != "" {
		next.Position, next.Changes, next.Last = w.confirmed, 0, manifest.PostgresCommit{LSN: w.confirmed}
	} else if next.Position > w.end || next.Position == w.end && next.Changes > 0 {
		p.isAhead = true
		return p
	}
	was := carryOver(&s, &table)
	isUpgraded := next.System != w.system && w.continues(next)
	if isUpgraded {
		was.carryOverUpgrade(&table)
	}
	hasOtherPlace := was.Membership != table.Membership && !table.isRemembered
	if hasOtherPlace && !w.isNewSlot && next.System == w.system {
		p.gap = "the table was replaced, or its place in the publication has changed, so it may not have been published for a while. " +
			"The topic gets the rows that Postgres publishes now; if it should have more, correct the publication"
	}
	p.noteKey(&s, was, &table)
	next.Table = table.PostgresTable
	hasOtherParts := followParts(next, was.Parts)
	if !slices.Equal(s.cursor.Table.PartOIDs, table.PartOIDs) {
		next.PartsFrom = w.end
	}
	mayHaveHitOthers := false
	if hasOtherParts {
		next.PartsFrom = w.end
		mayHaveHitOthers = p.noteJoined(s, was.Parts, table.definition)
	}
	next.FormerParts = formerParts(s.cursor, &table.PostgresTable)
	hasKnownKeys := p.gap == "" && !p.rekeys && s.misfit < next.Position
	p.appliesTruncates = s.canApplyTruncates(table.definition) && (hasKnownKeys || !s.truncatesSome)
	if table.isRemembered { // it has the partitions that it had
		p.appliesTruncates = len(s.truncated) > 0 && !s.truncatesSome
	}

	hasOtherValues := p.rekeys || was.Shape != table.shapeOf(was.Columns) || s.misfit >= next.Position
	if table.definition.SendsOnlyInserts() {
		hasOtherValues = false
	}
	hasUnknownDeletes := len(s.truncated) > 0 && !p.appliesTruncates
	lacksValue := s.hasLostValue && !s.cursor.Copy.IsActive
	wouldMiscount := hasOtherParts && next.Changes > 0 // the changes of other parts would be counted
	if p.gap != "" || isUpgraded || s.isUnproven || hasOtherValues || hasUnknownDeletes || mayHaveHitOthers || lacksValue || wouldMiscount {
		repair(next)
		p.comparesAll = true
	}
	if next.Copy.IsActive {
		next.Copied = w.end
		p.hasUnprovenChanges = s.hasUnprovenChanges
		next.Copy.IsUnproven = next.Copy.IsUnproven || s.isUnproven && p.gap == ""
		p.noteMigrated(s, was.PostgresTable, table)
		p.notePartStates(s, was.PostgresTable, table, isUpgraded)
		next.Copy.Unaltered = unalteredColumns(s.cursor, was, table)
		p.repair = p.repairReason(was.PostgresTable, table, isUpgraded)
	} else if s.isCut && !slices.Equal(was.ColumnVersions, table.ColumnVersions) {
		next.Table.ColumnVersions = was.ColumnVersions // the DDL may be in the rest of the window
		next.Table.Definition = was.Definition
		if digestsOf(&next.Table) != digestsOf(&s.cursor.Table) {
			table.record.storeIn(&next.Table)
		}
	}
	if !s.cursor.Copy.IsActive && p.gap == "" && !s.isUnproven {
		p.current = slices.Concat(was.PartOIDs, next.FormerParts)
		hasUnknownRows := func(oid uint32) bool { // among the changes that arrive under the name of the table
			_, hasChanges := s.writes.firstChange[oid]
			return !p.hasRowsOf(oid) && (hasChanges || table.definition.HasLateRouting)
		}
		if was.OID == table.OID && !slices.ContainsFunc(table.PartOIDs, hasUnknownRows) {
			p.current = append(p.current, table.OID)
		}
	}
	isAltered := !isSameTable(&s.cursor.Table, &next.Table)
	p.mustCommit = next.Copy.IsActive || s.isOpen || isAltered || next.Slot != w.slot
	next.System, next.Slot, next.Started = w.system, w.slot, w.started
	return p
}

// Reasons for a repair.
const (
	otherMethod = "the method has changed"
	doubtedRows = "some stored rows were in doubt"
)

// noteKey records what another key of the table means for the rows of a topic.
func (p *plan) noteKey(s *state, was carried, table *fingerprint) {
	p.rekeys = was.Key != table.Key
	hasOtherColumns := p.rekeys && !slices.Equal(was.KeyColumns, table.KeyColumns)
	p.next.Copy.Clears = s.cursor.Copy.Clears || (s.keepsFirst && hasOtherColumns)
}

// isSameTable reports whether two cursors say the same of their table.
func isSameTable(a, b *manifest.PostgresTable) bool {
	return digestsOf(a) == digestsOf(b) && a.Columns == b.Columns && bytes.Equal(a.Definition, b.Definition) && slices.Equal(a.Notes, b.Notes)
}

// repairReason returns the main reason for the copy in the next cursor, or "" if that only continues the first snapshot.
func (p *plan) repairReason(was manifest.PostgresTable, table fingerprint, isUpgraded bool) string {
	switch {
	case !p.next.Copy.Compares:
		return ""
	case p.gap != "":
		return "the log has a gap"
	case isUpgraded:
		return "the cluster was upgraded"
	case p.next.Copy.IsUnproven:
		return "Postgres has restarted, and its log cannot rule out a restore from a backup"
	case p.rekeys:
		return "the columns of the key or their types have changed"
	case !slices.Equal(was.ColumnShapes, table.ColumnShapes):
		return "columns were added, dropped, renamed or redefined"
	case was.Shape != table.shapeOf(was.Columns):
		return "the definition of the table or the index of its key has changed, or a standby was promoted"
	case !slices.Equal(was.PartOIDs, table.PartOIDs):
		return "a partition was added or removed"
	case !slices.Equal(was.Parts, table.Parts):
		return "the table or a partition was rewritten, truncated or reattached"
	case !p.comparesAll:
		return "an earlier repair was unfinished"
	}
	return "the changes alone do not determine all rows"
}

// divergesFrom reports whether a topic has read another log than the window's, although its cluster is the same.
func (w *window) divergesFrom(s state) bool { return s.position() > w.flushed || s.isDiverged }

// gapOf says why the window does not continue a cursor, or returns "".
func (w *window) gapOf(s state) string {
	switch at := s.position(); {
	case !w.continues(s.cursor):
		return "the table is now read from another cluster of Postgres"
	case w.divergesFrom(s):
		return "the log of Postgres is not the one that the topic has read, as after a restore of the database"
	case at < w.confirmed && s.left() != 0 && !w.isNewSlot:
		return "the topic has not followed the table while that had another name, or was a partition"
	case at < w.confirmed && s.cursor.Slot != w.slot && s.cursor.Select == nil:
		return fmt.Sprintf("the topic was read through the replication slot %s, and then through %s, whose source has replaced its rows; check the database "+
			"and the publication in the sync file. The slot that no sync reads keeps WAL until you drop it", s.cursor.Slot, w.slot)
	case at < w.confirmed && w.isNewSlot:
		return fmt.Sprintf("the replication slot %s was lost or is new, so the changes from %s to %s cannot be read", w.slot, at, w.confirmed)
	case at < w.confirmed:
		return fmt.Sprintf("the replication slot %s is at %s and the topic at %s, as after a restore of the store, "+
			"if the table was left out for a while, or if two stores share the slot", w.slot, w.confirmed, at)
	}
	return ""
}

// followParts makes a cursor copy the parts that are new, and sweep the rows of those that are gone. It reports whether there are any.
func followParts(c *manifest.Postgres, had []string) (hasChanged bool) {
	isIn := func(sorted []string) func(id string) bool {
		return func(id string) bool {
			_, isThere := slices.BinarySearch(sorted, id)
			return isThere
		}
	}
	stays := isIn(c.Table.Parts)
	gone := slices.DeleteFunc(slices.Clone(had), stays)
	added := slices.DeleteFunc(slices.Clone(c.Table.Parts), isIn(had))
	if len(gone)+len(added) == 0 {
		return false
	}
	job := &c.Copy
	if len(job.Parts) > 0 && !stays(job.Parts[0]) {
		job.Row = 0
	}
	job.Parts = append(slices.DeleteFunc(job.Parts, isIn(gone)), added...)
	job.Sweeps = job.Sweeps || len(gone) > 0
	job.Compares = job.Compares || job.Sweeps || !job.IsActive
	job.IsActive = true
	return true
}

// formerParts returns the partitions whose changes a cursor may still need, although its table no longer has them.
func formerParts(c *manifest.Postgres, now *manifest.PostgresTable) []uint32 {
	if c.Table.OID != now.OID {
		return nil
	}
	isCurrent := func(oid uint32) bool {
		_, isThere := slices.BinarySearch(now.PartOIDs, oid)
		return isThere
	}
	return slices.DeleteFunc(slices.Concat(c.FormerParts, c.Table.PartOIDs), isCurrent)
}

// repair makes a cursor compare the whole table with the topic.
func repair(c *manifest.Postgres) {
	job := &c.Copy
	job.Parts, job.Row = c.Table.Parts, 0
	job.IsActive, job.Compares, job.Sweeps = true, true, true
}
