package format

import "encoding/json/jsontext"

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

// eventKindOf classifies an event by its op and its source.snapshot. Incremental snapshots mark neither their first row nor
// their last. Old connectors for MySQL send the rows of a snapshot with op c.
func eventKindOf(op string, snapshot jsontext.Value) EventKind {
	switch string(snapshot) {
	case `"first"`, `"first_in_data_collection"`:
		return SnapshotBegin
	case `"last"`, `"last_in_data_collection"`:
		return SnapshotEnd
	case "", "null", "false", `"false"`:
		if op == "c" || op == "u" || op == "d" {
			return StreamedEvent
		}
	}
	return OtherEvent
}
