package fold

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// NoValue returns what a key holds before its first message.
func NoValue() segments.Message { return segments.Message{Kind: segments.KindTombstone} }

// HasValue reports whether a key that holds a message has a value.
func HasValue(m *segments.Message) bool { return m.Kind != segments.KindTombstone }

// Overwrite returns the messages after which a key that holds one message has the value of another one, or no value.
// Snapshots, restores and corrections of half-written rows all force values this way.
//
// A value that would stay, or parts of which would, is deleted first. A message that would lose by its event time gets
// that of the one that is held. The messages have no position and no publish time, and share the memory of want.
func (r Rule) Overwrite(held, want *segments.Message) []segments.Message {
	m := segments.Message{Position: segments.None, BatchSize: 1, Key: want.Key, EventTime: want.EventTime, EventNanos: want.EventNanos}
	if m.Key == nil {
		m.Key = held.Key
	}
	if r.ByEvent() {
		SetRank(&m, Later(Rank(want), Rank(held)))
	}
	tombstone := m
	if !HasValue(want) {
		return []segments.Message{tombstone}
	}
	m.Value, m.Properties, m.OrderingKey = want.Value, want.Properties, want.OrderingKey
	m.Exactness = want.Exactness
	effect := r.Next(RowOf(held), RowOf(&m))
	if effect == Keep || effect == Merge && !bytes.Equal(Merged(held.Value, m.Value), m.Value) {
		return []segments.Message{tombstone, m}
	}
	return []segments.Message{m}
}

// IsSameRow reports whether two messages say the same of their key. The order of columns does not matter.
// The spelling of their names does: readers get the value as it is stored, and a table can have a column for each spelling.
func IsSameRow(a, b *segments.Message) bool {
	switch {
	case !HasValue(a) || !HasValue(b):
		return HasValue(a) == HasValue(b)
	case len(b.Properties) > 0 && !hasProperties(a, b.Properties):
		return false // rows have no properties, and say nothing of them
	case bytes.Equal(a.Value, b.Value):
		return true
	case len(a.Value) != len(b.Value) || a.Value[0] != '{' || byteSum(a.Value) != byteSum(b.Value):
		return false
	}
	x, y := jsontext.Value(a.Value).Clone(), jsontext.Value(b.Value).Clone()
	if keyspell.Canonicalize(&x) != nil || keyspell.Canonicalize(&y) != nil {
		return partial.HaveSameMembers(a.Value, b.Value) // they may be almost JSON
	}
	return bytes.Equal(x, y)
}

// hasProperties reports whether a stored message has the properties of another one. It may also have its id in Pulsar, if that
// could not be its position.
func hasProperties(m *segments.Message, wanted []segments.Property) bool {
	own := m.Properties
	if len(own) == len(wanted)+1 && own[len(wanted)].Key == manifest.PulsarIDProperty {
		own = own[:len(wanted)]
	}
	return slices.EqualFunc(own, wanted, func(a, b segments.Property) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) })
}

// byteSum is the same for the same bytes in any order. It saves parsing most values that differ.
func byteSum(b []byte) (sum uint64) {
	for _, c := range b {
		sum += uint64(c) * uint64(c)
	}
	return sum
}
