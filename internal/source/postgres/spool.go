package postgres

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"sync"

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

	onLarge func() // is called for a message that may need all of the memory; it may be nil

	sectionBytes int // of lanes, if it is less than the constant; 0 otherwise
}

const chunkBytes, bufferedBytes = 3 << 19, 8 << 20

// queue has the messages of one table, each behind its length.
type queue struct {
	spool  *spool
	chunks []chunk
	buffer []byte // what comes after the chunks
}

type chunk struct {
	offset    int64
	size      int
	plainSize int
	isBare    bool // it is one large message as it came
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
	if q.spool.onLarge != nil {
		q.spool.onLarge()
	}
	if err := q.flush(); err != nil {
		return err
	}
	return q.write(message, chunk{plainSize: len(message), isBare: true})
}

// flush writes the buffer as a chunk, and keeps its memory for the next one.
func (q *queue) flush() error {
	s := q.spool
	if len(q.buffer) == 0 {
		return nil
	}
	s.room = s2.Encode(s.room[:cap(s.room)], q.buffer)
	c := chunk{plainSize: len(q.buffer)}
	q.buffer = q.buffer[:0]
	return q.write(s.room, c)
}

// write adds a chunk to the file.
func (q *queue) write(data []byte, c chunk) (err error) {
	s := q.spool
	if s.file == nil {
		if s.file, err = spill.NewFile(); err != nil {
			return err
		}
	}
	if _, err := s.file.Write(data); err != nil {
		return err
	}
	c.offset, c.size = s.size, len(data)
	q.chunks = append(q.chunks, c)
	s.size += int64(len(data))
	return nil
}

// all yields the messages. Each is valid until the next one.
func (q *queue) all() iter.Seq2[[]byte, error] { return q.from(0).all() }

// extent is some messages of a queue. Its chunks can be read while the queue grows.
type extent struct {
	file   *spill.File
	chunks []chunk
	buffer framed // what comes after the chunks
}

// from returns the messages from a chunk on.
func (q *queue) from(chunk int) extent {
	e := extent{file: q.spool.file, chunks: q.chunks[chunk:]}
	if len(q.buffer) > 0 {
		e.buffer = q.buffer
	}
	return e
}

// all is queue.all.
func (e extent) all() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		yieldAll := func(data framed) bool {
			for message := range data.all() {
				if !yield(message, nil) {
					return false
				}
			}
			return true
		}
		var data []byte
		for _, c := range e.chunks {
			var err error
			data, err = e.appendChunk(data[:0], c)
			if err != nil {
				yield(nil, err)
				return
			}
			var goesOn bool
			if c.isBare {
				goesOn = yield(data, nil)
				data = nil // the next chunks must not keep its memory
			} else {
				goesOn = yieldAll(data)
			}
			if !goesOn {
				return
			}
		}
		yieldAll(e.buffer)
	}
}

// load reads all messages into the memory of data. No chunk is bare.
func (e extent) load(data *framed) (err error) {
	*data = (*data)[:0]
	for _, c := range e.chunks {
		*data, err = e.appendChunk(*data, c)
		if err != nil {
			return err
		}
	}
	*data = append(*data, e.buffer...)
	return nil
}

var compressedRooms = sync.Pool{New: func() any { return new([]byte) }}

// appendChunk adds the contents of a chunk.
func (e extent) appendChunk(dst []byte, c chunk) (_ []byte, err error) {
	from := len(dst)
	dst = resized(dst, from+c.plainSize)
	if c.isBare {
		_, err = e.file.ReadAt(dst[from:], c.offset)
	} else {
		room := compressedRooms.Get().(*[]byte)
		defer compressedRooms.Put(room)
		*room = resized((*room)[:0], c.size)
		_, err = e.file.ReadAt(*room, c.offset)
		if err == nil {
			_, err = s2.Decode(dst[from:], *room)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the temporary file with the changes: %w", err)
	}
	return dst, nil
}

// resized returns b with a length that is no less than it has, without clearing the new bytes.
func resized(b []byte, length int) []byte { return slices.Grow(b, length-len(b))[:length] }

// framed is messages, each behind its length.
type framed []byte

// cut returns the first message and the others.
func (f framed) cut() (message []byte, rest framed) {
	size, from := binary.Uvarint(f)
	return f[from : from+int(size)], f[from+int(size):]
}

// all is queue.all, without an error.
func (f framed) all() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for rest := f; len(rest) > 0; {
			var message []byte
			message, rest = rest.cut()
			if !yield(message, nil) {
				return
			}
		}
	}
}
