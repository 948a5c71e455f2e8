package kafka

import (
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// unread is the part of a fetch reply that a cursor has not decoded yet. Decoded records take many times the memory of
// their batches, so a reply is decoded in pieces. The rest is kept, because a broker can only send a whole batch again.
type unread struct {
	end     int64   // offset behind the reply
	aborted aborted // the transactions that are aborted at or after the cursor's offset
	batches []byte  // nil while they are spilled
	spilled int     // how many bytes the cursor's region of the spill file has instead
}

// takeUnread returns the batches at the offset of a cursor: what is left of its last reply, or else the reply that it has asked for.
func (m *merger) takeUnread(c *cursor) (*unread, error) {
	u := c.unread
	c.unread = nil
	if u == nil {
		got := <-c.fetching
		c.fetching = nil
		if got.err != nil {
			return nil, got.err
		}
		u = &unread{end: min(got.next, c.end.Stable), aborted: abortedIn(got.reply), batches: got.reply.RecordBatches}
		m.sizeNextFetch(c, u.batches)
		if c.maxBytes > 1 && int64(len(u.batches))+int64(c.maxBytes) <= m.replyBytes {
			m.beginFetch(c, u.end)
		}
		return u, nil
	}
	if u.spilled > 0 {
		u.batches = make([]byte, u.spilled)
		if _, err := m.spill.file.ReadAt(u.batches, c.region.offset); err != nil {
			return nil, fmt.Errorf("partition %d: read a batch from its temporary file: %w", c.number, err)
		}
	}
	return u, nil
}

// sizeNextFetch chooses how many bytes a cursor asks for. A broker cuts the last batch off where the reply is full,
// and that part is fetched again. So a reply has room for many batches, or it asks for one byte, which gets exactly
// one batch. Replies grow slowly, since the merge cannot go on before it has one of each partition. If possible they take
// only half of the memory, so that the next one can come while the last one is decoded.
func (m *merger) sizeNextFetch(c *cursor, last []byte) {
	const manyBatches = 16
	c.batchBytes = largestBatch(last)
	least := manyBatches * c.batchBytes
	c.maxBytes = int32(max(least, 1, min(max(4*int64(len(last)), firstFetchBytes), m.replyBytes/2)))
	if least > m.replyBytes {
		c.maxBytes = 1
	}
}

// keepUnread keeps the batches that a cursor has not passed: in memory if they fit, and else in the spill file.
// If that file cannot be written, the cursor fetches them again, which is only slower.
func (m *merger) keepUnread(c *cursor, u *unread) {
	if c.read >= u.end {
		return
	}
	rest := batchesFrom(u.batches, c.read)
	if c.batchBytes <= m.replyBytes {
		u.batches = rest
		c.unread = u
		return
	}
	if len(rest) != u.spilled {
		if m.spill.hasFailed {
			return
		}
		if err := m.spill.write(&c.region, rest); err != nil {
			m.spill.hasFailed = true
			if warn := m.ingest.Format.Warn; warn != nil {
				warn(fmt.Sprintf("batches that do not fit into memory are fetched several times; set TMPDIR to a writable folder with room for them: %v", err))
			}
			return
		}
	}
	u.batches, u.spilled = nil, len(rest)
	c.unread = u
}

// spillFile is a temporary file with a region for each cursor whose batches do not fit into memory. The zero value is
// ready to use, and creates the file at the first write.
type spillFile struct {
	file      *spill.File
	size      int64
	hasFailed bool
}

// region is a part of a spillFile.
type region struct{ offset, size int64 }

// write replaces the content of a region. One that is too small moves to the end of the file and at least doubles, so
// the size of the file depends on the largest batches, and not on the size of the topic.
func (s *spillFile) write(r *region, b []byte) error {
	if s.file == nil {
		file, err := spill.NewFile()
		if err != nil {
			return err
		}
		s.file = file
	}
	if int64(len(b)) > r.size {
		*r = region{offset: s.size, size: max(int64(len(b)), 2*r.size)}
		s.size += r.size
	}
	_, err := s.file.WriteAt(b, r.offset)
	return err
}

func (s *spillFile) close() {
	if s.file != nil {
		_ = s.file.Close() // nothing reads it again
	}
}

// largestBatch returns the size of the largest of some whole batches.
func largestBatch(batches []byte) (largest int64) {
	for size, _ := firstBatch(batches); size > 0; size, _ = firstBatch(batches) {
		largest = max(largest, int64(size))
		batches = batches[size:]
	}
	return largest
}

// batchesFrom drops the batches that end before an offset.
func batchesFrom(batches []byte, offset int64) []byte {
	for {
		size, next := firstBatch(batches)
		if size == 0 || next > offset {
			return batches
		}
		batches = batches[size:]
	}
}

// piece returns the first batches, at least one and otherwise at most limit bytes, and the offset behind them.
func (u *unread) piece(limit int64) (batches []byte, end int64) {
	first, _ := firstBatch(u.batches)
	size, next := complete(u.batches[:min(int64(len(u.batches)), max(limit, int64(first)))])
	if size == len(u.batches) {
		return u.batches, u.end
	}
	return u.batches[:size], min(next, u.end)
}
