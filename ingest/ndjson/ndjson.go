// Package ndjson writes message lines: one JSON object a line, the same for what goes into
// a topic and what is read from it.
//
//	{"id":"3:0","key":"k1","value":"v1","publish_time":"2026-01-02T03:04:05.678Z",
//	 "event_time":"2026-01-02T03:04:05Z","producer":"p","sequence":"7","epoch":0,"txn":"1,4",
//	 "ordering_key":"o","properties":[{"key":"a","value":"b"}]}       a message
//	{"id":"3:1:0","batch_size":2,"key":"k2","value":null}             a message of a batch; null deletes its key
//	{"key_base64":"/w==","value_base64":"AAE="}                       bytes that are not UTF-8
//	{"key":"k3","value":"","tombstone":true}                          an empty value that deletes its key
//
// An event time has up to nine decimals. Package ingest/format reads these lines, and the following, which no reader prints:
//
//	{"batch":[{"key":"a","value":"1"},{"key":"b","value":"2"}]}       a batch in one line; "id":"3:1" may come with it
//	{"txn":"1,4","marker":"commit","low_water_mark":"3"}              an end of a transaction; the mark may be left out
//	{"key":7,"value":{"id":7}}                                        any JSON, which becomes text: that of a key in canonical form
//	{"value":"v","event_time":"2026-01-02T03:04:05Z","event_nanos":7} the part below a millisecond, as a Parquet dump has it
package ndjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Field is a part of a message that a line can show.
type Field string

// The fields, in the order in which lines show them by default.
const (
	ID          Field = "id"
	BatchSize   Field = "batch_size" // of a message of a batch only
	Key         Field = "key"        // key_base64 if it is not UTF-8; likewise value and ordering_key
	Value       Field = "value"
	PublishTime Field = "publish_time"
	EventTime   Field = "event_time"
	Producer    Field = "producer"
	Sequence    Field = "sequence"
	Epoch       Field = "epoch"
	Txn         Field = "txn"
	OrderingKey Field = "ordering_key"
	Properties  Field = "properties"
)

// ErrField says that a text is not the name of a field, or names one twice.
var ErrField = errors.New("bad field")

// AllFields lists all fields.
func AllFields() []Field {
	return []Field{ID, BatchSize, Key, Value, PublishTime, EventTime, Producer, Sequence, Epoch, Txn, OrderingKey, Properties}
}

// SettledFields lists what is shown of committed messages: all but the transaction.
// Without it the lines can be ingested again, and open nothing.
func SettledFields() []Field {
	return slices.DeleteFunc(AllFields(), func(f Field) bool { return f == Txn })
}

// ParseFields reads a list of field names with commas between them, as in id,key,value.
// Its errors are ErrField.
func ParseFields(list string) ([]Field, error) {
	var fields []Field
	for name := range strings.SplitSeq(list, ",") {
		field := Field(name)
		if !slices.Contains(AllFields(), field) {
			return nil, fmt.Errorf("%w: there is no field %q (want some of %s)", ErrField, name, strings.Trim(fmt.Sprintf("%q", AllFields()), "[]"))
		}
		if slices.Contains(fields, field) {
			return nil, fmt.Errorf("%w: %q is there twice", ErrField, name)
		}
		fields = append(fields, field)
	}
	return fields, nil
}

// Append adds the line of m to dst, without a newline. It shows the given fields in their
// order and leaves out those that m does not have. A message always has a value, which may
// be null. Lines for a copy, which have Value and PublishTime, mark an empty value that deletes its
// key as a tombstone.
func Append(dst []byte, m *segments.Message, fields []Field) []byte {
	dst = append(dst, '{')
	for _, f := range fields {
		dst = appendField(dst, m, f)
	}
	if m.Kind == segments.KindTombstone && m.Value != nil && slices.Contains(fields, Value) && slices.Contains(fields, PublishTime) {
		dst = append(dst, `"tombstone":true`...)
	}
	return append(trimComma(dst), '}')
}

// appendField adds a member and a comma.
func appendField(dst []byte, m *segments.Message, f Field) []byte {
	switch {
	case f == ID:
		dst = append(dst, `"id":"`...)
		dst = append(dst, m.Position.String()...)
		dst = append(dst, `",`...)
	case f == BatchSize && m.Position.Batch >= 0:
		dst = append(dst, `"batch_size":`...)
		dst = strconv.AppendInt(dst, int64(m.BatchSize), 10)
		dst = append(dst, ',')
	case f == Key && m.Key != nil:
		dst = appendBytes(dst, "key", m.Key)
	case f == Value:
		dst = appendBytes(dst, "value", m.Value)
	case f == PublishTime:
		dst = appendTime(dst, `"publish_time":"`, segments.Instant{Millis: m.PublishTime})
	case f == EventTime && m.EventTime.Valid:
		dst = appendTime(dst, `"event_time":"`, m.Event().V)
	case f == Producer && m.Producer.Valid:
		dst = append(dst, `"producer":`...)
		dst = append(appendText(dst, m.Producer.V), ',')
	case f == Sequence && m.Sequence.Valid:
		dst = append(dst, `"sequence":"`...)
		dst = strconv.AppendInt(dst, m.Sequence.V, 10)
		dst = append(dst, `",`...)
	case f == Epoch && m.Epoch.Valid:
		dst = append(dst, `"epoch":`...)
		dst = strconv.AppendInt(dst, int64(m.Epoch.V), 10)
		dst = append(dst, ',')
	case f == Txn && m.Txn.Valid:
		dst = fmt.Appendf(dst, `"txn":"%s",`, m.Txn.V)
	case f == OrderingKey && m.OrderingKey != nil:
		dst = appendBytes(dst, "ordering_key", m.OrderingKey)
	case f == Properties && len(m.Properties) > 0:
		dst = append(dst, `"properties":[`...)
		for _, p := range m.Properties {
			dst = append(dst, `{"key":`...)
			dst = append(appendText(dst, p.Key), ',')
			dst = trimComma(appendBytes(dst, "value", p.Value))
			dst = append(dst, `},`...)
		}
		dst = append(trimComma(dst), `],`...)
	}
	return dst
}

// appendBytes shows bytes as text, or in base64 if they are not UTF-8.
func appendBytes(dst []byte, name string, b []byte) []byte {
	dst = append(dst, '"')
	dst = append(dst, name...)
	switch {
	case b == nil:
		dst = append(dst, `":null`...)
	case utf8.Valid(b):
		dst = append(dst, `":`...)
		dst = appendText(dst, b)
	default:
		dst = append(dst, `_base64":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, b)
		dst = append(dst, '"')
	}
	return append(dst, ',')
}

// appendText shows text as a JSON string, with no more escapes than JSON demands. Bytes that
// are not UTF-8 (of a producer that did not come from a line) show as replacement characters.
func appendText[T string | []byte](dst []byte, text T) []byte {
	dst, _ = jsontext.AppendQuote(dst, text)
	return dst
}

func appendTime(dst []byte, name string, t segments.Instant) []byte {
	dst = append(dst, name...)
	dst = t.Append(dst)
	return append(dst, `",`...)
}

func trimComma(dst []byte) []byte { return bytes.TrimSuffix(dst, []byte(",")) }
