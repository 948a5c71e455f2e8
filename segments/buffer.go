package segments

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
)

// chunkBytes is the size of the chunks that a Buffer makes for what is written to it.
const chunkBytes = 64 << 10

// Buffer is bytes in memory that can be read again from any place. It is an
// objstore.Body. It grows by chunks, so that a growing segment is never copied.
type Buffer struct {
	chunks [][]byte
	starts []int64 // of the chunks
	size   int64
}

// Write appends p. It never fails.
func (b *Buffer) Write(p []byte) (int, error) {
	rest := p
	if n := len(b.chunks); n > 0 {
		last := &b.chunks[n-1]
		fits := min(len(p), cap(*last)-len(*last))
		*last, rest, b.size = append(*last, p[:fits]...), p[fits:], b.size+int64(fits)
	}
	if len(rest) > 0 {
		b.adopt(append(make([]byte, 0, max(len(rest), int(min(b.size, chunkBytes)))), rest...))
	}
	return len(p), nil
}

// WriteWithoutCopy appends p, which nobody may change afterwards.
func (b *Buffer) WriteWithoutCopy(p []byte) {
	if len(p) > 0 {
		b.adopt(slices.Clip(p))
	}
}

// adopt appends a chunk that is not empty, whose memory becomes the buffer's.
func (b *Buffer) adopt(chunk []byte) {
	b.chunks, b.starts, b.size = append(b.chunks, chunk), append(b.starts, b.size), b.size+int64(len(chunk))
}

// Chunks returns the bytes in the pieces in which they lie, which the caller must not change. A folder store writes them without a copy.
func (b *Buffer) Chunks() [][]byte { return b.chunks }

// ReadAt implements io.ReaderAt.
func (b *Buffer) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 {
		return 0, errors.New("read of a buffer before its start")
	}
	n := 0
	for chunk := range b.chunksAt(off, int64(len(p))) {
		n += copy(p[n:], chunk)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// Source returns the buffer as a Source.
func (b *Buffer) Source() Source { return bufferSource{b} }

type bufferSource struct{ *Buffer }

func (s bufferSource) ReadAt(_ context.Context, p []byte, off int64) error {
	_, err := s.Buffer.ReadAt(p, off)
	return err
}

// Size is the number of bytes.
func (b *Buffer) Size() int64 { return b.size }

// chunksAt yields the bytes [off, off+n), as far as there are any, without a copy.
func (b *Buffer) chunksAt(off, n int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		i, _ := slices.BinarySearch(b.starts, off+1)
		for end := min(off+n, b.size); off < end; i++ {
			chunk := b.chunks[i-1][off-b.starts[i-1]:]
			if chunk = chunk[:min(int64(len(chunk)), end-off)]; !yield(chunk) {
				return
			}
			off += int64(len(chunk))
		}
	}
}

// copyAt is a copy of the n bytes at off, which are there.
func (b *Buffer) copyAt(off, n int64) []byte {
	p := make([]byte, 0, n)
	for chunk := range b.chunksAt(off, n) {
		p = append(p, chunk...)
	}
	return p
}
