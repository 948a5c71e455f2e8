// Package limits has the limits of what an input may hold. docs/reference/file-formats.md has the same table,
// and a test compares the two.
package limits

import (
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

const (
	// LineBytes is the default limit of a line, of a row as the file has it, and of the value that
	// is made of a row.
	LineBytes = 256 << 20

	// BatchBytes is the default limit of what a format compresses as one block: a batch of Arrow, Kafka
	// or Pulsar.
	BatchBytes = 512 << 20

	// Depth is how many objects and lists of JSON can lie inside each other. It is the limit of
	// encoding/json, by which other jobs read the values.
	Depth = 10_000

	// Columns is how many columns a table can have, and how many members a row of JSON.
	Columns = 250_000

	// HeaderBytes is how long the header of a CSV file can be, with all above it.
	HeaderBytes = 16 << 20

	// ListValues is how many values a column of Parquet can have in one row. Each takes 24 bytes of memory, however
	// few it has in the file.
	ListValues = 8_000_000

	// WindowBytes is how far back a Zstandard input may refer, which the decoder has to keep. It is
	// the limit of the zstd command.
	WindowBytes = 128 << 20
)

// PageBytes is the limit of a page of Parquet when it is decompressed, for a limit of lines. DuckDB writes pages of 100 MB.
func PageBytes(lineBytes int) int64 { return max(2*int64(lineBytes), 128<<20) }

// The errors of what is beyond a fixed limit.
var (
	ErrDepth   = fmt.Errorf("it is nested more than %d levels deep, which is the limit", Depth)
	ErrColumns = fmt.Errorf("it has more than %d columns, which is the limit", Columns)
)

// TooLong is the error of a line or a value that has more than so many bytes.
type TooLong int64

func (most TooLong) Error() string { return most.Spell(option.Flag) }

// Spell implements option.Speller.
func (most TooLong) Spell(s option.Style) string {
	return fmt.Sprintf("longer than %d bytes; %s allows more", int64(most), s.Option("max-line", ""))
}
