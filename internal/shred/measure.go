package shred

import (
	"math"
	"math/bits"
	"sync"
)

// measure returns the size of the values that were shredded, as Print would write them.
func (b *Batch) measure() (size int) {
	p := newPrinter(b)
	defer p.release()
	for first, rows := range p.runs(b) {
		for _, piece := range p.shape {
			size += rows*len(piece.text) + p.leafBytes(piece, first, rows)
		}
	}
	return size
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
		return int(piece.offsets[first+rows]-piece.offsets[first]) + piece.countNulls(first, first+rows)*len("null")
	case piece.leaf == leafText && piece.form == 0:
		texts := int(piece.offsets[first+rows] - piece.offsets[first])
		return texts + rows*len(`""`) + piece.countNulls(first, first+rows)*(len("null")-len(`""`))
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
	if isZero(decimals) {
		short := shortIntegerBytes()
		for _, n := range numbers {
			if i := uint64(n + int64(len(short)/2)); i < uint64(len(short)) {
				size += int(short[i])
			} else {
				size += integerBytes(n)
			}
		}
		return size
	}
	for i, digits := range numbers {
		n := number{digits, decimals[i]}.asWritten(p.form)
		sign := int(uint64(n.digits) >> 63)
		size += max(integerBytes(n.digits), sign+1+int(n.decimals)) + min(int(n.decimals), 1)
	}
	return size
}

// shortIntegerBytes has integerBytes of the numbers around 0, which is in its middle.
var shortIntegerBytes = sync.OnceValue(func() *[1 << 14]uint8 {
	table := new([1 << 14]uint8)
	for i := range table {
		table[i] = uint8(integerBytes(int64(i - len(table)/2)))
	}
	return table
})

// integerBytes returns the length of an integer with its sign.
func integerBytes(n int64) int {
	sign := n >> 63
	size := uint64(n^sign-sign) | 1
	// The exponent of a double tells the bits sooner than bits.Len64 does on processors of AMD. 1233/4096 is the logarithm of 2.
	lower := int(math.Float64bits(float64(int64(size)))>>52-1022) * 1233 >> 12
	_, isLower := bits.Sub64(size, powersOfTen[min(lower, maxDecimals)], 0)
	return min(lower, maxDecimals) + 1 - int(isLower) - int(sign)
}

// countNulls returns how many rows of a range are null.
func (v *vector) countNulls(from, to int) (count int) {
	to = min(to, 8*len(v.nulls))
	for ; from < to; from = from&^7 + 8 {
		count += bits.OnesCount8(v.nulls[from>>3] >> (from & 7) & byte(1<<min(to-from, 8)-1))
	}
	return count
}
