// Package reading is what a topic remembers of how its inputs are read: the key columns and their spelling,
// the event time, which rows delete, and how values are decoded.
//
// A topic can have inputs of several kinds, such as a CSV file, then change events, then a few message lines.
// So it has a Way for each kind, and all share the key. resolve.go decides how the next input is read,
// import.go keeps the memory of one import, and keys.go finds the key that a user means.
package reading

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Memory is what a topic remembers. It has names and addresses, and neither data nor secrets.
type Memory struct {
	Spelling string `json:"spelling,omitempty"` // of keys, as keyspell.Parse reads it
	Ways     []Way  `json:"ways,omitempty"`     // in the order of their first use
	Late     bool   `json:"late,omitzero"`      // the topic had messages before it remembered anything

	Drop    []string `json:"drop,omitempty"`    // columns that no input may store
	Dropped []string `json:"dropped,omitempty"` // those of them that a row has had; a later input may lack them

	// RecordKeys says for each log whether the keys of its records are those of their rows; see Way.logName.
	RecordKeys map[string]mapping.KeyMatch `json:"record_keys,omitempty"`

	// KeyColumns has the mapping.Findings.KeyColumn of each log that has one.
	KeyColumns map[string]string `json:"key_columns,omitempty"`

	// Markers says which columns of delete-when an input has had.
	Markers mapping.Markers `json:"delete_columns,omitempty"`

	Decimals mapping.Decimals `json:"decimals,omitzero"` // of all CSV files so far

	// Facts has what else the records have shown, including the tables that change events have named; see tables.go.
	Facts mapping.Facts `json:"facts,omitempty"`

	// Schema is the newest schema of Avro that the values have had, or nil. If they had records of several names, it is that of the
	// first one, and OtherSchemas has the newest one of each other record.
	Schema       *evolution.Schema   `json:"avro,omitzero"`
	OtherSchemas []*evolution.Schema `json:"other_avro,omitempty"`

	// Resolutions has the aliases and defaults that records with their own positions have got.
	Resolutions evolution.Resolutions `json:"avro_resolutions,omitzero"`

	// EarlierColumns has the lists of Way.Columns with which files were read, one for each length, shortest first; see columns.go.
	EarlierColumns colname.Lists `json:"earlier_columns,omitempty"`

	// TimeUnit is the unit of event times that are numbers.
	TimeUnit eventtime.Unit `json:"time_unit,omitzero"`

	// Keys has the primary keys of the change events. IsRekeying says that some rows have the next one already.
	Keys       primarykey.Tables `json:"keys,omitempty"`
	IsRekeying bool              `json:"rekeying,omitzero"`

	// Layouts has the columns of each table that the change events name.
	Layouts map[string]primarykey.Layout `json:"layouts,omitempty"`

	Unknown jsontext.Value `json:",embed"` // of later releases
}

// Way says how inputs of one kind are read. The fields are those of format.Settings.
type Way struct {
	Format string `json:"format,omitempty"`
	Source string `json:"source,omitempty"` // of a log

	Key        string   `json:"key,omitempty"`
	Value      string   `json:"value,omitempty"`
	EventTime  string   `json:"event_time,omitempty"`
	TimeFormat string   `json:"time_format,omitempty"`
	DeleteWhen []string `json:"delete_when,omitempty"`
	Drop       []string `json:"-"` // stored in Memory, because it holds for all kinds of input

	Columns     []string `json:"columns,omitempty"`
	HeaderLine  int      `json:"header_line,omitzero"`
	Delimiter   string   `json:"delimiter,omitempty"`
	Encoding    string   `json:"encoding,omitempty"`
	NullText    []string `json:"null_text,omitempty"`
	DecimalMark string   `json:"decimal_mark,omitempty"`

	Unwrapped   bool   `json:"unwrapped,omitzero"`
	Unavailable string `json:"unavailable,omitempty"`
	Schema      string `json:"schema,omitempty"`   // path of a file
	Registry    string `json:"registry,omitempty"` // address

	Unknown jsontext.Value `json:",embed"`
}

// Of returns the memory of a version.
func Of(ctx context.Context, m *manifest.Manifest) (Memory, error) {
	text, err := m.Reading(ctx)
	if err != nil {
		return Memory{}, err
	}
	return parse(text, m)
}

func parse(text string, m *manifest.Manifest) (memory Memory, err error) {
	if text == "" {
		return Memory{Late: !m.Last.IsNone()}, nil
	}
	if err := json.Unmarshal([]byte(text), &memory); err != nil {
		return memory, fmt.Errorf("how topic %q is read: %w: %v", m.Name, manifest.ErrUnsupported, err)
	}
	for _, w := range memory.Ways {
		memory.EarlierColumns = memory.EarlierColumns.With(w.Columns)
	}
	return memory, nil
}

// With returns the memory as a topic has it, with a newest schema, which may be nil, and some more facts.
func (m Memory) With(schema *evolution.Schema, facts ...mapping.Fact) (manifest.Reading, error) {
	all := make(mapping.Facts)
	maps.Copy(all, m.Facts)
	for _, fact := range facts {
		all[fact] = true
	}
	m.Schema, m.Facts = schema, all
	return m.stored()
}

// NewestLike returns the newest schema of the record that another schema is a version of, or nil if the values have not had that record.
func (m Memory) NewestLike(version *evolution.Schema) *evolution.Schema {
	if m.Schema == nil || version.IsLike(m.Schema) {
		return m.Schema
	}
	if at := slices.IndexFunc(m.OtherSchemas, version.IsLike); at >= 0 {
		return m.OtherSchemas[at]
	}
	return nil
}

// WithRecordsOf returns a memory that also has the newest schemas of those records that only another one knows. Without any schema of
// its own, it stays as it is.
func (m Memory) WithRecordsOf(other Memory) Memory {
	if m.Schema == nil || other.Schema == nil {
		return m
	}
	for _, newest := range append([]*evolution.Schema{other.Schema}, other.OtherSchemas...) {
		if m.NewestLike(newest) == nil {
			m.OtherSchemas = append(slices.Clip(m.OtherSchemas), newest)
		}
	}
	return m
}

func hasRules(s *evolution.Schema) bool { return s != nil && s.Rules != nil }

// HasEnvelope reports whether the rows of some input are a part of each record.
func (m Memory) HasEnvelope() bool { return m.find(Way.hasEnvelope) != nil }

// LeavesOut reports whether the remembered options leave out values that the given drop and value would store.
func (m Memory) LeavesOut(drop []string, value string) bool {
	hasOtherEnvelope := func(w Way) bool { return w.hasEnvelope() && !isSamePath(w.Value, value) }
	return len(without(m.Drop, drop)) > 0 || m.find(hasOtherEnvelope) != nil
}

// stored returns the memory as a topic has it.
func (m Memory) stored() (manifest.Reading, error) {
	m.EarlierColumns = m.columnsOfNoWay()
	text, err := json.Marshal(m, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	return manifest.Reading{
		Text:            string(text),
		HasDeleteRule:   m.find(Way.deletes) != nil,
		HasMapping:      m.find(Way.mapsValues) != nil || m.find(Way.testsForNull) != nil,
		HasTimeUnit:     m.TimeUnit.Overrides,
		IsRekeying:      m.IsRekeying,
		HasDrop:         len(m.Drop) > 0,
		HasSchemaRules:  m.Facts[mapping.Reshaped] || hasRules(m.Schema) || slices.ContainsFunc(m.OtherSchemas, hasRules),
		HasMovedColumns: m.hasMovedColumns(),
		HasCellRules:    m.find(func(w Way) bool { return len(w.NullText) > 0 || w.DecimalMark != "" }) != nil,
	}, err
}

// Decodes reports whether the values of some input were change events, Avro or Protobuf, or had their keys within them.
func (m Memory) Decodes() bool {
	return m.find(func(w Way) bool { return w.decodes() || w.isLog() && (w.Key != "" || w.Value != "") }) != nil
}

// HasFormerSchemas reports whether a version with this memory may have values that release 0.5.0 or an earlier one has decoded. Later
// values keep their shape, until a resync has replaced them all.
func (m Memory) HasFormerSchemas(version *manifest.Manifest) bool {
	decodes := func(w Way) bool { return w.hasSchema() || w.Format == format.PulsarOffload }
	mayHaveDecoded := m.Late || m.find(decodes) != nil || slices.ContainsFunc(version.Merged, func(s manifest.Merged) bool { return s.Pulsar != nil })
	return !version.Last.IsNone() && mayHaveDecoded && !m.Facts[mapping.CurrentSchemas]
}

// find returns the first way of some sort, or nil.
func (m Memory) find(is func(Way) bool) *Way {
	if i := slices.IndexFunc(m.Ways, is); i >= 0 {
		return &m.Ways[i]
	}
	return nil
}

// key returns the key columns as the flag has them, or "" if they are not known.
func (m Memory) key() string {
	if w := m.find(func(w Way) bool { return w.Key != "" }); w != nil {
		return w.Key
	}
	if m.find(Way.hasEvents) == nil {
		return ""
	}
	spelling, _ := keyspell.Parse(m.Spelling)
	return strings.Join(spelling.Names(), ",")
}

// with returns the memory after an input was read in some way. Of rows the first paths stay: others were
// accepted only for rows that lack these.
func (m Memory) with(w Way) Memory {
	if w.isPlain() && (!w.isLog() || m.Late && len(m.Ways) == 0) {
		return m // of an older topic the flags may have been forgotten this time
	}
	w.Registry = withoutSecrets(w.Registry)
	if w.Schema != "" {
		w.Schema, _ = filepath.Abs(w.Schema)
	}
	m.Ways = slices.Clone(m.Ways)
	switch known := m.find(w.isLike); {
	case known == nil:
		m.Ways = append(m.Ways, w)
	case w.isRows():
		known.Key, known.EventTime, known.TimeFormat = cmp.Or(known.Key, w.Key), cmp.Or(known.EventTime, w.EventTime), cmp.Or(w.TimeFormat, known.TimeFormat)
		known.DeleteWhen, known.Columns = or(w.DeleteWhen, known.DeleteWhen), or(w.Columns, known.Columns)
		known.HeaderLine, known.Delimiter, known.Encoding = w.HeaderLine, w.Delimiter, w.Encoding
		known.NullText, known.DecimalMark = or(w.NullText, known.NullText), cmp.Or(w.DecimalMark, known.DecimalMark)
	default:
		if !w.hasSchema() {
			w.Schema, w.Registry = known.Schema, known.Registry
		}
		w.Unknown = known.Unknown
		*known = w
	}
	return m
}

func or(a, b []string) []string {
	if len(a) > 0 {
		return a
	}
	return b
}

// union returns the names of two lists in order, each once.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// without returns the names of a that b lacks.
func without(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(name string) bool { return slices.Contains(b, name) })
}

func withoutSecrets(addresses string) string {
	list := strings.Split(addresses, ",")
	for i, address := range list {
		u, err := url.Parse(address)
		if err != nil {
			return "unknown"
		}
		list[i] = (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
	}
	return strings.Join(list, ",")
}

// WayOf returns the part of settings that a topic remembers.
func WayOf(s format.Settings) Way {
	return Way{
		Format: s.Name, Key: s.Key, Value: s.Value, EventTime: s.EventTime, TimeFormat: s.TimeFormat, DeleteWhen: s.DeleteWhen,
		Columns: s.Columns, HeaderLine: s.HeaderLine, Delimiter: s.Delimiter, Encoding: s.Encoding,
		Drop: s.Drop, NullText: s.NullText, DecimalMark: s.DecimalMark,
		Unwrapped: s.Unwrapped, Unavailable: s.Unavailable,
	}
}

// In returns s with the settings of the way, but for Schemas.
func (w Way) In(s format.Settings) format.Settings {
	s.Name, s.Key, s.Value, s.EventTime, s.TimeFormat, s.DeleteWhen = w.Format, w.Key, w.Value, w.EventTime, w.TimeFormat, w.DeleteWhen
	s.Columns, s.HeaderLine, s.Delimiter, s.Encoding = w.Columns, w.HeaderLine, w.Delimiter, w.Encoding
	s.Drop, s.NullText, s.DecimalMark = w.Drop, w.NullText, w.DecimalMark
	s.Unwrapped, s.Unavailable = w.Unwrapped, w.Unavailable
	return s
}

// Digests returns a word for each field that is set, and its value.
func (w Way) Digests() (list []string) {
	for field, value := range reflect.ValueOf(w).Fields() {
		if !value.IsZero() {
			list = append(list, strconv.FormatUint(xxhash.Sum64String(fmt.Sprintf("%s %#v", field.Name, value)), 36))
		}
	}
	return list
}

// Settings returns the settings of the way alone.
func (w Way) Settings() format.Settings { return w.In(format.Settings{}) }

func (w Way) hasEvents() bool { return w.Format == format.Debezium || w.Value == format.Debezium }
func (w Way) deletes() bool   { return len(w.DeleteWhen) > 0 }
func (w Way) hasSchema() bool { return w.Schema != "" || w.Registry != "" }
func (w Way) decodes() bool   { return w.hasEvents() || w.hasSchema() }
func (w Way) isLog() bool     { return w.system() == "Kafka" || w.system() == "Pulsar" }

// isPlain reports whether the input is taken as messages, as they are.
func (w Way) isPlain() bool { return !w.decodes() && !w.hasPaths() }

func (w Way) hasPaths() bool { return w.Key != "" || w.Value != "" || w.EventTime != "" || w.deletes() }

// mapsValues reports whether paths or conditions apply to the values of messages.
func (w Way) mapsValues() bool {
	if w.hasEvents() {
		return w.EventTime != "" || w.deletes()
	}
	return w.hasPaths() && !w.isRows()
}

func (w Way) testsForNull() bool {
	conditions, _ := mapping.ParseConditions(w.DeleteWhen)
	return slices.ContainsFunc(conditions, func(c mapping.Condition) bool { return c.IsNotNull })
}

// hasEnvelope reports whether the value is a part of each record. Its conditions then name no column of the table.
func (w Way) hasEnvelope() bool { return !w.hasEvents() && !isSamePath(w.Value, ".") }

// isRows reports whether paths make messages of the rows of a file.
func (w Way) isRows() bool {
	return !w.isLog() && !w.decodes() && w.hasPaths()
}

// system is the same for all formats that bring the same records.
func (w Way) system() string {
	switch w.Format {
	case format.Kcat, format.Rpk, format.KafkaLog:
		return "Kafka"
	case format.Pulsar, format.PulsarOffload:
		return "Pulsar"
	}
	return cmp.Or(w.Format, format.NDJSON)
}

// logName tells the logs of a topic apart. Each may have another producer.
func (w Way) logName() string { return strings.TrimSpace(w.system() + " " + w.Source) }

// isLike reports whether two ways are for the same kind of input.
func (w Way) isLike(other Way) bool {
	return w.system() == other.system() && w.isRows() == other.isRows() && w.Source == other.Source
}

// String returns the flags that say what keys and values are.
func (w Way) String() string { return w.Spell(option.Flag) }

// Spell implements option.Speller.
func (w Way) Spell(s option.Style) string {
	var flags []string
	add := func(name string, values ...string) {
		for _, v := range values {
			if v != "" {
				flags = append(flags, s.Option(name, shell.Quote(v)))
			}
		}
	}
	add("key", w.Key)
	add("value", w.Value)
	add("event-time", w.EventTime)
	add("delete-when", w.DeleteWhen...)
	add("schema", w.Schema)
	add("registry", withoutSecrets(w.Registry))
	if w.Unwrapped {
		flags = append(flags, s.Option("unwrapped", "true"))
	}
	if s == option.Flag {
		return cmp.Or(strings.Join(flags, " "), "no flags")
	}
	return cmp.Or(strings.Join(flags, " "), "no options")
}
