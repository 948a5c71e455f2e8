package rows

import (
	"bytes"

	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/bytemask"
)

// Stretches is the Batch of a chunk of which only some parts become batches. They have all its rows, in order. A Pipeline treats each as a
// chunk of its own.
type Stretches []Stretch

// Stretch is a part of a chunk with its batch, or if that is nil with the reason.
type Stretch struct {
	Chunk Chunk
	Batch Batch
	Why   input.Reason

	triedBy BatchDecoder
}

// With adds what BatchDecoder.DecodeBatch has made of the next part.
func (s Stretches) With(part Chunk, b Batch, why input.Reason) Stretches {
	if inner, ok := b.(Stretches); ok {
		return append(s, inner...)
	}
	return append(s, Stretch{Chunk: part, Batch: b, Why: why})
}

// Release implements Batch.
func (s Stretches) Release() {
	for _, stretch := range s {
		if stretch.Batch != nil {
			stretch.Batch.Release()
		}
	}
}

// LineChunk is a chunk of OpenLines.
type LineChunk interface {
	ColumnChunk

	// Text returns all lines of the chunk, and Lines how many of them have a line end.
	Text() []byte
	Lines() int

	// Cut passes over so many lines, and returns them as a chunk that shares the memory of this one.
	Cut(lines int) LineChunk
}

func (c *lineChunk) Text() []byte { return c.all }

func (c *lineChunk) Lines() int { return c.masks[lineFeeds].Count() }

func (c *lineChunk) Cut(lines int) LineChunk {
	n := 0
	for range lines {
		n += bytes.IndexByte(c.text[n:], '\n') + 1
	}
	part := &lineChunk{maxBytes: c.maxBytes, textOnly: c.textOnly, isUnchecked: c.isUnchecked}
	part.scanner.OnlyNumbers = c.scanner.OnlyNumbers
	part.all, part.firstLine = c.text[:n:n], c.line
	part.masks[lineFeeds] = bytemask.Of('\n').Find(nil, part.all)
	part.Rewind()
	c.text, c.line = c.text[n:], c.line+int64(lines)
	return part
}
