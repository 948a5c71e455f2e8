package kafka

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/arena"
	"github.com/ledgerfold/ledgerfold/internal/decode/plain"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A load is the next queue of a cursor. A twin of the import's decoder makes it on another goroutine, while the merge passes the queue before
// it. Bare records, which are neither decoded nor mapped, are then complete, and decoded ones are drafts; see drafts.go. Records that are
// mapped depend on each other, so they take turns at the one decoder of the import, which has its own goroutines.
type load struct {
	memory *queueMemory // whose slots are the queue
	unread *unread
	piece  []byte               // the batches that have its records
	gap    segments.Null[int64] // the first offset that Kafka has cleaned
	err    error

	endsUndrafted bool // its last record has no draft, or the batch behind it is too large for drafts
}

// queueMemory is the memory of a queue. It is used again when that is empty, and no run refers to it.
type queueMemory struct {
	slots    []queued
	kinds    []uint8 // of each slot, if these have drafts
	records  arena.Of[unusual]
	messages arena.Messages
	plain    plain.Memory
	bytes    int64 // about, of all
}

func (q *queueMemory) reset() {
	q.records.Reset()
	q.messages.Reset()
	q.plain.Reset()
	clear(q.slots) // large values are in no arena
	q.slots, q.kinds, q.bytes = q.slots[:0], q.kinds[:0], 0
}

// heldBytes is about how much memory it holds, with the slots that an earlier queue has needed.
func (q *queueMemory) heldBytes() int64 {
	return q.bytes + int64(cap(q.slots)-len(q.slots))*int64(unsafe.Sizeof(queued{}))
}

// decoder makes records of pieces of replies. It is for one goroutine at a time.
type decoder struct {
	pieces *format.Fetched
	reader *format.Reader

	makesDrafts bool

	decoded format.Record
	forms   plain.Forms
	maker   messageMaker
}

// twinPieceBytes bounds the batches of a load that a twin can make, so that its memory is used again soon.
const twinPieceBytes = 128 << 10

// next sets d.decoded to the next record of a partition. bad is its error if it is a bad record.
func (d *decoder) next(c *cursor) (bad, err error) {
	err = d.reader.Next(&d.decoded)
	if err == nil || err == io.EOF {
		return nil, err
	}
	if inRecord, ok := errors.AsType[*format.Error](err); ok && inRecord.IsRecord {
		inRecord.Place = fmt.Sprintf("partition %d, %s", c.number, inRecord.Place)
		return err, nil
	}
	return nil, fmt.Errorf("partition %d, %w", c.number, err)
}

// newTwins returns a decoder for each core.
func newTwins(pieces *format.Fetched) chan *decoder {
	twins := make(chan *decoder, runtime.GOMAXPROCS(0))
	for range cap(twins) {
		d := &decoder{makesDrafts: !pieces.IsBare()}
		d.pieces, d.reader = pieces.Twin()
		twins <- d
	}
	return twins
}

// loadAhead begins the next load of a cursor if that is possible. Its batches are in memory, or were asked for.
func (m *merger) loadAhead(c *cursor) {
	if !m.decoder.pieces.HasTwins() || c.read >= c.end.Stable || c.memory.bytes > 2*m.share {
		return
	}
	if m.undraftedLoads > 0 {
		m.undraftedLoads--
		return
	}
	if m.twins == nil {
		m.twins = newTwins(m.decoder.pieces)
	}
	l, result := &load{memory: m.runs.freeMemory()}, make(chan *load, 1)
	c.loading = result
	m.fetches.Go(func() {
		defer func() { result <- l }()
		l.unread, l.err = m.takeUnread(c)
		if l.err != nil {
			return
		}
		d := <-m.twins
		l.err = m.decode(d, c, l)
		d.pieces.Set(nil, nil) // an idle twin must not keep the reply in memory
		m.twins <- d
	})
}

// takeLoad returns the next load of a cursor, whose queue is empty.
func (m *merger) takeLoad(c *cursor) *load {
	m.runs.retire(c.memory)
	c.memory = nil
	if loading := c.loading; loading != nil {
		c.loading = nil
		l := <-loading
		if l.err == nil {
			l.err = m.settle(c, l)
		}
		return l
	}
	l := &load{memory: m.runs.freeMemory()}
	m.prefetch(c)
	l.unread, l.err = m.takeUnread(c)
	if l.err == nil {
		l.err = m.decode(&m.decoder, c, l)
	}
	return l
}

// decode gives a load the records of the next piece of its reply, as far as there is room.
func (m *merger) decode(d *decoder, c *cursor, l *load) error {
	most := c.pieceBytes
	if d.makesDrafts || d.pieces.IsBare() {
		most = min(most, twinPieceBytes)
	}
	piece, end := l.unread.piece(most)
	l.piece = piece
	pass := func(offset int64) {
		if offset > c.read && !l.gap.Valid {
			l.gap = segments.Some(c.read)
		}
		c.read = offset
	}
	var time segments.Millis
	d.pieces.From = c.read
	d.pieces.Set(piece, func(rec *format.Record) bool {
		if rec.Offset.V < c.read || rec.Offset.V >= end || len(rec.Messages) == 0 && !rec.Kind.IsMarker() {
			return false
		}
		pass(rec.Offset.V)
		c.read++
		if l.unread.aborted.has(rec) || rec.Kind.IsMarker() {
			return false
		}
		time = m.timeOf(c, rec.Messages[0].PublishTime)
		return true
	})
	memory := l.memory
	memory.reset()
	for memory.bytes < m.share {
		bad, err := d.next(c)
		if err == io.EOF {
			pass(end)
			if memory.bytes < m.share/2 {
				c.pieceBytes = min(m.share, 2*max(c.pieceBytes, int64(len(piece))))
			}
			return nil
		}
		if errors.Is(err, record.ErrLargeBatch) {
			l.endsUndrafted = true
			return nil
		}
		if err != nil {
			return err
		}
		memory.slots = append(grow.Room(memory.slots, 1), queued{offset: c.read - 1, time: time})
		q := &memory.slots[len(memory.slots)-1]
		if !d.makesDrafts {
			memory.bytes += m.keep(d, l, placed{q, c}, bad)
		} else if !m.draft(d, l, q, bad) {
			return nil
		}
	}
	c.pieceBytes = min(c.pieceBytes, int64(len(piece))) / 2
	return nil
}
