package segments

// Limit says when a segment is full.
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
	mostGrowth      = 16      // times Limit.Bytes
	leastRowBytes   = 64      // that a row counts as, for the memory of its key
	leastGrowing    = 4 << 20 // of Limit.Bytes: a user who sets less wants small segments
)

// LimitFor returns the limit for segments of so many bytes in a topic that has or expects some stored bytes.
func LimitFor(layout Layout, segmentBytes, topicBytes int64) Limit {
	if layout != LayoutColumns || segmentBytes < leastGrowing {
		return Limit{Bytes: segmentBytes}
	}
	return Limit{segmentBytes, min(segmentBytes, topicBytes/largeTopicFiles)}
}

// Reaches reports whether the segment is full. The answer depends only on its rows, so it can wait for the compression of older ones.
func (w *Writer) Reaches(l Limit) bool {
	switch {
	case w.bytes < l.Bytes:
		return false
	case l.StoredBytes == 0, w.bytes >= mostGrowth*l.Bytes, int64(w.rows)*leastRowBytes >= l.Bytes:
		return true
	}
	// The newest rows are still being compressed. They count as if they were like the others.
	m := &w.measured
	for m.batches < len(w.batches) && w.bytes-m.bytes > l.Bytes/2 {
		b := w.batches[m.batches]
		b.encoding.Wait()
		m.batches, m.bytes, m.stored = m.batches+1, m.bytes+b.bytes, m.stored+b.message.storedBytes()
	}
	return float64(m.stored)*float64(w.bytes) >= float64(l.StoredBytes)*float64(m.bytes)
}

// measured adds up the first batches of a segment.
type measured struct {
	batches       int
	bytes, stored int64 // before and after compression
}

// storedBytes returns about how much the batch adds to its file. e can be nil.
func (e *encodedBatch) storedBytes() int64 {
	if e == nil {
		return 0
	}
	n := len(e.body)
	if e.values != nil {
		n += e.values.shapes.storedBytes()
		for _, f := range e.values.fields {
			n += f.storedBytes()
		}
	}
	return int64(n)
}

func (a *encodedArray) storedBytes() (n int) {
	for _, b := range a.buffers {
		if b != nil {
			n += b.size
		}
	}
	return n
}
