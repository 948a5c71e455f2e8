package database

import (
	"runtime"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// Chunks is the pipeline behind a scan or a spool. The caller fills one chunk with rows, other cores turn the earlier chunks into batches
// or digests, and the caller takes these in order. The memory of a chunk that was taken is filled again. Close it afterwards.
type Chunks[C any] struct {
	Filling *C

	take    func(*C) error
	working *ahead.Pool[*C]
	spare   []*C
}

// NewChunks returns an empty pipeline. take runs on the caller's goroutine, and must leave its chunk empty.
func NewChunks[C any](take func(*C) error) *Chunks[C] {
	return &Chunks[C]{Filling: new(C), take: take, working: ahead.NewPool[*C]()}
}

// Close waits for the other goroutines, and drops the chunks that were not taken.
func (c *Chunks[C]) Close() { c.working.Close() }

// Start gives the chunk that fills to work on another goroutine, and begins the next one. It takes older chunks until each core has one.
func (c *Chunks[C]) Start(work func(*C)) error {
	chunk := c.Filling
	c.working.Start(0, func() *C {
		work(chunk)
		return chunk
	})
	c.Filling = new(C)
	if last := len(c.spare) - 1; last >= 0 {
		c.Filling, c.spare = c.spare[last], c.spare[:last]
	}
	return c.takeUntil(min(runtime.GOMAXPROCS(0), 8))
}

// Flush takes all chunks that were started.
func (c *Chunks[C]) Flush() error { return c.takeUntil(0) }

func (c *Chunks[C]) takeUntil(left int) error {
	for pending, _ := c.working.Pending(); pending > left; pending-- {
		chunk, _ := c.working.First()
		c.working.Release()
		c.spare = append(c.spare, chunk)
		if err := c.take(chunk); err != nil {
			return err
		}
	}
	return nil
}
