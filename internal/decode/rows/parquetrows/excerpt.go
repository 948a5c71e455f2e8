package parquetrows

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
)

// Footer is the metadata of a Parquet file, for a caller that divides the file by its row groups.
type Footer struct{ metadata *format.FileMetaData }

// ReadFooter reads the footer of a file of a size in bytes. Its errors are those of Open.
func ReadFooter(in io.ReaderAt, size int64) (Footer, error) {
	f, err := Open(in, size, math.MaxInt32, rows.Batching{})
	if err != nil {
		return Footer{}, err
	}
	defer f.Close()
	return Footer{f.file.Metadata()}, nil
}

// GroupBytes returns the stored size of each row group, which is 0 if it has no rows.
func (f Footer) GroupBytes() []int64 {
	sizes := make([]int64, len(f.metadata.RowGroups))
	for i, group := range f.metadata.RowGroups {
		for c := range group.Columns {
			if group.NumRows > 0 {
				sizes[i] += max(1, group.Columns[c].MetaData.TotalCompressedSize)
			}
		}
	}
	return sizes
}

// Excerpt returns a second footer. Appended to the file, it makes that one with only the row groups [from, to).
func (f Footer) Excerpt(from, to int) ([]byte, error) {
	if from < 0 || to < from || to > len(f.metadata.RowGroups) {
		return nil, wrong(0, fmt.Errorf("it has no row groups %d to %d", from, to-1))
	}
	excerpt := *f.metadata
	excerpt.RowGroups, excerpt.NumRows = slices.Clone(excerpt.RowGroups[from:to]), 0
	for i := range excerpt.RowGroups {
		excerpt.RowGroups[i].Ordinal = 0
		excerpt.NumRows += excerpt.RowGroups[i].NumRows
	}
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), &excerpt)
	return append(binary.LittleEndian.AppendUint32(footer, uint32(len(footer))), "PAR1"...), err
}
