// Package parquet writes messages as Parquet files, for other tools, and reads the rows of
// any Parquet file. It stands by itself so that a program without such files does not carry
// what it needs.
package parquet

import (
	"fmt"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Where to find it in this package:
//
//   - When a column of a table file gets a dictionary: leaf.go, dictionary.go.

// groupBytes is when a row group is closed. It is in memory until then, for its
// columns are written one behind the other.
const groupBytes = 32 << 20

// portable chooses what every reader knows: pages of version 1, and plain values. The default
// of parquet-go is DELTA_LENGTH_BYTE_ARRAY, which Spark 3.5.6 and 4.0.0 misread (SPARK-52240).
var portable portableOption

type portableOption struct{}

// Spark 2 counted old days by the Julian calendar. So Spark 3 stops at a date before 1582 or a time before 1900, unless
// the footer names a version of Spark that has the proleptic Gregorian calendar, as Parquet specifies it.
const (
	sparkVersionKey = "org.apache.spark.version"
	sparkVersion    = "3.5.0"
)

func (portableOption) ConfigureWriter(c *parquet.WriterConfig) {
	// Statistics in the header of a page would repeat its values, of any length. Readers use the page index.
	c.Apply(parquet.DataPageVersion(1), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain), parquet.DataPageStatistics(false))
}

// Writer writes messages as a table with the columns of a segment, or some of them.
type Writer struct {
	to     *parquet.GenericWriter[any] // whose rows are made here
	chosen []column
	row    parquet.Row
	bytes  int64 // of the messages in the row group
}

// NewWriter writes a Parquet file to w. It has the named columns, in their order; those of segments.Schema where none
// are named. Those in text, of "key", "ordering_key" and "value", are columns of strings instead of
// bytes: all that they will hold is UTF-8.
func NewWriter(w io.Writer, text []string, names ...string) (*Writer, error) {
	p := new(Writer)
	if len(names) == 0 {
		p.chosen = slices.Clone(columns)
	}
	known := append(slices.Clip(columns), nanosColumn)
	for _, name := range names {
		i := slices.IndexFunc(known, func(c column) bool { return c.name == name })
		if i < 0 {
			return nil, fmt.Errorf("a message has no column %q", name)
		}
		if !slices.ContainsFunc(p.chosen, func(c column) bool { return c.name == name }) {
			p.chosen = append(p.chosen, known[i])
		}
	}
	for i, c := range p.chosen {
		if slices.Contains(text, c.name) {
			p.chosen[i].node = parquet.Optional(parquet.String())
		}
	}
	p.to = parquet.NewGenericWriter[any](w, parquet.NewSchema("messages", tableOf(p.chosen)), portable, parquet.Compression(&parquet.Snappy),
		parquet.KeyValueMetadata(sparkVersionKey, sparkVersion))
	return p, nil
}

// Write adds a message, whose memory stays the caller's.
func (p *Writer) Write(m *segments.Message) error {
	size := m.Bytes()
	if p.bytes > 0 && p.bytes+size > groupBytes {
		if err := p.to.Flush(); err != nil {
			return fmt.Errorf("write Parquet file: %w", err)
		}
		p.bytes = 0
	}
	p.bytes += size
	p.row = p.row[:0]
	place := 0
	for _, c := range p.chosen {
		for _, leaf := range c.leaves {
			p.row = leaf(p.row, m, place)
			place++
		}
	}
	if _, err := p.to.WriteRows([]parquet.Row{p.row}); err != nil {
		return fmt.Errorf("write Parquet file: %w", err)
	}
	return nil
}

// Close writes what is left, and the end of the file. It leaves the writer below
// open.
func (p *Writer) Close() error {
	if err := p.to.Close(); err != nil {
		return fmt.Errorf("end Parquet file: %w", err)
	}
	return nil
}
