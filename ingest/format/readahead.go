package format

import (
	"errors"
	"io"
	"runtime"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/arena"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// readAhead reads the records of a format in chunks, and lets workers decode the chunks side by side. The format is
// read on the goroutine that calls next. A record that is large or has an error is not copied: it ends the reading
// until it was taken.
type readAhead struct {
	in        format
	newWorker func() *worker
	maxChunks int // 0: each record is read when it is asked for

	pool    *ahead.Pool[*chunk]
	current *chunk // the first one of the pool, once it is decoded
	taken   int    // records of it
	read    int    // chunks so far. The first ones are small and few, so that little is wasted on a caller who stops early
	spare   []*chunk

	last    pending // the record behind the chunks, in the memory of the format
	err     error   // its error
	hasLast bool
	inline  *worker
}

// pending is a record as it was read, and what a worker has made of it.
type pending struct {
	Record
	decoded decoded
}

type chunk struct {
	records []pending
	memory  arena.Messages
	worker  *worker
}

const (
	chunkRecords = 256
	chunkBytes   = 256 << 10
)

// errChunkEnd is no failure. A format returns it where a batch may begin, and so keeps a readAhead from passing that place.
var errChunkEnd = errors.New("end of a chunk")

// chunksAhead keeps the cores busy. More than a few would wait for the one that sequences.
func chunksAhead() int {
	if cores := runtime.GOMAXPROCS(0); cores > 1 {
		return min(2*cores, 8)
	}
	return 0
}

// next returns the next record, which is valid until the next call.
func (a *readAhead) next() (*pending, error) {
	for {
		if p, err := a.nextOrPause(); err != errChunkEnd {
			return p, err
		}
	}
}

// isDrained reports whether all records that were read have been returned.
func (a *readAhead) isDrained() bool {
	chunks, _ := a.pool.Pending()
	if a.current != nil && a.taken == len(a.current.records) {
		chunks--
	}
	return chunks == 0 && (!a.hasLast || a.err == errChunkEnd)
}

func (a *readAhead) nextOrPause() (*pending, error) {
	if a.maxChunks == 0 {
		return a.takeLast()
	}
	if a.current == nil || a.taken == len(a.current.records) {
		a.release()
		limit := min(1+a.read/2, a.maxChunks)
		for chunks, _ := a.pool.Pending(); chunks < limit && !a.hasLast; chunks++ {
			a.readChunk()
		}
		a.current, _ = a.pool.First()
		if a.current == nil {
			return a.takeLast()
		}
	}
	a.taken++
	return &a.current.records[a.taken-1], nil
}

// release makes the current chunk a spare one, if there is any.
func (a *readAhead) release() {
	if a.current != nil {
		a.spare = append(a.spare, a.current)
		a.current, a.taken = nil, 0
		a.pool.Release()
	}
}

func (a *readAhead) takeLast() (*pending, error) {
	if !a.hasLast {
		a.err = a.in.Next(&a.last.Record)
	}
	if a.hasLast, a.last.decoded.ok = false, false; a.err == nil && sizeOf(&a.last.Record) <= workerBytes {
		if a.inline == nil {
			a.inline = a.newWorker()
		}
		a.inline.reset()
		a.inline.decode(&a.last)
	}
	return &a.last, a.err
}

func (a *readAhead) readChunk() {
	if len(a.spare) == 0 {
		a.spare = append(a.spare, &chunk{worker: a.newWorker()})
	}
	c, rec := a.spare[len(a.spare)-1], &a.last.Record
	c.memory.Reset()
	earlier := c.records
	c.records, a.read = c.records[:0], a.read+1
	for total := int64(0); total < chunkBytes && len(c.records) < chunkRecords>>max(0, 4-a.read); {
		a.err = a.in.Next(rec)
		size := sizeOf(rec)
		a.hasLast = a.err != nil || size > workerBytes
		if a.hasLast {
			break
		}
		c.records, total = slices.Grow(c.records, 1)[:len(c.records)+1], total+size
		own := &c.records[len(c.records)-1].Record
		*own = *rec
		own.Text, own.Messages, own.Former = c.memory.Bytes.Clone(rec.Text), c.memory.Clone(rec.Messages), c.memory.Clone(rec.Former)
	}
	clear(earlier[min(len(c.records), len(earlier)):]) // they may point to large values
	if len(c.records) == 0 {
		return
	}
	a.spare = a.spare[:len(a.spare)-1]
	a.pool.Start(0, func() *chunk {
		c.worker.reset()
		for i := range c.records {
			c.worker.decode(&c.records[i])
		}
		return c
	})
}

func sizeOf(rec *Record) int64 {
	size := int64(len(rec.Text))
	for i := range rec.Messages {
		size += rec.Messages[i].Bytes()
	}
	return size
}

// drop forgets what was read, and keeps its memory for the next piece of the input.
func (a *readAhead) drop() {
	if a.hasLast || a.err != io.EOF { // the caller has stopped early, and may do so again
		a.read = 0
	}
	for {
		a.current, _ = a.pool.First()
		if a.current == nil {
			break
		}
		a.release()
	}
	a.hasLast = false
}

// close returns when no worker is running.
func (a *readAhead) close() {
	a.drop()
	a.pool.Close()
}
