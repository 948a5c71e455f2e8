package record

// EventKind says whether a record has change events of Debezium, and where they stand in relation to the connector's
// snapshots. The row of such an event is whole, apart from the columns that are marked as unsent.
type EventKind uint8

// The kinds. A record with several events has the greatest of their kinds.
const (
	NoEvent       EventKind = iota // the record is no change event, or only the null value behind a delete
	OtherEvent                     // a row within a snapshot, or an event that does not tell
	StreamedEvent                  // a change from the log of the database, which no blocking snapshot overlaps
	SnapshotBegin                  // the first row of a table's snapshot
	SnapshotEnd                    // the last one
)

// ColumnRule says what the columns of a change event tell about its table.
type ColumnRule uint8

// The rules.
const (
	FreeColumns    ColumnRule = iota // each row has its own fields, as a document has, or the record does not tell
	FixedColumns                     // each row has all columns of the table
	OrderedColumns                   // these also keep their order, and a new one comes last
)

// Omission describes a row that lacks columns, because the database has not sent them. They have the values of the row
// before the change. Its memory stays valid after the next record.
type Omission struct {
	Batch   int32    // index of the message, if the record is a batch
	Columns []string // in order of name
	Order   []string // all columns, as the whole row has them; nil: the unsent ones come last

	// IsInsert says that the row has a new key: Debezium sends an update of a primary key as a delete and an insert.
	// OldKey is the key that the row had before, or nil if the record does not tell.
	IsInsert bool
	OldKey   []byte
}
