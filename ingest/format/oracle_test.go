package format

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/segments"
)

// oracle is the reference for eventDecoder and events: a plain layer that decodes one change event after the other
// with encoding/json. Stored fingerprints are digests of the messages that it defines, so do not change it just to
// make a test pass.
type oracle struct {
	format
	unit     Unit
	keys     []mapping.Path // columns of the key, for events that have none
	keyMaker *mapping.KeyMaker
	unsent   *sampledUnsent
	schema   schema.Connect

	mayLack       bool // an update may lack columns
	isUnwrapped   bool // values are rows, and not events
	marksDeletes  bool // rows say whether they were deleted
	keysAsWritten bool
	emptyDeletes  bool

	table    table       // of the first event
	isShared bool        // other events are of another table
	written  oracleEvent // the event before its values were made plain, if keys are taken from that
	messages []segments.Message
	lacks    []string // columns of the last of them that were not sent
}

func newOracle(in format, s *Settings) *oracle {
	keys, _ := mapping.ParseKey(s.Key) // settings are valid
	f := &oracle{
		format: in, unit: s.Unit(), keys: keys, isUnwrapped: s.Unwrapped, unsent: sampled(unsentFor(s.Unavailable)), mayLack: s.Partial,
		keysAsWritten: s.KeysAsWritten, emptyDeletes: s.EmptyDeletes, keyMaker: mapping.NewKeyMaker(keys, !s.NoNullKeys),
	}
	f.schema.Keep = func(value jsontext.Value) bool { return f.unsent.isIn(compact(value.Clone())) }
	return f
}

func (f *oracle) Next(rec *Record) error {
	if err := f.format.Next(rec); err != nil || rec.Kind.IsMarker() {
		return err
	}
	f.messages, f.lacks = f.messages[:0], nil
	isEntry := len(rec.Messages) == 1 && (!rec.ID.Valid || rec.ID.V.Batch < 0)
	for _, m := range rec.Messages {
		before := len(f.messages)
		err := f.message(rec, m)
		if err == nil && !isEntry && (len(f.messages) > before+1 || rec.Truncates != nil) {
			err = errors.New("the event deletes another key, for which its batch has no place")
		}
		if err != nil {
			return f.unit.BadRecord(rec, err)
		}
	}
	if len(f.messages) > len(rec.Messages) {
		rec.Batch = true
		makeBatch(f.messages)
	}
	rec.Messages, rec.Unsent, record.NotesOf(rec).HasTypedKeys = f.messages, f.lacks, !f.keysAsWritten
	if !f.isUnwrapped {
		rec.Types = rowType(rec.Types)
	}
	return nil
}

// oracleEvent is a change event, and what other events have.
type oracleEvent struct {
	Before jsontext.Value   `json:"before"`
	After  jsontext.Value   `json:"after"`
	Op     string           `json:"op"`
	Time   *segments.Millis `json:"ts_ms"`
	Nanos  jsontext.Value   `json:"ts_ns"`
	Source struct {
		LSN       jsontext.Value   `json:"lsn"` // of Postgres
		Pos       jsontext.Value   `json:"pos"` // of MySQL
		Time      *segments.Millis `json:"ts_ms"`
		Connector jsontext.Value   `json:"connector"`
		table
	} `json:"source"`

	Update       jsontext.Value `json:"updateDescription"` // of MongoDB
	Patch        jsontext.Value `json:"patch"`             // of its oplog, which never has the document
	Status       jsontext.Value `json:"status"`            // of a transaction
	ID           jsontext.Value `json:"id"`
	DDL          jsontext.Value `json:"ddl"` // of a table
	TableChanges jsontext.Value `json:"tableChanges"`
	Partition    jsontext.Value `json:"partition"` // of a record of Kafka
}

// order is Record.Order of the event.
func (c *oracleEvent) order() [2]int64 {
	number := func(v jsontext.Value) (n int64) {
		if v.Kind() == '0' {
			n, _ = strconv.ParseInt(string(v), 10, 64)
		}
		return n
	}
	made := number(c.Nanos)
	if made == 0 && c.Time != nil {
		made = int64(*c.Time) * 1e6
	}
	return [2]int64{made, cmp.Or(number(c.Source.LSN), number(c.Source.Pos))}
}

// message adds what the event in m says: the row after a change, a delete, both if a key has
// changed, or nothing.
func (f *oracle) message(rec *Record, m segments.Message) (err error) {
	if err := cmp.Or(checkLimits(m.Key), checkLimits(m.Value)); err != nil {
		return err
	}
	if m.Key, err = f.keyIn(m.Key); err != nil {
		return err
	}
	value, itsSchema := unwrap(m.Value)
	f.written = oracleEvent{}
	if itsSchema != nil {
		if f.keysAsWritten && m.Key == nil {
			_ = unmarshal(value, &f.written) // what is wrong is told below
		}
		if value, err = f.schema.Plain(itsSchema, value); err != nil {
			return err
		}
		rec.Types = f.schema.Types()
	}
	if isNull(value) || f.emptyDeletes && len(value) == 0 {
		return f.null(m)
	}
	if bytes.HasPrefix(value, []byte{0}) {
		return option.Errorf("the value is not JSON, but looks like Avro or Protobuf of a schema registry; add {registry URL}")
	}
	if f.isUnwrapped {
		return f.unwrapped(m, value)
	}
	var event oracleEvent
	if err := unmarshal(value, &event); err != nil {
		return err
	}
	oracleTimes(&m, event.Time, event.Source.Time)
	rec.Order = event.order()
	f.see(event.Source.table)
	switch event.Op {
	case "c", "r", "u":
		if isNull(event.After) && event.Op == "u" && m.Key != nil && isNull(event.Patch) && (!isNull(event.Update) || string(event.Source.Connector) == `"mongodb"`) {
			return nil
		}
		if isNull(event.After) {
			return fmt.Errorf(`op %s without a row in "after": nothing says what the row is now`, event.Op)
		}
		return f.row(m, event.Before, event.After)
	case "d":
		return f.delete(m, "before", event.Before)
	case "m": // a message that a program wrote into the database's log
		return nil
	case "t":
		f.truncate(rec, m, event.Source.table)
		return nil
	case "":
		isTransaction := event.Status != nil && event.ID != nil
		isSchemaChange := event.DDL != nil || event.TableChanges != nil
		switch {
		case isTransaction, isSchemaChange, isHeartbeat(value):
			return nil
		case event.Partition != nil:
			return option.Errorf(`no "op": it is a record of Kafka; use {value debezium}, and {format kcat} or rpk`)
		}
		return option.Errorf(`no "op": it is not a whole change event; {unwrapped} reads rows that a transform took out of them`)
	}
	return fmt.Errorf("op %q is none of c, r, u, d, t, m", event.Op)
}

// null adds the delete of a null value. In tables without a primary key one without a key
// follows each delete, and says nothing more. If a transform has left out the delete itself,
// nothing names the row.
func (f *oracle) null(m segments.Message) error {
	switch {
	case m.Key != nil:
		f.add(m, m.Key, nil)
	case len(f.keys) == 0:
		return errors.New("a null without a key: there is nothing to delete")
	case f.isUnwrapped && !f.marksDeletes:
		return errors.New("a null without a key: nothing says which row was deleted; " +
			"set delete.tombstone.handling.mode=rewrite for the transform")
	}
	return nil
}

// row adds the row that a change left. Without a key of its own the row may have had
// another key before: that one is deleted.
func (f *oracle) row(m segments.Message, before, after jsontext.Value) error {
	row, lacks, err := f.sentRow(after)
	key := m.Key
	if err == nil && key == nil {
		if key, err = f.keyOf(row, f.written.After); err == nil {
			// The row before the change may lack the key, if that did not change.
			if old, oldErr := f.keyOf(before, f.written.Before); oldErr == nil && !bytes.Equal(old, key) {
				f.add(m, old, nil)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("after: %w", err)
	}
	f.add(m, key, row)
	f.lacks = lacks
	return nil
}

// delete adds the delete of a row, which has the key if the record has none.
func (f *oracle) delete(m segments.Message, name string, row jsontext.Value) (err error) {
	key := m.Key
	if key == nil {
		if key, err = f.keyOf(row, f.written.Before); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	f.add(m, key, nil)
	return nil
}

// unwrapped adds a row that the transform ExtractNewRecordState took out of its event. The row
// keeps the members that the transform has added.
func (f *oracle) unwrapped(m segments.Message, value jsontext.Value) error {
	var added struct {
		Deleted    jsontext.Value   `json:"__deleted"`
		Op         jsontext.Value   `json:"__op"`
		Time       *segments.Millis `json:"__ts_ms"`
		SourceTime *segments.Millis `json:"__source_ts_ms"`

		PlainOp jsontext.Value `json:"op"` // of a whole event, as the next one is
		Source  jsontext.Value `json:"source"`
	}
	if err := unmarshal(value, &added); err != nil {
		return err
	}
	if added.PlainOp != nil && added.Source.Kind() == '{' {
		return option.Errorf("it is a whole change event; leave out {unwrapped}")
	}
	oracleTimes(&m, added.Time, added.SourceTime)
	f.marksDeletes = f.marksDeletes || added.Deleted != nil
	if s := string(added.Deleted); s == `"true"` || s == "true" || string(added.Op) == `"d"` {
		return f.delete(m, "row", value)
	}
	return f.row(m, nil, value.Clone()) // the record stays as it came
}

// add adds a message; a nil value deletes.
func (f *oracle) add(m segments.Message, key, value []byte) {
	m.Key, m.Value = key, value
	f.messages, f.lacks = append(f.messages, m), nil
}

// oracleTimes gives a message the times of its event. A publish time that the record has stays.
func oracleTimes(m *segments.Message, publish, event *segments.Millis) {
	if m.PublishTime == Untimed && publish != nil {
		m.PublishTime = *publish
	}
	if event != nil {
		m.EventTime = segments.Some(*event)
	}
}

// oracleRow is a row as compact JSON. Rows of MongoDB are strings of JSON, which stay as
// they are.
func oracleRow(row jsontext.Value) ([]byte, error) {
	switch row.Kind() {
	case '{':
		return compact(row), nil
	case '"':
		return jsontext.AppendUnquote(nil, row)
	}
	return nil, errors.New("a row is an object")
}

// sentRow is the text of a row without the columns that were not sent, and the names of these.
func (f *oracle) sentRow(row jsontext.Value) (text []byte, lacks []string, err error) {
	if text, err = oracleRow(row); err != nil {
		return nil, nil, err
	}
	lacks = f.unsent.in(text)
	switch {
	case len(lacks) == 0:
		return text, nil, nil
	case !f.mayLack:
		return nil, nil, fmt.Errorf("column %q was not sent, because the update has not changed it; %s", lacks[0], sendAll)
	}
	return partial.Without(text, func(value []byte) bool { return f.unsent.isIn(value) }), lacks, nil
}

// keyIn is the key of a record as all writers of the same value write it, or nil. A key that is
// no JSON stays as it is. If key columns are named only an object counts, as the key of a row is
// one: Debezium Server writes "default" for rows without a key.
func (f *oracle) keyIn(record jsontext.Value) ([]byte, error) {
	if !record.IsValid() && len(f.keys) == 0 {
		return record, nil
	}
	key, itsSchema := unwrap(record)
	if f.keysAsWritten && !isNull(key) && key.IsValid() {
		return compact(key.Clone()), nil
	}
	if itsSchema != nil {
		var err error
		if key, err = f.schema.Plain(itsSchema, key); err != nil {
			return nil, fmt.Errorf("key: %w", err)
		}
	}
	if isNull(key) || len(f.keys) > 0 && key.Kind() != '{' {
		return nil, nil
	}
	return canonical(key.Clone())
}

// keyOf makes the key of a row, as in {"id":1}: what Debezium would have made. The row as it was
// written counts instead, if it is not nil.
func (f *oracle) keyOf(row, written jsontext.Value) ([]byte, error) {
	if written != nil {
		row = written
	}
	if len(f.keys) == 0 {
		return nil, option.Errorf("the event has no key; name the key columns, as in {key id}")
	}
	if isNull(row) {
		return nil, errors.New("there is no row to take the key from")
	}
	text, err := oracleRow(row.Clone())
	if err != nil {
		return nil, err
	}
	if !f.keysAsWritten {
		key, err := f.keyMaker.Key(text)
		if errors.Is(err, mapping.ErrNull) {
			err = fmt.Errorf("%w, so rows could replace each other; name columns that are never null, or set message.key.columns for the connector", err)
		}
		return bytes.Clone(key), err
	}
	var key []byte
	for i, path := range f.keys {
		value := jsontext.Value(text)
		for _, name := range path {
			var members map[string]jsontext.Value
			if unmarshal(value, &members) != nil || members[name] == nil {
				return nil, fmt.Errorf("the row has no %q", strings.Join(path, "."))
			}
			value = members[name]
		}
		key = fmt.Appendf(key, `%c"%s":%s`, "{,"[min(i, 1)], path[len(path)-1], compact(value))
	}
	return append(key, '}'), nil
}

// see remembers whether all events are of one table.
func (f *oracle) see(t table) {
	if t.Name == "" {
		return
	}
	if f.table.Name == "" {
		f.table = t
	}
	f.isShared = f.isShared || t != f.table
}

// truncate makes rec delete the keys of a table, which was emptied: all keys, unless tables
// share the topic. Then the transforms of Debezium that route them there have added to each key
// the name of the topic that its table would have.
func (f *oracle) truncate(rec *Record, m segments.Message, t table) {
	topics, isShared := t.topics(), f.isShared
	rec.Truncates = func(key []byte) (bool, error) {
		topic := topicIn(key)
		switch {
		case topic == "" && !isShared, slices.Contains(topics, topic):
			return true, nil
		case strings.HasPrefix(topic, t.Server+"."):
			return false, nil
		}
		return false, fmt.Errorf("op t empties table %q, but other tables share the topic, and key %s does not say whose it is; "+
			"give each table its own topic, or add --one-table if the table was only renamed or moved", t.Name, quote(key))
	}
	f.add(m, nil, nil)
}
