package postgres

import (
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/klauspost/compress/s2"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// spool keeps the messages of one stream until the topics take their turns. Each table has a queue in it. Few messages stay in memory,
// and the others go to one temporary file, in compressed chunks. After the stream has ended, queues can be read at the same time.
type spool struct {
	file     *spill.File // nil until it is needed
	size     int64       // of the file
	queues   []*queue
	buffered int // capacity of the buffers of all queues
	room     []byte
}

const chunkBytes, bufferedBytes = 1 << 20, 8 << 20

// queue has the messages of one table, each behind its length.
type queue struct {
	spool  *spool
	chunks []chunk
	buffer []byte // what comes after the chunks
}

type chunk struct {
	offset int64
	size   int
	isBare bool // it is one large message as it came
}

func (s *spool) newQueue() *queue {
	q := &queue{spool: s}
	s.queues = append(s.queues, q)
	return q
}

// close frees all messages. The spool is empty afterwards, and can be used again.
func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // nothing in it is needed
	}
	*s = spool{}
}

func (q *queue) add(message []byte) error {
	if len(message) > bufferedBytes {
		return q.addLarge(message)
	}
	s, before := q.spool, cap(q.buffer)
	q.buffer = binary.AppendUvarint(q.buffer, uint64(len(message)))
	q.buffer = append(q.buffer, message...)
	s.buffered += cap(q.buffer) - before
	if len(q.buffer) >= chunkBytes {
		if err := q.flush(); err != nil {
			return err
		}
	}
	if s.buffered < bufferedBytes {
		return nil
	}
	for _, other := range s.queues {
		if err := other.flush(); err != nil {
			return err
		}
		other.buffer = nil
	}
	s.buffered = 0
	return nil
}

// addLarge makes a message a chunk of its own. The buffer and the compression would each take another copy of it.
func (q *queue) addLarge(message []byte) error {
	if err := q.flush(); err != nil {
		return err
	}
	return q.write(message, true)
}

// flush writes the buffer as a chunk, and keeps its memory for the next one.
func (q *queue) flush() error {
	s := q.spool
	if len(q.buffer) == 0 {
		return nil
	}
	s.room = s2.Encode(s.room[:cap(s.room)], q.buffer)
	q.buffer = q.buffer[:0]
	return q.write(s.room, false)
}

// write adds a chunk to the file.
func (q *queue) write(data []byte, isBare bool) (err error) {
	s := q.spool
	if s.file == nil {
		if s.file, err = spill.NewFile(); err != nil {
			return err
		}
	}
	if _, err := s.file.Write(data); err != nil {
		return err
	}
	q.chunks = append(q.chunks, chunk{s.size, len(data), isBare})
	s.size += int64(len(data))
	return nil
}

// all yields the messages. Each is valid until the next one.
func (q *queue) all() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		yieldAll := func(data []byte) bool {
			for len(data) > 0 {
				size, from := binary.Uvarint(data)
				if !yield(data[from:from+int(size)], nil) {
					return false
				}
				data = data[from+int(size):]
			}
			return true
		}
		var packed, data []byte
		for _, c := range q.chunks {
			packed = append(packed[:0], make([]byte, c.size)...)
			_, err := q.spool.file.ReadAt(packed, c.offset)
			if err == nil && !c.isBare {
				data, err = s2.Decode(data[:cap(data)], packed)
			}
			if err != nil {
				yield(nil, fmt.Errorf("read the temporary file with the changes: %w", err))
				return
			}
			var goesOn bool
			if c.isBare {
				goesOn = yield(packed, nil)
				packed = nil // the next chunks must not keep its memory
			} else {
				goesOn = yieldAll(data)
			}
			if !goesOn {
				return
			}
		}
		yieldAll(q.buffer)
	}
}
