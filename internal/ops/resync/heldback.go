package resync

import (
	"context"
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Records can wait behind whatever has stopped a topic. The differences alone would give each key only its last state, and the
// log and the history would lack the changes in between. So the resync appends these records first, as the scratch topic has them.
// It recognizes them there by a property, which never leaves the scratch topic.

const heldBackProperty = "\x00held back"

func tagHeldBack(m *segments.Message) {
	m.Properties = slices.Concat([]segments.Property{{Key: heldBackProperty}}, m.Properties)
}

// untag removes the property, and reports whether the message had it.
func untag(m *segments.Message) bool {
	if len(m.Properties) == 0 || m.Properties[0].Key != heldBackProperty {
		return false
	}
	m.Properties = m.Properties[1:]
	if len(m.Properties) == 0 {
		m.Properties = nil
	}
	return true
}

// messages yields the compacted view of the scratch topic.
func (s *scratch) messages(ctx context.Context) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for m, err := range source.Read(ctx, s.topic, readerlib.Options{View: readerlib.Compacted}) {
			untag(&m)
			if !yield(m, err) {
				return
			}
		}
	}
}

// heldBack yields the messages of the scratch topic that the topic has not read, in order.
func (s *scratch) heldBack(ctx context.Context) iter.Seq2[segments.Message, error] {
	if !s.sieve.hasHeldBack {
		return nil
	}
	return func(yield func(segments.Message, error) bool) {
		for m, err := range source.Read(ctx, s.topic, readerlib.Options{View: readerlib.Raw}) {
			isWanted := untag(&m) && m.Key != nil
			if (isWanted || err != nil) && !yield(m, err) {
				return
			}
		}
	}
}
