package segments

import (
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// Some jobs need one or two header columns of a whole segment. They fetch and check all headers, as File.Scan does, but decompress only those columns.

// EachEventTime calls do with the Message.EventTime and the Message.EventNanos of each row, in order. It is for the packages of this module.
func (f *File) EachEventTime(ctx context.Context, do func(row uint32, at Null[Millis], nanos int32)) error {
	mayHaveNanos := f.head.Front.Bytes == 0 || f.head.Front.HasNanos
	return f.eachHeaders(ctx, func(block *headBlock, l *loader) error {
		arrays, err := l.someHeaders(block, columnEvent)
		if err != nil {
			return err
		}
		rows := Rows{event: arrays[columnEvent].(*array.Timestamp).Values()}
		rows.has.event = validityOf(arrays[columnEvent])
		if mayHaveNanos {
			if rows.nanos, err = l.loadNanos(Headers, int(block.Rows)); err != nil {
				return err
			}
		}
		for i := range rows.event {
			do(block.FirstRow+uint32(i), rows.EventTime(i), rows.EventNanos(i))
		}
		return nil
	})
}

// eachHeaders calls decode with a loader for the headers of each block. Its arrays are valid during the call. An error of decode says
// that the block is corrupt.
func (f *File) eachHeaders(ctx context.Context, decode func(*headBlock, *loader) error) error {
	numbers := make([]int, len(f.blocks))
	for i := range numbers {
		numbers[i] = i
	}
	each, reads := f.together(numbers, Headers, fetchGap)
	var memory arena
	for read, err := range fetchAhead(ctx, f.data, reads) {
		if err != nil {
			return fmt.Errorf("scan %s: %w", f.object, err)
		}
		for _, b := range each[0] {
			block := &f.head.Blocks[b]
			memory.reset()
			if err := block.decodeHeaders(read.at(block.byteRange(Headers)), memory.take, decode); err != nil {
				return corruptBlock(f.object, b, err)
			}
		}
		each = each[1:]
	}
	return nil
}

// decodeHeaders checks the stored headers of a block, and calls decode with a loader for them.
func (b *headBlock) decodeHeaders(stored []byte, allocate func(int64) []byte, decode func(*headBlock, *loader) error) (err error) {
	defer recoverAs(&err)
	if crc := crc32c(stored); crc != b.HeaderCRC {
		return fmt.Errorf("its CRC-32C is %08x, want %08x", crc, b.HeaderCRC)
	}
	m, err := parseMessage(stored[frameBytes:b.Metadata])
	if err != nil {
		return err
	}
	l := newLoader(m, m.header, stored[b.Metadata:])
	l.left, l.allocate = b.HeaderDecoded, allocate
	return decode(b, l)
}

// someHeaders passes over the header columns of a block, and returns the wanted ones by their numbers.
func (l *loader) someHeaders(block *headBlock, wanted ...int) (arrays [headerColumns]arrow.Array, err error) {
	for i := range arrays {
		column := &rowColumns()[i]
		if !slices.Contains(wanted, i) {
			l.load(column, false)
			continue
		}
		if arrays[i], err = l.column(column); err != nil {
			return arrays, err
		}
		if arrays[i].Len() != int(block.Rows) {
			return arrays, fmt.Errorf("it has %d rows, want %d", arrays[i].Len(), block.Rows)
		}
	}
	return arrays, nil
}
