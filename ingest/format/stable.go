package format

import (
	"io"
	"math"
)

// Stable finds the last stable offset of a partition of Kafka in its segments: no transaction is open
// below it. The zero value is ready to use.
type Stable struct {
	open map[int64]int64 // first offset of the open transaction of each producer
	end  int64           // after the last batch
}

// Add reads the headers of the batches in the next segment, which has a size in bytes. Where a batch is
// wrong or cut off, it stops: Open's reader returns the error.
func (s *Stable) Add(segment io.ReaderAt, size int64) error {
	for at := int64(0); at+headerBytes <= size; {
		var head [headerBytes]byte
		if _, err := segment.ReadAt(head[:], at); err != nil {
			return err
		}
		h := headerOf(head[:])
		at += lengthEnd + int64(h.Length)
		if h.Magic != 2 || h.Length < headerBytes-lengthEnd || at > size {
			return nil
		}
		if s.open == nil {
			s.open = make(map[int64]int64)
		}
		s.end = h.FirstOffset + int64(h.LastOffsetDelta) + 1
		_, isOpen := s.open[h.ProducerID]
		switch {
		case h.Attributes&isControl != 0:
			delete(s.open, h.ProducerID)
		case h.Attributes&isTransactional != 0 && !isOpen:
			s.open[h.ProducerID] = h.FirstOffset
		}
	}
	return nil
}

// Offset is the last stable offset of the segments that were added.
func (s *Stable) Offset() int64 {
	first := int64(math.MaxInt64)
	for _, offset := range s.open {
		first = min(first, offset)
	}
	return min(first, s.end)
}
