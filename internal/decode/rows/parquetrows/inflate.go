package parquetrows

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// inflaters decompress a page without holding it. The libraries for Snappy and LZ4 decode only whole blocks, so those two are here.
var inflaters = map[format.CompressionCodec]func(out *window, in *bufio.Reader, memory limits.Memory) error{
	format.Uncompressed: copyStored,
	format.Snappy:       inflateSnappy,
	format.Gzip:         inflateGzip,
	format.Zstd:         inflateZstd,
	format.Lz4Raw:       inflateLZ4,
}

func copyStored(out *window, in *bufio.Reader, _ limits.Memory) error {
	_, err := io.Copy(out, in)
	return err
}

func inflateGzip(out *window, in *bufio.Reader, _ limits.Memory) error {
	r, err := gzip.NewReader(in)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, r)
	return err
}

func inflateZstd(out *window, in *bufio.Reader, memory limits.Memory) error {
	maxWindow := uint64(max(8<<20, memory/2))
	r, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(out, r)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return fmt.Errorf("%w: its Zstandard window is too large", errNotDivided)
	}
	return err
}

// inflateSnappy decodes a block of Snappy: its length, and then literals and copies. The low two bits of a tag tell which follows.
func inflateSnappy(out *window, in *bufio.Reader, _ limits.Memory) error {
	left, err := binary.ReadUvarint(in)
	if err != nil {
		return err
	}
	for left > 0 {
		tag, err := in.ReadByte()
		if err != nil {
			return err
		}
		length, offset := int64(tag>>2)+1, int64(0)
		switch tag & 3 {
		case 0:
			if length > 60 {
				length, err = readInteger(in, int(length-60))
				length++
			}
		case 1:
			offset, err = readInteger(in, 1)
			length, offset = 4+int64(tag>>2&7), offset|int64(tag>>5)<<8
		case 2:
			offset, err = readInteger(in, 2)
		case 3:
			offset, err = readInteger(in, 4)
		}
		switch {
		case err != nil:
		case uint64(length) > left:
			err = errTooMuch
		case tag&3 == 0:
			err = out.literal(in, length)
		default:
			err = out.repeat(offset, length)
		}
		if err != nil {
			return err
		}
		left -= uint64(length)
	}
	if _, err := in.Peek(1); err != io.EOF {
		return errors.Join(errTooMuch, err)
	}
	return nil
}

// inflateLZ4 decodes a block of LZ4: pairs of a literal and a copy, whose lengths share a token. The last pair has no copy.
func inflateLZ4(out *window, in *bufio.Reader, _ limits.Memory) error {
	lengthOf := func(nibble byte) (int64, error) {
		length := int64(nibble)
		for hasMore := nibble == 15; hasMore; {
			b, err := in.ReadByte()
			if err != nil {
				return 0, err
			}
			length, hasMore = length+int64(b), b == 255
		}
		return length, nil
	}
	for {
		token, err := in.ReadByte()
		if err != nil {
			return err
		}
		length, err := lengthOf(token >> 4)
		if err != nil {
			return err
		}
		if err := out.literal(in, length); err != nil {
			return err
		}
		if _, err := in.Peek(1); err == io.EOF {
			return nil
		}
		offset, err := readInteger(in, 2)
		if err != nil {
			return err
		}
		if length, err = lengthOf(token & 15); err != nil {
			return err
		}
		if err := out.repeat(offset, length+4); err != nil {
			return err
		}
	}
}

// readInteger reads a little-endian integer of a size in bytes.
func readInteger(in *bufio.Reader, size int) (n int64, err error) {
	for i := range size {
		b, err := in.ReadByte()
		if err != nil {
			return 0, err
		}
		n |= int64(b) << (8 * i)
	}
	return n, nil
}

// window writes a decompressed page to a file. It keeps the last bytes in memory, because most copies refer to those.
type window struct {
	file    *spill.File
	left    int64  // bytes that the page may still have
	flushed int64  // bytes in the file
	recent  []byte // the end of the output
	kept    int    // bytes of recent that are in the file, too
}

// A window keeps so many bytes when it is flushed, and grows by at most so many at a time.
const windowBytes = 256 << 10

var errTooMuch = errors.New("it has more bytes than its header says")

// extend adds up to n bytes to the output, and returns them for the caller to fill.
func (w *window) extend(n int64) ([]byte, error) {
	if n > w.left {
		return nil, errTooMuch
	}
	if len(w.recent) >= 8*windowBytes {
		if err := w.flush(); err != nil {
			return nil, err
		}
	}
	from, more := len(w.recent), int(min(n, windowBytes))
	w.recent, w.left = slices.Grow(w.recent, more)[:from+more], w.left-int64(more)
	return w.recent[from:], nil
}

func (w *window) flush() error {
	n, err := w.file.Write(w.recent[w.kept:])
	if err != nil {
		return fmt.Errorf("%w: %v", errNotDivided, err)
	}
	w.flushed += int64(n)
	w.kept = copy(w.recent, w.recent[max(0, len(w.recent)-windowBytes):])
	w.recent = w.recent[:w.kept]
	return nil
}

func (w *window) Write(p []byte) (n int, err error) {
	for n < len(p) {
		room, err := w.extend(int64(len(p) - n))
		if err != nil {
			return n, err
		}
		n += copy(room, p[n:])
	}
	return n, nil
}

// literal adds the next bytes of the input.
func (w *window) literal(in *bufio.Reader, length int64) error {
	for length > 0 {
		room, err := w.extend(length)
		if err != nil {
			return err
		}
		if _, err := io.ReadFull(in, room); err != nil {
			return err
		}
		length -= int64(len(room))
	}
	return nil
}

// repeat adds the bytes that begin at an offset before the end of the output. They may overlap those that it adds.
func (w *window) repeat(offset, length int64) error {
	for length > 0 {
		room, err := w.extend(length)
		if err != nil {
			return err
		}
		end := len(w.recent) - len(room)
		switch written := w.flushed + int64(end-w.kept); {
		case offset <= 0 || offset > written:
			return fmt.Errorf("a copy reaches %d bytes back, of %d", offset, written)
		case offset > int64(end): // the file has all of it, because room is no larger than what was kept
			if _, err := w.file.ReadAt(room, written-offset); err != nil {
				return err
			}
		default:
			for done := 0; done < len(room); {
				done += copy(room[done:], w.recent[end-int(offset):end+done])
			}
		}
		length -= int64(len(room))
	}
	return nil
}
