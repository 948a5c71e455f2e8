package segments

import (
	"bytes"
	"fmt"
	"io"
)

// The front of a segment is all before its first record batch: the schema and the dictionaries. With LayoutColumns, a File
// reads it together with the first values that it is asked for, and keeps it. Headers do not need it.

// maxFrontBytes bounds the stored front, and its dictionaries when they are decompressed.
const maxFrontBytes = 512 << 20

// parseFront reads a front whose dictionaries have so many bytes at most.
func parseFront(front []byte, decoded int64) (s *valueSchema, err error) {
	defer recoverAs(&err)
	r := NewArrowReader("", bytes.NewReader(front[magicBytes:]), int64(len(front))+decoded)
	if err := r.begin(); err != nil {
		return nil, err
	}
	if r.values == nil {
		return nil, errNotColumns
	}
	for {
		m, err := r.readMessage()
		if err == io.EOF {
			return r.values, nil
		}
		if err == nil && m.kind != messageDictionary {
			err = fmt.Errorf("a message before the first batch is of kind %d", m.kind)
		}
		if err == nil {
			err = r.readDictionary(m)
		}
		if err != nil {
			return nil, err
		}
	}
}

// lacksFront reports whether the front has to be read before cols can be decoded.
func (f *File) lacksFront(cols Columns) bool {
	return cols != Headers && f.head.Front.Bytes > 0 && f.values.Load() == nil
}

// withFront adds the front to the reads of some blocks: to the first one if that is near, and else as a read without blocks.
func (f *File) withFront(each [][]int, reads []byteRange) ([][]int, []byteRange) {
	front := byteRange{0, f.head.Front.Bytes}
	if len(reads) == 0 {
		return each, reads
	}
	if reads[0].off-front.end() < fetchGap {
		reads[0] = byteRange{0, reads[0].end()}
		return each, reads
	}
	return append([][]int{nil}, each...), append([]byteRange{front}, reads...)
}

// takeFront checks and keeps the front, if the file lacks it and a read begins with it.
func (f *File) takeFront(read fetched) error {
	if read.off > 0 || !f.lacksFront(All) {
		return nil
	}
	want := f.head.Front
	front := read.bytes[:min(int64(len(read.bytes)), want.Bytes)]
	if crc := crc32c(front); crc != want.CRC {
		return f.corrupt(fmt.Errorf("its schema and dictionaries have CRC-32C %08x, want %08x", crc, want.CRC))
	}
	s, err := parseFront(front, want.Decoded)
	if err == nil && s.hasNanos != want.HasNanos {
		err = errNotColumns
	}
	if err != nil {
		return f.corrupt(err)
	}
	f.values.Store(s)
	return nil
}
