package format

import "encoding/json/jsontext"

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
