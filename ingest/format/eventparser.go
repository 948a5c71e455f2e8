package format

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strconv"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eventParser finds the key and the members of a change event, and leaves their meaning to eventDecoder. A key and a
// value may be wrapped as {"schema":...,"payload":...}. The parser then makes their decimals and times plain.
//
// The usual forms are scanned in one pass without allocations (see eventscan.go). For all other forms, encoding/json
// fills the same struct, or says what is wrong.
type eventParser struct {
	event event // the last one

	isUnwrapped   bool // values are rows, and not events
	hasKeyColumns bool
	keysAsWritten bool
	emptyDeletes  bool
	unsent        *sampledUnsent
	connect       schema.Connect

	keys, values documents
	sorter       keySorter
	keyHead      []byte             // keys that differ from this one only by a last number are canonical; see jsonscan.BeforeLastNumber
	times        [2]segments.Millis // what the times of a scanned event point to
	table        *table             // of the last scanned event
	tableNames   [4]string          // as that event has written them
}

// event is a parsed key and value. Rows in it are compact.
type event struct {
	key     []byte         // nil if there is none
	isNull  bool           // the value is a tombstone
	payload jsontext.Value // the value without its schema; a scanned envelope leaves it out
	wrapper *wrapper       // may be nil

	envelope
	table *table
	added addedMembers // of an unwrapped row, which has no envelope

	// The rows before their values were made plain, if the key must be taken from these.
	writtenBefore, writtenAfter jsontext.Value
}

// envelope has the members of a change event, and those by which other events of Debezium are recognized.
type envelope struct {
	Before jsontext.Value   `json:"before"`
	After  jsontext.Value   `json:"after"`
	Op     string           `json:"op"`
	Time   *segments.Millis `json:"ts_ms"`
	Nanos  jsontext.Value   `json:"ts_ns"`
	Source struct {
		LSN       jsontext.Value   `json:"lsn"`  // of Postgres
		Pos       jsontext.Value   `json:"pos"`  // of MySQL
		File      jsontext.Value   `json:"file"` // likewise
		Time      *segments.Millis `json:"ts_ms"`
		Micros    jsontext.Value   `json:"ts_us"`
		Nanos     jsontext.Value   `json:"ts_ns"`
		Connector jsontext.Value   `json:"connector"`
		Snapshot  jsontext.Value   `json:"snapshot"`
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

// addedMembers are those that the transform ExtractNewRecordState can add to a row.
type addedMembers struct {
	Deleted    jsontext.Value   `json:"__deleted"`
	Op         jsontext.Value   `json:"__op"`
	Time       *segments.Millis `json:"__ts_ms"`
	SourceTime *segments.Millis `json:"__source_ts_ms"`
	Snapshot   jsontext.Value   `json:"__source_snapshot"`

	SourceMicros jsontext.Value `json:"__source_ts_us"`
	SourceNanos  jsontext.Value `json:"__source_ts_ns"`

	// The table, as add.fields has it from "table" or "source.table".
	Table       jsontext.Value `json:"__table"`
	SourceTable jsontext.Value `json:"__source_table"`

	// The position in the log of Postgres, likewise.
	LSN       jsontext.Value `json:"__lsn"`
	SourceLSN jsontext.Value `json:"__source_lsn"`

	// A value with these two members was not unwrapped.
	PlainOp jsontext.Value `json:"op"`
	Source  jsontext.Value `json:"source"`
}

func (a *addedMembers) lsn() jsontext.Value {
	if a.SourceLSN != nil {
		return a.SourceLSN
	}
	return a.LSN
}

func (p *eventParser) init(s *Settings) {
	p.isUnwrapped, p.hasKeyColumns = s.Unwrapped, s.Key != ""
	p.keysAsWritten, p.emptyDeletes = s.KeysAsWritten, s.EmptyDeletes
	p.unsent = sampled(unsentFor(s.Unavailable))
	p.connect.Keep = p.isUnsent
	p.keys = documents{paths: keyPaths, keep: p.isUnsent}
	p.values = documents{paths: valuePaths(s), keep: p.isUnsent}
}

// isUnsent reports whether a value stands for a column that was not sent. Such a value is not made plain.
func (p *eventParser) isUnsent(value jsontext.Value) bool {
	isScalar := value.Kind() != '[' && value.Kind() != '{'
	if isScalar && !p.unsent.mayBeIn(value) {
		return false
	}
	return p.unsent.isIn(compact(value.Clone()))
}

// parse sets p.event from the key and the value of a record.
func (p *eventParser) parse(key, value []byte) error {
	keyErr := p.parseKey(key)
	if keyErr == nil && p.scanValue(value) {
		return nil
	}
	if err := cmp.Or(checkLimits(key), checkLimits(value), keyErr); err != nil {
		return err
	}
	if hasNonFinite(value) {
		return p.unmarshalNonFinite(value)
	}
	return p.unmarshalValue(value)
}

// unmarshalNonFinite is unmarshalValue for a value with the NaN or Infinity of Python. Rows keep them as they are
// written. With a schema they become strings, as in all values whose type is declared.
func (p *eventParser) unmarshalNonFinite(written []byte) error {
	e, strict := &p.event, jsonscan.AppendStrict(nil, written)
	if err := checkLimits(strict); err != nil {
		return err
	}
	if err := p.unmarshalValue(strict); err != nil || e.wrapper != nil {
		return err
	}
	if payload, _ := unwrap(strict); len(payload) < len(strict) {
		written = memberOf(written, "payload")
	}
	written = jsonscan.AppendCompact(nil, written)
	if p.isUnwrapped {
		e.payload = written
	} else {
		e.Before, e.After = memberOf(written, "before"), memberOf(written, "after")
	}
	return nil
}

// parseKey begins a new event with the key of a record.
func (p *eventParser) parseKey(written []byte) error {
	p.event = event{}
	if written == nil {
		return nil
	}
	head := jsonscan.BeforeLastNumber(written)
	if head != nil && bytes.Equal(head, p.keyHead) {
		p.event.key = written
		return nil
	}
	if rest, ok := p.keys.read(written); !ok || len(rest) > 0 {
		return p.unmarshalKey(written)
	}
	err := p.takeScannedKey(written)
	if err == nil && bytes.Equal(p.event.key, written) && p.sorter.keeps(head) {
		p.keyHead = append(p.keyHead[:0], head...)
	}
	return err
}

// unmarshalKey sets the key of the event to the form that all writers of the same value agree on. A key that is no
// JSON stays as it is. If key columns are named, only an object counts as a key: Debezium Server writes "default" for
// rows that have none.
func (p *eventParser) unmarshalKey(written jsontext.Value) (err error) {
	if err := checkLimits(written); err != nil {
		return err
	}
	if !written.IsValid() && !p.hasKeyColumns {
		p.event.key = written
		return nil
	}
	key, itsSchema := unwrap(written)
	if p.keysAsWritten && !isNull(key) && key.IsValid() {
		p.event.key = compact(key.Clone())
		return nil
	}
	if itsSchema != nil {
		if key, err = p.connect.Plain(itsSchema, key); err != nil {
			return fmt.Errorf("key: %w", err)
		}
	}
	if isNull(key) || p.hasKeyColumns && key.Kind() != '{' {
		return nil
	}
	p.event.key, err = canonical(key.Clone())
	return err
}

// unmarshalValue completes the event with a value of any form.
func (p *eventParser) unmarshalValue(written []byte) (err error) {
	e := &p.event
	value, itsSchema := unwrap(written)
	if itsSchema != nil {
		if p.keysAsWritten && e.key == nil {
			var original envelope
			_ = unmarshal(value, &original) // what is wrong is reported below
			e.writtenBefore, e.writtenAfter = original.Before, original.After
		}
		if value, err = p.connect.Plain(itsSchema, value); err != nil {
			return err
		}
		e.wrapper = &wrapper{schema: itsSchema}
	}
	switch {
	case isNull(value), p.emptyDeletes && len(value) == 0:
		e.isNull = true
		return nil
	case bytes.HasPrefix(value, []byte{0}):
		return option.Errorf("the value is not JSON, but looks like Avro or Protobuf of a schema registry; add {registry URL}")
	case p.isUnwrapped:
		if err := unmarshal(value, &e.added); err != nil {
			return err
		}
		e.payload = compact(value.Clone()) // the record stays as it came
		return nil
	}
	if err := unmarshal(value, &e.envelope); err != nil {
		return err
	}
	e.payload, e.table = value, new(e.Source.table)
	e.Before, e.After = compact(e.Before), compact(e.After)
	return nil
}

// wholeNumber returns the nearest int64 to a whole number, and 0 for any other JSON.
func wholeNumber(v jsontext.Value) int64 {
	n, ok := jsonscan.Natural(v)
	if !ok && v.Kind() == '0' {
		n, _ = strconv.ParseInt(string(v), 10, 64)
	}
	return n
}

func unmarshal(text []byte, v any) error {
	if err := json.Unmarshal(text, v); err != nil {
		return explained(err)
	}
	return nil
}

// isNull reports whether v, which need not be JSON, is null or missing.
func isNull(v jsontext.Value) bool { return v == nil || string(bytes.TrimSpace(v)) == "null" }

// compact takes the blanks out of v, which is valid, in place. All else stays as it is
// written.
func compact(v jsontext.Value) []byte {
	_ = v.Compact()
	return v
}

// unwrap returns v without the schema that may be around it, and that schema unless it is null. A
// row may have columns of these names.
func unwrap(v jsontext.Value) (payload, itsSchema jsontext.Value) {
	var wrapped struct {
		Schema  jsontext.Value `json:"schema"`
		Payload jsontext.Value `json:"payload"`
	}
	err := json.Unmarshal(v, &wrapped, json.RejectUnknownMembers(true))
	if err != nil || wrapped.Payload == nil || wrapped.Schema.Kind() != '{' && wrapped.Schema.Kind() != 'n' {
		return v, nil
	}
	if wrapped.Schema.Kind() == 'n' {
		return wrapped.Payload, nil
	}
	return wrapped.Payload, wrapped.Schema
}

func isObject(v []byte) bool { return len(v) > 0 && v[0] == '{' }
