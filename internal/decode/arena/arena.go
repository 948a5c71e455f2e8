// Package arena keeps copies of many small messages in memory that is used again, so that they cost no allocations.
package arena

import (
	"slices"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/segments"
)

// blockBytes is the size of the largest blocks. The first ones are smaller, for arenas that stay small.
const blockBytes = 64 << 10

// Of hands out slices, which are valid until Reset. The zero value is ready to use.
type Of[T any] struct {
	blocks [][]T
	used   int // blocks
	free   []T // of the last of these
}

// Make returns n elements, which may have old values. It is never nil.
func (a *Of[T]) Make(n int) []T {
	for n >= len(a.free) {
		most := blockBytes / int(unsafe.Sizeof(a.free[0]))
		if n > most/4 {
			return make([]T, n)
		}
		if a.used == len(a.blocks) {
			a.blocks = append(a.blocks, make([]T, most>>max(0, 5-a.used)))
		}
		a.free, a.used = a.blocks[a.used], a.used+1
	}
	made := a.free[:n:n]
	a.free = a.free[n:]
	return made
}

// Clone returns a copy, which is nil if s is.
func (a *Of[T]) Clone(s []T) []T {
	if s == nil {
		return nil
	}
	return append(a.Make(len(s))[:0], s...)
}

// Reset takes all slices back. It keeps only the blocks that they were in.
func (a *Of[T]) Reset() {
	a.blocks, a.used, a.free = slices.Delete(a.blocks, a.used, len(a.blocks)), 0, nil
}

// Clear is Reset for elements that point to large values. These are in no block, and would stay in memory.
func (a *Of[T]) Clear() {
	a.Reset()
	for _, block := range a.blocks {
		clear(block)
	}
}

// Messages is an arena of messages with all that they point to.
type Messages struct {
	Bytes      Of[byte]
	messages   Of[segments.Message]
	properties Of[segments.Property]
}

// Clone returns copies of messages. Each gets some more properties behind its own.
func (a *Messages) Clone(messages []segments.Message, more ...segments.Property) []segments.Message {
	messages = a.messages.Clone(messages)
	for i := range messages {
		m := &messages[i]
		m.Key, m.OrderingKey, m.Value = a.Bytes.Clone(m.Key), a.Bytes.Clone(m.OrderingKey), a.Bytes.Clone(m.Value)
		if n := len(m.Properties) + len(more); n > 0 {
			m.Properties = append(append(a.properties.Make(n)[:0], m.Properties...), more...)
		}
		for j := range m.Properties {
			m.Properties[j].Value = a.Bytes.Clone(m.Properties[j].Value)
		}
	}
	return messages
}

// Reset takes all copies back.
func (a *Messages) Reset() {
	a.Bytes.Reset()
	a.messages.Clear()
	a.properties.Clear()
}
