package parquet

import (
	"encoding/binary"
	"fmt"
	"io"
	"strconv"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// Footer is what the end of a Parquet file says of it.
type Footer struct {
	Metadata map[string]string // see TableWriter.SetMetadata
	FieldIDs map[string]string // of the top-level columns that have one, by their names; see FieldID
}

// ReadFooter reads the end of a file of size bytes, mostly with one read. The error is ErrFile if
// it is no Parquet file, or else that of the read.
func ReadFooter(file io.ReaderAt, size int64) (Footer, error) {
	m, err := readMetadata(file, size)
	if err != nil {
		return Footer{}, err
	}
	f := Footer{Metadata: make(map[string]string), FieldIDs: make(map[string]string)}
	for _, pair := range m.KeyValueMetadata {
		f.Metadata[pair.Key] = pair.Value
	}
	inner := 0 // how many of the next elements are parts of a column
	for _, e := range m.Schema[min(1, len(m.Schema)):] {
		if inner == 0 && e.FieldID != 0 {
			f.FieldIDs[e.Name] = strconv.Itoa(int(e.FieldID))
		}
		inner = max(0, inner-1) + int(e.NumChildren.V)
	}
	return f, nil
}

func readEnd(file io.ReaderAt, size, n int64) ([]byte, error) {
	end := make([]byte, n)
	if _, err := io.ReadFull(io.NewSectionReader(file, size-n, n), end); err != nil {
		return nil, fmt.Errorf("read the end of a Parquet file: %w", err)
	}
	return end, nil
}

// Metadata reads the texts that SetMetadata has added to a file.
func Metadata(file io.ReaderAt, size int64) (lookup func(key string) (string, bool), err error) {
	f, err := ReadFooter(file, size)
	if err != nil {
		return nil, err
	}
	return func(key string) (string, bool) {
		value, ok := f.Metadata[key]
		return value, ok
	}, nil
}

func readMetadata(file io.ReaderAt, size int64) (*format.FileMetaData, error) {
	const trailer = 8 // the length of the footer, and the magic number
	if size < trailer {
		return nil, fmt.Errorf("%w: it has %d bytes", ErrFile, size)
	}
	end, err := readEnd(file, size, min(size, 64<<10))
	if err != nil {
		return nil, err
	}
	length := int64(binary.LittleEndian.Uint32(end[len(end)-trailer:])) + trailer
	if string(end[len(end)-4:]) != magic || length > size {
		return nil, fmt.Errorf("%w: it has no footer", ErrFile)
	}
	if length > int64(len(end)) {
		if end, err = readEnd(file, size, length); err != nil {
			return nil, err
		}
	}
	var m format.FileMetaData
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), end[int64(len(end))-length:len(end)-trailer], &m); err != nil {
		return nil, fmt.Errorf("%w: its footer: %w", ErrFile, err)
	}
	return &m, nil
}
