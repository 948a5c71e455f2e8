package parquet

import (
	"io"
	"math"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows/parquetrows"
)

// Rows reads the rows of any Parquet file as JSON objects, one a line. It holds the pages in memory that the
// current rows are on. Package ingest takes the file itself, which is faster and keeps the types of its columns.
type Rows struct {
	file  *parquetrows.File
	chunk rows.Chunk
	row   rows.Row
	text  []byte // not returned so far
	line  []byte // memory for text
	err   error
}

// ErrFile says that a Parquet file is wrong.
var ErrFile = parquetrows.ErrFile

// NewRows reads a file of a size in bytes. The caller closes the file, after the rows.
func NewRows(file io.ReaderAt, size int64) (r *Rows, err error) {
	f, err := parquetrows.Open(file, size, math.MaxInt32, rows.Batching{})
	if err != nil {
		return nil, err
	}
	return &Rows{file: f}, nil
}

// Read implements io.Reader.
func (r *Rows) Read(p []byte) (int, error) {
	for len(r.text) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.err = r.next()
	}
	n := copy(p, r.text)
	r.text = r.text[n:]
	return n, nil
}

// next makes the text of the next row.
func (r *Rows) next() (err error) {
	for r.line = r.line[:0]; r.chunk == nil || !r.chunk.Next(&r.row, &r.line); {
		if r.chunk, err = r.file.Next(r.chunk); err != nil {
			return err
		}
	}
	if r.row.Err == nil {
		r.line = append(append(r.line[:0], r.row.JSON...), '\n')
		r.text = r.line
	}
	return r.row.Err
}

// Close frees what the reader holds.
func (r *Rows) Close() error {
	r.file.Close()
	return nil
}
