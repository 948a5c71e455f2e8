package segments

import (
	"context"
	"fmt"
	"slices"
)

// Scan in steps, for callers that cache stored blocks, or that schedule reads themselves:
//
//	for _, together := range f.Reads(blocks) {
//		stored, err := f.Load(ctx, together)
//		for i, b := range together {
//			rows, err := f.Decode(b, stored[i])

// Reads cuts the numbered blocks, which go up, into those that are best fetched
// together.
func (f *File) Reads(blocks []int) [][]int {
	each, _ := f.together(blocks, All, fetchGap)
	return each
}

// Load fetches the stored bytes of the numbered blocks, which go up, in one
// ranged read. Nothing of them is checked: that is for Decode. With LayoutColumns,
// each result begins with the schema and the dictionaries, which can take a second read.
func (f *File) Load(ctx context.Context, blocks []int) ([][]byte, error) {
	if err := f.checkBlocks(blocks); err != nil || len(blocks) == 0 {
		return nil, err
	}
	whole := f.head.Blocks[blocks[0]].byteRange(All)
	whole.bytes = f.head.Blocks[blocks[len(blocks)-1]].byteRange(All).end() - whole.off
	reads := []byteRange{whole}
	if f.head.Front.Bytes > 0 {
		_, reads = f.withFront([][]int{blocks}, reads)
	}
	var got []fetched
	for bytes, err := range fetchAhead(ctx, f.data, reads) {
		if err != nil {
			return nil, fmt.Errorf("load from %s: %w", f.object, err)
		}
		got = append(got, bytes)
	}
	stored := make([][]byte, len(blocks))
	for i, b := range blocks {
		stored[i] = got[len(got)-1].at(f.head.Blocks[b].byteRange(All))
		if n := f.head.Front.Bytes; n > 0 {
			stored[i] = slices.Concat(got[0].bytes[:n], stored[i])
		}
	}
	return stored, nil
}

// LoadBytes is the size of what Load returns for a block.
func (f *File) LoadBytes(block int) int64 { return f.head.Front.Bytes + f.blocks[block].Bytes }

// Decode makes rows of what Load has returned for a block, wherever it was kept.
// Other bytes than those are a CorruptError. The rows share their memory.
func (f *File) Decode(block int, stored []byte) (*Rows, error) {
	if err := f.checkBlocks([]int{block}); err != nil {
		return nil, err
	}
	if err := f.takeFront(fetched{0, stored}); err != nil {
		return nil, err
	}
	rows, err := f.decode(block, All, stored[min(f.head.Front.Bytes, int64(len(stored))):], nil, nil)
	if err != nil {
		return nil, corruptBlock(f.object, block, err)
	}
	return rows, nil
}

// together groups the blocks that one ranged read fetches, and returns the range of each
// read.
func (f *File) together(blocks []int, cols Columns, gap int64) (each [][]int, reads []byteRange) {
	for len(blocks) > 0 {
		n, whole := reach(len(blocks), func(i int) byteRange { return f.head.Blocks[blocks[i]].byteRange(cols) }, bound{fetchBytes, gap})
		each, reads = append(each, blocks[:n]), append(reads, whole)
		blocks = blocks[n:]
	}
	return each, reads
}

// checkBlocks checks that blocks are numbers of blocks, and go up.
func (f *File) checkBlocks(blocks []int) error {
	for i, b := range blocks {
		if b < 0 || b >= len(f.blocks) || i > 0 && b <= blocks[i-1] {
			return fmt.Errorf("block %d is out of order, or not one of %d", b, len(f.blocks))
		}
	}
	return nil
}
