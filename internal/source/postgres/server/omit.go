package server

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/source/failure"
)

// A value of Postgres can have 1 GB, and all tables share one stream. So a value that cannot be read within the memory limit is discarded
// while it arrives, and a short marker takes its place in the row. Only the table that would store it then has a bad record.

// omittedPrefix begins the marker, and the size of the value follows in digits. No text of Postgres has a NUL. The marker is ASCII, so it
// needs no conversion, and its first byte is rare in binary values, so a search for it is fast.
var omittedPrefix = []byte("~\x00ledgerfold: omitted bytes: ")

// OmittedBytes returns the size of the value for which a marker stands, or 0 if the argument is a value itself.
func OmittedBytes(value []byte) int64 {
	digits, isMarker := bytes.CutPrefix(value, omittedPrefix)
	if !isMarker {
		return 0
	}
	size, _ := strconv.ParseInt(string(digits), 10, 64)
	return size
}

// MayHaveOmitted reports false if none of the values is a marker.
func (r Rows) MayHaveOmitted() bool { return bytes.Contains(r, omittedPrefix) }

// omitter copies one message, and replaces its values above a size by markers. After an error it does nothing.
type omitter struct {
	in        *io.LimitedReader // has the rest of the message
	mostBytes int64             // of a value
	out       []byte
	err       error
}

// withoutLargeValues reads a DataRow, or a CopyData of a stream, that has a size.
func withoutLargeValues(in io.Reader, size int, mostBytes int64) ([]byte, error) {
	o := &omitter{in: &io.LimitedReader{R: in, N: int64(size)}, mostBytes: mostBytes}
	if o.copy(headerBytes)[0] == dataRow {
		o.copyDataRow()
	} else {
		o.copyChange()
	}
	o.copy(o.in.N)
	if o.err != nil {
		return nil, o.err
	}
	binary.BigEndian.PutUint32(o.out[1:], uint32(len(o.out)-1))
	return o.out, nil
}

func (o *omitter) copyDataRow() {
	for range binary.BigEndian.Uint16(o.copy(countBytes)) {
		o.copyValue()
	}
}

// copyChange copies the rows of an Insert, an Update or a Delete; see package pgoutput. It leaves other messages to its caller.
func (o *omitter) copyChange() {
	const oidBytes = 4
	head := o.copy(dataHeader + 1)
	if head[0] != 'w' || !bytes.ContainsAny(head[dataHeader:], "IUD") {
		return
	}
	o.copy(oidBytes)
	for o.in.N > 0 && o.err == nil {
		o.copy(1) // whether the row is old or new
		for range binary.BigEndian.Uint16(o.copy(countBytes)) {
			if o.copy(1)[0] == 't' {
				o.copyValue()
			}
		}
	}
}

// copyValue copies a length, which is -1 for null, and the bytes behind it.
func (o *omitter) copyValue() {
	size := int64(int32(binary.BigEndian.Uint32(o.copy(lengthBytes))))
	if size <= o.mostBytes || size > o.in.N {
		o.copy(max(size, 0))
		return
	}
	marker := strconv.AppendInt(bytes.Clone(omittedPrefix), size, 10)
	binary.BigEndian.PutUint32(o.out[len(o.out)-lengthBytes:], uint32(len(marker)))
	o.out = append(o.out, marker...)
	_, err := io.CopyN(io.Discard, o.in, size)
	o.fail(err)
}

// copy copies so many bytes, and returns them. After an error it returns zeros, which are enough for any header.
func (o *omitter) copy(size int64) []byte {
	if size > o.in.N {
		o.fail(fmt.Errorf("%w: a row is longer than its message", failure.ErrProtocol))
	}
	if o.err != nil {
		return make([]byte, dataHeader+1)
	}
	from := len(o.out)
	o.out = slices.Grow(o.out, int(size))[:from+int(size)]
	_, err := io.ReadFull(o.in, o.out[from:])
	o.fail(err)
	return o.out[from:]
}

func (o *omitter) fail(err error) {
	if o.err == nil {
		o.err = err
	}
}
