package reconcile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Identity is what the messages of one row have in common, usually the digest of their key.
type Identity [2]uint64

// IdentityOf returns a digest as an Identity, which sorts in the same way.
func IdentityOf(d segments.Digest) Identity {
	return Identity{binary.BigEndian.Uint64(d[:8]), binary.BigEndian.Uint64(d[8:])}
}

// Compare returns -1, 0 or 1.
func (id Identity) Compare(other Identity) int { return slices.Compare(id[:], other[:]) }

// Side is one input of a join: it sorts messages by identity, and folds those of each. A caller that matches rows in another way
// than by key can use it alone. Close it afterwards.
type Side struct {
	sorter *spill.Sorter
	packed []byte
}

// NewSide returns an empty side. maxMemory is that of NewJoin.
func NewSide(maxMemory int64) *Side { return &Side{sorter: NewSorter(maxMemory)} }

// Close frees the memory and the temporary file.
func (s *Side) Close() { s.sorter.Close() }

// Add adds a copy of a message, behind those of its identity with lower numbers. It keeps the kind, the key, the value and its mark, the
// properties, the ordering key, the times and the change id.
func (s *Side) Add(id Identity, number uint64, m *segments.Message, note []byte) error {
	s.packed = pack(s.packed[:0], m, note)
	return s.sorter.Add(spill.Key{id[0], id[1], number}, s.packed)
}

// State is what the messages of one key come to. Without any, it is fold.NoValue.
type State struct {
	segments.Message
	Note []byte // that was added with the message

	Identity            Identity
	FirstNumber, Number uint64          // of the first and the last message
	Winner              uint64          // the number of the message that has given the state
	Published           segments.Millis // the latest publish time of all

	memory []byte            // of the message and the note
	stored *segments.Message // nil unless the key has pending messages
}

// pendingNote is the note of a pending message. Others of the stored side have none.
var pendingNote = []byte("\x00pending")

// HasPending reports whether the state includes messages of Join.ReadPending.
func (s *State) HasPending() bool { return s.stored != nil }

// Stored returns the state without those messages.
func (s *State) Stored() *segments.Message { return cmp.Or(s.stored, &s.Message) }

// Reset makes it the state of a key without messages.
func (s *State) Reset() {
	*s = State{Message: fold.NoValue(), Identity: s.Identity, Published: math.MinInt64, memory: s.memory}
}

// add folds in the next message.
func (s *State) add(rule fold.Rule, r *spill.Record) {
	next, note := unpack(r.Data)
	if s.stored == nil && bytes.Equal(note, pendingNote) {
		s.stored = new(s.Clone())
	}
	if s.Key == nil {
		s.FirstNumber = r.Key[2]
	}
	s.Number, s.Published = r.Key[2], max(s.Published, next.PublishTime)
	switch rule.Next(fold.RowOf(&s.Message), fold.RowOf(&next)) {
	case fold.Keep:
		return
	case fold.Merge:
		next.Value = fold.Merged(s.Value, next.Value)
	}
	s.Winner = r.Key[2]
	s.memory = pack(s.memory[:0], &next, note)
	s.Message, s.Note = unpack(s.memory)
}

// Keys reads the states of a side in the order of their identities.
type Keys struct {
	rule   fold.Rule
	read   spill.Reader
	ahead  spill.Record
	isOver bool
}

// Keys begins to read. It can be called again.
func (s *Side) Keys(ctx context.Context, rule fold.Rule) (*Keys, error) {
	read, err := s.sorter.Sorted(ctx)
	if err != nil {
		return nil, err
	}
	k := &Keys{rule: rule, read: read}
	return k, k.advance()
}

// Next sets the next state, or returns io.EOF.
func (k *Keys) Next(to *State) error {
	id, hasKey := k.peek()
	if !hasKey {
		return io.EOF
	}
	return k.take(id, to)
}

func (k *Keys) peek() (_ Identity, hasKey bool) { return Identity(k.ahead.Key[:2]), !k.isOver }

// take folds the next messages, as long as they have an identity.
func (k *Keys) take(id Identity, to *State) error {
	to.Identity = id
	to.Reset()
	for !k.isOver && Identity(k.ahead.Key[:2]) == id {
		to.add(k.rule, &k.ahead)
		if err := k.advance(); err != nil {
			return err
		}
	}
	return nil
}

func (k *Keys) advance() error {
	err := k.read(&k.ahead)
	if err == io.EOF {
		k.isOver = true
		return nil
	}
	return err
}

// pack appends what a join needs of a message.
func pack(b []byte, m *segments.Message, note []byte) []byte {
	text := func(text []byte) {
		if text == nil {
			b = append(b, 0)
		} else {
			b = append(binary.AppendUvarint(b, uint64(len(text))+1), text...)
		}
	}
	b = append(b, byte(m.Kind), byte(m.Exactness))
	b = binary.LittleEndian.AppendUint64(b, uint64(m.PublishTime))
	rank := fold.Rank(m)
	b = binary.LittleEndian.AppendUint64(b, uint64(rank.Millis))
	b = binary.LittleEndian.AppendUint32(b, uint32(rank.Nanos))
	b = binary.AppendVarint(b, int64(m.Change.Time))
	b = binary.AppendVarint(b, m.Change.LSN)
	text(note)
	text(m.Key)
	text(m.Value)
	text(m.OrderingKey)
	for _, p := range m.Properties {
		text([]byte(p.Key))
		text(p.Value)
	}
	return b
}

// unpack reads a packed message, which shares the memory of b.
func unpack(b []byte) (m segments.Message, note []byte) {
	m.Position, m.BatchSize = segments.None, 1
	m.Kind, m.Exactness = segments.Kind(b[0]), segments.Exactness(b[1])
	m.PublishTime = segments.Millis(binary.LittleEndian.Uint64(b[2:]))
	fold.SetRank(&m, segments.Instant{Millis: segments.Millis(binary.LittleEndian.Uint64(b[10:])), Nanos: int32(binary.LittleEndian.Uint32(b[18:]))})
	b = b[22:]
	number := func() int64 {
		value, n := binary.Varint(b)
		b = b[n:]
		return value
	}
	m.Change = segments.ChangeID{Time: segments.Millis(number()), LSN: number()}
	text := func() (text []byte) {
		size, n := binary.Uvarint(b)
		b = b[n:]
		if size > 0 {
			text, b = b[:size-1], b[size-1:]
		}
		return text
	}
	note, m.Key, m.Value, m.OrderingKey = text(), text(), text(), text()
	for len(b) > 0 {
		m.Properties = append(m.Properties, segments.Property{Key: string(text()), Value: text()})
	}
	return m, note
}
