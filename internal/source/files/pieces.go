package files

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows/parquetrows"
)

// A file that is larger than a split is divided into pieces: Parquet between its row groups, and plain CSV and JSON lines between
// two lines. Each piece is read as a file of its own, which has the header or the schema of the whole. cursor.JoinPieces makes one
// cursor of theirs.
//
// Only a reader that comes from the beginning can know that a line of CSV does not lie within quotes. So the plan chooses lines
// at which the rows look right, and each piece proves the beginning of the next by ending with a whole row. If it does not,
// the backfill is cut there.

// piece is a part of a file.
type piece struct {
	From int64 `json:"from"` // a byte, or with Parquet a row group
	To   int64 `json:"to"`

	IsOfGroups bool  `json:"groups,omitzero"`
	HeadBytes  int64 `json:"head_bytes,omitzero"` // that come before the first row of the file
	HeadLines  int64 `json:"head_lines,omitzero"`
	IsFirst    bool  `json:"first,omitzero"`
	IsLast     bool  `json:"last,omitzero"`

	// The file must still be the same.
	Size  int64  `json:"size"`
	Stamp uint64 `json:"stamp,string"`

	bytes int64 // about
}

// divide returns about n pieces of a file that the topic has not begun, or none if it cannot be divided.
func (t *target) divide(ctx context.Context, f *File, n int) ([]piece, error) {
	in, settings, err := fileProbe{ctx, t}.open(f)
	if errors.Is(err, format.ErrBadInput) {
		return nil, nil // its task reports that
	}
	if err != nil {
		return nil, err
	}
	defer in.Close()
	whole, isSeekable := in.(Seekable)
	if !isSeekable || settings.Format.HasEvents() {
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
	for i := range list {
		list[i].Size, list[i].Stamp = f.Size, f.stamp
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
	head   []byte // all before its first row
}

// windowBytes is how much of a text is looked at in one place.
const windowBytes = 128 << 10

func (f *textFile) window(at int64) ([]byte, error) {
	window := make([]byte, min(windowBytes, f.Size()-at))
	_, err := f.ReadAt(window, at)
	return window, err
}

func (f *textFile) divide(n int) (list []piece, _ error) {
	if isPlain, err := f.readHead(); !isPlain || err != nil {
		return nil, err
	}
	next := piece{HeadBytes: int64(len(f.head)), HeadLines: int64(bytes.Count(f.head, newline))}
	next.From = next.HeadBytes
	for i := 1; i <= n; i++ {
		next.To = f.Size()
		if i < n {
			var err error
			next.To, err = f.rowNear(max(next.From, f.Size()/int64(n)*int64(i)))
			if err != nil {
				return nil, err
			}
		}
		if next.To > next.From {
			next.bytes = next.To - next.From
			list = append(list, next)
			next.From = next.To
		}
	}
	return list, nil
}

var newline = []byte("\n")

// readHead sets f.head. It reports false unless the file is text as it is stored, and ends with a whole line.
func (f *textFile) readHead() (isPlain bool, _ error) {
	var last [1]byte
	if _, err := f.ReadAt(last[:], f.Size()-1); err != nil || last[0] != '\n' {
		return false, err
	}
	window, err := f.window(0)
	if err != nil {
		return false, err
	}
	var first format.Record
	f.read(window, func(rec *format.Record) bool {
		first = format.Record{Line: rec.Line, Raw: bytes.Clone(bytes.TrimRight(rec.Raw, "\r\n"))}
		return false
	})
	rest := window
	for range first.Line - 1 - int64(bytes.Count(first.Raw, newline)) {
		_, rest, _ = bytes.Cut(rest, newline)
	}
	f.head = window[:len(window)-len(rest)]
	hasFirstRow := first.Line > 0 && bytes.HasPrefix(rest, first.Raw) && (len(first.Raw) > 0 || f.format.Name != format.CSV)
	return hasFirstRow && f.beginsWithRows(rest), nil
}

// read calls use for the records of a text, until that returns false or a record is bad.
func (f *textFile) read(text []byte, use func(*format.Record) bool) {
	s := f.format
	s.Findings, s.Warn, s.Doubt, s.Partial = new(mapping.Findings), nil, nil, true
	records, err := format.Open(bytes.NewReader(text), s)
	if err != nil {
		return
	}
	defer records.Close()
	for rec := new(format.Record); records.Next(rec) == nil && use(rec); {
	}
}

// beginsWithRows reports whether the whole lines of a text begin with some good rows.
func (f *textFile) beginsWithRows(text []byte) bool {
	const enough = 8
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	first, _, _ := bytes.Cut(text, newline)
	if len(bytes.TrimSpace(first)) == 0 || (f.format.Name != format.CSV && (first[0] != '{' || !jsontext.Value(first).IsValid())) {
		return false
	}
	lines, rows := int64(bytes.Count(f.head, newline)+bytes.Count(text, newline)), 0
	f.read(slices.Concat(f.head, text), func(rec *format.Record) bool {
		rows++
		if rec.Line == lines {
			rows = enough
		}
		return rows < enough
	})
	return rows == enough
}

// rowNear returns where a row seems to begin after a byte, or 0. The line before that row is not empty, because the last line that a
// cursor has counted must be the last one of its piece.
func (f *textFile) rowNear(at int64) (int64, error) {
	const maxTries = 32
	window, err := f.window(at)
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
func (p *piece) view(whole io.ReaderAt) (*io.SectionReader, error) {
	if !p.IsOfGroups {
		return concatenated(io.NewSectionReader(whole, 0, p.HeadBytes), io.NewSectionReader(whole, p.From, p.To-p.From)), nil
	}
	footer, err := parquetrows.ReadFooter(whole, p.Size)
	if err != nil {
		return nil, err
	}
	excerpt, err := footer.Excerpt(int(p.From), int(p.To))
	return concatenated(io.NewSectionReader(whole, 0, p.Size), io.NewSectionReader(bytes.NewReader(excerpt), 0, int64(len(excerpt)))), err
}

// name returns the name of the piece of a file, for messages that count its lines.
func (p *piece) name(file string) string {
	switch {
	case p.IsFirst:
		return file
	case p.IsOfGroups:
		return fmt.Sprintf("%s from row group %d on", file, p.From)
	}
	return fmt.Sprintf("%s from byte %d on", file, p.From)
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
