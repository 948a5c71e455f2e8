package manifest

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Merged is a source that is all partitions of a topic of Kafka, or a live topic of Pulsar. A program that does not
// know it would add their records again.
type Merged struct {
	Name string `json:"name"`

	// Turn rises by one with each commit of the source. Two imports can merge the same records in different
	// orders, so each commit must be made from the one before it.
	Turn int64 `json:"turn"`

	Topic      string      `json:"topic"`        // in Kafka or Pulsar
	ID         string      `json:"id,omitempty"` // of that topic; empty: unknown
	Partitions []Partition `json:"partitions"`   // by their numbers

	Pulsar *Pulsar `json:"pulsar,omitempty"` // has the partitions of Pulsar; nil for Kafka

	Lag Lag `json:"lag"`
}

// Partition is how far one of a Merged source is. It has no open transaction.
type Partition struct {
	Next   int64                `json:"next"`    // offset
	Epoch  segments.Null[int32] `json:"epoch"`   // leader epoch in which Next was reached
	ReadAt segments.Millis      `json:"read_at"` // when Next was last the end of the partition, or when its import began
}

// Lag is how far a topic was behind its source when an import last committed. Imports that find nothing new
// commit seldom.
type Lag struct {
	At      time.Time                      `json:"at"`
	Records int64                          `json:"records"`          // offsets that Kafka had beyond those of the topic
	Oldest  segments.Null[segments.Millis] `json:"oldest"`           // time of the next of them, if it was read
	Failing time.Time                      `json:"failing,omitzero"` // since when imports stop with an error; zero: they do not
}

var mergedPartitions = feature{name: "merged_partitions", need: byWriters, isUsed: func(m *Manifest) bool { return len(m.Merged) > 0 }}

// LogName is the name of a source with offsets: the given one, or else that of the last such source.
func (m *Manifest) LogName(source string) string { return cmp.Or(source, m.LastLog, "kafka") }

// IsMerged reports whether a source has merged partitions. An empty name is the LogName.
func (m *Manifest) IsMerged(name string) bool { return m.mergedAt(m.LogName(name)) >= 0 }

func (m *Manifest) mergedAt(name string) int {
	return slices.IndexFunc(m.Merged, func(s Merged) bool { return s.Name == name })
}

// MergedSource returns a copy of a source with merged partitions. An empty name is the LogName. A source that is new
// has no Partitions, and one that had partition 0 alone has that. Others cannot be merged, and it reports false.
func (m *Manifest) MergedSource(ctx context.Context, name string) (_ Merged, ok bool, _ error) {
	name = m.LogName(name)
	if i := m.mergedAt(name); i >= 0 {
		s := m.Merged[i]
		s.Partitions, s.Pulsar = slices.Clone(s.Partitions), s.Pulsar.Clone()
		return s, true, nil
	}
	known, exists, err := m.Source(ctx, name)
	if err != nil || known.Log == nil {
		return Merged{Name: name}, !exists, err
	}
	topic, isFirst := strings.CutSuffix(known.Log.Partition, "-0")
	p := Partition{Next: known.Lines, Epoch: known.Log.Epoch, ReadAt: segments.MillisOf(cmp.Or(known.Log.ReadAt, m.Time))}
	return Merged{Name: name, Turn: known.Lines, Topic: topic, ID: known.Log.ID, Partitions: []Partition{p}}, isFirst && len(known.Log.Open) == 0, nil
}

// setMerged stores the source of the append, if it has one.
func (e Append) setMerged(ctx context.Context, m *Manifest) error {
	if i := slices.IndexFunc(e.Sources, func(s Source) bool { return s.Log != nil && m.IsMerged(s.Name) }); i >= 0 {
		return conflict("source %q has merged partitions", e.Sources[i].Name)
	}
	if e.Merged == nil {
		return nil
	}
	known, ok, err := m.MergedSource(ctx, e.Merged.Name)
	if err != nil {
		return err
	}
	if !ok || e.Merged.Turn != known.Turn+1 {
		return conflict("source %q is at turn %d, not %d", known.Name, known.Turn, e.Merged.Turn-1)
	}
	m.Merged = append(slices.DeleteFunc(slices.Clone(m.Merged), func(s Merged) bool { return s.Name == known.Name }), *e.Merged)
	if e.Merged.Pulsar == nil { // Pulsar has a default name of its own
		m.LastLog = known.Name
	}
	return nil
}
