package format

import (
	"bytes"
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Pulsar's compaction takes an empty payload for a delete, and many of its clients could not send a null. But an empty payload
// can also be a value: a text, or a Protobuf message with default values. So it deletes its key wherever it cannot be a value,
// and would otherwise be refused or become a row of nulls:
//
//   - Its schema has no empty value. The decoders of schemas see to that.
//   - The options take a key, a value or a change event from it.
//   - The other values of the topic are JSON objects.

// emptyPayloads is a layer over the formats of Pulsar for the last two cases.
type emptyPayloads struct {
	format
	settings *Settings

	hasRows, hasOthers bool // among the values so far: JSON objects, and anything else
	hasRecalled        bool // the values of earlier inputs count, too
	hasWarned          bool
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
			if err := f.judge(m, rec.mayBeEmpty); err != nil {
				return err
			}
		}
	}
	return nil
}

// judge decides about an empty payload by the other values of the topic. isText says that its schema is that of strings.
func (f *emptyPayloads) judge(m *segments.Message, isText bool) error {
	if err := f.recall(); err != nil {
		return err
	}
	// If a topic begins with an empty payload, nothing is known yet. A table is then taken to be one of rows.
	expectsRows := !f.hasOthers && !isText && f.settings.NeedsKeys
	switch {
	case !f.hasRows && !expectsRows:
	case m.Key != nil:
		m.Kind = segments.KindTombstone // the value stays empty, so the message is the same if it is read again
	case f.settings.IsForEventTable && !f.hasWarned:
		f.hasWarned = true
		f.settings.Warn("a message has an empty payload and no key, so its row has no values")
	}
	return nil
}

func (f *emptyPayloads) see(value []byte) {
	if !f.hasRows && len(value) > 0 {
		f.hasRows = isJSONObject(value)
		f.hasOthers = !f.hasRows
	}
}

// recall looks at some values that the topic has, unless this input has had a row.
func (f *emptyPayloads) recall() error {
	if f.hasRows || f.hasRecalled {
		return nil
	}
	const enough = 100
	seen := 0
	for value, err := range mapping.StoredValues(f.settings.Findings) {
		if err != nil {
			return err
		}
		f.see(value)
		seen++
		if f.hasRows || seen == enough {
			break
		}
	}
	f.hasRecalled = true
	return nil
}

// isEmpty reports whether a value has no bytes, and is not null.
func isEmpty(value []byte) bool { return value != nil && len(value) == 0 }

func isJSONObject(value []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(value), []byte("{")) && jsontext.Value(value).IsValid()
}
