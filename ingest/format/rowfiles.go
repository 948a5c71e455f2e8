package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows/arrowrows"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows/parquetrows"
	"github.com/ledgerfold/ledgerfold/internal/decode/textfile"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// hasRows reports whether package rows reads the input.
func (s Settings) hasRows() bool {
	name := s.withDefaults().Name
	return name == NDJSON || name == Debezium || name == CSV || name == Parquet || (name == Arrow && (s.hasPaths() || (s.HasEvents() && s.Schemas == nil)))
}

// validateRows reports the wrong settings of rows.
func (s Settings) validateRows() error {
	_, err := mapping.ParseConditions(s.DeleteWhen)
	errs := []error{err, eventtime.Check(s.TimeFormat), textfile.Check(s.Encoding)}
	if s.Delimiter != "" && s.delimiter() == 0 {
		errs = append(errs, fmt.Errorf("delimiter is %q, want tab, or one ASCII character that is no quote and no line end", s.Delimiter))
	}
	if s.DecimalMark != "" && s.DecimalMark != decimalComma && s.DecimalMark != decimalPoint {
		errs = append(errs, fmt.Errorf("the decimal mark is %q, want %s or %s", s.DecimalMark, decimalComma, decimalPoint))
	}
	if s.HeaderLine < 0 {
		errs = append(errs, fmt.Errorf("the line of the header is %d, want 1 or more", s.HeaderLine))
	}
	return errors.Join(errs...)
}

func (s Settings) delimiter() byte {
	switch d := s.Delimiter; {
	case d == "tab" || d == `\t`:
		return '\t'
	case len(d) == 1 && d[0] < 0x80 && !strings.Contains("\"\r\n", d):
		return d[0]
	}
	return 0
}

// openRows opens an input of rows, of which in has the bytes without their compression.
func (r *Reader) openRows(in *bufio.Reader, s *Settings) (format, error) {
	whole := sectionOf(r.in.r)
	if !s.hasPaths() && s.Name != Debezium {
		s.Batching = rows.Batching{}
	}
	text := rows.Text{In: in, MaxBytes: int(s.MaxLineBytes), MayWait: whole == nil, ChunkBytes: in.Size(), Batching: s.Batching}
	text.Memory, text.SkipBytes = s.Memory, s.skipBytes()
	guess := &guessed{warn: s.Warn, findings: s.Findings}
	defer guess.flush()
	var file rows.File
	var err error
	switch s.Name {
	case Debezium:
		if err := foreign(in, s.Name); err != nil {
			return nil, err
		}
		f := newEventLines(text, s)
		r.onClose(f.lines.Close)
		return f, nil
	case Parquet:
		file, err = r.openParquet(in, whole, text, s)
	case Arrow:
		if err = foreign(in, s.Name); err != nil {
			break
		}
		table, hasMessages := io.Reader(in), false
		if s.HasEvents() {
			table, hasMessages = r.probeArrow(in, s)
		}
		if hasMessages {
			return newArrow(bufio.NewReader(table), s), nil
		}
		file, err = arrowrows.Open(newArrowReader(table, s), text.MaxBytes, text.Batching)
	default:
		if text.In, err = decode(in, s, guess.note); err == nil && s.Name == CSV {
			csv := s.csv()
			csv.Unsure = func(reason string) { guess.unsure = reason }
			file, err = rows.OpenCSV(text, csv)
		} else if err == nil {
			file = rows.OpenJSON(text, !s.hasPaths())
		}
	}
	switch {
	case errors.Is(err, ErrBadInput):
		return nil, err
	case err != nil:
		return failed{(&rowErrors{s: s}).ofFile(err)}, nil
	}
	ahead := chunksAheadOf(text)
	if s.hasPaths() {
		f := newKeyedRows(file, s, ahead, &r.speller)
		r.onClose(f.results.Close)
		r.cheapestSum = s.cheapestSum()
		if text.Batching.IsOn() {
			r.batches.source, r.batches.layers = f, []batchLayer{f, guess}
		}
		return guess.over(f), nil
	}
	if s.hasEventRows(file.Types()) {
		f := newEventRows(file, s, ahead)
		r.onClose(f.results.Close)
		return f, nil
	}
	f, err := newMessageRows(file, s, ahead)
	if err != nil {
		return nil, err
	}
	r.onClose(f.results.Close)
	return guess.over(f), nil
}

// chunksAheadOf is chunksAhead for a text. Close could not end a read that waits for a pipe, and a small file has one chunk.
func chunksAheadOf(text rows.Text) int {
	if text.MayWait || text.ChunkBytes != bufferBytes {
		return 0
	}
	return chunksAhead()
}

// skipBytes returns the size above which a row is skipped before it is copied, or 0 if none is. A row that may shrink to its record can
// be larger than a record.
func (s *Settings) skipBytes() int64 {
	memory, name := s.Memory, s.withDefaults().Name
	keepsPart := s.hasPaths() && len(s.rules().Value) > 0 || len(s.Drop) > 0 || len(s.DeleteWhen) > 0
	mayShrink := keepsPart || !s.hasPaths()
	switch {
	case memory == 0, name == Parquet && mayShrink: // the page is in memory by then
		return 0
	case name == NDJSON && keepsPart: // only what stays of the line is copied
		return memory.GatherBytes()
	case name == NDJSON, mayShrink: // white space and escapes shrink, too
		return memory.ReadBytes()
	}
	return memory.RecordBytes()
}

// guessed takes the warning about an encoding from the goroutine that reads to that of the caller. It also gives
// the first record what is unsure about the header.
type guessed struct {
	format
	warn      func(string)
	findings  *mapping.Findings // may be nil
	isWestern atomic.Bool       // and the caller was not warned yet
	unsure    string
}

func (g *guessed) note(encoding string) {
	if g.findings != nil {
		mapping.SetGuessedEncoding(g.findings, encoding)
	}
	g.isWestern.Store(encoding == textfile.Western)
}

func (g *guessed) over(f format) format {
	g.format = f
	return g
}

func (g *guessed) Next(rec *Record) error {
	err := g.format.Next(rec)
	g.flush()
	if g.unsure != "" && err == nil {
		rec.Unsure, g.unsure = g.unsure, ""
	}
	return err
}

func (g *guessed) step() mapping.Step {
	return func(d *mapping.Draft) record.Reason {
		d.WhenTaken(g.flush)
		return ""
	}
}

func (*guessed) describe(*record.ColumnBatch) {}

func (g *guessed) flush() {
	if g.isWestern.Load() && g.isWestern.Swap(false) { // other code pages look the same
		g.warn("the text is not UTF-8, and is read as Windows-1252; if its letters come out wrong, name its encoding, as in `--encoding windows-1250`")
	}
}

// failed is an input whose beginning is wrong. Its first record says so, where callers look for ErrCutOff.
type failed struct{ err error }

func (f failed) Next(rec *Record) error {
	*rec = Record{}
	return f.err
}

// onClose adds something that Close does first.
func (r *Reader) onClose(first func()) {
	rest := r.close
	r.close = func() {
		first()
		rest()
	}
}

// sectionOf returns an input that can be read at any place, or nil.
func sectionOf(in io.Reader) *io.SectionReader {
	at, ok := in.(io.ReaderAt)
	if !ok {
		return nil
	}
	switch in := in.(type) {
	case interface{ Size() int64 }:
		return io.NewSectionReader(at, 0, in.Size())
	case fs.File:
		if info, err := in.Stat(); err == nil && info.Mode().IsRegular() {
			return io.NewSectionReader(at, 0, info.Size())
		}
	}
	return nil
}

// decode returns a text in UTF-8, or an error if it is of another format.
func decode(in *bufio.Reader, s *Settings, guessed func(encoding string)) (io.Reader, error) {
	encoding := s.Encoding
	found, _ := textfile.Detect(in)
	if found == "" {
		if err := foreign(in, s.Name); err != nil {
			return nil, err
		}
		if encoding == "" && s.Name == NDJSON && !s.hasPaths() {
			encoding = "utf-8" // other bytes in a message line are more likely a value that lacks its base64
		}
	}
	open := textfile.Decode
	if s.MayBeUTF8 {
		open = textfile.DecodeUsual
	}
	text, err := open(in, encoding, guessed)
	if found == "" || err != nil {
		return text, err
	}
	in = bufio.NewReader(text)
	return in, foreign(in, s.Name)
}

// csv returns what the settings say of a CSV file.
func (s *Settings) csv() rows.CSV {
	c := rows.CSV{Delimiter: s.delimiter(), HeaderLine: s.HeaderLine, Columns: s.Columns, NullText: s.NullText, MayBeNarrow: s.MayBeNarrow, Warn: s.Warn}
	c.EarlierColumns = mapping.EarlierColumns(s.Findings)
	if !s.hasPaths() {
		c.Wanted = []string{"value"}
		return c
	}
	rules := s.rules()
	c.IsForTable, c.IsFullLoad = len(rules.Key) > 0 || s.IsForEventTable, s.IsFullLoad
	for _, p := range append(rules.Key, rules.Value, rules.EventTime) {
		name := p.String()
		if name != "" && !slices.ContainsFunc(s.Constants, func(c Constant) bool { return colname.Same(c.Name, name) }) {
			c.Wanted = append(c.Wanted, name)
		}
	}
	c.IsFirstOptional = len(s.Columns) > 0 && slices.ContainsFunc(s.DeleteWhen, func(text string) bool { return strings.EqualFold(text, s.Columns[0]+"=D") })
	return c
}

// openParquet reads a Parquet file. Its end says where its columns are, so a stream is copied to a temporary file first.
func (r *Reader) openParquet(in *bufio.Reader, whole *io.SectionReader, text rows.Text, s *Settings) (rows.File, error) {
	head, err := in.Peek(len("PAR1"))
	if err != nil && err != io.EOF {
		return nil, err
	}
	if bytes.HasPrefix(head, []byte("{")) || len(head) == 0 && whole == nil { // what parquet.Rows of package segments has made
		return rows.OpenJSON(text, !s.hasPaths()), nil
	}
	var file io.ReaderAt
	var size int64
	if whole != nil && !r.in.isCompressed {
		file, size = counted{whole, r.in}, whole.Size()
	} else {
		copied, err := spill.NewFile()
		if err != nil {
			return nil, err
		}
		r.onClose(func() { _ = copied.Close() })
		if size, err = io.Copy(copied, in); err != nil {
			return nil, err
		}
		file = copied
	}
	f, err := parquetrows.Open(file, size, text.MaxBytes, text.Batching)
	if err != nil {
		return nil, err
	}
	r.onClose(f.Close)
	f.LimitMemory(text.Memory)
	f.SkipAbove(text.SkipBytes)
	return f, nil
}

// counted adds what is read of a file to the bytes of its source.
type counted struct {
	file *io.SectionReader
	in   *source
}

func (c counted) ReadAt(p []byte, at int64) (int, error) {
	if err := c.in.interrupted(); err != nil {
		return 0, err
	}
	n, err := c.file.ReadAt(p, at)
	c.in.bytes.Store(min(c.in.bytes.Load()+int64(n), c.file.Size()))
	return n, err
}
