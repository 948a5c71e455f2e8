// Package preview shows a publish the segments that a compaction in the same process is about to commit. It can then make their table
// files while the compaction waits for the store. A preview only saves time: it is no promise that the segments will be committed.
package preview

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Channel passes one preview from a compaction to a publish. A nil Channel passes none.
type Channel struct {
	segments chan []manifest.Segment
}

// New returns a Channel for one compaction.
func New() *Channel { return &Channel{make(chan []manifest.Segment, 1)} }

// Offer passes on copies of new compacted segments. It leaves out those that cannot be read yet, and never blocks.
func (c *Channel) Offer(segments []manifest.Segment) {
	if c == nil {
		return
	}
	readable := slices.DeleteFunc(slices.Clone(segments), func(s manifest.Segment) bool {
		return s.Object == "" || (s.Deletions != nil && s.Deletions.Inline == nil)
	})
	for i := range readable {
		readable[i].LiveIndex = nil
	}
	select {
	case c.segments <- readable:
	default:
	}
}

// Await returns the segments of the first Offer, which must follow. A nil Channel returns nil at once.
func (c *Channel) Await() []manifest.Segment {
	if c == nil {
		return nil
	}
	return <-c.segments
}
