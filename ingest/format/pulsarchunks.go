package format

import (
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// chunks joins messages that were larger than an entry may be, which a producer has cut
// into chunks. Those of several producers may lie among each other, and some may come
// twice. The joined message is at the position of its last chunk.
type chunks struct {
	max   int64 // bytes
	bytes int64
	known map[string]*chunked // by the id that its producer gave the message
	old   []*chunked          // those of known, and some that were replaced, in order of their first chunk
}

// chunked is a message of which chunks have come.
type chunked struct {
	id       string
	payload  []byte // of those
	next     int64  // chunk
	count    int64
	hasBegin bool // the first chunk has come
	isCut    bool // a chunk before next is missing

	// Of the first of its chunks that has come.
	at        segments.Position
	published segments.Millis
}

// bytes is about what one takes in memory, beside its payload.
func (one *chunked) bytes() int64 { return 200 + int64(len(one.id)) }

// join adds the payload of a chunk. With the last it returns the message, else nil.
func (c *chunks) join(m *fields, payload []byte, at segments.Position) (*chunked, error) {
	id, chunk, count := string(m.text[chunkUUID]), int64(m.number[chunkID]), int64(m.number[numChunks])
	if chunk < 0 || chunk >= count || id == "" {
		return nil, fmt.Errorf("it is chunk %d of %d of the message %q", chunk, count, id)
	}
	one := c.known[id]
	if one == nil || chunk == 0 {
		// Also if there is one: a producer that was started anew may have counted to the
		// same id, and one that lost its connection sends again.
		c.forget(one)
		one = &chunked{id: id, count: count, hasBegin: chunk == 0, at: at, published: segments.Millis(m.number[publishTime])}
		c.known[id], c.old = one, append(c.old, one)
		c.bytes += one.bytes()
	}
	switch {
	case count != one.count:
		return nil, fmt.Errorf("it is a chunk of a message that has %d of them, or %d", one.count, count)
	case chunk < one.next:
		return nil, nil // it came before
	}
	one.isCut = one.isCut || chunk > one.next
	one.next = chunk + 1
	if !one.isCut {
		one.payload = append(one.payload, payload...)
		c.bytes += int64(len(payload))
	}
	for c.bytes > c.max {
		if c.old[0] == one {
			return nil, fmt.Errorf("messages in chunks take more than the %d bytes allowed", c.max)
		}
		c.forget(c.old[0]) // its producer has died, or it was whole long ago
		c.bytes -= c.old[0].bytes()
		c.old = c.old[1:]
	}
	if one.next < one.count {
		return nil, nil
	}
	whole := *one
	c.free(one)
	return &whole, nil
}

func (c *chunks) forget(one *chunked) {
	if one != nil && c.known[one.id] == one {
		delete(c.known, one.id)
		c.free(one)
	}
}

func (c *chunks) free(one *chunked) {
	c.bytes -= int64(len(one.payload))
	one.payload = nil
}

// firstUnfinished returns the first entry of the messages that still lack their last chunk, or None. It leaves out
// messages that were published before a time.
func (c *chunks) firstUnfinished(since segments.Millis) segments.Position {
	// A producer that reconnects can send the last chunks of a whole message again, so the latest ones stay known.
	const keptWhole = 256
	if surplus := len(c.old) - keptWhole; surplus > keptWhole {
		c.old = slices.DeleteFunc(c.old, func(one *chunked) bool {
			surplus--
			isDropped := surplus >= 0 && (one.next == one.count || c.known[one.id] != one)
			if isDropped {
				c.forget(one)
				c.bytes -= one.bytes()
			}
			return isDropped
		})
	}
	for _, one := range c.old {
		if one.next < one.count && one.published >= since && c.known[one.id] == one {
			return one.at
		}
	}
	return segments.None
}
