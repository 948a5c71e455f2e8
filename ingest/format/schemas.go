package format

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
)

// schemas makes JSON of values, and maybe keys, that are Avro or Protobuf.
type schemas struct {
	unit     Unit
	reader   schema.Reader
	json     jsonText                             // has the texts of the messages
	keyOf    func(jsontext.Value) ([]byte, error) // makes a key of its JSON
	messages []segments.Message

	settings *Settings
	findings *mapping.Findings
	meanings map[*declared.Type]*evolution.Schema // that were asked for
	id       int                                  // replaces evolution.Schema.ID unless it is 0
	digestAt func(id int) (uint32, error)         // see evolution.Schema.DigestAt

	emptyDeletes bool
	isPulsar     bool // see emptyPayloads
}

func newSchemas(s *Settings) *schemas {
	style := schema.Style{
		BytesByContent: s.BytesByContent, IsMerged: s.Partial, IsUnsent: unsentFor(s.Unavailable).isIn, MaxBytes: s.MaxLineBytes,
		IsFormer:    mapping.HasFormerSchemas(s.Findings),
		UnsetIsNull: s.HasEvents(), // other producers leave out what has not changed
	}
	if rules := s.rules(); len(rules.DeleteWhen) > 0 {
		style.DefaultIsNull = rules.TestsForNull
	}
	f := &schemas{unit: s.Unit(), emptyDeletes: s.EmptyDeletes, isPulsar: s.isPulsar(), reader: schema.Reader{Decoder: s.Schemas, Style: style, Earlier: s.EarlierKeys}}
	f.settings, f.digestAt = s, s.Schemas.Digest
	f.keyOf, f.findings, f.meanings = f.json.key, s.Findings, make(map[*declared.Type]*evolution.Schema)
	return f
}

// decodeRecord replaces the keys and values of a record by their JSON.
func (f *schemas) decodeRecord(rec *Record) error {
	f.json.reset(nil, anyNames)
	f.messages, rec.Types = f.messages[:0], nil
	for _, m := range rec.Messages {
		if err := f.decode(rec, &m); errors.Is(err, schema.ErrData) {
			return f.unit.BadRecord(rec, err)
		} else if err != nil {
			return fmt.Errorf("%s %d: %w", f.unit, record.Number(f.unit, rec.Line), err)
		}
		if len(rec.Messages) > 1 { // the reader uses its memory again
			m.Key, m.Value = bytes.Clone(m.Key), bytes.Clone(m.Value)
		}
		f.messages = append(f.messages, m)
	}
	rec.Messages = f.messages
	return nil
}

func (f *schemas) decode(rec *Record, m *segments.Message) error {
	header := takeHeader(m, schema.ValueHeader)
	if err := f.decodeKey(rec, m); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	return f.decodeValue(rec, m, header)
}

func (f *schemas) decodeKey(rec *Record, m *segments.Message) error {
	if m.Key == nil {
		return nil
	}
	key, err := f.reader.Key(m.Key, headerOfName(m, schema.KeyHeader), m.Value)
	if err != nil || key.JSON == nil {
		return err
	}
	takeHeader(m, schema.KeyHeader)
	return f.setKey(rec, m, &key)
}

// setKey gives a message a key that was decoded.
func (f *schemas) setKey(rec *Record, m *segments.Message, key *schema.Decoded) (err error) {
	m.Key = key.Bare
	if key.Bare == nil {
		m.Key, err = f.keyOf(key.JSON)
	}
	record.NotesOf(rec).HasTypedKeys = key.JSON[0] != '"' // a text is the key, whatever it spells
	rec.IsRevised = rec.IsRevised || key.IsRevised
	return err
}

func (f *schemas) decodeValue(rec *Record, m *segments.Message, header []byte) error {
	if m.Value == nil || f.emptyDeletes && m.Key != nil && len(m.Value) == 0 {
		return nil
	}
	value, err := f.reader.Value(m.Value, header)
	switch {
	case f.isPulsar && errors.Is(err, schema.ErrData) && f.deleteIfEmpty(m):
		return nil
	case err != nil:
		return fmt.Errorf("value: %w", err)
	case value.Bare != nil:
		m.Value = value.Bare
	case value.JSON[0] == '"':
		m.Value, err = f.json.string(value.JSON)
	default: // a null with a schema deletes nothing
		m.Value, rec.Types = value.JSON, value.Types
	}
	rec.IsRevised = rec.IsRevised || value.IsRevised
	f.noteMeaning(rec)
	return err
}

// noteMeaning takes a record whose value was decoded.
func (f *schemas) noteMeaning(rec *Record) {
	if f.reader.Style.IsFormer {
		return
	}
	meaning, isKnown := f.meanings[rec.Types]
	if !isKnown {
		wrapped, isReshaped := f.reader.Decoder.Meaning(rec.Types)
		meaning = wrapped
		if meaning != nil && f.id != 0 {
			meaning.ID = f.id
		}
		if meaning != nil {
			meaning.SetDigest(*rec.Types)
			meaning.DigestAt = f.digestAt
			f.noteFormerMarkers(meaning.Rules, rec.Types)
		}
		f.meanings[rec.Types] = meaning
		mapping.AddFact(f.findings, mapping.CurrentSchemas)
		if isReshaped {
			mapping.AddFact(f.findings, mapping.Reshaped)
		}
	}
	record.NotesOf(rec).Schema = meaning
}

// noteFormerMarkers counts a column of DeleteWhen as found if it is an alias of a field of a row, and the option has that field, too.
// It is then no misspelling, although no record may have it any more. rules may be nil.
func (f *schemas) noteFormerMarkers(rules *evolution.Rules, row *declared.Type) {
	conditions := f.settings.rules().DeleteWhen
	for _, former := range conditions {
		isNewName := func(c mapping.Condition) bool {
			return rules.IsFormerPath(former.Path, c.Path) && mapping.Declares(row, c.Path)
		}
		if slices.ContainsFunc(conditions, isNewName) {
			f.findings.AddMarkers(mapping.Markers{former.Path.String(): true})
		}
	}
}

// deleteIfEmpty makes a delete of a message with a key and an empty value, and reports whether it is such a message.
func (f *schemas) deleteIfEmpty(m *segments.Message) bool {
	if m.Key == nil || !isEmpty(m.Value) {
		return false
	}
	if !f.emptyDeletes { // or it is one already
		m.Value = nil
	}
	return true
}

// takeHeader returns the last header of a name, or nil, and takes all of them from a message: they say nothing
// true about its JSON. The list that the message had stays as it is.
func takeHeader(m *segments.Message, name string) []byte {
	for _, p := range slices.Backward(m.Properties) {
		if p.Key == name {
			if m.Properties = slices.DeleteFunc(slices.Clone(m.Properties), func(p segments.Property) bool { return p.Key == name }); len(m.Properties) == 0 {
				m.Properties = nil
			}
			return p.Value
		}
	}
	return nil
}

// headerOfName returns the last header of a name, or nil.
func headerOfName(m *segments.Message, name string) (value []byte) {
	for i := range m.Properties {
		if m.Properties[i].Key == name {
			value = m.Properties[i].Value
		}
	}
	return value
}
