package manifest

import (
	"cmp"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// PulsarIDProperty is the last property of a message from Pulsar whose position is not its message id, and has that id.
const PulsarIDProperty = "pulsar.id"

// Pulsar is the cursor of a live topic of Pulsar.
type Pulsar struct {
	Subscription string            `json:"subscription"` // that keeps Pulsar from deleting what the topic lacks
	Partitions   []PulsarPartition `json:"partitions"`   // by their numbers; one for a topic without partitions

	IsPartitioned bool `json:"partitioned,omitzero"` // so positions are assigned, and are no message ids

	// DecodesAll says that messages with a native Protobuf schema, and those that name no schema version, are decoded like
	// all others. It is set if the first messages have a schema that changes their bytes. A topic that has read messages
	// without it keeps the bytes of those two kinds.
	DecodesAll bool `json:"decodes_all,omitzero"`

	// Siblings is set if the source is one partition of several, and is how many there were at the last import.
	Siblings int `json:"siblings,omitempty"`

	// These are the latest change event and the latest TRUNCATE of merged partitions. A later import compares its events
	// with them, to notice that a TRUNCATE is out of order.
	Latest    Instant `json:"latest,omitzero"`
	Truncated Instant `json:"truncated,omitzero"`
}

// Instant orders the change events of one connector.
type Instant struct {
	Nanos       int64 `json:"nanos,string"`        // since 1970, when the connector has made the event
	LogPosition int64 `json:"log_position,string"` // in the database; 0: unknown
}

// Compare returns -1, 0 or 1 if i is before, at or after another instant.
func (i Instant) Compare(other Instant) int {
	return cmp.Or(cmp.Compare(i.Nanos, other.Nanos), cmp.Compare(i.LogPosition, other.LogPosition))
}

// PulsarPartition is how far one partition has been read. Its positions are message ids of Pulsar, or None.
type PulsarPartition struct {
	First segments.Position `json:"first"` // entry that was ever read; 0:0 if earlier ones were missed

	// Last is the last entry that was read. If only a part of its batch was added, it has the index of the last such message.
	Last     segments.Position `json:"last"`
	Checksum uint32            `json:"checksum,omitzero"` // of that entry; 0: unknown

	// Unfinished is the first entry with a chunk of a message that is not complete at Last.
	Unfinished segments.Position `json:"unfinished"`

	// Next is the first entry after Last that can have a message. Between them are only markers, aborted messages, ends
	// of ledgers, and what a doubt has reported as lost.
	Next segments.Position `json:"next"`

	// EventTime is that of the last change event of a merged partition. A tombstone after it has none of its own.
	EventTime Instant `json:"event_time,omitzero"`

	// IsCompacted says that the first import is not done with the compacted view, which has the messages before Next.
	IsCompacted bool `json:"compacted,omitzero"`
}

// NewPulsarPartition returns the cursor of a partition of which nothing was read.
func NewPulsarPartition() PulsarPartition {
	return PulsarPartition{First: segments.None, Last: segments.None, Unfinished: segments.None, Next: segments.None}
}

// Has reports whether the message with an id was read.
func (p PulsarPartition) Has(id segments.Position) bool {
	if p.Last.Batch < 0 {
		return !id.After(p.Last.EndOfEntry())
	}
	return !id.After(p.Last)
}

// Clone returns a copy that shares no memory, or nil for nil.
func (p *Pulsar) Clone() *Pulsar {
	if p == nil {
		return nil
	}
	c := *p
	c.Partitions = slices.Clone(p.Partitions)
	return &c
}

// ReadsPulsar reports whether the topic has the cursor of a live topic of Pulsar.
func (m *Manifest) ReadsPulsar() bool {
	return slices.ContainsFunc(m.Merged, func(s Merged) bool { return s.Pulsar != nil })
}

// Subscriptions describes those that the topic has in Pulsar, for people.
func (m *Manifest) Subscriptions() (list []string) {
	for _, s := range m.Merged {
		if s.Pulsar != nil {
			list = append(list, s.Pulsar.Subscription+" at "+s.Topic)
		}
	}
	return list
}

var pulsarCursor = feature{name: "pulsar_cursor", need: byWriters, isUsed: (*Manifest).ReadsPulsar}

var pulsarDecoding = feature{name: "pulsar_decoding", need: byWriters, isUsed: func(m *Manifest) bool {
	return slices.ContainsFunc(m.Merged, func(s Merged) bool { return s.Pulsar != nil && s.Pulsar.DecodesAll })
}}
