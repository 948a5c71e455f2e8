package format

import (
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// messageRows is the format of rows that are message lines, as reader read prints them.
type messageRows struct {
	rowErrors
	results   *rows.Pipeline[decodedLine]
	hasWarned bool // of members that are left out
}

// decodedLine is what has become of a row.
type decodedLine struct {
	Record
	place      int64
	err        error
	hasUnknown bool // members
}

func newMessageRows(file rows.File, s *Settings, ahead int) (*messageRows, error) {
	f := &messageRows{rowErrors: rowErrors{s: s}}
	var names []string
	if t := file.Types(); t != nil {
		for _, column := range t.Fields {
			names = append(names, column.Name)
		}
	}
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(members, name) || isSegmentColumn(name) })
	hasValue := slices.ContainsFunc(names, isValue) || s.Name != CSV && slices.Contains(names, "batch")
	hasKey := slices.Contains(names, "key") || slices.Contains(names, "key"+jsonvalue.BinarySuffix)
	if s.IsForEventTable && len(others) > 0 {
		return nil, &Error{Place: f.place(1), Err: errOtherMembers(others)}
	}
	if len(names) > 0 && (!hasValue || !hasKey && len(others) > 0) {
		return nil, &Error{Place: f.place(1), Err: option.Errorf("the columns are %s; say which one is the key, as in {key %s}", mapping.List(names), mapping.Argument(names[0]))}
	}
	s.warnOfLeftOut(others)
	f.hasWarned = len(names) > 0
	f.results = rows.NewPipeline(file, ahead, func() rows.Decoder[decodedLine] {
		d := &lineDecoder{rowErrors: rowErrors{s: s}}
		d.lines.json.keysAsWritten = s.KeysAsWritten
		return d
	})
	return f, nil
}

var segmentSchema = segments.Schema(segments.All)

func isSegmentColumn(name string) bool {
	return segmentSchema.HasField(name) || name == segments.EventNanosColumn
}

// isValue reports whether a column has the value of a message.
func isValue(name string) bool { return name == "value" || name == "value"+jsonvalue.BinarySuffix }

// errOtherMembers is the error of Settings.IsForEventTable.
func errOtherMembers(names []string) error {
	return option.Errorf("the input is read as message lines, which have no place for %s; if it has rows, add {value .}", mapping.List(names))
}

// warnOfLeftOut names the columns for which a message has no place. Constants are among them.
func (s *Settings) warnOfLeftOut(names []string) {
	for _, c := range s.Constants {
		names = append(names, c.Name)
	}
	if len(names) > 0 {
		s.Warn(fmt.Sprintf("rows are read as messages with a key and a value, so these columns are left out: %s; with --key the whole row is the value", mapping.List(names)))
	}
}

func (f *messageRows) Next(rec *Record) error {
	r, err := f.results.Next()
	if err != nil {
		*rec = Record{}
		return f.ofFile(err)
	}
	*rec = r.Record
	if f.line = r.Line; r.err != nil {
		return f.ofRow(rec, r.place, r.err)
	}
	if !f.hasWarned && r.hasUnknown {
		others := slices.DeleteFunc(namesOf(rec.Text), IsMessageMember)
		if f.s.IsForEventTable && len(others) > 0 {
			*rec = Record{Line: r.Line, Text: r.Text, Raw: r.Raw}
			return f.ofRow(rec, r.place, errOtherMembers(others))
		}
		f.hasWarned = !f.s.IsForEventTable
		f.s.warnOfLeftOut(others)
	}
	return nil
}

// lineDecoder is the rows.Decoder of message lines.
type lineDecoder struct {
	rowErrors
	lines, former messageLines
}

func (f *lineDecoder) Held() int {
	const messageBytes = 500 // with the smaller lists that earlier results point into
	return messageBytes * len(f.lines.messages)
}

func (f *lineDecoder) Reset() {
	f.lines.reset()
	f.former.reset()
}

func (f *lineDecoder) Decode(r *decodedLine, row *rows.Row, room *[]byte) {
	var place Record
	f.begin(&place, row.Line, row.Text, f.lineOf(&row.Object, room), row.Unended)
	if r.place, r.err = row.Place, row.Err; r.err == nil {
		r.err = f.lines.decode(place.Text, &r.Record)
	} else if cut := (*rows.Error)(nil); errors.As(r.err, &cut) && cut.IsCut {
		cut.Err = cmp.Or(f.lines.decode(place.Text, &r.Record), cut.Err) // which names the member
	}
	if r.err != nil {
		r.Record = place
		return
	}
	r.Line, r.Text, r.Raw, r.Unended, r.hasUnknown = place.Line, place.Text, place.Raw, place.Unended, f.lines.json.unknown != nil
	if row.Former.JSON != nil && f.former.decode(f.lineOf(&row.Former, room), &place) == nil {
		r.Former = place.Messages
	}
}

// lineOf returns the message line of a row. CSV has empty cells for what a line lacks, and its properties as a text.
func (f *lineDecoder) lineOf(row *rows.Object, room *[]byte) []byte {
	if f.s.Name != CSV || row.JSON == nil {
		return row.JSON
	}
	from, line, hasValue := len(*room), append(*room, '{'), false
	for _, m := range row.Members {
		name, value := m.Name(row.JSON), m.Value(row.JSON)
		if value[0] == 'n' {
			continue
		}
		if string(name) == "properties" {
			if list := jsonscan.Unquote(new([]byte), value); jsontext.Value(list).IsValid() {
				value = list
			}
		}
		hasValue = hasValue || isValue(string(name))
		line = append(append(append(line, row.JSON[m.NameFrom:m.From]...), value...), ',')
	}
	if !hasValue {
		line = append(line, `"value":null,`...)
	}
	line[len(line)-1], *room = '}', line
	return slices.Clip(line[from:])
}
