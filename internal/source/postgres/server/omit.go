package server

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// A value of Postgres can have 1 GB, and all tables share one stream. So a value that cannot fit into the memory limit is discarded
// while it arrives, and a short marker takes its place in the row. Only the table that would store it then has a bad record.

// valueLimits are the sizes in bytes above which a value is omitted. Most values are stored at their size or more. Two kinds may be larger:
//
//   - The hex form of a bytea shrinks to base64.
//   - A row without a key is identified by a digest of its values, which takes less memory than storing them. Such a row may have been
//     stored under a higher limit, and must still be found. This concerns the old row of a change, and the scan of a table without a key.
type valueLimits struct {
	toStore int64
	toRead  int64 // for these two kinds
}

// SetKeyless says whether the next scans read a table without a key; see valueLimits.
func (c *Conn) SetKeyless(isKeyless bool) { c.messages.isKeyless = isKeyless }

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
	in   *io.LimitedReader // has the rest of the message
	most valueLimits
	out  []byte
	err  error
}

// withoutLargeValues reads a DataRow, or a CopyData of a stream, that has a size.
func withoutLargeValues(in io.Reader, size int, most valueLimits) ([]byte, error) {
	o := &omitter{in: &io.LimitedReader{R: in, N: int64(size)}, most: most}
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
		o.copyValue(o.most.toStore)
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
		mostBytes := o.most.toRead
		if isNew := o.copy(1)[0] == 'N'; isNew {
			mostBytes = o.most.toStore
		}
		for range binary.BigEndian.Uint16(o.copy(countBytes)) {
			if o.copy(1)[0] == 't' {
				o.copyValue(mostBytes)
			}
		}
	}
}

// copyValue copies a length, which is -1 for null, and the bytes behind it.
func (o *omitter) copyValue(mostBytes int64) {
	const hexPrefix = `\x`
	from := len(o.out)
	size := int64(int32(binary.BigEndian.Uint32(o.copy(lengthBytes))))
	if size <= mostBytes || size > o.in.N {
		o.copy(max(size, 0))
		return
	}
	rest := size - int64(len(hexPrefix))
	if isHex := string(o.copy(size-rest)) == hexPrefix; isHex && size <= o.most.toRead {
		o.copy(rest)
		return
	}
	marker := strconv.AppendInt(bytes.Clone(omittedPrefix), size, 10)
	o.out = binary.BigEndian.AppendUint32(o.out[:from], uint32(len(marker)))
	o.out = append(o.out, marker...)
	_, err := io.CopyN(io.Discard, o.in, rest)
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
	if from+int(size) > cap(o.out) {
		const spareBytes = 1 << 20 // so that the small values behind a large one do not make another copy of it
		o.out = slices.Grow(o.out, int(min(size+spareBytes, o.in.N)))
	}
	o.out = o.out[:from+int(size)]
	_, err := io.ReadFull(o.in, o.out[from:])
	o.fail(err)
	return o.out[from:]
}

func (o *omitter) fail(err error) {
	if o.err == nil {
		o.err = err
	}
}
