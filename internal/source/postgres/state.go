package postgres

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// topicState is what a plan needs to know of a topic. The zero value is that of a topic that does not exist.
type topicState struct {
	topic   manifest.TopicID
	cursor  *manifest.Postgres
	through manifest.LSN // by the progress of the slot; it may be before the cursor

	definition *definition // of the cursor, or nil

	hasRows      bool
	keepsFirst   bool // it has fold=first
	keepsAll     bool // it has fold=all
	hasLostValue bool // an update has lacked a value that the topic did not have, or an audit has found differences; a repair corrects both
	hasOtherRows bool // another writer has appended last, as a restore does
	isOpen       bool // it has an open transaction of this source

	proof

	// What a stream has shown of a migration. Without one, these are zero.
	streamed     map[uint32]bool // the parts that are new or have a new file, and all of whose rows the stream brings
	misnamed     map[string]bool // the columns whose names some changes use for other columns
	relabeled    map[string]bool // the columns whose enums have a renamed label
	mayShareKeys bool            // no index has kept the keys of some changes unique
	isCut        bool            // it has ended early, so any part may have more changes
}

// proof is what a cycle knows about the origin of a topic. The zero value is that of a topic which needs no proof.
type proof struct {
	isDiverged         bool // the log has other transactions before the cursor than the topic has got
	isUnproven         bool
	hasUnprovenChanges bool // it has transactions or other parts from after the slot's position, and the stream has not confirmed them
}

func stateOf(ctx context.Context, m *manifest.Manifest, p *progress) (s topicState, _ error) {
	if m == nil {
		return s, nil
	}
	s = topicState{topic: m.Topic, cursor: m.Postgres, hasRows: !m.Last.IsNone(), keepsFirst: m.Settings.Fold == manifest.FoldFirst}
	s.definition, s.keepsAll = definitionOf(s.cursor), m.Settings.Fold == manifest.FoldAll
	s.hasLostValue = (m.HasDoubt(manifest.DoubtLostValue) || m.HasDoubt(manifest.DoubtWrongRows)) && !s.keepsFirst
	s.hasOtherRows = len(m.Points) > 0 && m.Points[len(m.Points)-1].Source == ""
	if s.cursor != nil {
		s.through = p.throughOf(m.Topic, s.cursor.Last)
		s.isDiverged = p.isDiverged(m.Topic, s.turn())
	}
	txn, err := database.TxnOf(ctx, m)
	s.isOpen = txn.IsOpen
	return s, err
}

// position returns the position before which the topic has all transactions.
func (s *topicState) position() manifest.LSN {
	switch {
	case s.cursor == nil:
		return 0
	case s.cursor.Changes > 0:
		return s.cursor.Position
	}
	return max(s.cursor.Position, s.through)
}

func (s *topicState) hasLaterRows() bool { return s.cursor != nil && s.cursor.Copy.HasLaterRows }

func (s *topicState) turn() int64 {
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

// basePlan is the part of a topic's needs that both methods have.
type basePlan struct {
	next manifest.Postgres // the cursor with which an import begins

	isAhead     bool   // another cycle has brought the topic beyond the window, so this one knows less and leaves it alone
	mustCommit  bool   // there is work even without changes
	gap         string // why the log lacks changes; "" if it does not
	repair      string // why the topic is compared with its table; "" if it is not
	rekeys      bool   // the rows get other keys
	comparesAll bool   // a repair of the whole table begins
}

// Reasons for a repair.
const (
	otherMethod = "the method has changed"
	doubtedRows = "some stored rows were in doubt"
)

// noteKey records what another key of the table means for the rows of a topic.
func (p *basePlan) noteKey(s *topicState, was carried, table *fingerprint) {
	p.rekeys = was.Key != table.Key
	hasOtherColumns := p.rekeys && !slices.Equal(was.KeyColumns, table.KeyColumns)
	p.next.Copy.Clears = s.cursor.Copy.Clears || (s.keepsFirst && hasOtherColumns)
}

// isSameTable reports whether two cursors say the same of their table.
func isSameTable(a, b *manifest.PostgresTable) bool {
	return digestsOf(a) == digestsOf(b) && a.Columns == b.Columns && bytes.Equal(a.Definition, b.Definition) && slices.Equal(a.Notes, b.Notes)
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

// noteMigrated records in the next cursor which columns are new or redefined. They stay so until the copy ends.
func (p *basePlan) noteMigrated(s *topicState, was manifest.PostgresTable, table fingerprint) {
	job := &p.next.Copy
	for _, c := range table.definition.Columns {
		isMigrated := !slices.Contains(was.ColumnShapes, c.Shape) || s.relabeled[c.Name]
		if isMigrated && !slices.Contains(job.Migrated, c.Name) {
			job.Migrated = append(job.Migrated, c.Name)
		}
	}
}

// unreadParts returns the states of a topic that has none of the table's rows yet.
func unreadParts(oids []uint32) map[uint32]manifest.PartState {
	states := make(map[uint32]manifest.PartState, len(oids))
	for _, oid := range oids {
		states[oid] = manifest.PartUnread
	}
	return states
}
