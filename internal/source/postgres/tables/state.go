package tables

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// State is what a plan needs to know of a topic. The zero value is that of a topic that does not exist.
type State struct {
	Topic   manifest.TopicID
	Cursor  *manifest.Postgres
	Through manifest.LSN // by the progress of the slot; it may be before the cursor

	Definition *Definition // of the cursor, or nil

	HasRows      bool
	KeepsFirst   bool // it has fold=first
	keepsAll     bool // it has fold=all
	HasLostValue bool // an update has lacked a value that the topic did not have, or an audit has found differences; a repair corrects both
	HasOtherRows bool // another writer has appended last, as a restore does
	IsOpen       bool // it has an open transaction of this source

	Proof

	// What a stream has shown of a migration. Without one, these are zero.
	Streamed     map[uint32]bool // the parts that are new or have a new file, and all of whose rows the stream brings
	Misnamed     map[string]bool // the columns whose names some changes use for other columns
	Relabeled    map[string]bool // the columns whose enums have a renamed label
	MayShareKeys bool            // no index has kept the keys of some changes unique
	IsCut        bool            // it has ended early, so any part may have more changes
}

// Proof is what a cycle knows about the origin of a topic. The zero value is that of a topic which needs no proof.
type Proof struct {
	IsDiverged         bool // the log has other transactions before the cursor than the topic has got
	IsUnproven         bool
	HasUnprovenChanges bool // it has transactions or other parts from after the slot's position, and the stream has not confirmed them
}

func StateOf(ctx context.Context, m *manifest.Manifest, p *Progress) (s State, _ error) {
	if m == nil {
		return s, nil
	}
	s = State{Topic: m.Topic, Cursor: m.Postgres, HasRows: !m.Last.IsNone(), KeepsFirst: m.Settings.Fold == manifest.FoldFirst}
	s.Definition, s.keepsAll = DefinitionOf(s.Cursor), m.Settings.Fold == manifest.FoldAll
	s.HasLostValue = (m.HasDoubt(manifest.DoubtLostValue) || m.HasDoubt(manifest.DoubtWrongRows)) && !s.KeepsFirst
	s.HasOtherRows = len(m.Points) > 0 && m.Points[len(m.Points)-1].Source == ""
	if s.Cursor != nil {
		s.Through = p.throughOf(m.Topic, s.Cursor.Last)
		s.IsDiverged = p.IsDiverged(m.Topic, s.Turn())
	}
	txn, err := database.TxnOf(ctx, m)
	s.IsOpen = txn.IsOpen
	return s, err
}

// Position returns the position before which the topic has all transactions.
func (s *State) Position() manifest.LSN {
	switch {
	case s.Cursor == nil:
		return 0
	case s.Cursor.Changes > 0:
		return s.Cursor.Position
	}
	return max(s.Cursor.Position, s.Through)
}

func (s *State) HasLaterRows() bool { return s.Cursor != nil && s.Cursor.Copy.HasLaterRows }

func (s *State) Turn() int64 {
	if s.Cursor == nil {
		return 0
	}
	return s.Cursor.Turn
}

// Fingerprint is what the catalog says of a table now.
type Fingerprint struct {
	manifest.PostgresTable
	Definition *catalog.Table
	Record     Definition               // that PostgresTable has
	ShapeOf    func(columns int) string // see catalog.Table.Shape

	IsRemembered bool // the table can no longer be read, so this is what its cursor says
}

func FingerprintOf(t *catalog.Table) Fingerprint {
	columns := t.ColumnCount()
	f := Fingerprint{
		PostgresTable: manifest.PostgresTable{OID: t.OID, Membership: t.Membership, Key: t.KeyDigest(), Shape: t.Shape(columns), Columns: columns},
		Definition:    t,
		ShapeOf:       t.Shape,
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
	f.Record = Definition{Record: t.Record()}
	f.Record.StoreIn(&f.PostgresTable)
	return f
}

// Plan is the part of a topic's needs that both methods have.
type Plan struct {
	Next manifest.Postgres // the cursor with which an import begins

	IsAhead     bool   // another cycle has brought the topic beyond the window, so this one knows less and leaves it alone
	MustCommit  bool   // there is work even without changes
	Gap         string // why the log lacks changes; "" if it does not
	Repair      string // why the topic is compared with its table; "" if it is not
	Rekeys      bool   // the rows get other keys
	ComparesAll bool   // a repair of the whole table begins
}

// Reasons for a repair.
const (
	OtherMethod = "the method has changed"
	DoubtedRows = "some stored rows were in doubt"
)

// NoteKey records what another key of the table means for the rows of a topic.
func (p *Plan) NoteKey(s *State, was Carried, table *Fingerprint) {
	p.Rekeys = was.Key != table.Key
	hasOtherColumns := p.Rekeys && !slices.Equal(was.KeyColumns, table.KeyColumns)
	p.Next.Copy.Clears = s.Cursor.Copy.Clears || (s.KeepsFirst && hasOtherColumns)
}

// IsSameTable reports whether two cursors say the same of their table.
func IsSameTable(a, b *manifest.PostgresTable) bool {
	return DigestsOf(a) == DigestsOf(b) && a.Columns == b.Columns && bytes.Equal(a.Definition, b.Definition) && slices.Equal(a.Notes, b.Notes)
}

// FollowParts makes a cursor copy the parts that are new, and sweep the rows of those that are gone. It reports whether there are any.
func FollowParts(c *manifest.Postgres, had []string) (hasChanged bool) {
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

// NoteMigrated records in the next cursor which columns are new or redefined. They stay so until the copy ends.
func (p *Plan) NoteMigrated(s *State, was manifest.PostgresTable, table Fingerprint) {
	job := &p.Next.Copy
	for _, c := range table.Definition.Columns {
		isMigrated := !slices.Contains(was.ColumnShapes, c.Shape) || s.Relabeled[c.Name]
		if isMigrated && !slices.Contains(job.Migrated, c.Name) {
			job.Migrated = append(job.Migrated, c.Name)
		}
	}
}

// UnreadParts returns the states of a topic that has none of the table's rows yet.
func UnreadParts(oids []uint32) map[uint32]manifest.PartState {
	states := make(map[uint32]manifest.PartState, len(oids))
	for _, oid := range oids {
		states[oid] = manifest.PartUnread
	}
	return states
}
