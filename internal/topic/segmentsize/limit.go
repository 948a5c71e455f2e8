// Package segmentsize says when a segment is full.
package segmentsize

import (
	"github.com/ledgerfold/ledgerfold/segments"
)

// Limit is the size of a segment, for segments.Writer.Reaches.
//
// Rows are counted as they are before compression, which is known at once and bounds the memory. But columns take a small part
// of that, and a table gets one file for each segment. So a segment of a large topic goes on until its columns have a size, too.
type Limit struct {
	Bytes int64 // of the rows, by Message.Bytes

	// StoredBytes is the size of its compressed columns that a segment should have, or 0. It takes no more memory than one
	// whose rows are incompressible or tiny, as long as StoredBytes is at most Bytes.
	StoredBytes int64
}

const (
	largeTopicFiles = 16      // so many a topic has before they grow, so that engines and cores can share it
	leastGrowing    = 4 << 20 // of Limit.Bytes: a user who sets less wants small segments
)

// For returns the limit for segments of so many bytes in a topic that has or expects some stored bytes.
func For(layout segments.Layout, segmentBytes, topicBytes int64) Limit {
	if layout != segments.LayoutColumns || segmentBytes < leastGrowing {
		return Limit{Bytes: segmentBytes}
	}
	return Limit{segmentBytes, min(segmentBytes, topicBytes/largeTopicFiles)}
}
