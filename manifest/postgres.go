package manifest

import (
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// LSN is a position in the write-ahead log of Postgres. Its text, also in JSON, is that of Postgres, as in 0/16B3748.
type LSN uint64

func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

// MarshalText returns the text of Postgres.
func (l LSN) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText reads the text of Postgres.
func (l *LSN) UnmarshalText(text []byte) error {
	var high, low uint32
	if _, err := fmt.Sscanf(string(text)+"\n", "%X/%X\n", &high, &low); err != nil {
		return fmt.Errorf("%.32q is no position in the log of Postgres", text)
	}
	*l = LSN(high)<<32 | LSN(low)
	return nil
}

// Postgres is the cursor of a table of Postgres. A topic has at most one.
type Postgres struct {
	// Turn rises by one with each commit of the cursor, so each must be made from the one before it.
	Turn int64 `json:"turn"`

	System string `json:"system"` // identifier of the cluster
	Slot   string `json:"slot"`

	// The topic has all changes of the transactions that commit before Position, and so many Changes of the table's next one.
	Position LSN   `json:"position"`
	Changes  int64 `json:"changes,omitzero"`

	// Last is the last of these transactions that has changed the table. Without a time it says that none has from its LSN on.
	Last PostgresCommit `json:"last"`

	// EventTime is that of the last change. Event times never go back, although the clock of the server may.
	EventTime segments.Millis `json:"event_time"`

	Table PostgresTable `json:"table"`

	// PartsFrom is the position from which the table has had its parts. Earlier changes of these may have been those of other tables.
	PartsFrom LSN `json:"parts_from,omitzero"`

	// FormerParts has the OIDs of partitions that were detached or dropped, until the cursor has passed their last changes.
	FormerParts []uint32 `json:"former_parts,omitempty"`

	// Dropped has each name of a column that is not stored, with the numbers of the table's columns that have had it and may still be
	// in the changes. So a new name of such a column is noticed. The slices are shared between clones, and must not be changed.
	Dropped map[string][]int `json:"drop,omitempty"`

	// Copy is what is left to do of a snapshot or a repair. It is zero while the topic equals the table at Position.
	Copy PostgresCopy `json:"copy,omitzero"`

	// Copied is the position of the last snapshot that rows were copied from or compared with. Started identifies the run of the server
	// that the cursor was last compared with. Both are optional: release 0.4.0 keeps them without updating them.
	Copied  LSN    `json:"copied_at,omitzero"`
	Started string `json:"started,omitempty"`

	// Select is nil for replication. For the method select it describes the last snapshot, in a form that only the source reads.
	// Position is then where the log ended at that snapshot, and Slot names no slot. It is shared between clones, and must not be changed.
	Select jsontext.Value `json:"select,omitempty"`
}

// PostgresCommit identifies a transaction.
type PostgresCommit struct {
	LSN    LSN   `json:"lsn"`                    // of its commit record
	Micros int64 `json:"micros,string,omitzero"` // its time, since 1970
}

// PostgresTable has digests of what the catalog says of a table. Postgres sends nothing when these change.
type PostgresTable struct {
	OID        uint32 `json:"oid"`
	Membership string `json:"membership"` // the table and its place in the publication; the log has a gap if this changes
	Key        string `json:"key"`        // the columns of the key, and their types
	Shape      string `json:"shape"`      // all else that decides the rows, but for columns after the first Columns
	Columns    int    `json:"columns"`    // that the table ever had, dropped ones included

	// Parts identifies the files of the table, or of its partitions. They are sorted.
	Parts []string `json:"parts,omitempty"`

	PartOIDs   []uint32 `json:"part_oids,omitempty"`   // of the table, or of its partitions; sorted
	KeyColumns []int    `json:"key_columns,omitempty"` // their numbers, sorted

	ColumnShapes []string `json:"column_shapes,omitempty"` // for each published column, a digest of its number, name and type

	// ColumnVersions has a digest for each published column, which changes with any DDL on that column, and with a new key constraint.
	ColumnVersions []string `json:"column_versions,omitempty"`

	// Definition has the facts behind the digests, in a form that only the source reads. It is optional: release 0.4.0 keeps it
	// without updating it. It is shared between clones, and must not be changed.
	Definition jsontext.Value `json:"definition,omitempty"`

	// Notes say for people what the topic lacks of the table, and what has become of a table that was renamed or dropped. They are optional.
	Notes []string `json:"notes,omitempty"`

	// HasMoney says that the topic stores values of the type money as amounts.
	HasMoney bool `json:"money,omitzero"`
}

// PostgresCopy is the progress of copying the rows of a table.
type PostgresCopy struct {
	IsActive bool `json:"active,omitzero"`

	// Parts are left to copy. The first one is copied through a row id, which is its page times 65536 plus its item.
	Parts []string `json:"parts,omitempty"`
	Row   uint64   `json:"row,string,omitzero"`

	Compares bool `json:"compares,omitzero"` // the topic may have the rows already, so only differences are added
	Sweeps   bool `json:"sweeps,omitzero"`   // the topic may have rows that the table lacks

	// IsUnproven says that the database may have been restored from a backup, so any difference is a change that the log lacks.
	IsUnproven bool `json:"unproven,omitzero"`

	// HasLaterRows says that the tasks of a backfill have copied the rows, each at some time after Position. The topic equals the table
	// only once it has the changes through a snapshot that was taken after their commit.
	HasLaterRows bool `json:"later_rows,omitzero"`

	// Clears says that all rows of the topic are deleted first, because its fold would keep them in place of the copied ones.
	Clears bool `json:"clears,omitzero"`

	// PartStates has, by OID, the tables or partitions of which the stream may not have brought all changes.
	PartStates map[uint32]PartState `json:"part_states,omitempty"`

	// Migrated has the names of the columns that are new or redefined, so that their values can differ for that reason alone.
	Migrated []string `json:"migrated,omitempty"`

	// Unaltered has the names of the columns on which no DDL has run since the topic was last complete, or since its first
	// snapshot began. It is empty if that does not hold for the key.
	Unaltered []string `json:"unaltered,omitempty"`
}

// PartState says why a topic may differ from a table or a partition of Postgres.
type PartState string

// The states. A difference in a part with any state but PartUnread is a change that the log lacks.
const (
	PartUnread    PartState = "unread"    // the topic is not expected to have its rows yet
	PartRewritten PartState = "rewritten" // it has another file, so it may have been unlogged for a while
	PartTruncated PartState = "truncated" // the same, but a TRUNCATE explains the rows that are gone
	PartAttached  PartState = "attached"  // it is new, and Postgres 14 may not have sent its changes
)

// IsAfter reports whether the cursor has passed another one in the same log. Either can be nil.
func (p *Postgres) IsAfter(other *Postgres) bool {
	return p != nil && other != nil && p.System == other.System && p.Position > other.Position
}

// Clone returns a copy that shares no memory, or nil for nil.
func (p *Postgres) Clone() *Postgres {
	if p == nil {
		return nil
	}
	c := *p
	c.Table.Parts = slices.Clone(p.Table.Parts)
	c.Table.PartOIDs = slices.Clone(p.Table.PartOIDs)
	c.Table.KeyColumns = slices.Clone(p.Table.KeyColumns)
	c.Table.ColumnShapes = slices.Clone(p.Table.ColumnShapes)
	c.Table.ColumnVersions = slices.Clone(p.Table.ColumnVersions)
	c.Table.Notes = slices.Clone(p.Table.Notes)
	c.FormerParts = slices.Clone(p.FormerParts)
	c.Copy.Parts = slices.Clone(p.Copy.Parts)
	c.Copy.PartStates = maps.Clone(p.Copy.PartStates)
	c.Copy.Migrated = slices.Clone(p.Copy.Migrated)
	c.Copy.Unaltered = slices.Clone(p.Copy.Unaltered)
	c.Dropped = maps.Clone(p.Dropped)
	return &c
}

var postgresCursor = feature{name: "postgres_cursor", need: byWriters, isUsed: func(m *Manifest) bool { return m.Postgres != nil }}

// postgresMoney keeps out programs that would store money as text in dollars.
var postgresMoney = feature{name: "postgres_money", need: byWriters, isUsed: func(m *Manifest) bool {
	return m.Postgres != nil && m.Postgres.Table.HasMoney
}}

// postgresBackfill keeps out programs that could complete the copy with a snapshot that is older than its rows.
var postgresBackfill = feature{name: "postgres_backfill", need: byWriters, isUsed: func(m *Manifest) bool {
	return m.Postgres != nil && m.Postgres.Copy.HasLaterRows
}}

// postgresSelect keeps out programs that would take the cursor for a position in a replication slot.
var postgresSelect = feature{name: "postgres_select", need: byWriters, isUsed: func(m *Manifest) bool {
	return m.Postgres != nil && m.Postgres.Select != nil
}}

// postgresTurn returns the turn of the cursor, or 0 if there is none.
func (m *Manifest) postgresTurn() int64 {
	if m.Postgres == nil {
		return 0
	}
	return m.Postgres.Turn
}
