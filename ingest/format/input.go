package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

const (
	// bufferBytes is how much of an input is read at once.
	bufferBytes = 256 << 10

	// keptBytes is the most memory for one line or batch that is kept for the next.
	keptBytes = 4 << 20
)

// source counts the bytes of an input. It remembers an error of reading, to tell it
// from a compressed input that is wrong.
type source struct {
	r     io.Reader
	bytes atomic.Int64
	err   error

	isCompressed bool
	decompressed atomic.Int64
	interrupt    func(decompressed int64) error // see Settings.Interrupt
}

// interrupted returns an error if reading has to end.
func (s *source) interrupted() error {
	if s.interrupt == nil {
		return nil
	}
	return s.interrupt(s.decompressed.Load())
}

func (s *source) Read(p []byte) (int, error) {
	if err := s.interrupted(); err != nil {
		s.err = err
		return 0, err
	}
	n, err := s.r.Read(p)
	s.bytes.Add(int64(n))
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

// The first bytes of compressed inputs. No text begins with them.
var (
	gzipMagic = []byte{0x1f, 0x8b}
	zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}
	skipMagic = []byte{0x2a, 0x4d, 0x18} // of a zstd frame to skip, after a byte of 0x50 to 0x5f
)

// decompress is the input without its compression, which its first bytes tell, and
// what has to be called at the end.
func decompress(s *source) (in *bufio.Reader, stop func(), err error) {
	size := int64(bufferBytes)
	if whole := sectionOf(s.r); whole != nil { // a folder can have thousands of small files
		size = min(size, max(whole.Size(), 0)+4096)
	}
	in = bufio.NewReaderSize(s, int(size))
	head, err := in.Peek(4)
	if err != nil && err != io.EOF {
		return nil, nil, err
	}
	var out io.Reader
	stop = func() {}
	switch {
	case bytes.HasPrefix(head, gzipMagic):
		out, err = gzip.NewReader(in)
	case bytes.Equal(head, zstdMagic), len(head) == 4 && head[0]>>4 == 5 && bytes.Equal(head[1:], skipMagic):
		var z *zstd.Decoder
		z, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(limits.WindowBytes))
		if err == nil {
			out, stop = z, z.Close
		}
	default:
		return in, stop, nil
	}
	if err != nil {
		return nil, nil, s.blame(err)
	}
	s.isCompressed = true
	return bufio.NewReaderSize(&decompressor{out, s}, bufferBytes), stop, nil
}

type decompressor struct {
	io.Reader
	from *source
}

func (d *decompressor) Read(p []byte) (int, error) {
	if err := d.from.interrupted(); err != nil {
		return 0, err
	}
	n, err := d.Reader.Read(p)
	d.from.decompressed.Add(int64(n))
	if err != nil && err != io.EOF {
		err = d.from.blame(err)
	}
	return n, err
}

// corrupt is an error of reading that is the fault of the input.
type corrupt struct{ error }

func (c corrupt) Unwrap() error { return c.error }

// blame is the error for err of a decompressor: that of the input, if it could not be
// read.
func (s *source) blame(err error) error {
	if s.err != nil {
		return s.err
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if errors.Is(err, zstd.ErrWindowSizeExceeded) {
		err = fmt.Errorf("%w: the limit is %d MiB; decompress it with `zstd -d --long=31`", err, limits.WindowBytes>>20)
	}
	return corrupt{fmt.Errorf("the input cannot be decompressed: %w", err)}
}

// readError is err, met while reading at a place. io.EOF stays what it is.
func readError(place string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	if bad := (corrupt{}); errors.As(err, &bad) {
		return &Error{Place: place, Err: bad.error}
	}
	return fmt.Errorf("read input, %s: %w", place, err)
}

// lines cuts an input into lines.
type lines struct {
	in   *bufio.Reader
	max  int64
	read int64 // lines so far
	cut  bool  // the last of them has no newline
}

// byteOrderMark is what some systems put in front of UTF-8.
var byteOrderMark = []byte("\xef\xbb\xbf")

// next is the next line that is not blank, without its newline. It is valid until the
// next call. After the last line it returns io.EOF.
func (l *lines) next() (text []byte, err error) {
	for {
		text, err := l.line()
		if err != nil {
			return nil, err
		}
		if l.read == 1 {
			text = bytes.TrimPrefix(text, byteOrderMark)
		}
		if len(bytes.TrimLeft(text, " \t\r")) > 0 {
			return text, nil
		}
	}
}

func (l *lines) line() ([]byte, error) {
	l.read++
	text, err := l.in.ReadSlice('\n')
	if err == bufio.ErrBufferFull {
		var parts [][]byte // a buffer that grows would leave several times the line to the GC
		size := int64(len(text))
		for ; err == bufio.ErrBufferFull && size <= l.max; size += int64(len(text)) {
			parts = append(parts, bytes.Clone(text))
			text, err = l.in.ReadSlice('\n')
		}
		if size > l.max+1 {
			return nil, l.bad(limits.TooLong(l.max))
		}
		text = bytes.Join(append(parts, text), nil)
	}
	if err != nil && err != io.EOF && err != bufio.ErrBufferFull {
		return nil, readError(fmt.Sprintf("line %d", l.read), err)
	}
	if len(text) == 0 {
		l.read--
		return nil, io.EOF
	}
	l.cut = err == io.EOF
	text = bytes.TrimSuffix(text, []byte("\n"))
	if int64(len(text)) > l.max {
		return nil, l.bad(limits.TooLong(l.max))
	}
	return text, nil
}

// bad is the error for the line that was read last.
func (l *lines) bad(err error) error {
	if l.cut && errors.Is(err, errCut) {
		err = cutOff{err}
	}
	return Lines.Bad(&Record{Line: l.read}, err)
}

func badLine(line int64, err error) error {
	return &Error{Place: fmt.Sprintf("line %d", line), Err: err}
}

// badRecord is the error for the line that was read last, if the others can be added without it. It sets
// rec to that line. A line that is cut off at the end of the input may still come.
func (l *lines) badRecord(rec *Record, text []byte, err error) error {
	if l.cut && errors.Is(err, errCut) {
		return l.bad(err)
	}
	*rec = Record{Line: l.read, Text: text}
	return Lines.BadRecord(rec, err)
}
