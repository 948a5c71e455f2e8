package record

import "github.com/ledgerfold/ledgerfold/segments"

// Under order=event_time, a change event without an LSN of Postgres gets an ordering id: a segments.ChangeID with a negative LSN.
// It stores what the event says about its order. Unlike an id of Postgres it is not unique: the rows of one binlog event share
// their position, and so do all rows of a compressed transaction.

// The LSNs of ordering ids. All smaller ones are those of BinlogLSN.
const (
	NoPositionLSN = -1 // a change from a log whose positions are not known
	SnapshotLSN   = -2 // an event that may be a row of a snapshot
)

// BinlogLSN returns the LSN for an offset in the binlog file with a number, or NoPositionLSN if one of them is out of range.
func BinlogLSN(file, offset int64) int64 {
	const offsetBits, fileBits = 32, 30
	if file <= 0 || file >= 1<<fileBits || offset <= 0 || offset >= 1<<offsetBits {
		return NoPositionLSN
	}
	return -(file<<offsetBits | offset)
}

// BinlogPosition returns a number that grows along the binlog of a server, or 0 if the id has no such position.
func BinlogPosition(id segments.ChangeID) int64 {
	if id.LSN >= SnapshotLSN {
		return 0
	}
	return -id.LSN
}

// UniqueID returns the id of a message if that tells its change from all others, and otherwise the zero value.
func UniqueID(m *segments.Message) segments.ChangeID {
	if m.Change.LSN < 0 {
		return segments.ChangeID{}
	}
	return m.Change
}
