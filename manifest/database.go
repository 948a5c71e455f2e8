package manifest

import (
	"encoding/json/jsontext"
	"slices"
	"strconv"
)

// Database is the cursor of a database table, with all that jobs other than its source need to know. A topic has at most one.
//
// Topics of Postgres store a Postgres in its place, from which Manifest.Database derives it. A Database is shared between versions, and
// must not be changed.
type Database struct {
	// Turn rises by one with each commit of the cursor, so each must be made from the one before it.
	Turn int64 `json:"turn"`

	Engine string `json:"engine"` // the kind of database, as people write it
	Log    string `json:"log"`    // identifies the log that the topic has read
	Table  string `json:"table"`  // identifies the table within that log
	Key    string `json:"key"`    // changes when the rows get other keys; "" if the table has none, so that its source generates them

	Position string `json:"position"`     // in the log, as the database writes it
	Order    uint64 `json:"order,string"` // is greater for a later position

	IsCopying           bool `json:"copying,omitzero"`        // a snapshot or a repair is unfinished
	IsInsideTransaction bool `json:"in_transaction,omitzero"` // the topic has a part of the transaction after Position

	// CopiedThrough is the key of the last row of an unfinished copy, in a form that only the source reads. An erasure removes it,
	// because it may be the erased key. The source then compares the whole table.
	CopiedThrough jsontext.Value `json:"copied_through,omitempty"`

	// RenamedTo has the values of Table under which a table that is gone may live on, if its database does not tell for certain.
	RenamedTo []string `json:"renamed_to,omitempty"`

	Notes []string       `json:"notes,omitempty"` // for people: what the topic lacks of the table, or what has become of the table
	State jsontext.Value `json:"state,omitempty"` // only the source reads it

	// Only Postgres has these.
	Slot              string `json:"-"` // the replication slot; with IsPolled, a name for the database
	IsPolled          bool   `json:"-"` // the source reads no log, and scans the table in each cycle
	HasPartitions     bool   `json:"-"` // a row that moves between them is a delete and an insert
	HasUnnamedDeletes bool   `json:"-"` // each delete of the source is one of the database, also without the producer that says so
}

// Database returns the cursor of the database table that fills the topic, or nil.
func (m *Manifest) Database() *Database {
	p := m.Postgres
	if p == nil {
		return m.DatabaseCursor
	}
	d := &Database{
		Turn: p.Turn, Engine: "Postgres", Log: p.System, Table: strconv.FormatUint(uint64(p.Table.OID), 10),
		Position: p.Position.String(), Order: uint64(p.Position),
		IsCopying: p.Copy.IsActive, IsInsideTransaction: p.Changes > 0, Notes: p.Table.Notes,
		Slot: p.Slot, IsPolled: p.Select != nil,
		HasPartitions:     !slices.Equal(p.Table.PartOIDs, []uint32{p.Table.OID}),
		HasUnnamedDeletes: p.Select != nil && !p.Copy.Clears, // release 0.5.0 has named no producer
	}
	if len(p.Table.KeyColumns) > 0 {
		d.Key = "digest " + p.Table.Key
	}
	return d
}

// IsKeyless reports whether the cursor is that of a table without a key. d can be nil.
func (d *Database) IsKeyless() bool { return d != nil && d.Key == "" }

// HoldsLog reports whether the database keeps its log in Slot until the topic has read it. d can be nil.
func (d *Database) HoldsLog() bool { return d != nil && d.Slot != "" && !d.IsPolled }

// IsOfSameTable reports whether two cursors follow one table, perhaps under different names. Either can be nil.
func (d *Database) IsOfSameTable(other *Database) bool {
	return d != nil && other != nil && d.Log == other.Log && d.Table == other.Table
}

// MayBeRenamedTo reports whether the table of another cursor may be this one under a later name. Either can be nil.
func (d *Database) MayBeRenamedTo(other *Database) bool {
	return d != nil && other != nil && d.Log == other.Log && slices.Contains(d.RenamedTo, other.Table)
}

// IsAfter reports whether the cursor has passed another one in the same log. Either can be nil.
func (d *Database) IsAfter(other *Database) bool {
	return d != nil && other != nil && d.Log == other.Log && d.Order > other.Order
}

var databaseCursor = feature{name: "database_cursor", need: byWriters, isUsed: func(m *Manifest) bool { return m.DatabaseCursor != nil }}

// hasDatabase reports whether the append has the cursor of a database table.
func (e Append) hasDatabase() bool { return e.Postgres != nil || e.DatabaseCursor != nil }

// setDatabase stores that cursor, in place of one of either kind.
func (e Append) setDatabase(m *Manifest) error {
	var turn, next int64
	switch {
	case e.Postgres != nil && e.DatabaseCursor != nil:
		return broken("an append with two cursors of databases")
	case e.Postgres != nil:
		turn, next = m.postgresTurn(), e.Postgres.Turn
	case e.DatabaseCursor != nil:
		turn, next = m.databaseTurn(), e.DatabaseCursor.Turn
	default:
		return nil
	}
	if next != turn+1 {
		return conflict("the cursor of its table is at turn %d, not %d", turn, next-1)
	}
	m.Postgres, m.DatabaseCursor = e.Postgres.Clone(), e.DatabaseCursor
	return nil
}

// databaseTurn returns the turn of Manifest.DatabaseCursor, or 0 if there is none.
func (m *Manifest) databaseTurn() int64 {
	if m.DatabaseCursor == nil {
		return 0
	}
	return m.DatabaseCursor.Turn
}

// takeDatabase continues with the cursor of another topic, if that has one.
func (m *Manifest) takeDatabase(from *Manifest) {
	switch {
	case from.Postgres != nil:
		next := from.Postgres.Clone()
		next.Turn = m.postgresTurn() + 1
		m.Postgres, m.DatabaseCursor = next, nil
	case from.DatabaseCursor != nil:
		next := *from.DatabaseCursor
		next.Turn = m.databaseTurn() + 1
		m.Postgres, m.DatabaseCursor = nil, &next
	}
}

func (m *Manifest) forgetDatabase() { m.Postgres, m.DatabaseCursor = nil, nil }

// forgetCopiedKey removes Database.CopiedThrough.
func (m *Manifest) forgetCopiedKey() {
	if d := m.DatabaseCursor; d != nil && d.CopiedThrough != nil {
		without := *d
		without.CopiedThrough = nil
		m.DatabaseCursor = &without
	}
}
