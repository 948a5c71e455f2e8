package parquet

import (
	"bufio"
	"cmp"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows/parquetrows"
)

// pieceBytes is how much CheckPages reads at once.
const pieceBytes = 1 << 20

// CheckPages reads a whole file of size bytes, and compares its pages with their checksums, if they have any. The error is ErrFile
// if the file is damaged, or else that of a read.
func CheckPages(file io.ReaderAt, size int64) error {
	m, err := readMetadata(file, size)
	if err != nil {
		return err
	}
	in, watched := bufio.NewReaderSize(nil, pieceBytes), &parquetrows.Watched{ReaderAt: file}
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
			in.Reset(io.NewSectionReader(watched, begin, c.TotalCompressedSize))
			if err := checkChunk(in, c.NumValues); err != nil {
				return cmp.Or(watched.Err, err)
			}
		}
	}
	return nil
}

// checkChunk checks the pages of a column chunk that has so many values. A read that fails looks like damage.
func checkChunk(in *bufio.Reader, values int64) error {
	headers := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(in))
	for values > 0 {
		var h format.PageHeader
		if err := headers.Decode(&h); err != nil {
			return fmt.Errorf("%w: the header of a page: %v", ErrFile, err)
		}
		sum := crc32.NewIEEE()
		_, err := io.CopyN(sum, in, int64(h.CompressedPageSize))
		if err != nil || h.CRC != 0 && uint32(h.CRC) != sum.Sum32() {
			return fmt.Errorf("%w: a page does not have its checksum", ErrFile)
		}
		values -= int64(h.DataPageHeader.V.NumValues) + int64(h.DataPageHeaderV2.V.NumValues)
	}
	if values < 0 {
		return fmt.Errorf("%w: its pages have more values than its footer counts", ErrFile)
	}
	return nil
}
