package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// codec is how a batch is compressed inside a format.
type codec string

// The codecs of Kafka's batches and of Pulsar's payloads, by their numbers.
var (
	kafkaCodecs  = []codec{"none", "gzip", "snappy", "lz4", "zstd"}
	pulsarCodecs = []codec{"none", "lz4 block", "zlib", "zstd", "snappy"}
)

// inflater decompresses batches. It does not trust what a batch says of its length:
// memory is taken for what its bytes can hold, and never for more than max.
type inflater struct {
	max  int64
	out  []byte // of the last batch; used again
	gzip gzip.Reader
	zstd *zstd.Decoder

	interrupt func(int64) error // see Settings.Interrupt
}

func newInflater(s *Settings) inflater {
	return inflater{max: s.MaxInflateBytes, interrupt: s.Interrupt}
}

var errTooLarge = errors.New("it has more bytes than are allowed")

// inflate is what b holds, which is valid until the next call. Size is how many bytes
// those should be, for codecs that need it.
func (in *inflater) inflate(codecs []codec, number uint64, b []byte, size int64) (out []byte, err error) {
	if number >= uint64(len(codecs)) {
		return nil, fmt.Errorf("it is compressed by the unknown codec %d", number)
	}
	c := codecs[number]
	if c == "none" {
		return b, nil
	}
	if in.interrupt != nil { // one buffer of the input can hold many huge batches
		if err := in.interrupt(0); err != nil {
			return nil, err
		}
	}
	defer func() {
		// Decompressors are the only foreign code that sees hostile bytes.
		if p := recover(); p != nil {
			*in, err = inflater{max: in.max, interrupt: in.interrupt}, fmt.Errorf("panic: %v", p)
		}
		if err != nil {
			out, err = nil, fmt.Errorf("it cannot be decompressed (%s): %w", c, err)
		}
	}()
	if in.out = in.out[:0]; cap(in.out) > keptBytes {
		in.out = nil
	}
	r := bytes.NewReader(b)
	switch c {
	case "gzip":
		if err = in.gzip.Reset(r); err == nil {
			err = in.stream(&in.gzip)
		}
	case "zlib":
		err = in.zlib(r, size)
	case "lz4":
		err = in.stream(lz4.NewReader(r))
	case "zstd":
		if in.zstd == nil {
			in.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
				zstd.WithDecoderMaxWindow(limits.WindowBytes))
		}
		if err == nil {
			err = in.zstd.Reset(r)
		}
		if err == nil {
			err = in.stream(in.zstd)
		}
	case "snappy":
		err = in.snappy(b)
	case "lz4 block":
		err = in.block(size, 255*int64(len(b)), func(room []byte) error {
			n, err := lz4.UncompressBlock(b, room)
			in.out = in.out[:max(n, 0)]
			return err
		})
	}
	return in.out, err
}

// zlib reads a stream of size bytes. Pulsar's client for Java flushes the stream and never
// ends it, so of an empty payload nothing is there.
func (in *inflater) zlib(r *bytes.Reader, size int64) error {
	if r.Len() == 0 && size == 0 {
		return nil
	}
	z, err := zlib.NewReader(r)
	if err == nil {
		err = in.stream(z)
	}
	if err == io.ErrUnexpectedEOF && int64(len(in.out)) == size {
		return nil
	}
	return err
}

// stream reads all of a decompressor.
func (in *inflater) stream(r io.Reader) error {
	out := bytes.NewBuffer(in.out)
	_, err := out.ReadFrom(io.LimitReader(r, in.max+1))
	if in.out = out.Bytes(); int64(len(in.out)) > in.max {
		return errTooLarge
	}
	return err
}

// block makes room for a block that says that it has n bytes. Its bytes can hold
// most at the most.
func (in *inflater) block(n, most int64, read func(room []byte) error) error {
	from := len(in.out)
	switch {
	case n > most:
		return errors.New("its length is wrong")
	case int64(from)+n > in.max:
		return errTooLarge
	}
	in.out = slices.Grow(in.out, int(n))[:from+int(n)]
	return read(in.out[from:])
}

// xerialMagic begins what Java's snappy library writes: blocks after their lengths.
// Other clients write one block alone.
var xerialMagic = []byte("\x82SNAPPY\x00")

func (in *inflater) snappy(b []byte) error {
	const headerBytes = 16 // magic and two versions
	if !bytes.HasPrefix(b, xerialMagic) {
		return in.snappyBlock(b)
	}
	for b = b[min(headerBytes, len(b)):]; len(b) > 0; {
		if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
			return io.ErrUnexpectedEOF
		}
		end := 4 + int(binary.BigEndian.Uint32(b))
		if err := in.snappyBlock(b[4:end]); err != nil {
			return err
		}
		b = b[end:]
	}
	return nil
}

func (in *inflater) snappyBlock(b []byte) error {
	n, err := s2.DecodedLen(b)
	if err != nil {
		return err
	}
	// Three bytes can stand for 64.
	return in.block(int64(n), 22*int64(len(b)), func(room []byte) error {
		_, err := s2.Decode(room, b)
		return err
	})
}
