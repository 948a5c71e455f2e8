// Package parquetrows reads the rows of any Parquet file. The pages of each column are read and decompressed in order.
// A chunk has the values of some rows, and writes their JSON or puts them into the columns of a batch.
package parquetrows

import (
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// ErrFile says that a Parquet file is wrong.
var ErrFile = errors.New("the Parquet file cannot be read")

// File is a rows.File.
type File struct {
	in        Watched
	file      *parquet.File
	pieceFile *parquet.File // nil until a page is divided; see pieceChunk
	budget    budget
	maxBytes  int
	memory    limits.Memory
	skipBytes int64
	batching  rows.Batching
	fields    []*node
	former    []*node // nil, unless earlier releases have written other JSON
	types     declared.Type

	group   int   // the next one
	left    int64 // rows of the current group
	read    int64 // rows of the file
	columns []column
	salts   []uint64 // see saltOf
}

// Watched remembers an error of reading, to tell it from a file that is wrong.
type Watched struct {
	io.ReaderAt
	mu  sync.Mutex // one read at a time: the input may be a stream that reads ahead
	Err error
}

func (w *Watched) ReadAt(p []byte, at int64) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n, err := w.ReaderAt.ReadAt(p, at)
	if err != nil && err != io.EOF {
		w.Err = err
	}
	return n, err
}

// Open reads a file of a size in bytes. The JSON of a row may have maxBytes. The errors are those of Next.
func Open(in io.ReaderAt, size int64, maxBytes int, batching rows.Batching) (_ *File, err error) {
	f := &File{in: Watched{ReaderAt: in}, maxBytes: maxBytes, batching: batching}
	defer f.blame(0, &err)
	f.file, err = openFile(&f.in, size, codecs())
	if err != nil {
		return nil, fmt.Errorf("it may be incomplete, or no Parquet file: %w", err)
	}
	t := tree{maxBytes: maxBytes}
	if f.fields, err = t.nodes(f.file.Root().Columns(), 0, 0); err != nil {
		return nil, err
	}
	if t.isFormer = t.differs; t.differs {
		f.former, _ = t.nodes(f.file.Root().Columns(), 0, 0)
	}
	f.types = structOf(f.fields)
	if len(f.fields) > 0 {
		f.columns = make([]column, f.fields[len(f.fields)-1].end)
	}
	f.budget.file = f
	for i := range f.columns {
		f.columns[i] = column{index: i, budget: &f.budget, headers: headers{in: f.file, maxBytes: maxBytes}}
	}
	f.setLevels(f.fields)
	f.setLeaves(f.file.Root())
	return f, nil
}

func openFile(in io.ReaderAt, size int64, codecs []compress.Codec) (*parquet.File, error) {
	return parquet.OpenFile(io.NewSectionReader(in, 0, size), size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true),
		parquet.ReadBufferSize(64<<10), parquet.FileCompressionCodecs(codecs...))
}

// LimitMemory makes the file read large pages in pieces, or refuse them from their headers if they cannot fit. See budget.
func (f *File) LimitMemory(m limits.Memory) { f.memory, f.budget.memory = m, m }

// SkipAbove makes a row whose values together exceed a size a bad one, whose error is a limits.NeedsMemory. With 0, none is.
func (f *File) SkipAbove(size int64) { f.skipBytes = size }

// setLevels tells each column whether it is repeated, and at which definition level it has a value.
func (f *File) setLevels(nodes []*node) {
	for _, n := range nodes {
		f.setLevels(n.fields)
		if n.kind == isLeaf {
			f.columns[n.begin].isList = n.repeated > 0
			f.columns[n.begin].defined = byte(n.defined)
		}
	}
}

// setLeaves gives each column its leaf of the schema.
func (f *File) setLeaves(parent *parquet.Column) {
	for _, c := range parent.Columns() {
		f.setLeaves(c)
		if i := c.Index(); c.Leaf() && i >= 0 && i < len(f.columns) {
			f.columns[i].leaf = c
		}
	}
}

// blame says whose fault an error is. A panic is one, too: the library is not safe from every damaged file.
func (f *File) blame(row int64, err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%v", p)
	}
	switch {
	case f.in.Err != nil:
		*err = f.in.Err
	case errors.As(*err, new(limits.NeedsMemory)): // no fault of the file
	case *err != nil && (*err != io.EOF || row == 0):
		*err = wrong(row, *err)
	}
}

func wrong(row int64, err error) error {
	return &rows.Error{Place: row, Err: fmt.Errorf("%w: %w", ErrFile, err)}
}

// Types implements rows.File.
func (f *File) Types() *declared.Type { return &f.types }

// A chunk has about so many values, in at most so many rows.
const chunkValues, chunkRows = 16 << 10, 2048

// Next implements rows.File.
func (f *File) Next(done rows.Chunk) (_ rows.Chunk, err error) {
	defer f.blame(f.read+1, &err)
	c := rows.Reuse[chunk](done)
	c.reset(f)
	for f.left == 0 {
		if err := f.nextGroup(); err != nil {
			return nil, err
		}
	}
	n := int(min(f.left, chunkRows, int64(max(1, chunkValues/len(f.columns)))))
	if f.batching.IsOn() {
		if _, err := f.fill(1); err != nil {
			return nil, err
		}
		n = f.batching.NextRows(f.read, int(min(f.left, math.MaxInt32)), f.valueBytes(), len(f.columns))
	}
	if n, err = f.fill(n); err != nil {
		return nil, err
	}
	for i := range f.columns {
		f.columns[i].take(n, c, i)
	}
	c.rows, c.left, f.left, f.read = n, n, f.left-int64(n), f.read+int64(n)
	return c, nil
}

// fill makes each column have n rows, or fewer if they are large, and returns how many. For batches, the columns decompress their
// pages side by side, since that is much of the work.
func (f *File) fill(n int) (int, error) {
	errs := make([]error, len(f.columns))
	var filling errgroup.Group
	filling.SetLimit(runtime.GOMAXPROCS(0))
	for i := range f.columns {
		column, wanted := &f.columns[i], n
		fill := func() error {
			defer func() {
				if p := recover(); p != nil {
					errs[i] = fmt.Errorf("%v", p)
				}
			}()
			_, errs[i] = column.fill(wanted)
			return nil
		}
		switch {
		case !column.needsMore(n):
		case f.batching.IsOn() && !column.isList && column.cellBytes() <= smallCellBytes:
			filling.Go(fill)
		default:
			_ = fill()
			n = min(n, max(column.rows(), 1)) // so that the others hold no more than they need
		}
	}
	_ = filling.Wait() // errs has the errors, in the order of the columns
	for i := range f.columns {
		n = min(n, f.columns[i].rows())
		if errs[i] == nil && n == 0 {
			errs[i] = errors.New("it has fewer rows than its row group")
		}
		if errs[i] != nil {
			return 0, fmt.Errorf("column %q: %w", f.columns[i].name(), errs[i])
		}
	}
	return n, nil
}

// smallCellBytes keeps the pages of long values from being decompressed at the same time, each with a second copy.
const smallCellBytes = 1 << 10

// valueBytes returns about how many bytes the JSON of the next rows has.
func (f *File) valueBytes() (n int) {
	for i := range f.columns {
		path := f.columns[i].described.PathInSchema
		n += rows.LeafBytes + f.columns[i].cellBytes()
		if len(path) > 0 {
			n += len(path[len(path)-1]) + len(`"":`)
		}
	}
	return n
}

func (f *File) nextGroup() error {
	for i := range f.columns {
		if column := &f.columns[i]; column.pages != nil {
			if n, err := column.fill(1); n > 0 || err != nil {
				return errors.Join(fmt.Errorf("column %q has more than the rows of its row group", column.name()), err)
			}
		}
	}
	f.Close()
	if f.group == len(f.file.RowGroups()) || len(f.columns) == 0 {
		return io.EOF
	}
	group, described := f.file.RowGroups()[f.group], f.file.Metadata().RowGroups[f.group].Columns
	f.group++
	f.budget.startGroup()
	if f.left = group.NumRows(); f.left < 0 {
		return fmt.Errorf("a row group has %d rows", f.left)
	}
	for i := range f.columns {
		f.columns[i].open(group.ColumnChunks()[i], &described[i].MetaData, f.left)
	}
	return nil
}

// Close frees the pages that no chunk has. It does not close the input.
func (f *File) Close() {
	for i := range f.columns {
		f.columns[i].close()
	}
}

type chunk struct {
	file    *File // of which it reads only what never changes
	read    int64 // rows of the file before the next one
	left    int
	bytes   int
	rows    int
	pages   []parquet.Page    // on which the values lie
	runs    [][]run           // of each column that is in no list
	values  [][]parquet.Value // of each column. Those of runs are read with the first row
	columns [][]parquet.Value // those that are left

	hasValues bool
	hasLarge  bool // a row may be too large to be copied
	cells     cells
	terms     []uint64 // see addRunDigests

	object, formerObject rows.Builder
	formerColumns        [][]parquet.Value
}

func (c *chunk) reset(f *File) {
	for _, p := range c.pages {
		parquet.Release(p)
	}
	c.file, c.read, c.bytes, c.pages = f, f.read, 0, slices.Delete(c.pages, 0, len(c.pages))
	c.hasValues = false
	if c.values == nil {
		c.runs = make([][]run, len(f.columns))
		c.values, c.columns = make([][]parquet.Value, len(f.columns)), make([][]parquet.Value, len(f.columns))
	}
}

func (c *chunk) Bytes() int { return c.bytes }

func (c *chunk) Rewind() {
	c.read -= int64(c.rows - c.left)
	c.left = c.rows
}

// begin prepares the values for the first row.
func (c *chunk) begin() (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	for i, runs := range c.runs {
		if c.hasValues || len(runs) == 0 {
			continue
		}
		c.values[i] = c.values[i][:0]
		for _, r := range runs {
			c.values[i], err = r.appendValues(c.values[i])
			if err != nil {
				return err
			}
		}
	}
	c.hasValues, c.hasLarge = true, c.mayHaveLargeRow()
	copy(c.columns, c.values)
	return nil
}

func (c *chunk) Next(row *rows.Row, room *[]byte) bool {
	if c.left == 0 {
		return false
	}
	c.read, c.left = c.read+1, c.left-1
	*row = rows.Row{Line: c.read, Place: c.read}
	if c.left == c.rows-1 {
		row.Err = c.begin()
	}
	if row.Err != nil {
		c.fail(row)
		return true
	}
	if c.hasLarge {
		row.Err = c.skipIfLarge()
	}
	if row.Err != nil {
		return true
	}
	if c.file.former != nil {
		c.formerColumns = append(c.formerColumns[:0], c.columns...)
		row.Former, _ = write(&c.formerObject, c.file.former, c.formerColumns, room)
	}
	if row.Object, row.Err = write(&c.object, c.file.fields, c.columns, room); row.Err != nil {
		c.fail(row)
	}
	return true
}

// bytesOf returns the size of a text or a binary value, and 0 for the others.
func bytesOf(v parquet.Value) int64 {
	if v.Kind() != parquet.ByteArray {
		return 0
	}
	return int64(len(v.ByteArray()))
}

// mayHaveLargeRow reports whether the values of all rows together are too large for one row.
func (c *chunk) mayHaveLargeRow() bool {
	if c.file.skipBytes == 0 {
		return false
	}
	var size int64
	for _, column := range c.values {
		for _, v := range column {
			size += bytesOf(v)
		}
	}
	return size > c.file.skipBytes
}

// skipIfLarge passes over the next row if its values together are too large, and then returns a limits.NeedsMemory.
func (c *chunk) skipIfLarge() error {
	var size int64
	ends := make([]int, len(c.columns))
	for i, values := range c.columns {
		for at, v := range values {
			if at > 0 && v.RepetitionLevel() == 0 {
				break
			}
			ends[i] = at + 1
			size += bytesOf(v)
		}
	}
	if size <= c.file.skipBytes {
		return nil
	}
	for i, end := range ends {
		c.columns[i] = c.columns[i][end:]
	}
	return limits.NeedsMemory{What: limits.Record, Bytes: size, Limit: c.file.memory}
}

// fail makes a row with an error the last one.
func (c *chunk) fail(row *rows.Row) {
	row.Err = wrong(c.read, row.Err)
	c.read += int64(c.left)
	c.left = 0
}
