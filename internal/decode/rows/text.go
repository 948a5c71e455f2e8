package rows

import (
	"bytes"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/util/bytemask"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// Text is an input in UTF-8.
type Text struct {
	In         io.Reader
	MaxBytes   int // of a row
	Memory     limits.Memory
	SkipBytes  int64 // a longer row does not fit into Memory, and is skipped; 0: none is
	MayWait    bool  // reading can block, as on a pipe, so rows that have come do not wait for a full chunk
	ChunkBytes int   // less than the usual size, for a small file; may be 0
	Batching   Batching
}

// chunkBytes is the size of a chunk of text, unless a row is longer. It fits into the cache of a core.
const chunkBytes = 256 << 10

// buffer holds the text that was read, and is in no chunk yet.
type buffer struct {
	Text
	rest []byte
	own  []byte // the memory of rest, if it has the usual size and no chunk has a part of it
	line int64  // with which rest begins
	err  error  // that follows rest

	// A chunk is larger than the cache of a core. So the bytes at which it is divided are looked for while it is read.
	sets   []bytemask.Set
	masks  masks
	marked int // bytes of rest that the masks have
}

// masks has a mask for each set of a buffer.
type masks [delimiters + 1]bytemask.Mask

// The places of the sets and their masks. JSON lines have only the first.
const (
	lineFeeds = iota
	quoteMarks
	delimiters
)

// mark makes the masks those of the first n bytes of rest.
func (b *buffer) mark(n int) {
	for i, set := range b.sets {
		b.masks[i] = set.FindFrom(b.masks[i], b.rest[:n], min(b.marked, n))
	}
	b.marked = n
}

func newBuffer(t Text) buffer {
	if t.ChunkBytes <= 0 || t.ChunkBytes > chunkBytes {
		t.ChunkBytes = chunkBytes
	}
	own := make([]byte, 0, t.ChunkBytes)
	if t.Batching.IsOn() {
		t.ChunkBytes = min(t.ChunkBytes, t.Batching.firstBytes())
	}
	return buffer{Text: t, rest: own, own: own, line: 1}
}

// isFull reports whether rest is more than a row with its line end can be.
func (b *buffer) isFull() bool { return len(b.rest) > b.MaxBytes+len("\r\n") }

// more reads on. Callers look through all of rest each time, so a long one is doubled.
func (b *buffer) more() {
	n := len(b.rest)
	want := min(max(2*n, b.ChunkBytes), max(b.MaxBytes, n)+b.ChunkBytes)
	if n == cap(b.rest) {
		size := max(want, min(4*want, longRowBytes))
		b.rest, b.own = append(make([]byte, 0, size), b.rest...), nil
	}
	for want = min(want, cap(b.rest)); b.err == nil && len(b.rest) < want; {
		var got int
		got, b.err = b.In.Read(b.rest[len(b.rest):want])
		if b.rest = b.rest[:len(b.rest)+got]; b.MayWait && got > 0 && n < b.ChunkBytes {
			return
		}
	}
}

// cut returns how many bytes of rest make the next chunk, or 0 if it has no whole row. wholeRows returns how many bytes of a text
// that goes on are whole rows.
func (b *buffer) cut(wholeRows func(text []byte) int) int {
	if b.Batching.IsOn() { // chunks have the size of a batch, and a last row without a line end has its own
		if len(b.rest) < b.ChunkBytes && b.err == nil {
			b.fill()
		}
		if n := wholeRows(b.rest[:min(len(b.rest), b.ChunkBytes)]); n > 0 {
			return n
		}
	}
	if b.err == io.EOF {
		return len(b.rest)
	}
	return wholeRows(b.rest)
}

// stepBytes is how much of a chunk is read at a time. It stays in the cache until it is marked, and several cores can read it from a file.
const stepBytes = 2 * chunkBytes

// fill reads until rest has the size of a chunk.
func (b *buffer) fill() {
	if cap(b.rest) < b.ChunkBytes {
		b.rest = append(b.newMemory(), b.rest...)
		b.own = b.rest[:0]
	}
	for b.err == nil && len(b.rest) < b.ChunkBytes {
		// Even steps leave no short one at the end, which the input would copy through its buffer.
		left := b.ChunkBytes - len(b.rest)
		steps := (left + stepBytes - 1) / stepBytes
		var got int
		got, b.err = b.In.Read(b.rest[len(b.rest):][:(left+steps-1)/steps])
		b.rest = b.rest[:len(b.rest)+got]
		b.mark(len(b.rest))
	}
}

// newMemory returns memory for a chunk, and for the next ones if they are a little larger.
func (b *buffer) newMemory() []byte { return make([]byte, 0, b.ChunkBytes+b.ChunkBytes/16) }

// resize makes the next chunks as large as a batch, if their rows are like those of the first n bytes of rest. As JSON, each row
// has so many members, and extraBytes more.
func (b *buffer) resize(n, rows, members, extraBytes int) {
	if b.Batching.IsOn() {
		rowBytes := n/max(rows, 1) + 1
		b.ChunkBytes = rowBytes * b.Batching.Rows(rowBytes+extraBytes, members)
		if rowBytes > partBytes { // such rows make no batch, and the memory for the next one can wait
			b.ChunkBytes = chunkBytes
		}
	}
}

// resizeForJSON is resize for objects.
func (b *buffer) resizeForJSON(n, rows int) {
	sample := b.rest[:min(n, 16<<10)]
	b.resize(n, rows, bytes.Count(sample, []byte(`":`))*(n/max(rows, 1))/len(sample), 0)
}

// piece is the text of a chunk.
type piece struct {
	text []byte
	own  []byte // memory that can be used again after the chunk
	line int64  // with which text begins

	all       []byte // text, before a row was read
	firstLine int64
	masks     masks // of all
}

func (p *piece) Bytes() int { return len(p.all) }

func (p *piece) Rewind() { p.text, p.line = p.all, p.firstLine }

// take moves n bytes with so many line ends to p, and takes the memory that p had.
func (b *buffer) take(p *piece, n, lines int) {
	b.mark(n)
	free, freeMasks := p.own, p.masks
	*p = piece{text: b.rest[:n:n], line: b.line, all: b.rest[:n:n], firstLine: b.line, masks: b.masks}
	b.masks, b.marked = freeMasks, 0
	b.rest, b.line = b.rest[n:], b.line+int64(lines)
	if n > aheadBytes && len(b.rest) < n/2 { // the next chunks must not keep the memory of a large value
		b.rest = bytes.Clone(b.rest)
	}
	if len(b.rest) > b.ChunkBytes/2 || b.err != nil {
		b.own = nil
		return
	}
	if cap(free) < b.ChunkBytes {
		free = b.newMemory()
	}
	p.own, b.own, b.rest = b.own, free, append(free, b.rest...)
}

// Reuse returns done if it is a chunk of this type, or else a new one.
func Reuse[T any](done Chunk) *T {
	if c, ok := any(done).(*T); ok {
		return c
	}
	return new(T)
}
