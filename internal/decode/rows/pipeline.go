package rows

import (
	"io/fs"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// Decoder makes results of rows. It is for one goroutine, and a result does not depend on other rows.
type Decoder[T any] interface {
	// Decode sets result to that of a row. What that needs beside the row can be added to *room.
	Decode(result *T, row *Row, room *[]byte)

	// Held returns about how many bytes the decoder itself holds for its results.
	Held() int

	// Reset says that the results so far are no longer needed.
	Reset()
}

// Pipeline returns the results of a file's rows in order. One goroutine reads chunks ahead, and others decode
// them. The caller decides all that depends on earlier rows, so results and errors are the same on any number
// of cores.
type Pipeline[T any] struct {
	file       File
	newDecoder func() Decoder[T]

	pool    *ahead.Pool[*batch[T]] // nil without goroutines
	spare   chan *batch[T]         // from the caller back to the goroutine that reads
	err     error                  // that follows the last batch
	current *batch[T]
	results []T // of current, not returned yet
}

const (
	// A batch ends within its chunk at these sizes: short rows under a long header grow without a bound.
	batchBytes = 4 << 20
	batchRows  = 8192

	// aheadBytes is the memory of chunks at which no more are read ahead.
	aheadBytes = 16 << 20
)

// NewPipeline reads a file, of which so many chunks are decoded ahead. With 0 it starts no goroutine, and reads no more
// than the next row needs. The caller closes it.
func NewPipeline[T any](file File, chunksAhead int, newDecoder func() Decoder[T]) *Pipeline[T] {
	p := &Pipeline[T]{file: file, newDecoder: newDecoder}
	if chunksAhead > 0 {
		batches := chunksAhead + 1 // with the current one
		p.pool, p.spare = ahead.NewPool[*batch[T]](), make(chan *batch[T], batches)
		p.pool.Feed(batches, aheadBytes, p.startNext)
	}
	return p
}

// Next returns the next result, or an error of File.Next. The result and its bytes are valid until the next call.
func (p *Pipeline[T]) Next() (*T, error) {
	for len(p.results) == 0 {
		if p.advance(); p.current == nil {
			return nil, p.err
		}
		p.results = p.current.results
	}
	result := &p.results[0]
	p.results = p.results[1:]
	return result, nil
}

// advance makes the next batch the current one. After the last, there is none.
func (p *Pipeline[T]) advance() {
	switch b := p.current; {
	case b != nil && !b.isDone:
		b.fill()
	case p.pool != nil:
		p.current, p.results = nil, nil
		if b != nil {
			p.release(b)
		}
		p.current, _ = p.pool.First()
	case p.err == nil:
		p.current, p.results = nil, nil
		if p.current = p.read(b); p.current != nil {
			p.current.fill()
		}
	}
}

// release gives up a batch of the pool. Spare batches do not count against aheadBytes, so a large one is kept only if
// it is the next to be reused.
func (p *Pipeline[T]) release(b *batch[T]) {
	if len(p.spare) == 0 || b.bytes <= aheadBytes/cap(p.spare) {
		p.spare <- b // there are never more batches than it holds
	}
	p.pool.Release()
}

// startNext reads a chunk and starts to decode it. It reports false after the last one.
func (p *Pipeline[T]) startNext() bool {
	var done *batch[T]
	select {
	case done = <-p.spare:
	default:
	}
	b := p.read(done)
	if b == nil {
		return false
	}
	p.pool.Start(int64(b.bytes), func() *batch[T] {
		b.fill()
		return b
	})
	return true
}

// read returns a batch with the next chunk, or nil. It may reuse one that is done.
func (p *Pipeline[T]) read(b *batch[T]) *batch[T] {
	if b == nil || b.bytes >= aheadBytes || cap(b.room) >= 2*batchBytes {
		b = &batch[T]{decoder: p.newDecoder()}
	}
	if b.chunk, p.err = p.file.Next(b.chunk); p.err != nil {
		return nil
	}
	b.bytes = b.chunk.Bytes()
	return b
}

// Close waits for the goroutines.
func (p *Pipeline[T]) Close() {
	if p.pool != nil {
		p.pool.Close()
	}
	p.current, p.results, p.err = nil, nil, fs.ErrClosed
}

// batch holds the results of a chunk, or of a part of it.
type batch[T any] struct {
	chunk Chunk
	bytes int // of the chunk

	decoder Decoder[T]
	row     Row
	results []T
	room    []byte
	isDone  bool // the chunk has no more rows
}

func (b *batch[T]) fill() {
	b.results, b.room, b.isDone = b.results[:0], b.room[:0], false
	for b.decoder.Reset(); len(b.results) < batchRows && len(b.room)+b.decoder.Held() < batchBytes; {
		if b.isDone = !b.chunk.Next(&b.row, &b.room); b.isDone {
			return
		}
		n := len(b.results)
		if n == cap(b.results) {
			b.results = slices.Grow(b.results, min(3*n+1, batchRows-n))
		}
		b.results = b.results[:n+1]
		b.decoder.Decode(&b.results[n], &b.row, &b.room)
	}
}
