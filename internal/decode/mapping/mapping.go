// Package mapping makes messages of rows. Rules say where a row has its key, its value and its event time. Reader
// applies them to the chunks of a file side by side, and returns the results in order.
//
// Where to find it:
//
//   - What earlier records have shown, and later ones depend on: facts.go, internal/source/tableguard.go, internal/source/schemaguard.go.
//   - The key of a JSON line or of a row: key.go; its spelling in internal/value/keyspell/spelling.go.
package mapping

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Rules say what a row becomes.
type Rules struct {
	Key        []Path // none: messages have no key
	Value      Path
	EventTime  Path // nil: none
	TimeFormat string
	Unit       *eventtime.TopicUnit // of event times that are numbers; nil: the input has its own
	DeleteWhen []Condition
	IsFullLoad bool // the rows come before the changes, and need not have the columns of DeleteWhen
	Constants  []Constant

	// HasCells says that rows are those of a CSV file, in which a text can stand for null. NullText has the texts that do.
	HasCells bool
	NullText []string
}

// NoMarker is the warning for rows none of which has a column of DeleteWhen.
func (r *Rules) NoMarker() string {
	return fmt.Sprintf("no row has the column %q of --delete-when, so none deletes", r.DeleteWhen[0].Path)
}

// Constant is a member that each row gets, unless it has one that replaces it.
type Constant struct {
	Name string
	JSON []byte
}

// IsReplacedBy reports whether a member of the row takes the place of the constant. As in Hive, only the case may differ.
// The folder event_date=… and the column eventDate are both in one row, so they are two fields.
func (c Constant) IsReplacedBy(member []byte) bool { return bytes.EqualFold(member, []byte(c.Name)) }

// Parts are what a row gives to its message.
type Parts struct {
	Key, Value []byte // the key as it is written
	EventTime  segments.Null[segments.Millis]
}

// Result is what has become of a row. The fields without a comment are those of rows.Row.
type Result struct {
	Parts
	Former Parts // as earlier releases have read the row, if HasFormer

	Line, Place int64
	Text, JSON  []byte
	Err         error
	note        string

	HasFormer, IsKeyJSON bool
	Unended, HasMore     bool
	WasBad               bool
	HasMarker            bool       // a column of DeleteWhen is there
	isDelete             bool       // it meets a condition
	otherCase            *Condition // which the row would meet, but for the case of its value

	HasCounter, HasOtherUnit bool // see eventtime.Reading
	IsTimeCut                bool // the event time ends an unended row, and looks half written beside that of the row before
	EventNanos               int32

	// EarlierTime is the event time as release 0.3.0 has stored it. The fingerprints of lines with several rows have it.
	EarlierTime segments.Null[segments.Millis]

	written *writtenTime // nil without Rules.EventTime; may be nil with Err
}

// writtenTime is the event time of a row before the timeline completes it. It lies outside of Result, since each byte
// of a result moves from one core to another, and most rows have no event time.
type writtenTime struct {
	time       eventtime.Time // which the unit of the topic completes
	timeText   []byte
	endsInTime bool // the row is unended, and timeText is its end
}

// mapper is the rows.Decoder that applies rules.
type mapper struct {
	*Rules
	finder
	times   eventtime.Parser
	members []jsonscan.Member
	written []writtenTime // of the results so far
}

func (m *mapper) Reset() { m.written = m.written[:0] }

func (m *mapper) Held() int { return 0 }

func (m *mapper) Decode(r *Result, row *rows.Row, room *[]byte) {
	*r = Result{} // a literal with fields would be built beside it, and copied
	r.Line, r.Place, r.Text, r.JSON = row.Line, row.Place, row.Text, row.JSON
	r.Err, r.note, r.Unended, r.HasMore, r.WasBad = row.Err, row.Note, row.Unended, row.HasMore, row.WasBad
	if row.JSON == nil {
		return
	}
	former := row.Former
	if len(m.Constants) > 0 {
		if former.JSON == nil {
			former = row.Object
		}
		m.addConstants(&row.Object, room)
		r.JSON = row.JSON
	}
	deletes, err := m.deletes(r, &row.Object, room)
	if err == nil && len(m.Key) > 0 {
		r.Key, r.IsKeyJSON, err = m.key(&row.Object, m.Key, room)
	}
	if err == nil && !deletes {
		r.Value, err = m.bytes(&row.Object, m.Value, room)
	}
	if err == nil && m.EventTime != nil {
		err = m.setTime(r, &row.Object, room)
	}
	if deletes && former.JSON == nil {
		former = row.Object
	}
	if r.Err = err; err != nil || former.JSON == nil {
		return
	}
	// Those releases have refused a row that lacks something, and then have no fingerprint of it.
	r.HasFormer, r.Former = true, r.Parts
	if v, _ := m.find(&former, m.Value, false); v.json != nil {
		r.Former.Value, _ = v.bytes(former.IsSpaced, room)
	}
	if len(m.Key) > 0 && row.Former.JSON != nil {
		r.Former.Key, _, _ = m.key(&former, m.Key, room)
	}
}

func (m *mapper) deletes(r *Result, row *rows.Object, room *[]byte) (bool, error) {
	var doubt error // counts only if no other condition is met
	for i := range m.DeleteWhen {
		c := &m.DeleteWhen[i]
		v, err := m.find(row, c.Path, false)
		if err != nil {
			return false, err
		}
		if v.json == nil {
			continue
		}
		r.HasMarker = true
		text, err := v.bytes(row.IsSpaced, room)
		if err != nil {
			return false, err
		}
		switch m.verdictOn(c, text) {
		case isMet:
			r.isDelete = true
			return true, nil
		case isMetInOtherCase:
			r.otherCase = c
		case mayBeNull:
			doubt = option.Errorf("the column %q of {delete-when} has %q, which may stand for null; if it does, add {null-text %s}", c.Path, text, "'"+string(text)+"'")
		}
	}
	return false, doubt
}

func (m *mapper) setTime(r *Result, row *rows.Object, room *[]byte) error {
	var text []byte
	v, err := m.find(row, m.EventTime, true)
	if err == nil && !v.isNaN() {
		text, err = v.bytes(row.IsSpaced, room)
	}
	if err != nil {
		return fmt.Errorf("event time: %w", err)
	}
	m.written = append(m.written, writtenTime{})
	w := &m.written[len(m.written)-1]
	r.written = w
	w.timeText = text
	w.endsInTime = r.Unended && bytes.HasSuffix(r.Text, text) && bytes.HasSuffix(row.JSON[:len(row.JSON)-1], v.json)
	if len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	if w.time, err = m.times.Parse(text); err != nil {
		return fmt.Errorf("event time: %w", err)
	}
	r.EventTime, r.EventNanos = segments.Some(w.time.At.Millis), w.time.At.Nanos
	r.EarlierTime = segments.Some(w.time.Earlier())
	return nil
}

// addConstants makes row a copy with the constants at its end.
func (m *mapper) addConstants(row *rows.Object, room *[]byte) {
	from, json := len(*room), append(*room, row.JSON[:len(row.JSON)-1]...)
	m.members = append(m.members[:0], row.Members...)
	for _, c := range m.Constants {
		if slices.ContainsFunc(m.members, func(has jsonscan.Member) bool {
			m.name = m.name[:0]
			return c.IsReplacedBy(jsonscan.Unquote(&m.name, json[from:][has.NameFrom:has.NameTo]))
		}) {
			continue
		}
		if len(m.members) > 0 {
			json = append(json, ',')
		}
		nameFrom := int32(len(json) - from)
		json, _ = jsonscan.AppendQuote(json, []byte(c.Name))
		nameTo := int32(len(json) - from)
		json = append(append(json, ':'), c.JSON...)
		m.members = append(m.members, jsonscan.Member{NameFrom: nameFrom, NameTo: nameTo, From: nameTo + 1, To: int32(len(json) - from)})
	}
	*room = append(json, '}')
	row.JSON, row.Members = added(room, from), m.members
}

func (f *finder) bytes(row *rows.Object, p Path, room *[]byte) ([]byte, error) {
	v, err := f.find(row, p, true)
	if err != nil {
		return nil, err
	}
	return v.bytes(row.IsSpaced, room)
}

// bytes is what a value stands for: the text of a string, nil for null, and otherwise compact JSON.
func (v found) bytes(isSpaced bool, room *[]byte) ([]byte, error) {
	switch first := v.json[0]; {
	case first == 'n':
		return nil, nil
	case first == '"' && v.isBase64:
		return DecodeBase64(room, jsonscan.Unquote(room, v.json))
	case first == '"':
		return jsonscan.Unquote(room, v.json), nil
	case v.isBase64:
		return nil, fmt.Errorf("%s, want a string", rows.Kinds[v.json.Kind()])
	case !isSpaced:
		return v.json, nil
	}
	from := len(*room)
	*room = jsonscan.AppendCompact(slices.Grow(*room, len(v.json)), v.json)
	return added(room, from), nil
}

// base64Strict refuses padding bits that are not zero: two texts would stand for one value.
var base64Strict = base64.StdEncoding.Strict()

// DecodeBase64 adds what a text of base64 stands for to *room, and returns it. It is never nil.
func DecodeBase64(room *[]byte, text []byte) (_ []byte, err error) {
	if len(text) == 0 {
		return []byte{}, nil
	}
	// The package skips line breaks. No string needs any.
	if bytes.ContainsAny(text, "\r\n") {
		return nil, errors.New("not base64: a line break")
	}
	from := len(*room)
	if *room, err = base64Strict.AppendDecode(*room, text); err != nil {
		return nil, fmt.Errorf("not base64: %w", err)
	}
	return added(room, from), nil
}

// added is what *room has from a place on.
func added(room *[]byte, from int) []byte { return slices.Clip((*room)[from:]) }
