package model

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Line is a line of an input: a message, a batch of messages, or the end of a
// transaction.
type Line struct {
	ID         segments.Null[segments.Position]
	Messages   []segments.Message // BatchSize is that of their entry
	Batch      bool               // the line is {"batch":[...]}
	End        segments.Kind      // KindCommit or KindAbort: the line is a marker of Txn
	Txn        segments.TxnID
	Mark       segments.Null[uint64] // low-water mark of the marker
	Blank, Bad bool
}

// ByClock is the publish time of a message whose line has none.
const ByClock = segments.Millis(math.MinInt64)

// Text is an input in the form that ingest reads.
func Text(lines []Line) string {
	var b strings.Builder
	for i := range lines {
		b.WriteString(lines[i].text())
		b.WriteByte('\n')
	}
	return b.String()
}

// says returns what a source recognises the line by.
func (l *Line) says() string {
	said := []string{fmt.Sprint(l.End, l.Txn)}
	for _, m := range l.Messages {
		said = append(said, fieldsOf(&segments.Message{Key: m.Key, Value: m.Value, PublishTime: m.PublishTime, EventTime: m.EventTime})...)
	}
	return strings.Join(said, ",")
}

func (l *Line) text() string {
	switch {
	case l.Blank:
		return " \t"
	case l.Bad:
		return `{"key":"a"}` // neither a value nor null
	}
	var fields []string
	if l.ID.Valid {
		fields = append(fields, fmt.Sprintf(`"id":"%s"`, l.ID.V))
	}
	switch {
	case l.End != segments.KindMessage:
		name := map[segments.Kind]string{segments.KindCommit: "commit", segments.KindAbort: "abort"}[l.End]
		fields = append(fields, fmt.Sprintf(`"txn":"%s","marker":"%s"`, l.Txn, name))
		if l.Mark.Valid {
			fields = append(fields, fmt.Sprintf(`"low_water_mark":"%d"`, l.Mark.V))
		}
	case l.Batch:
		var all []string
		for _, m := range l.Messages {
			all = append(all, "{"+strings.Join(fieldsOf(&m), ",")+"}")
		}
		fields = append(fields, `"batch":[`+strings.Join(all, ",")+"]")
	default:
		if l.ID.Valid && l.ID.V.Batch >= 0 {
			fields = append(fields, fmt.Sprintf(`"batch_size":%d`, l.Messages[0].BatchSize))
		}
		fields = append(fields, fieldsOf(&l.Messages[0])...)
	}
	return "{" + strings.Join(fields, ",") + "}"
}

// fieldsOf lists what a line says of a message.
func fieldsOf(m *segments.Message) (fields []string) {
	if m.Key != nil {
		fields = append(fields, bytesField("key", m.Key))
	}
	fields = append(fields, bytesField("value", m.Value))
	if m.PublishTime != ByClock {
		fields = append(fields, fmt.Sprintf(`"publish_time":"%s"`, m.PublishTime))
	}
	if m.EventTime.Valid {
		fields = append(fields, fmt.Sprintf(`"event_time":"%s"`, m.Event().V))
	}
	if m.Producer.Valid {
		fields = append(fields, fmt.Sprintf(`"producer":%q`, m.Producer.V))
	}
	if m.Sequence.Valid {
		fields = append(fields, fmt.Sprintf(`"sequence":"%d"`, m.Sequence.V))
	}
	if m.Epoch.Valid {
		fields = append(fields, fmt.Sprintf(`"epoch":%d`, m.Epoch.V))
	}
	if m.Txn.Valid {
		fields = append(fields, fmt.Sprintf(`"txn":"%s"`, m.Txn.V))
	}
	if m.OrderingKey != nil {
		fields = append(fields, bytesField("ordering_key", m.OrderingKey))
	}
	if len(m.Properties) > 0 {
		var all []string
		for _, p := range m.Properties {
			all = append(all, fmt.Sprintf(`{"key":%q,%s}`, p.Key, bytesField("value", p.Value)))
		}
		fields = append(fields, `"properties":[`+strings.Join(all, ",")+"]")
	}
	return fields
}

func bytesField(name string, b []byte) string {
	switch {
	case b == nil:
		return `"` + name + `":null`
	case !utf8.Valid(b):
		return `"` + name + `_base64":"` + base64.StdEncoding.EncodeToString(b) + `"`
	}
	text, err := json.Marshal(string(b))
	if err != nil {
		panic(err)
	}
	return `"` + name + `":` + string(text)
}

// Show prints a message for a test that fails.
func Show(m *segments.Message) string {
	bytes := func(b []byte) string {
		if b == nil {
			return "null"
		}
		text := strconv.Quote(string(b))
		if long := strings.Index(text, "xxxx"); long >= 0 {
			text = fmt.Sprintf(`%s..." (%d bytes)`, text[:long], len(b))
		}
		return text
	}
	text := fmt.Sprintf("%s of %d: %s=%s, kind %d, published %s", m.Position, m.BatchSize, bytes(m.Key), bytes(m.Value), m.Kind, m.PublishTime)
	if m.EventTime.Valid {
		text += fmt.Sprintf(", event %s", m.Event().V)
	}
	if m.Change != (segments.ChangeID{}) {
		text += fmt.Sprintf(", change %+v", m.Change)
	}
	if m.Exactness != segments.Exact {
		text += fmt.Sprintf(", exactness %d", m.Exactness)
	}
	if m.Txn.Valid {
		text += fmt.Sprintf(", txn %s", m.Txn.V)
	}
	if m.Producer.Valid || m.Sequence.Valid || m.Epoch.Valid {
		text += fmt.Sprintf(", sent by %+v %+v %+v", m.Producer, m.Sequence, m.Epoch)
	}
	if m.OrderingKey != nil || m.Properties != nil {
		text += fmt.Sprintf(", ordering key %s, properties %q", bytes(m.OrderingKey), m.Properties)
	}
	return text
}
