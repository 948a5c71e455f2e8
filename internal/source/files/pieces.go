package files

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows/parquetrows"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A file that is larger than a split is divided into pieces: Parquet between its row groups, and plain CSV and JSON lines between
// two lines. Each piece is read as a file of its own. cursor.JoinPieces makes one cursor of theirs.
//
// A reader decides much from the first rows of a text, such as its dialect, its width and whether it has a row of totals. So each later
// piece begins with the head of the file, which has those rows. They are decoded again, and left out; see cursor.Piece.
//
// Only a reader that comes from the beginning can know that a line of CSV does not lie within quotes. So the plan chooses lines
// at which the rows look right, and each piece proves the beginning of the next by ending with a whole row. If it does not,
// the backfill is cut there.

// piece is a part of a file.
type piece struct {
	From int64 `json:"from"` // a byte, or with Parquet a row group
	To   int64 `json:"to"`

	IsOfGroups bool  `json:"groups,omitzero"`
	HeadBytes  int64 `json:"head_bytes,omitzero"` // of the file, that are read before the piece
	HeadLines  int64 `json:"head_lines,omitzero"`
	IsFirst    bool  `json:"first,omitzero"`
	IsLast     bool  `json:"last,omitzero"`

	bytes int64 // about
}

// readAsPiece changes the settings of a file to those of its piece.
func (t *target) readAsPiece(s *ingest.Settings, f *File) {
	s.Name = f.readName()
	s.Grows = true // so a row that is cut off is not rejected
	if !f.piece.IsOfGroups {
		s.Piece = cursor.Piece{HeadLines: f.piece.HeadLines, HasNext: !f.piece.IsLast}
	}
	raise := s.Format.Doubt
	s.Format.Doubt = func(kind manifest.DoubtKind, reason string) {
		if kind == manifest.DoubtInput {
			t.hasJudgedRows.Store(true)
		}
		raise(kind, reason)
	}
}

// piecesOf returns about n pieces of a file that the topic has not begun, or none if it cannot be divided.
func (t *target) piecesOf(ctx context.Context, f *File, n int) ([]piece, error) {
	in, settings, err := fileProbe{ctx, t}.open(f)
	if errors.Is(err, format.ErrBadInput) {
		return nil, nil // its task reports that
	}
	if err != nil {
		return nil, err
	}
	defer in.Close()
	whole, isSeekable := in.(Seekable)
	if !isSeekable || settings.Format.HasEvents() || settings.Format.MayHaveDecimalPoints { // any two rows may show these
		return nil, nil
	}
	var list []piece
	if settings.Format.Name == format.Parquet {
		list, err = divideGroups(whole.SectionReader, n)
	} else {
		list, err = (&textFile{SectionReader: whole.SectionReader, format: settings.Format}).divide(n)
	}
	if err != nil || len(list) < 2 {
		return nil, err
	}
	list[0].IsFirst, list[len(list)-1].IsLast = true, true
	return list, nil
}

func divideGroups(file *io.SectionReader, n int) (list []piece, _ error) {
	footer, err := parquetrows.ReadFooter(file, file.Size())
	if errors.Is(err, parquetrows.ErrFile) {
		return nil, nil // it is compressed as a whole, or its task reports the damage
	}
	if err != nil {
		return nil, err
	}
	sizes := footer.GroupBytes()
	var left int64
	for _, size := range sizes {
		left += size
	}
	next := piece{IsOfGroups: true}
	for group, size := range sizes {
		// A piece ends where it is nearest to an even share of what is left.
		if share := left / int64(max(1, n-len(list))); next.bytes > 0 && size > 0 && next.bytes+size/2 > share {
			list, left = append(list, next), left-next.bytes
			next = piece{IsOfGroups: true, From: int64(group)}
		}
		next.To, next.bytes = int64(group+1), next.bytes+size
	}
	return append(list, next), nil
}

// textFile is a file of CSV or JSON lines that is being divided.
type textFile struct {
	*io.SectionReader
	format format.Settings

	head  []byte // its first rows, and all before them
	start []byte // the head through its first good row
}

const (
	// windowBytes is how much of a text is looked at in one place.
	windowBytes = 128 << 10

	// headRows is how many rows any decision of a reader rests on. Of long rows, a head has as many as fit into maxHeadBytes.
	headRows, maxHeadBytes = 1000, 4 << 20
)

func (f *textFile) window(at, size int64) ([]byte, error) {
	window := make([]byte, min(size, f.Size()-at))
	_, err := f.ReadAt(window, at)
	return window, err
}

func (f *textFile) divide(n int) (list []piece, _ error) {
	if isPlain, err := f.readHead(); !isPlain || err != nil {
		return nil, err
	}
	headBytes := int64(len(f.head))
	var next piece
	for i := 1; i <= n; i++ {
		next.To = f.Size()
		if i < n {
			var err error
			next.To, err = f.rowNear(max(next.From, headBytes, f.Size()/int64(n)*int64(i)))
			if err != nil {
				return nil, err
			}
		}
		if next.To > next.From {
			next.bytes = next.To - next.From
			list = append(list, next)
			next = piece{From: next.To, HeadBytes: headBytes, HeadLines: countLines(f.head)}
		}
	}
	return list, nil
}

var newline = []byte("\n")

func countLines(text []byte) int64 { return int64(bytes.Count(text, newline)) }

func wholeLines(text []byte) []byte { return text[:bytes.LastIndexByte(text, '\n')+1] }

// readHead sets f.head and f.start. It reports false unless the file is text as it is stored.
func (f *textFile) readHead() (isPlain bool, _ error) {
	for size := int64(windowBytes); ; size *= 2 {
		window, err := f.window(0, size)
		if err != nil {
			return false, err
		}
		rows := f.findHead(wholeLines(window))
		if rows >= headRows || size >= maxHeadBytes || size >= f.Size() {
			return f.head != nil, nil
		}
	}
}

// findHead ends the head with a good row that a text has just as it was read. So the text is neither compressed nor in UTF-16, and its
// lines are those that the reader counts. It returns how many good rows the head has.
func (f *textFile) findHead(text []byte) (headed int) {
	f.head, f.start = nil, nil
	var line int64
	var begin, end, rows int // begin and end are those of the line
	f.read(text, func(rec *format.Record, isGood bool) bool {
		for ; line < rec.Line && end < len(text); line++ {
			begin, end = end, end+bytes.IndexByte(text[end:], '\n')+1
		}
		if !isGood {
			return true
		}
		rows++
		isStored := len(rec.Raw) > 0 && bytes.HasSuffix(bytes.TrimRight(text[:end], "\r\n"), bytes.TrimRight(rec.Raw, "\r\n"))
		if f.format.Name != format.CSV {
			isStored = isObject(text[begin:end])
		}
		if isStored && line == rec.Line {
			f.head, headed = text[:end], rows
			if f.start == nil {
				f.start = f.head
			}
		}
		return headed < headRows
	})
	return headed
}

func isObject(line []byte) bool {
	return bytes.HasPrefix(line, []byte("{")) && jsontext.Value(line).IsValid()
}

// read calls use for the records of a text, until that returns false or the text is wrong as a whole.
func (f *textFile) read(text []byte, use func(_ *format.Record, isGood bool) bool) {
	s := f.format
	s.Findings, s.Warn, s.Doubt, s.Partial = new(mapping.Findings), nil, nil, true
	records, err := format.Open(bytes.NewReader(text), s)
	if err != nil {
		return
	}
	defer records.Close()
	for rec := new(format.Record); ; {
		err := records.Next(rec)
		if (err != nil && !errors.Is(err, format.ErrBadRecord)) || !use(rec, err == nil) {
			return
		}
	}
}

// beginsWithRows reports whether the whole lines of a text begin with some good rows.
func (f *textFile) beginsWithRows(text []byte) bool {
	const enough = 8
	text = wholeLines(text)
	first, _, _ := bytes.Cut(text, newline)
	if len(bytes.TrimSpace(first)) == 0 || (f.format.Name != format.CSV && !isObject(first)) {
		return false
	}
	startLines := countLines(f.start)
	lastLine, rows := startLines+countLines(text), 0
	f.read(slices.Concat(f.start, text), func(rec *format.Record, isGood bool) bool {
		switch {
		case rec.Line <= startLines:
		case !isGood:
			return false
		case rec.Line == lastLine:
			rows = enough
		default:
			rows++
		}
		return rows < enough
	})
	return rows == enough
}

// rowNear returns where a row seems to begin after a byte, or 0. The line before that row is not empty, because the last line that a
// cursor has counted must be the last one of its piece.
func (f *textFile) rowNear(at int64) (int64, error) {
	const maxTries = 32
	if at >= f.Size() {
		return 0, nil
	}
	window, err := f.window(at, windowBytes)
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(window, newline)
	for range maxTries {
		var line []byte
		line, rest, _ = bytes.Cut(rest, newline)
		if f.endsRow(line) && f.beginsWithRows(rest) {
			return at + int64(len(window)-len(rest)), nil
		}
	}
	return 0, nil
}

// endsRow reports whether a line alone is a good row.
func (f *textFile) endsRow(line []byte) bool {
	return f.beginsWithRows(append(slices.Clip(line), '\n'))
}

// view returns the piece as a file.
func (p *piece) view(whole io.ReaderAt, size int64) (*io.SectionReader, error) {
	if !p.IsOfGroups {
		return concatenated(io.NewSectionReader(whole, 0, p.HeadBytes), io.NewSectionReader(whole, p.From, p.To-p.From)), nil
	}
	footer, err := parquetrows.ReadFooter(whole, size)
	if err != nil {
		return nil, err
	}
	excerpt, err := footer.Excerpt(int(p.From), int(p.To))
	return concatenated(io.NewSectionReader(whole, 0, size), io.NewSectionReader(bytes.NewReader(excerpt), 0, int64(len(excerpt)))), err
}

// readName returns the name of what is read of the file, for messages that count its lines.
func (f *File) readName() string {
	file, p := f.Name, f.piece
	switch {
	case p == nil || p.IsFirst:
		return file
	case p.IsOfGroups:
		return fmt.Sprintf("%s from row group %d on", file, p.From)
	}
	return fmt.Sprintf("%s from byte %d on, which counts as line %d", file, p.From, p.HeadLines+1)
}

func concatenated(first, second *io.SectionReader) *io.SectionReader {
	return io.NewSectionReader(twoSections{first, second}, 0, first.Size()+second.Size())
}

type twoSections struct{ first, second *io.SectionReader }

func (s twoSections) ReadAt(p []byte, off int64) (n int, err error) {
	if inFirst := min(int64(len(p)), s.first.Size()-off); inFirst > 0 {
		if n, err = s.first.ReadAt(p[:inFirst], off); int64(n) < inFirst {
			return n, err
		}
	}
	if n == len(p) {
		return n, nil
	}
	more, err := s.second.ReadAt(p[n:], off+int64(n)-s.first.Size())
	return n + more, err
}
