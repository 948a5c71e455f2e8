package parquet

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TableWriter writes record batches whose columns are as those of package columns.
//
// It encodes the columns of a batch side by side, and keeps the compressed pages of a row group. The bytes are the same on any
// number of cores. parquet-go gives the schema, the metadata and the encodings, but not the pages: its writer takes
// values one by one, and must be told before the first one whether a column gets a dictionary and bounds.
type TableWriter struct {
	w      io.Writer
	offset int64
	err    error // the first one

	footer format.FileMetaData
	leaves []*leafWriter
	chunks []*chunk // that were written, without their pages

	rows, bytes int64 // of the batches of the open row group
	groupBytes  int64
}

const magic = "PAR1"

// groupRows closes a row group of short rows. More of them take more memory, and hardly make the file smaller.
const groupRows = 120_000

// NewTableWriter writes a Parquet file to w.
func NewTableWriter(w io.Writer, schema *arrow.Schema) *TableWriter {
	t := &TableWriter{w: w, groupBytes: groupBytes}
	s := parquet.NewSchema("table", groupNode(schema.Fields()))
	for _, path := range s.Columns() {
		column, _ := s.Lookup(path...)
		column.Path = path // Lookup gives only its end
		leaf := newLeafWriter(column)
		leaf.isKeyCopy = len(t.leaves) > 0
		t.leaves = append(t.leaves, leaf)
	}
	empty := parquet.NewGenericWriter[any](io.Discard, s, parquet.PageBufferSize(1))
	if t.err = empty.Close(); t.err == nil {
		t.footer = *empty.File().Metadata()
	}
	t.SetMetadata(sparkVersionKey, sparkVersion)
	return t
}

// LimitRowGroups closes a row group when its batches have so many bytes in memory, if that is less than 32 MiB.
func (t *TableWriter) LimitRowGroups(bytes int64) { t.groupBytes = min(bytes, groupBytes) }

// SkipCompression is for a file that is read once and not stored. It must be called before the first batch.
func (t *TableWriter) SkipCompression() {
	for _, l := range t.leaves {
		l.codec, l.chunk.Codec = format.Uncompressed, format.Uncompressed
	}
}

// Write adds the rows of a batch, whose buffers stay the caller's. A column of strings that is not nested can also come as a
// dictionary array with indexes of 32 bits, whose dictionary has no nulls and never changes.
func (t *TableWriter) Write(batch arrow.RecordBatch) error {
	if t.err == nil && batch.NumRows() > 0 {
		t.add(batch)
	}
	if t.rows >= groupRows || t.bytes >= t.groupBytes {
		t.flush()
	}
	if t.err != nil {
		return fmt.Errorf("write Parquet file: %w", t.err)
	}
	return nil
}

func (t *TableWriter) add(batch arrow.RecordBatch) {
	sources := sourcesOf(batch)
	for i, l := range t.leaves {
		if l.isKeyCopy && !hasSameTexts(sources[0], sources[i]) {
			t.flush() // the rows so far have no pages of their own
			l.isKeyCopy = false
		}
	}
	t.rows += batch.NumRows()
	for _, column := range batch.Columns() {
		t.bytes += sizeOf(column)
	}
	growth := max(min(groupRows/float64(t.rows), float64(t.groupBytes)/float64(t.bytes)), 1)
	t.eachLeaf(func(i int) error { return t.leaves[i].add(sources[i], growth) })
}

// sizeOf returns about how many bytes a column has without a dictionary.
func sizeOf(column arrow.Array) int64 {
	if a, ok := column.(*array.Dictionary); ok {
		texts := a.Dictionary()
		return int64(a.Len()) * sizeOf(texts) / int64(max(texts.Len(), 1))
	}
	return int64(column.Data().SizeInBytes())
}

// maxEncoders is how many columns are encoded at a time. Each needs buffers of a few megabytes.
const maxEncoders = 4

// eachLeaf calls do for the leaves that have pages of their own, and keeps the first error.
func (t *TableWriter) eachLeaf(do func(i int) error) {
	errs := make([]error, len(t.leaves))
	ahead.Share(len(t.leaves), maxEncoders, func(i int) {
		if !t.leaves[i].isKeyCopy {
			errs[i] = do(i)
		}
	})
	t.err = cmp.Or(t.err, cmp.Or(errs...))
}

// flush writes the open row group.
func (t *TableWriter) flush() {
	if t.offset == 0 {
		t.write([]byte(magic))
	}
	if t.err != nil || t.rows == 0 {
		return
	}
	chunks := make([]*chunk, len(t.leaves))
	t.eachLeaf(func(i int) (err error) {
		chunks[i], err = t.leaves[i].closeChunk()
		return err
	})
	if t.err != nil {
		return
	}
	for i, l := range t.leaves {
		if l.isKeyCopy {
			chunks[i] = new(*chunks[0])
		}
	}
	group := format.RowGroup{NumRows: t.rows, FileOffset: t.offset, Ordinal: int16(len(t.footer.RowGroups))}
	for i, c := range chunks {
		t.leaves[i].summary.add(c.summary, t.leaves[i].Node.Type())
		c.moveTo(t.offset, t.leaves[i].Path)
		for _, part := range c.parts {
			t.write(part)
		}
		c.parts = nil
		group.Columns = append(group.Columns, format.ColumnChunk{MetaData: c.ColumnMetaData})
		group.TotalByteSize += c.TotalUncompressedSize
		group.TotalCompressedSize += c.TotalCompressedSize
	}
	t.footer.RowGroups, t.chunks = append(t.footer.RowGroups, group), append(t.chunks, chunks...)
	t.footer.NumRows += group.NumRows
	t.rows, t.bytes = 0, 0
}

// hasSameTexts reports whether two columns are equal ones of strings, without nulls.
func hasSameTexts(a, b source) bool {
	x, isX := a.column.(*array.String)
	y, isY := b.column.(*array.String)
	return isX && isY && x.NullN()+y.NullN() == 0 && string(x.ValueBytes()) == string(y.ValueBytes()) && slices.Equal(x.ValueOffsets(), y.ValueOffsets())
}

// SetMetadata adds a text to the end of the file, which ReadFooter returns.
func (t *TableWriter) SetMetadata(key, value string) {
	others := slices.DeleteFunc(t.footer.KeyValueMetadata, func(p format.KeyValue) bool { return p.Key == key })
	t.footer.KeyValueMetadata = append(others, format.KeyValue{Key: key, Value: value})
}

// Close writes what is left, and the end of the file. It leaves the writer below open.
func (t *TableWriter) Close() error {
	t.flush()
	entry := func(i int) *format.ColumnChunk { return &t.footer.RowGroups[i/len(t.leaves)].Columns[i%len(t.leaves)] }
	for i, c := range t.chunks {
		if c.bounds != nil {
			entry(i).ColumnIndexOffset, entry(i).ColumnIndexLength = t.writeThrift(c.bounds)
		}
	}
	for i, c := range t.chunks {
		entry(i).OffsetIndexOffset, entry(i).OffsetIndexLength = t.writeThrift(&format.OffsetIndex{PageLocations: c.pages})
	}
	_, length := t.writeThrift(&t.footer)
	if t.write(append(binary.LittleEndian.AppendUint32(nil, uint32(length)), magic...)); t.err != nil {
		return fmt.Errorf("end Parquet file: %w", t.err)
	}
	return nil
}

func (t *TableWriter) writeThrift(v any) (offset int64, length int32) {
	var b []byte
	if offset = t.offset; t.err == nil {
		b, t.err = thrift.Marshal(new(thrift.CompactProtocol), v)
	}
	t.write(b)
	return offset, int32(len(b))
}

// write adds bytes that never change afterwards.
func (t *TableWriter) write(b []byte) {
	if t.err != nil {
		return
	}
	t.offset += int64(len(b))
	if buffer, ok := t.w.(*segments.Buffer); ok {
		buffer.WriteWithoutCopy(b)
		return
	}
	_, t.err = t.w.Write(b)
}
