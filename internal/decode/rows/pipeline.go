package rows

import (
	"io/fs"
	"slices"
	"sync/atomic"

	input "github.com/ledgerfold/ledgerfold/internal/decode/record"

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

// BatchDecoder makes one result of all rows of a chunk. It is safe for concurrent use, and can be compared with ==.
type BatchDecoder interface {
	// DecodeBatch returns nil and the reason if the rows must be taken one by one. It may leave the chunk at any row. It returns
	// Stretches if that is true of only some rows.
	DecodeBatch(Chunk) (Batch, input.Reason)
}

// Batch is the result of a BatchDecoder.
type Batch interface {
	// Release frees a batch that nobody takes.
	Release()
}

// Pipeline returns the results of a file's rows in order. One goroutine reads chunks ahead, and others decode
// them. The caller decides all that depends on earlier rows, so results and errors are the same on any number
// of cores.
//
// Before a chunk, the caller can ask for its rows as a batch. The goroutines prepare the next chunks in the way in which the caller
// has asked for the last one. If that turns out to be wrong, the chunk is decoded again, so only the time depends on it.
type Pipeline[T any] struct {
	file       File
	newDecoder func() Decoder[T]
	ahead      int
	batching   atomic.Pointer[BatchDecoder] // for the next chunks; nil for rows

	pool     *ahead.Pool[*part[T]] // nil without goroutines, and during the first chunk
	spare    chan *part[T]         // from the caller back to the goroutine that reads
	err      error                 // that follows the last chunk
	current  *part[T]
	results  []T  // of current, not returned yet
	isPeeked bool // current is untouched, and results is not set

	// A chunk that is not taken as a batch is decoded twice. So after several in a row, ever more of the next ones are not tried.
	refused, untried int
}

const (
	// A part ends within its chunk at these sizes: short rows under a long header grow without a bound.
	partBytes = 4 << 20
	partRows  = maxBatchRows + maxBatchRows/8

	// aheadBytes is the memory of chunks at which no more are read ahead.
	aheadBytes = 16 << 20
)

// NewPipeline reads a file, of which so many chunks are decoded ahead. With 0 it starts no goroutine, and reads no more
// than the next row needs. The caller closes it.
func NewPipeline[T any](file File, chunksAhead int, newDecoder func() Decoder[T]) *Pipeline[T] {
	return &Pipeline[T]{file: file, newDecoder: newDecoder, ahead: chunksAhead}
}

// Next returns the next result, or an error of File.Next. The result and its bytes are valid until the next call.
func (p *Pipeline[T]) Next() (*T, error) {
	for len(p.results) == 0 {
		switch part := p.current; {
		case p.isPeeked:
			p.isPeeked = false
			if part == nil || !part.isDivided {
				p.backOff()
			}
		case part != nil && !part.isDone:
			part.fill()
		default:
			p.batching.Store(nil)
			p.untried = max(0, p.untried-1)
			p.advance()
		}
		if p.current == nil {
			return nil, p.err
		}
		p.current.toRows()
		p.results = p.current.results
	}
	result := &p.results[0]
	p.results = p.results[1:]
	return result, nil
}

func (p *Pipeline[T]) backOff() {
	const patience, mostUntried = 4, 8
	p.refused++
	p.untried = min(max(0, p.refused-patience), mostUntried)
}

// PeekBatch returns the next rows as a batch, if they are a whole chunk of which the decoder makes one. Otherwise it returns nil, and
// the reason if it has tried. The batch stays the pipeline's until TakeBatch. Next releases it, and returns the first of its rows.
// Earlier results become invalid.
func (p *Pipeline[T]) PeekBatch(d BatchDecoder) (Batch, input.Reason) {
	if !p.isPeeked {
		if !p.IsAtChunk() || p.untried > 0 {
			return nil, ""
		}
		p.batching.Store(&d)
		p.advance()
		p.isPeeked = true
	}
	if p.current == nil {
		return nil, ""
	}
	if p.current.triedBy != d {
		p.current.tryBatch(d)
	}
	return p.current.batch, p.current.reason
}

// IsAtChunk reports whether the next row is the first of its chunk.
func (p *Pipeline[T]) IsAtChunk() bool {
	return p.isPeeked || len(p.results) == 0 && (p.current == nil || p.current.isDone)
}

// TakeBatch passes over the rows of the batch that PeekBatch has just returned, which becomes the caller's.
func (p *Pipeline[T]) TakeBatch() {
	p.current.batch, p.current.isDone, p.isPeeked = nil, true, false
	p.refused = 0
}

// advance makes the next chunk the current one. After the last, there is none.
func (p *Pipeline[T]) advance() {
	done := p.current
	if done != nil && len(done.later) > 0 {
		p.results = nil
		done.nextStretch()
		return
	}
	p.current, p.results = nil, nil
	if done != nil && done.isLarge() { // its memory must be free while the next chunk is read
		*done = part[T]{decoder: p.newDecoder()}
	}
	switch {
	case p.pool != nil:
		if done != nil {
			p.release(done)
		}
		p.current, _ = p.pool.First()
	case p.err != nil:
	case p.ahead > 0 && done != nil: // the first chunk has shown how the caller takes them
		parts := p.ahead + 1 // with the current one
		p.pool, p.spare = ahead.NewPool[*part[T]](), make(chan *part[T], parts)
		p.spare <- done
		p.pool.Feed(parts, aheadBytes, p.startNext)
		p.current, _ = p.pool.First()
	default:
		p.current = p.read(done)
	}
}

// release gives up a part of the pool. Spare parts do not count against aheadBytes, so a large one is kept only if
// it is the next to be reused.
func (p *Pipeline[T]) release(b *part[T]) {
	if len(p.spare) == 0 || b.bytes <= aheadBytes/cap(p.spare) {
		p.spare <- b // there are never more parts than it holds
	}
	p.pool.Release()
}

// startNext reads a chunk and starts to decode it. It reports false after the last one.
func (p *Pipeline[T]) startNext() bool {
	var done *part[T]
	select {
	case done = <-p.spare:
	default:
	}
	b := p.read(done)
	if b == nil {
		return false
	}
	p.pool.Start(int64(b.bytes), func() *part[T] {
		if d := p.batching.Load(); d != nil {
			b.tryBatch(*d)
		}
		if b.batch == nil {
			b.toRows()
		}
		return b
	})
	return true
}

// read returns a part with the next chunk, or nil. It may reuse one that is done.
func (p *Pipeline[T]) read(b *part[T]) *part[T] {
	if b == nil {
		b = &part[T]{decoder: p.newDecoder()}
	}
	b.whole, p.err = p.file.Next(b.whole)
	b.chunk, b.later, b.isDivided = b.whole, nil, false
	if p.err != nil {
		return nil
	}
	b.bytes, b.triedBy, b.hasRows, b.isDone = b.chunk.Bytes(), nil, false, false
	return b
}

// Close waits for the goroutines.
func (p *Pipeline[T]) Close() {
	if p.pool != nil {
		p.pool.Close()
	}
	p.current, p.results, p.isPeeked, p.err = nil, nil, false, fs.ErrClosed
}

// part holds the results of a chunk, or of a part of it.
type part[T any] struct {
	whole Chunk     // as the file has returned it
	bytes int       // of that
	chunk Chunk     // whole, or the current one of its stretches
	later Stretches // that follow chunk

	isDivided bool // so some of its rows are in batches

	decoder Decoder[T]
	row     Row
	results []T
	room    []byte
	hasRows bool // results is of this chunk
	isDone  bool // the chunk has no more rows

	triedBy BatchDecoder
	batch   Batch        // of the whole chunk; nil if triedBy has made none
	reason  input.Reason // for that
}

// isLarge reports whether the part holds too much memory to be reused.
func (b *part[T]) isLarge() bool { return b.bytes >= aheadBytes || cap(b.room) >= 2*partBytes }

func (b *part[T]) tryBatch(d BatchDecoder) {
	b.dropBatch()
	b.chunk.Rewind()
	b.batch, b.reason = d.DecodeBatch(b.chunk)
	b.triedBy, b.hasRows = d, false
	if stretches, ok := b.batch.(Stretches); ok {
		for i := range stretches {
			stretches[i].triedBy = d
		}
		b.later, b.isDivided = append(stretches, b.later...), true
		b.nextStretch()
	}
}

// nextStretch makes the first of the later stretches the chunk.
func (b *part[T]) nextStretch() {
	s := b.later[0]
	b.later[0], b.later = Stretch{}, b.later[1:]
	b.chunk, b.batch, b.reason, b.triedBy = s.Chunk, s.Batch, s.Why, s.triedBy
	b.hasRows, b.isDone = false, false
}

func (b *part[T]) dropBatch() {
	if b.batch != nil {
		b.batch.Release()
	}
	b.batch = nil
}

// toRows gives the part the first results of its chunk, unless it has results.
func (b *part[T]) toRows() {
	if !b.hasRows {
		b.dropBatch()
		b.chunk.Rewind()
		b.fill()
		b.hasRows = true
	}
}

func (b *part[T]) fill() {
	b.results, b.room, b.isDone = b.results[:0], b.room[:0], false
	outgrown := 0 // bytes of earlier memory of room, which results still refer to
	for b.decoder.Reset(); len(b.results) < partRows && outgrown+len(b.room)+b.decoder.Held() < partBytes; {
		had := cap(b.room)
		if b.isDone = !b.chunk.Next(&b.row, &b.room); b.isDone {
			return
		}
		n := len(b.results)
		if n == cap(b.results) {
			b.results = slices.Grow(b.results, min(3*n+1, partRows-n))
		}
		b.results = b.results[:n+1]
		b.decoder.Decode(&b.results[n], &b.row, &b.room)
		if cap(b.room) != had {
			outgrown += had
		}
	}
}
