package format

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eventLines is the format of change events one a line, with the key of their record or
// without it:
//
//	{"key":{"id":1},"value":{"before":null,"after":{"id":1,"name":"a"},"op":"c","ts_ms":7}}
//	{"key":{"id":1},"value":null}
//	{"before":null,"after":{"id":1,"name":"a"},"op":"c","ts_ms":7}
//
// Its records have only their Text, which decoding splits into a key and a value.
type eventLines struct {
	rowErrors
	lines     *rows.Pipeline[textLine]
	inComment bool

	// With batches, Next returns errChunkEnd once before each chunk, so that nobody reads ahead into one that may become a batch.
	pauses, hasPaused bool
}

// textLine is a line that is not blank.
type textLine struct {
	number int64
	text   []byte
	isCut  bool // it has no line end
	err    error
}

// textLineDecoder is the rows.Decoder that leaves a line as it is.
type textLineDecoder struct{}

func (textLineDecoder) Held() int { return 0 }
func (textLineDecoder) Reset()    {}

func (textLineDecoder) Decode(l *textLine, row *rows.Row, _ *[]byte) {
	*l = textLine{row.Line, row.Text, row.Unended, row.Err}
}

func newEventLines(text rows.Text, s *Settings) *eventLines {
	text.SkipBytes = 0 // only a part of an event is stored
	valueOf := func(line []byte) []byte { return rowOfLine(line, s.Unwrapped) }
	lines := rows.NewPipeline(rows.OpenLines(text, valueOf), chunksAheadOf(text), func() rows.Decoder[textLine] { return textLineDecoder{} })
	return &eventLines{rowErrors: rowErrors{s: s}, lines: lines, pauses: text.Batching.IsOn()}
}

// rowOfLine returns the row after the change of a line, or nil.
func rowOfLine(line []byte, isUnwrapped bool) []byte {
	_, value := splitLine(line, isUnwrapped)
	if !isUnwrapped {
		value = memberOf(value, "after")
	}
	if !isObject(value) {
		return nil
	}
	return value
}

func (f *eventLines) Next(rec *Record) error {
	line, err := f.next()
	for err == nil && f.isComment(line.text) {
		line, err = f.next()
	}
	if err != nil {
		return err
	}
	*rec = Record{Line: line.number, Text: line.text}
	if err := checkLimits(line.text); err != nil {
		return Lines.BadRecord(rec, err)
	}
	if line.isCut {
		if err := unmarshal(jsonscan.MaskNumbers(withoutCutNumber(line.text)), new(jsontext.Value)); errors.Is(err, errCut) {
			return Lines.Bad(rec, cutOff{err}) // the rest may still come
		}
	}
	return nil
}

func (f *eventLines) next() (*textLine, error) {
	if f.pauses && !f.hasPaused && f.lines.IsAtChunk() {
		f.hasPaused = true
		return nil, errChunkEnd
	}
	f.hasPaused = false
	line, err := f.lines.Next()
	if err != nil {
		return nil, f.ofFile(err)
	}
	if line.err != nil {
		return nil, f.ofFile(line.err)
	}
	f.line = line.number
	if line.number == 1 {
		line.text = bytes.TrimPrefix(line.text, byteOrderMark)
	}
	if len(bytes.TrimLeft(line.text, " \t\r")) == 0 {
		return f.next()
	}
	return line, nil
}

// withoutCutNumber returns a text without the beginning of NaN or Infinity with which it may end.
func withoutCutNumber(text []byte) []byte {
	i := bytes.LastIndexAny(text, "NI")
	for _, word := range []string{"NaN", "Infinity"} {
		if i > 0 && len(text[i:]) < len(word) && strings.HasPrefix(word, string(text[i:])) && !bytes.HasSuffix(text, []byte("NaN")) {
			return text[:i]
		}
	}
	return text
}

// isComment reports whether a line is part of a /* comment */, as a licence in front of
// a sample.
func (f *eventLines) isComment(text []byte) bool {
	text = bytes.TrimSpace(text)
	if !f.inComment && !bytes.HasPrefix(text, []byte("/*")) {
		return false
	}
	f.inComment = !bytes.HasSuffix(text, []byte("*/"))
	return true
}

// lineMessage is that of a line, without key and value.
var lineMessage = segments.Message{Position: segments.None, BatchSize: 1, PublishTime: Untimed}

// splitLine returns the key and the value of a line. The line is a value alone if it has other
// members, or is no JSON. A row without its event can have columns named key and value,
// which are no objects.
func splitLine(text []byte, isUnwrapped bool) (key, value jsontext.Value) {
	var pair struct {
		Key   jsontext.Value `json:"key"`
		Value jsontext.Value `json:"value"`
	}
	isObject := func(v jsontext.Value) bool { return isNull(v) || v.Kind() == '{' }
	err := json.Unmarshal(text, &pair, json.RejectUnknownMembers(true))
	if err != nil && hasNonFinite(text) {
		err = json.Unmarshal(jsonscan.AppendStrict(nil, text), &pair, json.RejectUnknownMembers(true))
		pair.Key, pair.Value = memberOf(text, "key"), memberOf(text, "value")
	}
	if err != nil || pair.Value == nil || isUnwrapped && !(isObject(pair.Key) && isObject(pair.Value)) {
		return nil, text
	}
	return pair.Key, pair.Value
}

// checkLimits refuses an event that is nested too deeply, or that has an object of too many members at any depth,
// before a decoder takes memory for their names. It leaves other faults to that decoder.
func checkLimits(text []byte) error {
	if len(text) <= limits.Depth || bytes.Count(text, []byte(":")) <= limits.Columns && bytes.Count(text, []byte("{"))+bytes.Count(text, []byte("[")) <= limits.Depth {
		return nil
	}
	for d := jsontext.NewDecoder(bytes.NewBuffer(text), anyBytes...); ; {
		if next := d.PeekKind(); d.StackDepth() == limits.Depth && (next == '{' || next == '[') {
			return limits.ErrDepth
		}
		if _, err := d.ReadToken(); err != nil {
			return nil
		}
		if kind, tokens := d.StackIndex(d.StackDepth()); kind == '{' && tokens > 2*limits.Columns {
			return limits.ErrColumns
		}
	}
}
