// Package recount counts the records of a file for an audit. It shares no code with the decoders of an import, so that their faults do not
// hide each other. It knows only the plain form of each format, and counts nothing in any other, so its counts are lower bounds.
package recount

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/csv"
	"io"
	"slices"
	"strings"

	flatbuffers "github.com/google/flatbuffers/go"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
)

// Parquet returns how many rows the footer of a file declares.
func Parquet(file io.ReaderAt, size int64) int64 {
	f, err := parquet.OpenFile(file, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return 0
	}
	return f.NumRows()
}

// Arrow returns how many rows the batches of a file or a stream have.
func Arrow(in io.Reader) (rows int64) {
	text := bufio.NewReader(in)
	if head, _ := text.Peek(8); string(head) == "ARROW1\x00\x00" {
		skipToMessage(text)
	}
	for {
		length, bodyBytes, ok := nextMessage(text)
		if !ok {
			return rows
		}
		if _, err := io.CopyN(io.Discard, text, bodyBytes); err != nil {
			return rows
		}
		rows += length
	}
}

// skipToMessage passes what a file has before its stream: the magic, any padding, and the unframed schema that Polars writes.
func skipToMessage(in *bufio.Reader) {
	for {
		word, err := in.Peek(8)
		if err != nil || string(word[:4]) == "\xff\xff\xff\xff" {
			return
		}
		_, _ = in.Discard(8)
	}
}

// nextMessage reads the header of a message of Arrow's IPC format. Only a record batch has rows. The body may be larger than the memory.
func nextMessage(in io.Reader) (rows, bodyBytes int64, ok bool) {
	const maxHeaderBytes, recordBatch = 64 << 20, 3
	const headerTypeSlot, headerSlot, bodyLengthSlot, lengthSlot = 6, 8, 10, 4 // of the tables Message and RecordBatch
	var prefix struct{ Continuation, Bytes int32 }
	err := binary.Read(in, binary.LittleEndian, &prefix)
	if err != nil || prefix.Continuation != -1 || prefix.Bytes <= 0 || prefix.Bytes > maxHeaderBytes {
		return 0, 0, false
	}
	header := make([]byte, prefix.Bytes)
	if _, err := io.ReadFull(in, header); err != nil {
		return 0, 0, false
	}
	defer func() { ok = recover() == nil }() // an offset that leads out of the header panics
	message := flatbuffers.Table{Bytes: header, Pos: flatbuffers.GetUOffsetT(header)}
	if message.GetByteSlot(headerTypeSlot, 0) == recordBatch {
		var batch flatbuffers.Table
		message.Union(&batch, flatbuffers.UOffsetT(message.Offset(headerSlot)))
		rows = batch.GetInt64Slot(lengthSlot, 0)
	}
	return rows, message.GetInt64Slot(bodyLengthSlot, 0), true
}

// Events returns how many JSON lines are Debezium's events with a new row, or its deletes.
func Events(in io.Reader) int64 {
	return jsonLinesWith(in, `"after":{`, `"after": {`, `"op":"d"`, `"op": "d"`)
}

// JSON returns how many objects a file has, if they are the elements of one array, or one on each line.
func JSON(in io.Reader) int64 {
	text, done := decompressed(in)
	defer done()
	head, _ := text.Peek(text.Size())
	if rest := bytes.TrimLeft(head, byteOrderMark+whiteSpace); bytes.HasPrefix(rest, []byte("[")) {
		_, _ = text.Discard(len(head) - len(rest) + 1)
		return objectsOfArray(text)
	}
	return jsonLinesWith(text, "")
}

const whiteSpace = " \t\r\n"

// objectsOfArray reads on behind the opening bracket of an array. It returns 0 unless the array ends, and has only objects.
func objectsOfArray(text *bufio.Reader) (objects int64) {
	depth, inString := 0, false
	for {
		c, err := text.ReadByte()
		switch {
		case err != nil:
			return 0
		case inString && c == '\\':
			_, _ = text.Discard(1)
		case inString:
			inString = c != '"'
		case depth == 0 && c == ']':
			return objects
		case depth == 0 && c == '{':
			objects++
			depth++
		case depth == 0 && strings.IndexByte(","+whiteSpace, c) < 0:
			return 0
		case c == '"':
			inString = true
		case c == '{':
			depth++
		case c == '}':
			depth--
		}
	}
}

// jsonLinesWith returns how many whole lines contain one of some texts. It returns 0 unless each line is blank, or one object from its
// first to its last byte.
func jsonLinesWith(in io.Reader, wanted ...string) (lines int64) {
	text, done := decompressed(in)
	defer done()
	var first, last byte // of the line, without white space
	isWanted := false
	for {
		piece, err := text.ReadSlice('\n')
		isWanted = isWanted || slices.ContainsFunc(wanted, func(part string) bool { return bytes.Contains(piece, []byte(part)) })
		if trimmed := bytes.TrimSpace(bytes.TrimPrefix(piece, []byte(byteOrderMark))); len(trimmed) > 0 {
			if first == 0 {
				first = trimmed[0]
			}
			last = trimmed[len(trimmed)-1]
		}
		switch {
		case err == bufio.ErrBufferFull:
			continue
		case err != nil:
			return lines
		case first == '{' && last == '}':
			if isWanted {
				lines++
			}
		case first != 0:
			return 0
		}
		first, last, isWanted = 0, 0, false
	}
}

const byteOrderMark = "\ufeff"

// titleRows is how many rows an import searches for the header.
const titleRows = 102

// CSV returns how many whole rows a file has, if all have the same number of cells. columns names those of a file without a header, and key
// is a column that a header must have, or "". Rows without any value, totals and repeated headers do not count. Nor do the first rows,
// unless the very first one is clearly the header. maxRowBytes limits the memory.
func CSV(in io.Reader, columns []string, key string, maxRowBytes int64) (rows int64) {
	text, done := decompressed(in)
	defer done()
	if head, _ := text.Peek(len(byteOrderMark)); string(head) == byteOrderMark {
		_, _ = text.Discard(len(byteOrderMark))
	}
	head, _ := text.Peek(text.Size())
	if bytes.IndexByte(head, 0) >= 0 { // as in UTF-16
		return 0
	}
	row := &rowReader{in: text, left: maxRowBytes}
	r := csv.NewReader(row)
	r.Comma, r.ReuseRecord = delimiterOf(head), true
	header, isPlain := columns, true
	hasKey := func(cells []string) bool {
		return slices.ContainsFunc(cells, func(cell string) bool { return strings.EqualFold(strings.TrimSpace(cell), key) })
	}
	mayBeHeaders := make(map[string]bool) // the first rows of a file that is not plain
	for number := 1; ; number++ {
		cells, err := r.Read()
		row.left = maxRowBytes
		switch {
		case err == io.EOF && row.last != '\n':
			return max(rows-1, 0) // its last row may still be written
		case err == io.EOF:
			return rows
		case err != nil, len(cells) < 2:
			return 0
		}
		cells[0] = strings.TrimPrefix(cells[0], byteOrderMark)
		joined, label := strings.Join(cells, ""), strings.ToLower(cells[0])
		if len(columns) == 0 && number == 1 {
			header = slices.Clone(cells)
			isPlain = !slices.ContainsFunc(cells, isBlank) && !strings.ContainsAny(label, "#=") && (key == "" || hasKey(cells))
			continue
		}
		if len(columns) == 0 && number == 2 && key != "" && hasKey(cells) {
			isPlain = false
		}
		if !isPlain && number <= titleRows {
			mayBeHeaders[joined] = true
		}
		isHeader := slices.Equal(cells, header) || mayBeHeaders[joined]
		if !isHeader && !isBlank(joined) && !strings.Contains(label, "total") {
			rows++
		}
	}
}

func isBlank(text string) bool { return strings.TrimSpace(text) == "" }

// delimiterOf returns the usual delimiter that the first line has most often.
func delimiterOf(head []byte) rune {
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return slices.MaxFunc([]rune(",;\t|"), func(a, b rune) int {
		return bytes.Count(line, []byte{byte(a)}) - bytes.Count(line, []byte{byte(b)})
	})
}

// rowReader fails after so many bytes, and remembers the last one.
type rowReader struct {
	in   io.Reader
	left int64
	last byte
}

func (r *rowReader) Read(p []byte) (int, error) {
	if r.left <= 0 {
		return 0, io.ErrShortBuffer
	}
	n, err := r.in.Read(p)
	r.left -= int64(n)
	if n > 0 {
		r.last = p[n-1]
	}
	return n, err
}

func decompressed(in io.Reader) (_ *bufio.Reader, done func()) {
	const size = 64 << 10
	text := bufio.NewReaderSize(in, size)
	head, _ := text.Peek(4)
	if bytes.HasPrefix(head, []byte("\x1f\x8b")) {
		if inner, err := gzip.NewReader(text); err == nil {
			return bufio.NewReaderSize(inner, size), func() {}
		}
	}
	if bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")) {
		if inner, err := zstd.NewReader(text, zstd.WithDecoderConcurrency(1)); err == nil {
			return bufio.NewReaderSize(inner, size), inner.Close
		}
	}
	return text, func() {}
}
