package manifest

import "github.com/ledgerfold/ledgerfold/segments"

// StreamTimes are the latest times of the change events that a topic has got under order=event_time, each 0 if there is none. They tell
// an import which events it must compare with stored rows. They are optional: if they are missing or too early, a tie goes to the later
// arrival, and a change that loses to a snapshot row raises no DoubtSnapshotOverlap.
type StreamTimes struct {
	Snapshot segments.Millis `json:"snapshot,omitzero"` // that a connector has given to a snapshot row
	Commit   segments.Millis `json:"commit,omitzero"`   // of a change id
}

// Join returns the later time of each kind.
func (t StreamTimes) Join(other StreamTimes) StreamTimes {
	return StreamTimes{Snapshot: max(t.Snapshot, other.Snapshot), Commit: max(t.Commit, other.Commit)}
}
