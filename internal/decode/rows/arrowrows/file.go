// Package arrowrows reads the rows of any Arrow file or stream. They have the JSON that the same table
// has as a Parquet file.
package arrowrows

import (
	"errors"
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments"
)

type file struct {
	reader   *segments.ArrowReader
	maxBytes int
	types    *declared.Type
	fields   []field
	batching rows.Batching

	batch arrow.RecordBatch
	row   int   // of batch, the next one
	read  int64 // rows of the file
}

// Open reads a table. The JSON of a row may have maxBytes. The errors are those of rows.File.
func Open(reader *segments.ArrowReader, maxBytes int, batching rows.Batching) (rows.File, error) {
	f := &file{reader: reader, maxBytes: maxBytes, batching: batching}
	if err := f.nextBatch(); err != nil || f.batch == nil {
		return f, err
	}
	f.types = new(declared.Type)
	var err error
	if f.fields, *f.types, err = fieldsOf(f.batch.Schema().Fields()); err != nil {
		return nil, &rows.Error{Err: err}
	}
	return f, nil
}

// nextBatch leaves no batch at the end.
func (f *file) nextBatch() (err error) {
	f.batch, f.row = nil, 0
	switch f.batch, err = f.reader.NextBatch(); {
	case err == io.EOF:
		return nil
	case errors.Is(err, segments.ErrCorrupt):
		return &rows.Error{Place: f.read + 1, Err: err}
	}
	return err
}

func (f *file) Types() *declared.Type { return f.types }

const chunkRows = 1024

func (f *file) Next(done rows.Chunk) (rows.Chunk, error) {
	if f.batch != nil && f.row == int(f.batch.NumRows()) {
		if err := f.nextBatch(); err != nil {
			return nil, err
		}
	}
	if f.batch == nil {
		return nil, io.EOF
	}
	c := rows.Reuse[chunk](done)
	n := f.nextRows()
	*c = chunk{fields: f.fields, maxBytes: f.maxBytes, first: f.row, row: f.row, end: f.row + n, read: f.read, object: c.object}
	for _, a := range f.batch.Columns() {
		c.columns = append(c.columns, array.MakeFromData(a.Data())) // an array changes when it is first read
	}
	if f.row, f.read = c.end, f.read+int64(n); f.row == int(f.batch.NumRows()) { // a large batch is done before the next is read
		for _, a := range c.columns {
			c.bytes += int(a.Data().SizeInBytes())
		}
	}
	return c, nil
}

// nextRows returns how many rows of the current record batch the next chunk has.
func (f *file) nextRows() int {
	left := int(f.batch.NumRows()) - f.row
	if !f.batching.IsOn() {
		return min(chunkRows, left)
	}
	valueBytes := 0
	for i, a := range f.batch.Columns() {
		valueBytes += len(f.fields[i].name) + rows.LeafBytes + cellBytes(a)
	}
	return f.batching.NextRows(f.read, left, valueBytes, len(f.fields))
}

// cellBytes returns the average size of the values of an array.
func cellBytes(a arrow.Array) int {
	if indexes, ok := a.(*array.Dictionary); ok {
		a = indexes.Dictionary()
	}
	return int(a.Data().SizeInBytes()) / max(a.Len(), 1)
}

type chunk struct {
	fields          []field
	maxBytes        int
	columns         []arrow.Array
	first, row, end int
	read            int64
	bytes           int
	object          rows.Builder
}

func (c *chunk) Bytes() int { return c.bytes }

func (c *chunk) Rewind() {
	c.read -= int64(c.row - c.first)
	c.row = c.first
}

func (c *chunk) Next(row *rows.Row, room *[]byte) (ok bool) {
	if c.row == c.end {
		return false
	}
	c.row, c.read = c.row+1, c.read+1
	*row = rows.Row{Line: c.read, Place: c.read}
	defer func() {
		if p := recover(); p == errTooLong {
			row.Err, ok = &rows.Error{Place: c.read, Err: limits.TooLong(c.maxBytes)}, true
		} else if p != nil {
			row.Err, ok = &rows.Error{Place: c.read, Err: fmt.Errorf("the values of its columns do not make a row: %v", p)}, true
		}
	}()
	b, end := &c.object, len(*room)+c.maxBytes
	b.Begin(*room)
	for i := range c.fields {
		f, v := &c.fields[i], resolve(c.columns[i], c.row-1, end)
		b.Name(f.nameOf(v))
		b.Room = f.append(b.Room, v)
		b.EndValue()
	}
	row.Object = b.End(room)
	return true
}
