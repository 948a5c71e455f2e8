package postgres

import (
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// state is a topic with all that the stream has shown of its table.
type state struct {
	topicState
	misfit        manifest.LSN    // see lane.misfit
	truncated     map[uint32]bool // see lane.truncated
	truncatesSome bool            // see lane.truncatesSome
	canTestKeys   bool            // see evidence.keys
	writes        partWrites
}

// plan is what a topic needs, apart from the changes in the spool.
type plan struct {
	basePlan
	retires bool // the table is gone, and the topic only records that it needs no more changes; see former

	mayHaveStrayChanges bool // see state.mayPrecedeAttach
	hasUnprovenChanges  bool // see proof
	staysUnproven       bool // the table is gone, so no repair can follow a restart

	appliesTruncates bool // the TRUNCATE of a partition deletes its rows at its place in the log; see truncate.go

	// current has the OIDs of the tables and partitions whose rows the topic has as they are at its cursor. DDL may since have
	// replaced the values of any column that is not in next.Copy.Unaltered.
	current []uint32
}

func (p *plan) hasRowsOf(oid uint32) bool { return slices.Contains(p.current, oid) }

// planAhead returns the plan of a cursor that another cycle has brought beyond the window.
func planAhead(c *manifest.Postgres) plan {
	return plan{basePlan: basePlan{next: *c.Clone(), isAhead: true}}
}

// planOf compares a topic with the window and with its table. It reads and changes nothing.
func planOf(w *window, s state, table fingerprint) (p plan) {
	wasSelected := s.cursor != nil && s.cursor.Select != nil
	if wasSelected && w.continues(s.cursor) && w.end < s.cursor.Position && s.cursor.Position <= w.flushed {
		return planAhead(s.cursor)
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
			p.noteKey(&s.topicState, carryOver(&s.topicState, &table), &table)
		}
		return p
	}
	p.next = *s.cursor.Clone()
	next := &p.next
	next.Position = s.position()
	p.gap = gapOf(w, &s.topicState)
	if p.gap != "" {
		next.Position, next.Changes, next.Last = w.confirmed, 0, manifest.PostgresCommit{LSN: w.confirmed}
	} else if next.Position > w.end || next.Position == w.end && next.Changes > 0 {
		p.isAhead = true
		return p
	}
	was := carryOver(&s.topicState, &table)
	isUpgraded := next.System != w.system && w.continues(next)
	if isUpgraded {
		was.carryOverUpgrade(&table)
	}
	hasOtherPlace := was.Membership != table.Membership && !table.isRemembered
	if hasOtherPlace && !w.isNewSlot && next.System == w.system {
		p.gap = "the table was replaced, or its place in the publication has changed, so it may not have been published for a while. " +
			"The topic gets the rows that Postgres publishes now; if it should have more, correct the publication"
	}
	p.noteKey(&s.topicState, was, &table)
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
		p.noteMigrated(&s.topicState, was.PostgresTable, table)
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
func divergesFrom(w *window, s *topicState) bool { return s.position() > w.flushed || s.isDiverged }

// gapOf says why the window does not continue a cursor, or returns "".
func gapOf(w *window, s *topicState) string {
	switch at := s.position(); {
	case !w.continues(s.cursor):
		return "the table is now read from another cluster of Postgres"
	case divergesFrom(w, s):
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
