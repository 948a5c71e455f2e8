package segments

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// Ranged reads of blocks are at most fetchBytes, or one block if that is
// larger. Two blocks are read in one go if what lies between the wanted bytes
// of both is less than fetchGap: reading that costs less than a request.
// Pages of an index go by pageFetchBytes, since a merge reads many indexes at
// once and holds a read of each.
const (
	fetchBytes     = 8 << 20
	fetchGap       = 64 << 10
	pageFetchBytes = 1 << 20
)

// bound limits one ranged read: its bytes, and the unwanted bytes between two wanted ranges.
type bound struct{ bytes, gap int64 }

// byteRange is a range of bytes in an object.
type byteRange struct{ off, bytes int64 }

func (e byteRange) end() int64 { return e.off + e.bytes }

// reach returns how many of n ascending ranges one read gets, and the range of that read.
func reach(n int, at func(int) byteRange, most bound) (int, byteRange) {
	whole := at(0)
	for i := 1; i < n; i++ {
		next := at(i)
		if next.off-whole.end() >= most.gap || next.end()-whole.off > most.bytes {
			return i, whole
		}
		whole.bytes = next.end() - whole.off
	}
	return n, whole
}

// fetched is bytes of an object, with their offset.
type fetched struct {
	off   int64
	bytes []byte
}

// fetch reads e from source. What is for the error: a block, a page.
func fetch(ctx context.Context, source Source, e byteRange) (fetched, error) {
	s := fetched{off: e.off, bytes: make([]byte, e.bytes)}
	return s, s.fill(ctx, source)
}

// fetchInto is fetch for a caller that has memory, and does not change the bytes. Those of a Buffer may stay where they are.
func fetchInto(ctx context.Context, source Source, e byteRange, allocate func(int64) []byte) (fetched, error) {
	if buffer, ok := source.(bufferSource); ok {
		for chunk := range buffer.chunksAt(e.off, e.bytes) {
			if int64(len(chunk)) == e.bytes {
				return fetched{e.off, chunk}, nil
			}
		}
	}
	s := fetched{off: e.off, bytes: allocate(e.bytes)}
	return s, s.fill(ctx, source)
}

// fill reads the bytes of s.
func (s fetched) fill(ctx context.Context, source Source) error {
	if err := source.ReadAt(ctx, s.bytes, s.off); err != nil {
		return fmt.Errorf("read %d bytes at %d: %w", len(s.bytes), s.off, err)
	}
	return nil
}

// Reads that run ahead are at most aheadReads, of aheadBytes together, with the one
// that is waited for.
const (
	aheadReads = 9
	aheadBytes = 2 * fetchBytes
)

// fetchAhead yields what fetch reads of each byteRange, in order, and reads the next
// ones meanwhile. When it ends, no read is running.
func fetchAhead(ctx context.Context, source Source, list []byteRange) iter.Seq2[fetched, error] {
	type result struct {
		fetched
		err error
	}
	reads := ahead.Reader[byteRange, result]{
		MaxJobs: aheadReads, MaxBytes: aheadBytes, Ramp: true,
		Size: func(e byteRange) int64 { return e.bytes },
		Do: func(ctx context.Context, e byteRange) result {
			s, err := fetch(ctx, source, e)
			return result{s, err}
		},
	}
	return func(yield func(fetched, error) bool) {
		for r := range reads.Run(ctx, slices.Values(list)) {
			if !yield(r.fetched, r.err) || r.err != nil {
				return
			}
		}
	}
}

// at is the bytes of e, which lies in s.
func (s fetched) at(e byteRange) []byte {
	return s.bytes[e.off-s.off : e.end()-s.off : e.end()-s.off]
}
