package format

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eventRows is the format of a table whose rows are change events, as the sinks of Kafka Connect write them to Parquet: with the
// columns before, after, op and source, or unwrapped. Each row becomes the value of a message without a key, which decoding takes
// as it takes one from any other source. The types of the file are those of the events.
type eventRows struct {
	rowErrors
	results *rows.Pipeline[eventRow]
	types   *declared.Type
	message [1]segments.Message
}

// eventRow is what a record needs of a row.
type eventRow struct {
	line, place int64
	json        []byte
	err         error
}

// hasEventRows reports whether the rows of a table are change events themselves. Otherwise they are messages, whose column value has
// the events. row is nil if the file declares no columns.
func (s *Settings) hasEventRows(row *declared.Type) bool {
	if !s.HasEvents() || s.Schemas != nil || row == nil || (s.Name != Parquet && s.Name != Arrow) {
		return false
	}
	has := func(is func(string) bool) bool {
		return slices.ContainsFunc(row.Fields, func(f declared.Field) bool { return is(f.Name) })
	}
	isKey := func(name string) bool { return name == "key" }
	isOther := func(name string) bool { return !IsMessageMember(name) && !isSegmentColumn(name) }
	isBatch := func(name string) bool { return name == "batch" }
	areMessages := (has(isValue) || has(isBatch)) && (has(isKey) || !has(isOther))
	// An unwrapped row can have the columns id and value, as messages do. Their value would be an object, or the text of one.
	hasScalarValue := slices.ContainsFunc(row.Fields, func(f declared.Field) bool {
		return isValue(f.Name) && !slices.Contains([]declared.Kind{declared.Any, declared.String, declared.Binary, declared.Struct, declared.Map}, f.Type.Kind)
	})
	return !areMessages || (s.Unwrapped && hasScalarValue)
}

func newEventRows(file rows.File, s *Settings, ahead int) *eventRows {
	results := rows.NewPipeline(file, ahead, func() rows.Decoder[eventRow] { return eventRowDecoder{} })
	return &eventRows{rowErrors: rowErrors{s: s}, results: results, types: file.Types()}
}

func (f *eventRows) Next(rec *Record) error {
	r, err := f.results.Next()
	if err != nil {
		*rec = Record{}
		return f.ofFile(err)
	}
	f.begin(rec, r.line, nil, r.json, false)
	if r.err != nil {
		return f.ofRow(rec, r.place, r.err)
	}
	f.message[0] = lineMessage
	f.message[0].Value = r.json
	rec.Messages, rec.Types = f.message[:], f.types
	return nil
}

// eventRowDecoder is the rows.Decoder that leaves a row as it is.
type eventRowDecoder struct{}

func (eventRowDecoder) Held() int { return 0 }
func (eventRowDecoder) Reset()    {}

func (eventRowDecoder) Decode(r *eventRow, row *rows.Row, _ *[]byte) {
	*r = eventRow{row.Line, row.Place, row.JSON, row.Err}
}

// probeArrow reports whether an Arrow input is a table of messages, which has a reader of its own. It returns the whole input again.
func (r *Reader) probeArrow(in io.Reader, s *Settings) (again io.Reader, hasMessages bool) {
	read := new(recording)
	r.onClose(read.close)
	_, err := newArrowReader(io.TeeReader(in, read), s).Next() // the next reader meets any other error again
	return io.MultiReader(read.replay(), in), !errors.Is(err, segments.ErrNotMessages)
}

// recording keeps what a probe has read. That can be a large batch, or all of a file whose schema is only in its footer, so all but the
// beginning goes to a temporary file. What such a file does not take stays in memory.
type recording struct {
	head, tail bytes.Buffer
	file       *spill.File
	fileBytes  int64
}

func (r *recording) Write(p []byte) (int, error) {
	const headBytes = 4 << 20
	if r.head.Len() < headBytes {
		return r.head.Write(p)
	}
	if r.file == nil && r.tail.Len() == 0 {
		r.file, _ = spill.NewFile()
	}
	var written int
	if r.file != nil && r.tail.Len() == 0 {
		written, _ = r.file.Write(p)
		r.fileBytes += int64(written)
	}
	r.tail.Write(p[written:])
	return len(p), nil
}

func (r *recording) replay() io.Reader {
	if r.file == nil {
		return io.MultiReader(&r.head, &r.tail)
	}
	return io.MultiReader(&r.head, io.NewSectionReader(r.file, 0, r.fileBytes), &r.tail)
}

func (r *recording) close() {
	if r.file != nil {
		_ = r.file.Close() // nothing in it is needed any more
	}
}
