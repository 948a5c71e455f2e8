package logical

import (
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// state is a topic with all that the stream has shown of its table.
type state struct {
	tables.State
	misfit        manifest.LSN    // see lane.misfit
	truncated     map[uint32]bool // see lane.truncated
	truncatesSome bool            // see lane.truncatesSome
	canTestKeys   bool            // see evidence.keys
	writes        partWrites
}

// plan is what a topic needs, apart from the changes in the spool.
type plan struct {
	tables.Plan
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
	return plan{Plan: tables.Plan{Next: *c.Clone(), IsAhead: true}}
}

// planOf compares a topic with the window and with its table. It reads and changes nothing.
func planOf(w *tables.Window, s state, table tables.Fingerprint) (p plan) {
	wasSelected := s.Cursor != nil && s.Cursor.Select != nil
	if wasSelected && w.Continues(s.Cursor) && w.End < s.Cursor.Position && s.Cursor.Position <= w.Flushed {
		return planAhead(s.Cursor)
	}
	if s.Cursor == nil || wasSelected {
		p.Next = manifest.Postgres{System: w.System, Slot: w.Slot, Position: w.End, Last: manifest.PostgresCommit{LSN: w.End}, Table: table.PostgresTable}
		sweeps := s.HasRows || s.IsCut // the rest of a cut window can bring rows that the catalog no longer explains
		p.Next.Copy = manifest.PostgresCopy{IsActive: true, Parts: table.Parts, Compares: s.HasRows, Sweeps: sweeps, PartStates: tables.UnreadParts(table.PartOIDs)}
		p.Next.Copy.Unaltered = table.Definition.ColumnNames()
		p.Next.Copied, p.Next.Started = w.End, w.Started
		p.MustCommit, p.ComparesAll = true, s.HasRows
		if s.HasRows {
			p.Repair = "the topic had rows before its first snapshot"
		}
		if wasSelected {
			p.Repair, p.Next.EventTime = tables.OtherMethod, s.Cursor.EventTime
			p.NoteKey(&s.State, tables.CarryOver(&s.State, &table), &table)
		}
		return p
	}
	p.Next = *s.Cursor.Clone()
	next := &p.Next
	next.Position = s.Position()
	p.Gap = gapOf(w, &s.State)
	if p.Gap != "" {
		next.Position, next.Changes, next.Last = w.Confirmed, 0, manifest.PostgresCommit{LSN: w.Confirmed}
	} else if next.Position > w.End || next.Position == w.End && next.Changes > 0 {
		p.IsAhead = true
		return p
	}
	was := tables.CarryOver(&s.State, &table)
	isUpgraded := next.System != w.System && w.Continues(next)
	if isUpgraded {
		was.CarryOverUpgrade(&table)
	}
	hasOtherPlace := was.Membership != table.Membership && !table.IsRemembered
	if hasOtherPlace && !w.IsNewSlot && next.System == w.System {
		p.Gap = "the table was replaced, or its place in the publication has changed, so it may not have been published for a while. " +
			"The topic gets the rows that Postgres publishes now; if it should have more, correct the publication"
	}
	p.NoteKey(&s.State, was, &table)
	next.Table = table.PostgresTable
	hasOtherParts := tables.FollowParts(next, was.Parts)
	if !slices.Equal(s.Cursor.Table.PartOIDs, table.PartOIDs) {
		next.PartsFrom = w.End
	}
	mayHaveHitOthers := false
	if hasOtherParts {
		next.PartsFrom = w.End
		mayHaveHitOthers = p.noteJoined(s, was.Parts, table.Definition)
	}
	next.FormerParts = formerParts(s.Cursor, &table.PostgresTable)
	hasKnownKeys := p.Gap == "" && !p.Rekeys && s.misfit < next.Position
	p.appliesTruncates = s.canApplyTruncates(table.Definition) && (hasKnownKeys || !s.truncatesSome)
	if table.IsRemembered { // it has the partitions that it had
		p.appliesTruncates = len(s.truncated) > 0 && !s.truncatesSome
	}

	hasOtherValues := p.Rekeys || was.Shape != table.ShapeOf(was.Columns) || s.misfit >= next.Position
	if table.Definition.SendsOnlyInserts() {
		hasOtherValues = false
	}
	hasUnknownDeletes := len(s.truncated) > 0 && !p.appliesTruncates
	lacksValue := s.HasLostValue && !s.Cursor.Copy.IsActive
	wouldMiscount := hasOtherParts && next.Changes > 0 // the changes of other parts would be counted
	if p.Gap != "" || isUpgraded || s.IsUnproven || hasOtherValues || hasUnknownDeletes || mayHaveHitOthers || lacksValue || wouldMiscount {
		repair(next)
		p.ComparesAll = true
	}
	if next.Copy.IsActive {
		next.Copied = w.End
		p.hasUnprovenChanges = s.HasUnprovenChanges
		next.Copy.IsUnproven = next.Copy.IsUnproven || s.IsUnproven && p.Gap == ""
		p.NoteMigrated(&s.State, was.PostgresTable, table)
		p.notePartStates(s, was.PostgresTable, table, isUpgraded)
		next.Copy.Unaltered = unalteredColumns(s.Cursor, was, table)
		p.Repair = p.repairReason(was.PostgresTable, table, isUpgraded)
	} else if s.IsCut && !slices.Equal(was.ColumnVersions, table.ColumnVersions) {
		next.Table.ColumnVersions = was.ColumnVersions // the DDL may be in the rest of the window
		next.Table.Definition = was.Definition
		if tables.DigestsOf(&next.Table) != tables.DigestsOf(&s.Cursor.Table) {
			table.Record.StoreIn(&next.Table)
		}
	}
	if !s.Cursor.Copy.IsActive && p.Gap == "" && !s.IsUnproven {
		p.current = slices.Concat(was.PartOIDs, next.FormerParts)
		hasUnknownRows := func(oid uint32) bool { // among the changes that arrive under the name of the table
			_, hasChanges := s.writes.firstChange[oid]
			return !p.hasRowsOf(oid) && (hasChanges || table.Definition.HasLateRouting)
		}
		if was.OID == table.OID && !slices.ContainsFunc(table.PartOIDs, hasUnknownRows) {
			p.current = append(p.current, table.OID)
		}
	}
	isAltered := !tables.IsSameTable(&s.Cursor.Table, &next.Table)
	p.MustCommit = next.Copy.IsActive || s.IsOpen || isAltered || next.Slot != w.Slot
	next.System, next.Slot, next.Started = w.System, w.Slot, w.Started
	return p
}

// repairReason returns the main reason for the copy in the next cursor, or "" if that only continues the first snapshot.
func (p *plan) repairReason(was manifest.PostgresTable, table tables.Fingerprint, isUpgraded bool) string {
	switch {
	case !p.Next.Copy.Compares:
		return ""
	case p.Gap != "":
		return "the log has a gap"
	case isUpgraded:
		return "the cluster was upgraded"
	case p.Next.Copy.IsUnproven:
		return "Postgres has restarted, and its log cannot rule out a restore from a backup"
	case p.Rekeys:
		return "the columns of the key or their types have changed"
	case !slices.Equal(was.ColumnShapes, table.ColumnShapes):
		return "columns were added, dropped, renamed or redefined"
	case was.Shape != table.ShapeOf(was.Columns):
		return "the definition of the table or the index of its key has changed, or a standby was promoted"
	case !slices.Equal(was.PartOIDs, table.PartOIDs):
		return "a partition was added or removed"
	case !slices.Equal(was.Parts, table.Parts):
		return "the table or a partition was rewritten, truncated or reattached"
	case !p.ComparesAll:
		return "an earlier repair was unfinished"
	}
	return "the changes alone do not determine all rows"
}

// divergesFrom reports whether a topic has read another log than the window's, although its cluster is the same.
func divergesFrom(w *tables.Window, s *tables.State) bool {
	return s.Position() > w.Flushed || s.IsDiverged
}

// gapOf says why the window does not continue a cursor, or returns "".
func gapOf(w *tables.Window, s *tables.State) string {
	switch at := s.Position(); {
	case !w.Continues(s.Cursor):
		return "the table is now read from another cluster of Postgres"
	case divergesFrom(w, s):
		return "the log of Postgres is not the one that the topic has read, as after a restore of the database"
	case at < w.Confirmed && s.Left() != 0 && !w.IsNewSlot:
		return "the topic has not followed the table while that had another name, or was a partition"
	case at < w.Confirmed && s.Cursor.Slot != w.Slot && s.Cursor.Select == nil:
		return fmt.Sprintf("the topic was read through the replication slot %s, and then through %s, whose source has replaced its rows; check the database "+
			"and the publication in the sync file. The slot that no sync reads keeps WAL until you drop it", s.Cursor.Slot, w.Slot)
	case at < w.Confirmed && w.IsNewSlot:
		return fmt.Sprintf("the replication slot %s was lost or is new, so the changes from %s to %s cannot be read", w.Slot, at, w.Confirmed)
	case at < w.Confirmed:
		return fmt.Sprintf("the replication slot %s is at %s and the topic at %s, as after a restore of the store, "+
			"if the table was left out for a while, or if two stores share the slot", w.Slot, w.Confirmed, at)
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
