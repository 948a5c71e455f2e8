package shred

import (
	"bytes"
	"math/bits"

	"github.com/ledgerfold/ledgerfold/internal/value/shred/integers"
)

// measure returns the size of the values that were shredded, as Print would write them.
func (b *Batch) measure() (size int) {
	p := newPrinter(b)
	defer p.release()
	if size, ok := p.measureWholeColumns(b); ok {
		return size
	}
	for first, rows := range p.runs(b) {
		for _, piece := range p.shape {
			size += rows*len(piece.text) + p.leafBytes(piece, first, rows)
		}
	}
	return size
}

// measureWholeColumns is measure for a batch with one shape, whose columns are null in the rows without a value. Such rows can cut the
// others into short runs.
func (p *printer) measureWholeColumns(b *Batch) (size int, ok bool) {
	if !b.hasOneShape {
		return 0, false
	}
	count := 0
	for _, rows := range p.runs(b) {
		count += rows
	}
	for _, piece := range p.shape {
		size += count * len(piece.text)
		if piece.leaf != leafEnd {
			size += p.leafBytes(piece, 0, b.Rows) - (b.Rows-count)*len("null")
		}
	}
	return size, true
}

// leafBytes returns the size of the leaves that a piece has in some rows.
func (p *printer) leafBytes(piece *printedPiece, first, rows int) (size int) {
	switch {
	case piece.leaf == leafEnd:
		return 0
	case piece.leaf == leafNull:
		return rows * len("null")
	case piece.leaf == leafNumber:
		return piece.numberBytes(first, rows) + piece.countNulls(first, first+rows)*(len("null")-len("0"))
	case piece.leaf == leafJSON:
		return piece.textBytes(first, rows) + piece.countNulls(first, first+rows)*len("null")
	case piece.leaf == leafText && piece.form == 0:
		return piece.textBytes(first, rows) + rows*len(`""`) + piece.countNulls(first, first+rows)*(len("null")-len(`""`))
	case piece.leaf == leafBool:
		size = rows*len("false") - piece.countNulls(first, first+rows)
		for _, isTrue := range piece.numbers[first : first+rows] {
			size -= int(isTrue)
		}
		return size
	}
	for row := first; row < first+rows; row++ {
		p.text = piece.appendLeaf(p.text[:0], row)
		size += len(p.text)
	}
	return size
}

// numberBytes returns the size of the numbers of some rows. A null counts as 0.
func (p *printedPiece) numberBytes(first, rows int) (size int) {
	numbers, decimals := p.numbers[first:][:rows], p.decimals[first:][:rows]
	if common := decimals[0]; common <= p.form && bytes.Equal(decimals[1:], decimals[:rows-1]) { // so none is left out
		return integers.TextBytes(numbers, 1+int(common)) + rows*min(int(common), 1)
	}
	for i, digits := range numbers {
		n := number{digits, decimals[i]}.asWritten(p.form)
		size += integers.Length(n.digits, 1+int(n.decimals)) + min(int(n.decimals), 1)
	}
	return size
}

// countNulls returns how many rows of a range are null.
func (v *vector) countNulls(from, to int) (count int) {
	to = min(to, 8*len(v.nulls))
	for ; from < to; from = from&^7 + 8 {
		count += bits.OnesCount8(v.nulls[from>>3] >> (from & 7) & byte(1<<min(to-from, 8)-1))
	}
	return count
}
