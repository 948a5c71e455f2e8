package format

import (
	"bytes"
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Pulsar's compaction takes an empty payload for a delete, and many of its clients could not send a null. But an empty payload
// can also be a value: a text, or a Protobuf message with default values. So it deletes its key wherever it cannot be a value,
// and would otherwise be refused or become a row of nulls:
//
//   - Its schema has no empty value. The decoders of schemas see to that.
//   - The options take a key, a value or a change event from it.
//   - The other values of the topic are JSON objects.
//
// Where the other values do not tell, the record is Unsure.

// emptyPayloads is a layer over the formats of Pulsar for the last two cases.
type emptyPayloads struct {
	format
	settings *Settings

	hasRows, hasOthers bool // the facts mapping.ObjectPayloads and mapping.OtherPayloads
	hasRecalled        bool // some stored values were looked at
	hasStoredEmpty     bool // the topic has an empty value from an earlier input
	hasWarned          bool
}

func newEmptyPayloads(inner format, s *Settings) *emptyPayloads {
	return &emptyPayloads{
		format: inner, settings: s,
		hasRows: mapping.HasFact(s.Findings, mapping.ObjectPayloads), hasOthers: mapping.HasFact(s.Findings, mapping.OtherPayloads),
	}
}

func (f *emptyPayloads) Next(rec *Record) error {
	if err := f.format.Next(rec); err != nil {
		return err
	}
	s := f.settings
	for i := range rec.Messages {
		m := &rec.Messages[i]
		switch {
		case !isEmpty(m.Value):
			f.see(m.Value)
		case s.HasEvents() || s.mapsValues():
			if m.Key != nil {
				m.Value = nil
			}
		case mapping.StoredValues(s.Findings) != nil:
			if err := f.judge(rec, m); err != nil {
				return err
			}
		}
	}
	return nil
}

// judge decides about an empty payload by the other values of the topic.
func (f *emptyPayloads) judge(rec *Record, m *segments.Message) error {
	if err := f.recall(); err != nil {
		return err
	}
	s := f.settings
	hasTable := s.NeedsKeys || s.IsForEventTable
	mayBeValue := f.hasOthers || f.hasStoredEmpty || record.NotesOf(rec).MayBeEmpty
	switch {
	case m.Key == nil:
		if f.hasRows && s.IsForEventTable && !f.hasWarned {
			f.hasWarned = true
			s.Warn("a message has an empty payload and no key, so its row has no values")
		}
	case f.hasRows:
		m.Kind = segments.KindTombstone // the value stays empty, so the message is the same if it is read again
		if f.hasOthers {
			rec.Unsure = "an empty payload has deleted its key, but it may be a value, because only some values of the topic are JSON objects; " +
				"if it is a delete, set empty_is_tombstone=true"
		}
	case hasTable && !mayBeValue: // the topic begins with a delete, or it is a set of keys
		rec.Unsure = "an empty payload was stored as a value, because the topic has no other values yet, but Pulsar's compaction takes it for a delete; " +
			"if it is one, set empty_is_tombstone=true"
	case hasTable:
		mapping.AddFact(s.Findings, mapping.TrustedEmpty)
	}
	return nil
}

// see notes the kind of a value. The first JSON object of a topic raises a doubt if empty payloads before it were trusted.
func (f *emptyPayloads) see(value []byte) {
	facts := f.settings.Findings
	switch {
	case len(value) == 0:
	case f.hasRows && value[0] == '{': // spares the parsing of each row
	case isJSONObject(value):
		if !f.hasRows && mapping.HasFact(facts, mapping.TrustedEmpty) {
			f.settings.doubtInput("an empty payload was stored as a value, but it may be a delete, because JSON objects have followed it; " +
				"if it is one, set empty_is_tombstone=true")
		}
		f.hasRows = true
		mapping.AddFact(facts, mapping.ObjectPayloads)
	case !f.hasOthers:
		f.hasOthers = true
		mapping.AddFact(facts, mapping.OtherPayloads)
	}
}

// recall looks at some values that the topic has, unless it is known to have rows. Releases up to 0.5.0 and Go programs store no facts.
func (f *emptyPayloads) recall() error {
	if f.hasRows || f.hasRecalled {
		return nil
	}
	const enough, enoughEmpty = 100, 100_000 // an earlier release has stored deletes as empty values, so those say less
	seen, seenEmpty := 0, 0
	for value, err := range mapping.StoredValues(f.settings.Findings) {
		if err != nil {
			return err
		}
		f.see(value)
		if len(value) == 0 {
			seenEmpty++
		} else {
			seen++
		}
		if f.hasRows || seen == enough || seenEmpty == enoughEmpty {
			break
		}
	}
	f.hasRecalled, f.hasStoredEmpty = true, seenEmpty > 0
	return nil
}

// isEmpty reports whether a value has no bytes, and is not null.
func isEmpty(value []byte) bool { return value != nil && len(value) == 0 }

func isJSONObject(value []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(value), []byte("{")) && jsontext.Value(value).IsValid()
}
