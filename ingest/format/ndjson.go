package format

import (
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

// messageLines decodes message lines, which package ndjson describes and
// writes.
//
// What a line does not say it leaves out; null says the same, but for "value", whose
// null is the null value. A message must have "value" or "value_base64", so that a
// mistyped name does not delete a key. Members with other names are ignored. A line
// is refused if a name is there twice, if a type is wrong, if text is not UTF-8, or
// if a member does not go with the others.
type messageLines struct {
	json       jsonText
	line       object
	messages   []segments.Message  // since the last reset
	first      int                 // of them that is of the line
	properties []segments.Property // of all messages
	words      map[string]string   // producers, and names of properties
}

// members are those of a line, or of a message of a batch.
var members = []string{
	"key", "value", "publish_time", "producer", "sequence", "event_time", "id", "batch_size", "epoch", "txn",
	"properties", "key_base64", "value_base64", "ordering_key", "ordering_key_base64", "batch", "marker", "low_water_mark", "tombstone",
	segments.EventNanosColumn,
}

// IsMessageMember reports whether a message line can have a member of this name.
func IsMessageMember(name string) bool { return slices.Contains(members, name) }

// isOnlyOfMessages reports whether only message lines have a member of this name. Others can have an "id"
// or a "tombstone".
func isOnlyOfMessages(name string) bool {
	return name != "id" && name != "tombstone" && slices.Contains(members, name)
}

// object is what one JSON object says: a line, or a message of a batch.
type object struct {
	has     []string // members that are there, and not null unless they are the value
	id      segments.Position
	kind    segments.Kind // of the marker
	mark    segments.Null[uint64]
	message segments.Message
}

func (o *object) hasOneOf(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(o.has, name) })
}

func (o *object) hasBoth(a, b string) bool {
	return slices.Contains(o.has, b) && slices.Contains(o.has, a)
}

// other is a member of the object that is not in a list, or "".
func (o *object) other(list ...string) string {
	i := slices.IndexFunc(o.has, func(name string) bool { return !slices.Contains(list, name) })
	if i < 0 {
		return ""
	}
	return o.has[i]
}

// reset frees the memory of the records so far for the next ones.
func (f *messageLines) reset() {
	f.json.reset(nil, anyNames)
	f.messages, f.properties = f.messages[:0], f.properties[:0]
}

func (f *messageLines) decode(text []byte, rec *Record) error {
	f.json.begin(text, anyNames)
	f.first = len(f.messages)
	o := &f.line
	err := f.object(o)
	wasBad := err != nil && hasNonFinite(text)
	if wasBad {
		f.json.beginWithNonFinite(text, anyNames)
		f.messages = f.messages[:f.first]
		err = f.object(o)
	}
	if err != nil {
		if names := namesOf(text); len(names) > 0 && !slices.ContainsFunc(names, isOnlyOfMessages) {
			return lacksValue(text)
		}
		return err
	}
	if err := f.json.end(); err != nil {
		return err
	}
	*rec = Record{}
	rec.WasBad = wasBad
	if o.hasOneOf("id") {
		rec.ID = segments.Some(o.id)
	}
	switch {
	case o.hasOneOf("marker"):
		rec.Kind, rec.Txn, rec.Mark = o.kind, o.message.Txn.V, o.mark
		return o.checkMarker()
	case o.hasOneOf("batch"):
		if other := o.other("id", "batch"); other != "" {
			return fmt.Errorf("%q goes inside the messages of a batch, not beside it", other)
		}
		if o.id.Batch >= 0 {
			return fmt.Errorf("a batch takes an entry of its own, not %s", o.id)
		}
		batch := f.messages[f.first:]
		for i := range batch {
			batch[i].Position.Batch, batch[i].BatchSize = int32(i), int32(len(batch))
		}
		rec.Batch = true
	default:
		if err := o.checkMessage(); err == errNoValue {
			return lacksValue(text)
		} else if err != nil {
			return err
		}
		f.messages = append(f.messages, o.message)
	}
	rec.Messages = slices.Clip(f.messages[f.first:])
	return nil
}

// checkMarker finds what is missing in a marker, or does not belong there. It may have
// times, as some tools add them to every line.
func (o *object) checkMarker() error {
	if other := o.other("id", "txn", "marker", "low_water_mark", "publish_time", "event_time"); other != "" {
		return fmt.Errorf("a marker has no %q", other)
	}
	if !o.hasOneOf("txn") {
		return errors.New(`a marker needs a "txn"`)
	}
	if o.id.Batch >= 0 {
		return fmt.Errorf("a marker takes an entry of its own, not %s", o.id)
	}
	return nil
}

var errNoValue = errors.New(`neither "value" nor "value_base64"`)

// checkMessage finds what is missing in a message, or does not go together.
func (o *object) checkMessage() error {
	size := o.message.BatchSize
	switch {
	case o.hasBoth("value", "value_base64"), o.hasBoth("key", "key_base64"), o.hasBoth("ordering_key", "ordering_key_base64"):
		return errors.New("a text and its base64 are both there")
	case !o.hasOneOf("value", "value_base64"):
		return errNoValue
	case o.hasOneOf("low_water_mark"):
		return errors.New(`a "low_water_mark" without a "marker"`)
	case o.id.Batch >= 0 && !o.hasOneOf("batch_size"):
		return fmt.Errorf(`id %s needs a "batch_size"`, o.id)
	case o.id.Batch >= size:
		return fmt.Errorf("id %s does not fit into a batch of %d", o.id, size)
	case o.id.Batch < 0 && size != 1:
		return fmt.Errorf(`a "batch_size" of %d needs an "id" with an index`, size)
	}
	return nil
}

// object reads the line, or a message of a batch.
func (f *messageLines) object(o *object) error {
	*o = object{has: o.has[:0], id: segments.None, message: segments.Message{
		Position: segments.None, BatchSize: 1, PublishTime: Untimed,
	}}
	return f.json.object(members, func(name string) error {
		switch name {
		case "batch", "properties":
			isNull, err := f.json.isNull()
			if isNull || err != nil {
				return err
			}
			o.has = append(o.has, name)
			if name == "batch" {
				return f.batch()
			}
			o.message.Properties, err = f.propertyList()
			return err
		}
		v, err := f.json.value()
		if err != nil {
			return err
		}
		if v[0] != 'n' || name == "value" || name == "value_base64" {
			o.has = append(o.has, name)
		}
		if v[0] == 'n' {
			return nil
		}
		return f.member(o, name, v)
	})
}

// member reads the value of a member, which is not null.
func (f *messageLines) member(o *object, name string, v jsontext.Value) (err error) {
	m := &o.message
	switch name {
	case "id":
		if o.id, err = f.position(v); err != nil {
			err = option.Errorf("%w; if it is no position, say where the key is, as in {key .id}", err)
		}
	case "batch_size":
		var n int64
		if n, err = f.json.int(v, 32); err == nil && n < 1 {
			err = fmt.Errorf("%d is not 1 to %d", n, math.MaxInt32)
		}
		m.BatchSize = int32(n)
	case "key":
		m.Key, err = f.json.key(v)
	case "key_base64":
		m.Key, err = f.json.base64(v)
	case "value":
		m.Value, err = f.json.bytes(v)
	case "value_base64":
		m.Value, err = f.json.base64(v)
	case "tombstone": // it makes an empty value a delete
		if v.Kind() == 't' {
			m.Kind = segments.KindTombstone
		}
	case "ordering_key":
		m.OrderingKey, err = f.json.string(v)
	case "ordering_key_base64":
		m.OrderingKey, err = f.json.base64(v)
	case "publish_time":
		var at segments.Instant
		at, err = f.time(v)
		m.PublishTime = at.Millis
	case "event_time":
		var at segments.Instant
		at, err = f.time(v)
		m.EventTime = segments.Some(at.Millis)
		m.EventNanos = cmp.Or(m.EventNanos, at.Nanos) // the members come in any order
	case segments.EventNanosColumn:
		var n int64
		n, err = f.json.int(v, 32)
		if err == nil && (n < 0 || n >= segments.NanosPerMilli) {
			err = fmt.Errorf("it is %d, want a number from 0 to 999999", n)
		}
		m.EventNanos = cmp.Or(int32(n), m.EventNanos)
	case "producer":
		m.Producer.Valid = true
		m.Producer.V, err = f.word(v)
	case "sequence":
		m.Sequence.Valid = true
		m.Sequence.V, err = f.json.int(v, 64)
	case "epoch":
		var n int64
		n, err = f.json.int(v, 32)
		m.Epoch = segments.Some(int32(n))
	case "txn":
		m.Txn.Valid = true
		m.Txn.V, err = f.txn(v)
	case "marker":
		o.kind, err = f.marker(v)
	case "low_water_mark":
		o.mark.Valid = true
		o.mark.V, err = f.json.uint(v)
	}
	return err
}

// batch reads the messages of a batch line.
func (f *messageLines) batch() error {
	if f.json.decoder.StackDepth() > 1 {
		return errors.New("a batch inside a batch")
	}
	var o object
	err := f.json.list(func() error {
		err := f.object(&o)
		if err == nil && o.hasOneOf("id", "batch_size", "marker", "low_water_mark") {
			err = errors.New(`a message of a batch has no "id", "batch_size", "marker" or "low_water_mark"`)
		}
		if err == nil {
			err = o.checkMessage()
		}
		if err != nil {
			return fmt.Errorf("message %d: %w", len(f.messages)-f.first, err)
		}
		f.messages = append(f.messages, o.message)
		return nil
	})
	if err == nil && len(f.messages) == f.first {
		err = errors.New("no messages")
	}
	return err
}

var propertyMembers = []string{"key", "value", "value_base64"}

// propertyList reads [{"key":"a","value":"b"},...].
func (f *messageLines) propertyList() ([]segments.Property, error) {
	from := len(f.properties)
	err := f.json.list(func() error {
		var p segments.Property
		keys, values := 0, 0
		err := f.json.object(propertyMembers, func(name string) error {
			v, err := f.json.value()
			switch {
			case err != nil:
			case name == "key":
				keys++
				p.Key, err = f.word(v)
			default:
				values++
				if v[0] != 'n' && name == "value" {
					p.Value, err = f.json.string(v)
				} else if v[0] != 'n' {
					p.Value, err = f.json.base64(v)
				}
			}
			return err
		})
		if err == nil && (keys != 1 || values != 1) {
			err = errors.New(`want a "key", and one of "value" and "value_base64"`)
		}
		if err != nil {
			return fmt.Errorf("property %d: %w", len(f.properties)-from, err)
		}
		f.properties = append(f.properties, p)
		return nil
	})
	if err != nil || len(f.properties) == from {
		return nil, err
	}
	return f.properties[from:len(f.properties):len(f.properties)], nil
}

// word reads a string that comes again and again, and keeps one copy of it.
func (f *messageLines) word(v jsontext.Value) (string, error) {
	const most, longest = 4096, 256 // 1 MiB in all
	text, err := f.json.string(v)
	if err != nil || len(text) > longest {
		return string(text), err
	}
	word, known := f.words[string(text)]
	if !known {
		if len(f.words) >= most || f.words == nil {
			f.words = make(map[string]string)
		}
		word = string(text)
		f.words[word] = word
	}
	return word, nil
}

// short is a string that names something, cut where it is longer than any such name.
func (f *messageLines) short(v jsontext.Value) (string, error) {
	text, err := f.json.string(v)
	return string(text[:min(len(text), 64)]), err
}

func (f *messageLines) position(v jsontext.Value) (segments.Position, error) {
	text, err := f.short(v)
	if err != nil {
		return segments.None, err
	}
	at, err := segments.ParsePosition(text)
	if err == nil && at.IsNone() {
		err = fmt.Errorf("%q is no place for a message", text)
	}
	return at, err
}

func (f *messageLines) txn(v jsontext.Value) (segments.TxnID, error) {
	text, err := f.short(v)
	if err != nil {
		return segments.TxnID{}, err
	}
	return segments.ParseTxnID(text)
}

func (f *messageLines) marker(v jsontext.Value) (segments.Kind, error) {
	text, err := f.short(v)
	switch {
	case err != nil:
		return 0, err
	case text == "commit":
		return segments.KindCommit, nil
	case text == "abort":
		return segments.KindAbort, nil
	}
	return 0, fmt.Errorf("%q is neither commit nor abort", text)
}

func (f *messageLines) time(v jsontext.Value) (segments.Instant, error) {
	text, err := f.json.string(v)
	if err != nil {
		return segments.Instant{}, err
	}
	return segments.ParseInstant(text)
}
