package segments

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// The column directory lets a reader fetch single columns of a segment with LayoutColumns. It has a copy of the metadata of each
// record batch, which says where the buffers lie, and a checksum of each buffer. So a column costs one request a block.
//
// It is stored at the end of the Arrow footer. The footer is a flatbuffer, so other programs ignore bytes that nothing points to.
// In the head of the key index, it would make every lookup of a key more expensive.
//
//	| footer | directory | its length | directoryMagic | length of all these | "ARROW1" |
const (
	directoryMagic = "LFCD"
	checksumBytes  = 4
	fileEndBytes   = 4 + len(fileMagic)
)

// headDirectory is where the directory lies in the segment. There is none if it has no bytes.
type headDirectory struct {
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"`
	CRC    uint32 `json:"crc32c"`
}

// directory is a column directory. Its exported fields are stored as JSON.
type directory struct {
	// Members has, for each column of values, the member of the outermost object that it belongs to. The names of columns are ambiguous.
	Members []string `json:"members"`

	// Objects are the members whose value is a shredded object in some row. Their leaves alone do not tell their values.
	Objects []string `json:"objects"`

	blocks []directoryBlock
}

type directoryBlock struct {
	message   message
	checksums []byte // one for each buffer
}

// appendDirectoryBlock adds what the directory has of the record batch at an offset.
func appendDirectoryBlock(dst []byte, data *Buffer, offset int64) ([]byte, error) {
	m, body, err := messageAt(data, offset)
	if err != nil {
		return nil, err
	}
	dst = append(dst, m.header.Bytes...)
	for place := range slices.Chunk(m.header.vector(2, pairBytes), pairBytes) {
		off, size := pair(place, 0)
		dst = little.AppendUint32(dst, crcOf(0, data, body+off, size))
	}
	return dst, nil
}

// withDirectory adds the directory to the end of a file whose batches are in data. A small segment gets none, because it is
// cheaper to read it whole.
func (w *Writer) withDirectory(end []byte, data *Buffer, blocks []byte) ([]byte, error) {
	if w.fields == nil || len(w.fields.Fields()) == 0 || data.Size() <= w.settings.BatchBytes/16 {
		return end, nil
	}
	d := directory{Objects: w.fields.Objects()}
	for _, f := range w.fields.Fields() {
		d.Members = append(d.Members, f.Path[0])
	}
	names, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	plain := slices.Concat(little.AppendUint32(nil, uint32(len(names))), names, blocks)
	if len(plain) > maxFrontBytes {
		return end, nil
	}
	e := newEncoder(columnWindow)
	defer encoders.Put(e)
	if err := e.add(plain, codecZstd); err != nil {
		return nil, err
	}
	stored := e.body.Bytes()
	end = slices.Concat(end[:len(end)-fileEndBytes], zeros[:-len(stored)&7], stored)
	end = append(little.AppendUint32(end, uint32(len(stored))), directoryMagic...)
	return append(little.AppendUint32(end, uint32(len(end)-frameBytes)), fileMagic...), nil
}

// surveyDirectory finds the directory of a whole segment.
func surveyDirectory(data *Buffer) headDirectory {
	const trailerBytes = int64(4 + len(directoryMagic))
	end := data.Size() - int64(fileEndBytes) - trailerBytes
	trailer := data.copyAt(end, trailerBytes)
	size := int64(little.Uint32(trailer))
	if string(trailer[4:]) != directoryMagic || size > end {
		return headDirectory{}
	}
	return headDirectory{Offset: end - size, Bytes: size, CRC: crcOf(0, data, end-size, size)}
}

// readDirectory reads the directory, and at the same time the front if the file lacks it.
func (f *File) readDirectory(ctx context.Context) (d *directory, _ error) {
	reads := []byteRange{{f.head.Directory.Offset, f.head.Directory.Bytes}}
	if f.lacksFront(All) {
		reads = slices.Insert(reads, 0, byteRange{0, f.head.Front.Bytes})
	}
	var last fetched
	for read, err := range fetchAhead(ctx, f.data, reads) {
		if err != nil {
			return nil, fmt.Errorf("scan %s: %w", f.object, err)
		}
		if err := f.takeFront(read); err != nil {
			return nil, err
		}
		last = read
	}
	d, err := f.parseDirectory(last.bytes)
	if err != nil {
		return nil, f.corrupt(fmt.Errorf("column directory: %w", err))
	}
	return d, nil
}

func (f *File) parseDirectory(stored []byte) (d *directory, err error) {
	defer recoverAs(&err)
	if crc, want := crc32c(stored), f.head.Directory.CRC; crc != want {
		return nil, fmt.Errorf("its CRC-32C is %08x, want %08x", crc, want)
	}
	l := loader{buffers: appendPair(nil, 0, int64(len(stored))), codec: codecZstd, body: stored, left: maxFrontBytes, allocate: newBytes}
	rest := l.next(true).Bytes()
	take := func(n int) (taken []byte) {
		taken, rest = rest[:n], rest[n:]
		return taken
	}
	d = new(directory)
	if err := json.Unmarshal(take(int(little.Uint32(take(4)))), d); err != nil {
		return nil, err
	}
	for _, b := range f.head.Blocks {
		m, err := parseMessage(take(int(b.Metadata) - frameBytes))
		if err != nil {
			return nil, err
		}
		buffers := len(m.header.vector(2, pairBytes)) / pairBytes
		d.blocks = append(d.blocks, directoryBlock{m, take(buffers * checksumBytes)})
	}
	if len(rest) > 0 || len(d.Members) != len(f.values.Load().fields) {
		return nil, errors.New("it does not describe the columns and batches of its segment")
	}
	return d, nil
}

func appendPair(pairs []byte, a, b int64) []byte {
	return little.AppendUint64(little.AppendUint64(pairs, uint64(a)), uint64(b))
}
