package manifest

import (
	"cmp"

	"github.com/ledgerfold/ledgerfold/segments"
)

// StreamTimes sum up the change events that a topic has got under order=event_time. They tell an import which events it must compare
// with stored rows. Each number is the greatest of its kind, or 0 if there is none. If one is too small, a tie goes to the later arrival,
// and a contradiction raises no DoubtMisleadingTime.
type StreamTimes struct {
	Snapshot segments.Millis `json:"snapshot,omitzero"`      // that a connector has given to a snapshot row
	Commit   segments.Millis `json:"commit,omitzero"`        // of a change
	Sent     segments.Millis `json:"sent,omitzero"`          // at which a connector has sent an event
	Binlog   int64           `json:"binlog,omitzero,string"` // a position in the binlog of MySQL

	Truncate         segments.Millis `json:"truncate,omitzero"` // the Commit of a TRUNCATE
	TruncateSent     segments.Millis `json:"truncate_sent,omitzero"`
	TruncatePosition int64           `json:"truncate_position,omitzero,string"` // the LSN or the position in the binlog of the one at that time

	// Imported is the time of an import that has become the publish time of an event, because that did not say when it was sent.
	Imported segments.Millis `json:"imported,omitzero"`
	Resynced segments.Millis `json:"resynced,omitzero"` // Sent, of the events that a resync has read

	HasColumnDeletes bool `json:"column_deletes,omitzero"` // a delete event has come while a column gave the event times
	HasOrderingIDs   bool `json:"ordering_ids,omitzero"`   // a change id has a negative LSN
}

// orderingIDs keeps earlier releases from erasing the keys that merely share such an id with an erased one.
var orderingIDs = feature{name: "ordering_ids", need: byWriters, isUsed: func(m *Manifest) bool { return m.StreamTimes.HasOrderingIDs }}

// Join returns the sum of the events of both.
func (t StreamTimes) Join(other StreamTimes) StreamTimes {
	// A position goes back after a move to another server, so it stays with its time.
	position := t.TruncatePosition
	if cmp.Or(cmp.Compare(other.Truncate, t.Truncate), cmp.Compare(other.TruncatePosition, position)) > 0 {
		position = other.TruncatePosition
	}
	return StreamTimes{
		Snapshot: max(t.Snapshot, other.Snapshot), Commit: max(t.Commit, other.Commit),
		Sent: max(t.Sent, other.Sent), Binlog: max(t.Binlog, other.Binlog),
		Truncate: max(t.Truncate, other.Truncate), TruncateSent: max(t.TruncateSent, other.TruncateSent),
		TruncatePosition: position,
		Imported:         max(t.Imported, other.Imported), Resynced: max(t.Resynced, other.Resynced),
		HasColumnDeletes: t.HasColumnDeletes || other.HasColumnDeletes, HasOrderingIDs: t.HasOrderingIDs || other.HasOrderingIDs,
	}
}

// StreamStart has the smallest numbers of some change events, or 0 where they have none; see StreamTimes. It is for the jobs of this module.
type StreamStart struct {
	Commit segments.Millis `json:"commit,omitzero"`
	Sent   segments.Millis `json:"sent,omitzero"`
	Binlog int64           `json:"binlog,omitzero,string"`
}

// Join returns the start of the events of both.
func (s StreamStart) Join(other StreamStart) StreamStart {
	return StreamStart{Commit: least(s.Commit, other.Commit), Sent: least(s.Sent, other.Sent), Binlog: least(s.Binlog, other.Binlog)}
}

// least returns the smaller of two numbers, of which 0 stands for none.
func least[N ~int64](a, b N) N {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}

// Overlaps reports whether the events may contradict the times of earlier ones, and so must be compared with their rows. Events of
// Postgres that were committed and sent in the last millisecond of the earlier ones are taken to follow them.
func (s StreamStart) Overlaps(earlier StreamTimes) bool {
	wasSentBefore := s.Sent != 0 && s.Sent < earlier.Sent
	wasLoggedBefore := s.Binlog != 0 && s.Binlog < earlier.Binlog
	mayLose := s.Commit < earlier.Commit || s.Commit <= earlier.Snapshot || earlier.HasColumnDeletes
	return wasSentBefore || wasLoggedBefore || (s.Commit != 0 && mayLose)
}
