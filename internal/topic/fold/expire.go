package fold

import (
	"github.com/ledgerfold/ledgerfold/segments"
)

// A value expires when it is old, and so is every later message of its key. A later message that is not old
// renews the value, also if it has lost against it or is not compacted yet.
// With fold=all nothing is renewed: each message, also a delete, expires when it is old.

// IsOld reports whether a message is older than value_retention. since is Settings.ValuesSince.
func IsOld(published, since segments.Millis) bool { return published < since }

// RenewsAfter returns the entry after which messages can renew a value that a compaction through horizon
// leaves. Those up to there have replaced it, or replace it for all readers already.
func (r Rule) RenewsAfter(horizon, maxRead segments.Position) segments.Position {
	switch {
	case r.Keeps():
		return segments.None
	case r.Merges():
		return horizon
	}
	return maxRead
}
