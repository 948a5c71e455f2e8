package polling

import (
	"encoding/json/v2"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Each version of a row has the id of the transaction that wrote it, xmin. A snapshot has a bound, below which all transactions had ended.
// So a row that a later snapshot shows and this one did not has an xmin from that bound on, however late it was committed. Such rows are
// the candidates. Rules that look sharper are wrong: a snapshot lists no subtransactions, and on a standby no transactions at all.
//
// A pass compares the candidates of all parts with the topic, and then finds the deleted keys. In a part that is new or was rewritten,
// every row is a candidate, and after other DDL that holds for all parts. A pass can pause, and go on in a later snapshot. It then misses
// what was written behind it, so another pass follows with the bound at which it began:
//
//	snapshot    A            B            C
//	            |-- pass ------------------->|-- pass from the bound of A -->| consistent at C
//
// Transaction ids mean nothing after a restore. That takes a restart or a new timeline, so either makes every row a candidate.

// selection is manifest.Postgres.Select.
type selection struct {
	// Of the last snapshot from which the topic has got anything.
	Snapshot int64    `json:"snapshot,string"` // when it was taken, in microseconds; that identifies it
	Next     uint64   `json:"next,string"`     // see server.Point
	Timeline uint32   `json:"timeline"`
	Servers  []string `json:"servers"` // server.Log.Started of those that have had this history, the latest last

	Bound uint64 `json:"bound,string"` // of the candidates
	Rows  int64  `json:"rows"`         // that the table had at the end of the last pass, or unknownRows. The topic has no others

	PassBound  uint64 `json:"pass_bound,string,omitzero"` // of the snapshot in which an unfinished pass began
	IsSpanning bool   `json:"spanning,omitzero"`          // that pass has gone on in another snapshot

	LacksUpdates bool `json:"lacks_updates,omitzero"` // the topic has had fold=first

	FormerSlot string       `json:"former_slot,omitempty"` // that the topic has read before its method changed
	SlotLeftAt manifest.LSN `json:"slot_left_at,omitzero"`
}

const (
	unknownRows = -1
	maxServers  = 16

	// Postgres compares ids of 32 bits, which works for 2 billion transactions. A cursor gets a new bound long before that.
	maxBoundAge, staleBoundAge = 1e9, 1e8
)

// selectionOf returns that of a cursor. It is zero if the cursor is nil, is one of replication, or cannot be read.
func selectionOf(c *manifest.Postgres) (s selection) {
	if c == nil || json.Unmarshal(c.Select, &s) != nil {
		return selection{}
	}
	return s
}

// FormerSlot returns the slot that the topic of a cursor has read before its method changed, or "".
func FormerSlot(c *manifest.Postgres) string { return selectionOf(c).FormerSlot }

// selectionAfter is selectionOf, but notes the slot of a cursor that leaves replication at a point.
func selectionAfter(c *manifest.Postgres, at server.Point) selection {
	if c != nil && c.Select == nil {
		return selection{FormerSlot: c.Slot, SlotLeftAt: at.At}
	}
	return selectionOf(c)
}

func (s *selection) storeIn(c *manifest.Postgres) {
	c.Select, _ = json.Marshal(s) // it has only plain values
}

// writtenSince returns the condition for the rows that a transaction from an id on has written. An old row can meet it by chance, after
// the ids have wrapped around.
func writtenSince(id uint64) string {
	return fmt.Sprintf("age(xmin) between 0 and (select age('%d'::xid8::xid))", id)
}

// selectPlan is what a topic needs of a snapshot. Its next cursor always has a pass.
type selectPlan struct {
	tables.Plan
	selection selection // of next

	isOlder bool // the snapshot is older than the topic, so it is not applied

	// A row of one of these parts that was written from that transaction on is newer than any that the topic has had.
	keptParts []uint32
	newSince  uint64
}

// isWhole reports whether every row is a candidate.
func isWhole(c *manifest.Postgres) bool {
	return !slices.ContainsFunc(c.Table.PartOIDs, func(oid uint32) bool { return c.Copy.PartStates[oid] != manifest.PartUnread })
}

// isOlder reports whether a snapshot may lack transactions that a cursor has seen, because its server is behind. A primary that has gone
// back was restored, and is right again. But one on an earlier timeline was replaced by its standby.
func isOlder(at server.Point, c *manifest.Postgres) bool {
	was := selectionOf(c)
	switch {
	case c.System != at.System:
		return false
	case at.IsStandby:
		return (c.Select == nil || at.Timeline <= was.Timeline) && at.End < c.Position
	case at.Timeline != was.Timeline:
		return at.Timeline < was.Timeline
	}
	// With synchronous replication, a standby can show a transaction before its primary does.
	return at.End >= c.Position && at.Bound < was.Bound && slices.Contains(was.Servers, at.Started)
}

// whyIDsAreVoid says why the bound of a cursor tells nothing in a snapshot, or returns "".
func whyIDsAreVoid(at server.Point, c *manifest.Postgres) string {
	switch was := selectionOf(c); {
	case was.Snapshot == 0:
		return tables.OtherMethod
	case at.System == "":
		return "the server does not tell whether it was restored"
	case at.System != c.System:
		return "the table is now read from another cluster of Postgres"
	case at.Timeline != was.Timeline, at.End < c.Position:
		return "a standby was promoted, or the database was restored"
	case !slices.Contains(was.Servers, at.Started):
		return "the server is another one or was restarted, so it may have been restored"
	case was.Bound != 0 && at.Next > was.Bound+maxBoundAge:
		return "more than a billion transactions have passed"
	}
	return ""
}

// planSelect compares a topic with a snapshot and with its table. It reads and changes nothing. name stands for the slot.
func planSelect(s tables.State, table tables.Fingerprint, at server.Point, name string) (p selectPlan) {
	was := selectionAfter(s.Cursor, at)
	if s.Cursor != nil {
		p.Next = *s.Cursor.Clone()
	}
	next := &p.Next
	next.System, next.Slot, next.Table = at.System, name, table.PostgresTable
	next.Position, next.Changes, next.Last = at.At, 0, manifest.PostgresCommit{}
	next.PartsFrom, next.FormerParts = 0, nil
	p.selection = was
	p.selection.Snapshot, p.selection.Next, p.selection.Timeline = at.Time.UnixMicro(), at.Next, at.Timeline
	p.selection.LacksUpdates = s.KeepsFirst
	if s.Cursor == nil {
		p.selection.Servers = []string{at.Started}
		p.compareAll(at)
		next.Copy.Compares, next.Copy.Sweeps, p.ComparesAll = s.HasRows, s.HasRows, s.HasRows
		p.MustCommit = true
		if s.HasRows {
			p.Repair = "the topic had rows before its first snapshot"
		}
		return p
	}

	p.isOlder = isOlder(at, s.Cursor)
	before := tables.CarryOver(&s, &table)
	void := whyIDsAreVoid(at, s.Cursor)
	if !slices.Contains(was.Servers, at.Started) {
		p.selection.Servers = append(slices.Clone(was.Servers[max(0, len(was.Servers)+1-maxServers):]), at.Started)
	}
	if void == "" && !table.Definition.IsView && !table.Definition.LacksRowIDs {
		p.newSince = was.Next
		for _, part := range table.Definition.Parts {
			if slices.Contains(before.Parts, part.ID) {
				p.keptParts = append(p.keptParts, part.OID)
			}
		}
	}

	isActive, isReadOnce := s.Cursor.Copy.IsActive, table.Definition.LacksRowIDs || table.Definition.HasGivenKey
	isUnknown := at.System == "" && s.Cursor.System == "" && was.Snapshot != 0 // so it is in each cycle
	p.Repair = whyAllMayDiffer(&s, before, &table, was)
	if p.Repair == "" && !isUnknown && !table.Definition.LacksRowIDs {
		p.Repair = void
	}
	switch {
	case p.Repair != "", table.Definition.LacksRowIDs, isActive && isReadOnce, isUnknown && !isActive:
		migrated := next.Copy.Migrated
		p.compareAll(at)
		if !isReadOnce { // the short way for new columns reads the rows before their key is checked
			next.Copy.Migrated = migrated
			p.NoteMigrated(&s, before.PostgresTable, table)
		}
	case isActive:
		tables.FollowParts(next, before.Parts)
		p.selection.IsSpanning = was.IsSpanning || was.Snapshot != p.selection.Snapshot
		p.markNewParts(before, &table)
		if next.Copy.Compares && isWhole(next) {
			p.Repair = "an earlier repair was unfinished"
		}
	default:
		p.selection.beginPass(next, at)
		p.markNewParts(before, &table)
	}
	p.NoteKey(&s, before, &table)
	if p.Repair == "" && len(next.Copy.PartStates) > 0 && !isActive && !isReadOnce && !isUnknown {
		p.Repair = "the table or a partition is new, or was rewritten"
	}
	isStale := was.Bound+staleBoundAge < at.Bound && !table.Definition.LacksRowIDs
	p.MustCommit = p.Repair != "" || isActive || s.IsOpen || isStale || !tables.IsSameTable(&s.Cursor.Table, &next.Table) || s.Cursor.Slot != name
	return p
}

// whyAllMayDiffer says why rows that no transaction has written may differ from those of the topic, or returns "".
func whyAllMayDiffer(s *tables.State, was tables.Carried, table *tables.Fingerprint, last selection) string {
	switch {
	case last.Snapshot == 0:
		return tables.OtherMethod
	case was.Membership != table.Membership:
		return "another table has taken its name"
	case was.Key != table.Key:
		return "the columns of the key or their types have changed"
	case was.Shape != table.ShapeOf(was.Columns) && !slices.Equal(was.ColumnShapes, table.ColumnShapes):
		return "columns were added, dropped, renamed or redefined"
	case was.Shape != table.ShapeOf(was.Columns):
		return "the definition of the table or the index of its key has changed, or a standby was promoted"
	case last.LacksUpdates && !s.KeepsFirst:
		return "the topic has had fold=first"
	case s.HasLostValue && !s.Cursor.Copy.IsActive:
		return tables.DoubtedRows
	}
	return ""
}

// beginPass gives a cursor a pass over the candidates.
func (s *selection) beginPass(c *manifest.Postgres, at server.Point) {
	c.Copy = manifest.PostgresCopy{IsActive: true, Parts: c.Table.Parts, Compares: true, Sweeps: true}
	s.PassBound, s.IsSpanning = at.Bound, false
}

// beginWholePass is beginPass with every row as a candidate.
func (s *selection) beginWholePass(c *manifest.Postgres, at server.Point) {
	s.beginPass(c, at)
	c.Copy.PartStates = tables.UnreadParts(c.Table.PartOIDs)
	s.Bound, s.Rows = 0, unknownRows
}

func (p *selectPlan) compareAll(at server.Point) {
	p.selection.beginWholePass(&p.Next, at)
	p.ComparesAll = true
}

// markNewParts makes all rows candidates in the parts that the topic has not read as they are.
func (p *selectPlan) markNewParts(was tables.Carried, table *tables.Fingerprint) {
	job := &p.Next.Copy
	for _, part := range table.Definition.Parts {
		if slices.Contains(was.Parts, part.ID) {
			continue
		}
		if job.PartStates == nil {
			job.PartStates = make(map[uint32]manifest.PartState)
		}
		job.PartStates[part.OID] = manifest.PartUnread
	}
}
