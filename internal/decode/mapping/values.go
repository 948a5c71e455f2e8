package mapping

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Values applies rules to the values of messages, one after the other. Each value is a row, as a line of a JSON file is.
type Values struct {
	mapper  mapper
	times   timeline
	scanner jsonscan.Lenient
	row     rows.Row
	result  Result
	room    []byte

	stepped eventtime.Settled // that the last step has
}

// NewValues returns a Values for some rules.
func NewValues(rules Rules) *Values {
	rules.Key = sorted(rules.Key)
	return &Values{mapper: mapper{Rules: &rules, times: eventtime.Parser{Format: rules.TimeFormat}}, times: newTimeline(&rules)}
}

// SetEventTime gives the event time of the next values another path.
func (v *Values) SetEventTime(p Path) { v.mapper.EventTime = p }

// Reset frees the bytes of all results so far.
func (v *Values) Reset() { v.room = v.room[:0] }

// Map returns what a value becomes. The result is valid until the next call, and its bytes until Reset.
func (v *Values) Map(value []byte) *Result {
	object, ok := v.split(value)
	if !ok {
		v.result = Result{Err: errNoObject(value)}
		return &v.result
	}
	v.row = rows.Row{Object: object}
	v.mapper.Reset()
	v.mapper.Decode(&v.result, &v.row, &v.room)
	v.times.decide(&v.result)
	return &v.result
}

// Step returns what applies the conditions and the event time of the rules to a draft, as Map does to each value. If their batch is taken,
// it adds to conditions what the rows have shown, and calls sawMarker if one has Result.HasMarker.
func (v *Values) Step(conditions *ConditionCheck, sawMarker func()) Step {
	v.stepped = v.times.numbers.Settled()
	rules, settled := v.mapper.Rules, v.stepped
	return func(d *Draft) record.Reason {
		if rules.EventTime != nil {
			d.Headers.Events, d.Headers.EventNanos = nil, nil // those of another clock
		}
		if d.Values == nil {
			return ""
		}
		table, ruled := NewTable(d.Values, nil), ruling{Columns: d.Headers}
		if !ruled.findDeletes(rules, table) {
			return record.OddMarker
		}
		if rules.EventTime != nil && !ruled.findTimes(rules, table, settled) {
			return record.OddTime
		}
		d.Headers = ruled.Columns
		if ruled.conditions.hasDeletes && !d.Edit(func(o *shred.Outline) ([]byte, bool) { return o.JSON, true }) {
			return record.NoColumns
		}
		d.Require(func() record.Reason {
			if len(rules.DeleteWhen) > 0 && !conditions.hasRows { // a warning names the columns of the first row
				return record.FirstRows
			}
			return ""
		})
		d.WhenTaken(func() {
			v.times.last = append(v.times.last[:0], ruled.lastTime...)
			conditions.Add(&ruled.conditions)
			if ruled.conditions.hasMarker {
				sawMarker()
			}
		})
		return ""
	}
}

// HasLearned reports whether Step must be called again, because more is known about the unit of event times.
func (v *Values) HasLearned() bool { return v.stepped != v.times.numbers.Settled() }

func (v *Values) split(text []byte) (rows.Object, bool) {
	object, ok := v.scanner.Split(text)
	return rows.Object{JSON: object, Members: v.scanner.Members, IsSpaced: v.scanner.IsSpaced}, ok
}

func errNoObject(value []byte) error {
	if bytes.HasPrefix(value, []byte{0}) {
		return option.Errorf("the value is not JSON, but looks like Avro or Protobuf of a schema registry; add {registry URL}")
	}
	return errors.New("the value is not a JSON object, so it has no columns")
}

// RecordKey reads the key that a record has of its own as the key of a row. That is possible for an object with all
// columns of the key, and for a single value if the key has one column. A single value does not say which column it
// is, and has IsUntyped set. The bytes are valid until Reset.
func (v *Values) RecordKey(key []byte) (_ keyspell.Key, ok bool) {
	paths := v.mapper.Key
	object, isObject := v.split(key)
	if isObject && slices.Equal(Names(object.JSON, object.Members), []string{"schema", "payload"}) { // of Kafka Connect
		key = object.Members[1].Value(object.JSON)
		object, isObject = v.split(key)
	}
	if !isObject {
		if len(paths) > 1 || len(key) == 0 || string(key) == "null" || key[0] == '[' {
			return keyspell.Key{}, false
		}
		if n, err := v.scanner.Value(key); err == nil && n == len(key) && key[0] == '"' {
			key = jsonscan.Unquote(&v.room, key)
		}
		return keyspell.Key{Bytes: key, IsUntyped: true}, true
	}
	// The object has a column where the row has it, or under its last name, or as Maxwell writes it.
	var columns rows.Builder
	var flat []Path
	columns.Begin(nil)
	for _, p := range paths {
		var at found
		for _, place := range []Path{p, {p.last()}, {"pk." + p.last()}} {
			if at.json == nil {
				at, _ = v.mapper.find(&object, place, false)
			}
		}
		if at.json == nil || at.isBase64 {
			return keyspell.Key{}, false
		}
		columns.Name(rows.MemberName(p.last()))
		columns.Room = append(columns.Room, at.json...)
		columns.EndValue()
		flat = append(flat, Path{p.last()})
	}
	object = columns.End(new([]byte))
	made, isJSON, err := v.mapper.key(&object, flat, &v.room)
	return keyspell.Key{Bytes: made, IsJSON: isJSON}, err == nil
}
