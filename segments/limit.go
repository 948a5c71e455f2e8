package segments

const (
	mostGrowth    = 16
	leastRowBytes = 64 // that a row counts as, for the memory of its key
)

// Reaches reports whether the rows have rowBytes (Message.Bytes) and, unless storedBytes is 0, their compressed columns about storedBytes.
// It is also true for 16 times rowBytes, and for a row for each 64 of rowBytes, which bound the memory.
// The answer depends only on its rows, so it can wait for the compression of older ones.
func (w *Writer) Reaches(rowBytes, storedBytes int64) bool {
	switch {
	case w.bytes < rowBytes:
		return false
	case storedBytes == 0, w.bytes >= mostGrowth*rowBytes, int64(w.rows)*leastRowBytes >= rowBytes:
		return true
	}
	// The newest rows are still being compressed. They count as if they were like the others.
	m := &w.measured
	for m.batches < len(w.batches) && w.bytes-m.bytes > rowBytes/2 {
		b := w.batches[m.batches]
		b.encoding.Wait()
		m.batches, m.bytes, m.stored = m.batches+1, m.bytes+b.bytes, m.stored+b.message.storedBytes()
	}
	return float64(m.stored)*float64(w.bytes) >= float64(storedBytes)*float64(m.bytes)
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
