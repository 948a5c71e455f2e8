package parquet

import (
	"bufio"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// pieceBytes is how much CheckPages reads at once. The header of a page is far smaller.
const pieceBytes = 1 << 20

// CheckPages reads a whole file of size bytes, and compares its pages with their checksums, if they have any. The error is ErrFile
// if the file is damaged, or else that of a read.
func CheckPages(file io.ReaderAt, size int64) error {
	m, err := readMetadata(file, size)
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(nil, pieceBytes)
	for _, group := range m.RowGroups {
		for _, column := range group.Columns {
			c := &column.MetaData
			begin := c.DataPageOffset
			if c.DictionaryPageOffset > 0 {
				begin = min(begin, c.DictionaryPageOffset)
			}
			if begin < 0 || c.TotalCompressedSize < 0 || c.TotalCompressedSize > size-begin {
				return fmt.Errorf("%w: a column lies outside of it", ErrFile)
			}
			in.Reset(io.NewSectionReader(file, begin, c.TotalCompressedSize))
			if err := checkChunk(in, c.NumValues); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkChunk checks the pages of a column chunk that has so many values.
func checkChunk(in *bufio.Reader, values int64) error {
	const mostHeaderBytes = 64 << 10
	for {
		front, err := in.Peek(mostHeaderBytes)
		switch {
		case err != nil && err != io.EOF:
			return err
		case len(front) == 0 && values != 0:
			return fmt.Errorf("%w: its pages do not have the values that its footer counts", ErrFile)
		case len(front) == 0:
			return nil
		}
		var h format.PageHeader
		header := new(thrift.CompactProtocol).NewReaderFromBytes(front)
		if err := thrift.NewDecoder(header).Decode(&h); err != nil {
			return fmt.Errorf("%w: the header of a page: %w", ErrFile, err)
		}
		_, _ = in.Discard(header.BytesRead()) // they are buffered
		sum := crc32.NewIEEE()
		_, err = io.CopyN(sum, in, int64(h.CompressedPageSize))
		switch {
		case err != nil && err != io.EOF:
			return err
		case err != nil, h.CRC != 0 && uint32(h.CRC) != sum.Sum32():
			return fmt.Errorf("%w: a page does not have its checksum", ErrFile)
		}
		values -= int64(h.DataPageHeader.V.NumValues) + int64(h.DataPageHeaderV2.V.NumValues)
	}
}
