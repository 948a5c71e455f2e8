package segments

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// Source reads ranges of one object. It fills p wholly or fails, like
// objstore.Store's ReadAt.
type Source interface {
	ReadAt(ctx context.Context, p []byte, off int64) error
}

// Columns chooses what is read of a row.
type Columns int

// Headers are all columns up to ordering_key, which lie together in front of
// each batch: Value and Properties stay unread. All are all.
const (
	Headers Columns = iota
	All

	// Typed reads the same bytes as All, and leaves shredded values in their columns. It is for Rows.Row: in
	// Rows.Message and Rows.RecordBatch these values are empty.
	Typed
)

// Block describes one record batch of a segment, as the key index's head
// tells it.
type Block struct {
	FirstRow   uint32   // number of its first row in the segment
	Rows       uint32   // at least 1
	First      Position // of its first row
	Last       Position // of its last row
	MaxPublish Millis
	Bytes      int64 // as it is stored
	Decoded    int64 // what its columns come to, not compressed, and with the values that are rebuilt of them

	IsShredded bool // some of its values lie in typed columns
}

// File is one segment opened for reading. Every byte is checked against a
// digest or checksum before it is decoded; bytes that do not match, or that do
// not decode, are a CorruptError that names Object. It is safe for concurrent
// use and needs no closing.
//
// What vouches for what, from the manifest down:
//
//	Info.Index.HeadSHA256 -> head of the index -> CRC-32C of each block's
//	    headers, of each block, of each page of entries, of the tombstones,
//	    and of the column directory -> CRC-32C of each buffer
//	Info.SHA256 -> the segment as a whole, for Verify
//
// No Arrow footer is ever read: the head knows where the blocks lie. The schema is
// read only for the values of LayoutColumns, and the head has its CRC-32C, too.
type File struct {
	object      string
	data, index Source
	info        Info
	head        *head
	blocks      []Block

	values atomic.Pointer[valueSchema] // nil until the front is read
	hasher *Hasher
}

// Open reads the head of the key index, in one ranged read. object names the
// segment in errors.
func Open(ctx context.Context, object string, data, index Source, info Info) (*File, error) {
	f := &File{object: object, data: data, index: index, info: info}
	if n := info.Index.HeadBytes; n <= 0 || n > info.Index.Bytes || n > maxHeadBytes {
		return nil, f.corrupt(fmt.Errorf("key index head has %d of %d bytes", n, info.Index.Bytes))
	}
	head, err := fetch(ctx, index, byteRange{0, info.Index.HeadBytes})
	if err != nil {
		return nil, fmt.Errorf("open %s: key index head: %w", object, err)
	}
	if sum := sha256.Sum256(head.bytes); hex.EncodeToString(sum[:]) != info.Index.HeadSHA256 {
		return nil, f.corrupt(fmt.Errorf("key index head has SHA-256 %x, want %s", sum, info.Index.HeadSHA256))
	}
	if f.head, err = parseHead(head.bytes, info); err != nil {
		return nil, f.corrupt(fmt.Errorf("key index head: %w", err))
	}
	if len(f.head.Secret) > 0 {
		f.UseHasher(NewHasher([SecretBytes]byte(f.head.Secret)))
	}
	f.blocks = make([]Block, len(f.head.Blocks))
	for i := range f.head.Blocks {
		f.blocks[i] = f.head.Blocks[i].block()
	}
	return f, nil
}

// corrupt is err about the whole.
func (f *File) corrupt(err error) error {
	return &CorruptError{Object: f.object, Batch: -1, Err: err}
}

// corruptBlock is err about one block, and its column where err knows it.
func corruptBlock(object string, block int, err error) error {
	c := &CorruptError{Object: object, Batch: block, Err: err}
	var column *columnError
	if errors.As(err, &column) {
		c.Column, c.Err = column.column, column.err
	}
	return c
}

// Probe looks whether the segment is there and ends where it should, in one
// small ranged read. It says nothing of what is in it.
func (f *File) Probe(ctx context.Context) error {
	const magic = int64(len(fileMagic))
	if f.info.Bytes < magic {
		return f.corrupt(fmt.Errorf("it has %d bytes", f.info.Bytes))
	}
	end, err := fetch(ctx, f.data, byteRange{f.info.Bytes - magic, magic})
	if err != nil {
		return fmt.Errorf("look at %s: %w", f.object, err)
	}
	if string(end.bytes) != fileMagic {
		return f.corrupt(fmt.Errorf("it ends in %q, want %q", end.bytes, fileMagic))
	}
	return nil
}

// Info is what Open was given.
func (f *File) Info() Info { return f.info }

// Blocks lists the record batches, in order. The slice is not to be changed.
func (f *File) Blocks() []Block { return f.blocks }

// ScanAll is Scan for all blocks of the file.
func (f *File) ScanAll(ctx context.Context, cols Columns) iter.Seq2[*Rows, error] {
	blocks := make([]int, len(f.blocks))
	for i := range blocks {
		blocks[i] = i
	}
	return f.Scan(ctx, blocks, cols)
}

// Scan yields the rows of the blocks numbered in blocks, which go up, block by
// block in order. Neighbours are fetched together, in ranged reads of at most
// 8 MiB, or one block if that is larger. While one is looked at, up to eight
// others of together no more than 8 MiB are under way; none is when Scan ends.
func (f *File) Scan(ctx context.Context, blocks []int, cols Columns) iter.Seq2[*Rows, error] {
	return f.scan(ctx, blocks, cols, nil, nil)
}

// scan is Scan. If wanted is not nil, other rows may lack their values, and are not checked. memory is that of gather.
//
//go:noinline // or each caller compiles the whole iterator again
func (f *File) scan(ctx context.Context, blocks []int, cols Columns, wanted *roaring.Bitmap, memory *arena) iter.Seq2[*Rows, error] {
	return func(yield func(*Rows, error) bool) {
		if err := f.checkBlocks(blocks); err != nil {
			yield(nil, fmt.Errorf("scan %s: %w", f.object, err))
			return
		}
		each, reads := f.together(blocks, cols, fetchGap)
		if f.lacksFront(cols) {
			each, reads = f.withFront(each, reads)
		}
		for bytes, err := range fetchAhead(ctx, f.data, reads) {
			if err != nil {
				yield(nil, fmt.Errorf("scan %s: %w", f.object, err))
				return
			}
			if err := f.takeFront(bytes); err != nil {
				yield(nil, err)
				return
			}
			decode := func(_ context.Context, b int) (d decoded) {
				memory.reset()
				d.rows, d.err = f.decode(b, cols, bytes.at(f.head.Blocks[b].byteRange(cols)), wanted, memory)
				if d.err != nil {
					d.err = corruptBlock(f.object, b, d.err)
				}
				return d
			}
			for d := range f.decodeEach(ctx, each[0], decode, cols == All && memory == nil) {
				if !yield(d.rows, d.err) || d.err != nil {
					return
				}
			}
			each = each[1:]
		}
	}
}

// decoded is the result of decoding a block.
type decoded struct {
	rows *Rows
	err  error
}

// decodeEach yields some blocks in order. With mayRunAhead, the next ones are decoded meanwhile on other cores.
func (f *File) decodeEach(ctx context.Context, blocks []int, decode func(context.Context, int) decoded, mayRunAhead bool) iter.Seq[decoded] {
	const mostJobs, mostBytes = 4, 16 << 20
	if cores := runtime.GOMAXPROCS(0); mayRunAhead && cores > 1 && len(blocks) > 1 {
		size := func(b int) int64 { return f.blocks[b].Decoded }
		return ahead.Reader[int, decoded]{Do: decode, MaxJobs: min(cores, mostJobs), MaxBytes: mostBytes, Size: size}.Run(ctx, slices.Values(blocks))
	}
	return func(yield func(decoded) bool) {
		for i := 0; i < len(blocks) && yield(decode(ctx, blocks[i])); i++ {
		}
	}
}

// decode makes rows of the bytes of block i, which it leaves as they are, and checks them. wanted and memory are those of scan.
func (f *File) decode(i int, cols Columns, b []byte, wanted *roaring.Bitmap, memory *arena) (*Rows, error) {
	block := &f.head.Blocks[i]
	want, decoded := block.CRC, block.Decoded
	if cols == Headers {
		want, decoded = block.HeaderCRC, block.HeaderDecoded
	}
	if crc := crc32c(b); crc != want {
		return nil, fmt.Errorf("its CRC-32C is %08x, want %08x", crc, want)
	}
	m, err := parseMessage(b[frameBytes:block.Metadata])
	if err != nil {
		return nil, err
	}
	d := decoding{cols: cols, maxBytes: decoded, allocate: memory.take}
	if wanted != nil {
		d.wanted = within(wanted, block.FirstRow, block.Rows)
	}
	if front := f.head.Front; front.Bytes > 0 {
		d.lacksNanos, d.values, d.maxValueBytes = !front.HasNanos, f.values.Load(), block.Values
	}
	rows, err := d.rows(m, b[block.Metadata:])
	if err != nil {
		return nil, err
	}
	if rows.Len() != int(block.Rows) || rows.Position(0) != block.First || rows.Position(rows.Len()-1) != block.Last {
		return nil, fmt.Errorf("it has %d rows, want %d from %s to %s", rows.Len(), block.Rows, block.First, block.Last)
	}
	rows.first, rows.object = block.FirstRow, f.object
	if err := rows.check(); err != nil {
		return nil, err
	}
	return rows, nil
}

// MessagesOf yields the messages of some keys as Gather does. The digests are those of Lookup.
func (f *File) MessagesOf(ctx context.Context, digests []Digest) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		found, err := f.Lookup(ctx, digests)
		if err != nil {
			yield(Message{}, err)
			return
		}
		rows := roaring.New()
		for _, ofKey := range found {
			rows.AddMany(ofKey)
		}
		f.Gather(ctx, rows)(yield)
	}
}

// Gather yields the rows numbered in rows, whole, in order. Blocks without a
// wanted row are not fetched.
//
//go:noinline // or each caller compiles the whole iterator again
func (f *File) Gather(ctx context.Context, rows *roaring.Bitmap) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		for block, err := range f.gather(ctx, rows, All, nil) {
			if err != nil {
				yield(Message{}, err)
				return
			}
			for _, i := range block.picked {
				if !yield(block.Message(i), nil) {
					return
				}
			}
		}
	}
}

// GatherTyped is Gather for a caller that can use the columns of shredded values. A Row is valid until the next one.
func (f *File) GatherTyped(ctx context.Context, rows *roaring.Bitmap) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		var row Row
		for block, err := range f.gather(ctx, rows, Typed, nil) {
			if err != nil {
				yield(nil, err)
				return
			}
			for _, i := range block.picked {
				block.Row(i, &row)
				if !yield(&row, nil) {
					return
				}
			}
		}
	}
}

// GatherBlocks yields the blocks that have some of rows, as Typed. Rows.Picked tells which rows these are. The next block takes the
// memory of the last. Like Row, it is for the packages of this module.
func (f *File) GatherBlocks(ctx context.Context, rows *roaring.Bitmap) iter.Seq2[*Rows, error] {
	return func(yield func(*Rows, error) bool) {
		memory := arenas.Get().(*arena)
		defer memory.release()
		f.gather(ctx, rows, Typed, memory)(yield)
	}
}

// gather yields the blocks that have some of rows. If memory is not nil, each is decoded into it.
//
//go:noinline // or each caller compiles the whole iterator again
func (f *File) gather(ctx context.Context, rows *roaring.Bitmap, cols Columns, memory *arena) iter.Seq2[*Rows, error] {
	return func(yield func(*Rows, error) bool) {
		if rows.IsEmpty() {
			return
		}
		if err := f.checkRows(rows); err != nil {
			yield(nil, fmt.Errorf("gather from %s: %w", f.object, err))
			return
		}
		f.scan(ctx, f.holding(rows), cols, rows, memory)(yield)
	}
}

// checkRows checks that rows, of which there is one, are numbers of rows.
func (f *File) checkRows(rows *roaring.Bitmap) error {
	if last := rows.Maximum(); int64(last) >= f.head.Rows {
		return fmt.Errorf("row %d is not one of %d", last, f.head.Rows)
	}
	return nil
}

// holding lists the blocks that hold one of rows.
func (f *File) holding(rows *roaring.Bitmap) []int {
	var blocks []int
	wanted := rows.Iterator()
	for i, b := range f.blocks {
		wanted.AdvanceIfNeeded(b.FirstRow)
		if !wanted.HasNext() {
			break
		}
		if wanted.PeekNext()-b.FirstRow < b.Rows {
			blocks = append(blocks, i)
		}
	}
	return blocks
}
