package shred

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
	"strconv"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/value/shred/weave"
)

// Print calls do with the JSON of each value that was shredded, in order. The JSON is valid during the call. It gives the batch the
// checksum of its values.
func (b *Batch) Print(do func(row int, value []byte)) {
	for _, c := range b.Columns {
		c.vector.spellOut()
	}
	p := newPrinter(b)
	defer p.release()
	var ends [groupRows]int
	for first, count := range p.runsAcross(b, mostPrintedGap) {
		for row := first; row < first+count; {
			rows := min(first+count-row, groupRows)
			for rows > 1 && p.mostBytes(row, rows) > groupBytes {
				rows /= 2
			}
			if rows >= leastRunRows {
				p.printGroup(row, ends[:rows])
			} else {
				p.printRows(row, ends[:rows])
			}
			from, summed := 0, 0
			for _, end := range ends[:rows] {
				if isGap := row > first && p.later[row-first-1] == noShape; isGap {
					p.sum.Add(p.text[summed:from])
					summed = end
				} else {
					do(row, p.text[from:end:end])
				}
				from = end
				row++
			}
			p.sum.Add(p.text[summed:])
		}
	}
	b.setChecksum(p.sum)
}

// mostPrintedGap is how many rows without a shape, such as deletes, are printed in vain so that a run goes on. Short runs take twice the time.
const mostPrintedGap = 3

// PrintSome is Print for those of some rows that have a value, which are in order. It sets no checksum.
func (b *Batch) PrintSome(rows []int, do func(row int, value []byte)) {
	p := newPrinter(b)
	defer p.release()
	var end [1]int
	for first, count := range p.runs(b) {
		for ; len(rows) > 0 && rows[0] < first+count; rows = rows[1:] {
			if rows[0] >= first {
				p.printRows(rows[0], end[:])
				do(rows[0], p.text)
			}
		}
		if len(rows) == 0 {
			return
		}
	}
}

// Value returns the JSON of a row whose value was shredded.
func (b *Batch) Value(row int) (json []byte) {
	b.PrintSome([]int{row}, func(_ int, value []byte) { json = slices.Clone(value) })
	return json
}

// runs yields the first row and the length of each run of rows with one shape. That is in p.shape meanwhile.
func (p *printer) runs(b *Batch) iter.Seq2[int, int] { return p.runsAcross(b, 0) }

// runsAcross is runs, but a run also goes on after up to so many rows without a shape. p.later tells which rows these are.
func (p *printer) runsAcross(b *Batch, mostGap int) iter.Seq2[int, int] {
	return func(yield func(first, rows int) bool) {
		shapes := b.shapes
		for row := 0; row < b.Rows; {
			switch shapes[0] {
			case noShape:
				shapes = shapes[1:]
				row++
				continue
			case sameShape:
				shapes = shapes[1:]
			default:
				shapes = p.setShape(shapes)
			}
			p.later = shapes[:countRun(shapes, mostGap)]
			if !yield(row, 1+len(p.later)) {
				return
			}
			row, shapes = row+1+len(p.later), shapes[len(p.later):]
		}
	}
}

// countRun returns how many shapes continue a run: sameShape, and up to mostGap times noShape before each of these.
func countRun(shapes []byte, mostGap int) (n int) {
	for {
		n += countSameShapes(shapes[n:])
		next := n
		for next < min(len(shapes), n+mostGap) && shapes[next] == noShape {
			next++
		}
		if next == len(shapes) || shapes[next] != sameShape {
			return n
		}
		n = next
	}
}

// countSameShapes returns how often some shapes begin with sameShape.
func countSameShapes(shapes []byte) (n int) {
	for n+8 <= len(shapes) && little.Uint64(shapes[n:]) == sameShape*0x0101010101010101 {
		n += 8
	}
	for n < len(shapes) && shapes[n] == sameShape {
		n++
	}
	return n
}

// printRows is printGroup for few rows.
func (p *printer) printRows(first int, ends []int) {
	p.text = p.text[:0]
	for i := range ends {
		for _, piece := range p.shape {
			p.text = piece.appendLeaf(append(p.text, piece.text...), first+i)
		}
		ends[i] = len(p.text)
	}
}

type printer struct {
	pieces []printedPiece
	shape  []*printedPiece
	later  []byte // the shapes of the current run after its first row
	text   []byte
	sum    Checksum

	// The memory of printGroup.
	columns []weave.Column
	leaves  []byte
	offsets []int32
}

// printedPiece is a batchPiece with all that its printing needs at hand.
type printedPiece struct {
	number   int
	text     []byte // with wordRoom bytes of capacity
	leaf     leaf
	form     uint8
	hasNulls bool
	nesting  nesting
	*vector
}

var printers = sync.Pool{New: func() any { return new(printer) }}

func newPrinter(b *Batch) *printer {
	p := printers.Get().(*printer)
	var texts []byte
	for _, piece := range b.pieces {
		texts = append(texts, piece.text...)
	}
	texts = slices.Grow(texts, wordRoom)
	for i, piece := range b.pieces {
		printed := printedPiece{number: i, text: texts[:len(piece.text)], leaf: piece.leaf, form: piece.form, nesting: piece.nesting}
		texts = texts[len(piece.text):]
		if piece.column != nil {
			printed.vector, printed.hasNulls = piece.column.vector, piece.column.vector.nullCount > 0
		} else if piece.leaf != leafEnd {
			printed.leaf = leafNull
		}
		p.pieces = append(p.pieces, printed)
	}
	return p
}

func (p *printer) release() {
	clear(p.pieces)
	clear(p.columns[:cap(p.columns)])
	p.later = nil
	p.pieces, p.sum = p.pieces[:0], Checksum{pending: p.sum.pending[:0]}
	if cap(p.text) <= maxReusedBytes {
		printers.Put(p)
	}
}

// setShape reads the shape with which some shapes begin, and returns the others.
func (p *printer) setShape(shapes []byte) []byte {
	p.shape = p.shape[:0]
	for {
		code, n := binary.Uvarint(shapes)
		shapes = shapes[n:]
		piece := &p.pieces[code-firstPiece]
		p.shape = append(p.shape, piece)
		if piece.leaf == leafEnd {
			return shapes
		}
	}
}

// AppendInteger is strconv.AppendInt for base 10, and faster.
func AppendInteger(dst []byte, n int64) []byte {
	if n < 0 {
		return strconv.AppendInt(dst, n, 10)
	}
	return appendPrinted(dst, number{digits: n}, 0)
}

func appendPrinted(dst []byte, n number, form uint8) []byte {
	dst = slices.Grow(dst, wordRoom+8)
	return dst[:len(dst)+putNumber((*[wordRoom + 8]byte)(dst[len(dst):len(dst)+wordRoom+8]), n, form)]
}

// putNumber writes a number as appendNumber does, and returns its length.
func putNumber(room *[wordRoom + 8]byte, n number, form uint8) int {
	const zeros = 0x3030303030303030
	if n.decimals == 0 && 1e8 <= n.digits && n.digits < 1e16 { // ids and counts of time
		length := putNumber(room, number{digits: n.digits / 1e8}, 0)
		little.PutUint64(room[length&15:], eightDigits(uint64(n.digits%1e8))|zeros)
		return length + 8
	}
	if uint64(n.digits) >= 1e8 || n.decimals >= 8 {
		printed, _ := appendNumber(room[:0], widen(n.digits), n.decimals, form)
		return len(printed)
	}
	digits, decimals := eightDigits(uint64(n.digits)), uint(n.decimals)
	// Zeros in front are left out, but for the one before the point.
	skipped := uint(bits.TrailingZeros64(digits|1<<((56-8*decimals)&63))) >> 3
	little.PutUint64(room[:], (digits|zeros)>>(8*skipped&63))
	whole := (8 - skipped - decimals) & 15
	if decimals == 0 {
		return int(whole)
	}
	room[whole] = '.'
	little.PutUint64(room[whole+1:], (digits|zeros)>>((64-8*decimals)&63))
	shown := max(decimals-min(decimals, uint(bits.LeadingZeros64(digits))>>3), uint(form))
	return int(whole + shown + min(shown, 1))
}

// eightDigits returns a byte for each digit of a number below 10^8, the first digit in the lowest byte.
func eightDigits(n uint64) uint64 {
	high := n / 10000
	fours := high | (n-10000*high)<<32
	hundreds := fours * 10486 >> 20 & 0x0000007F0000007F
	twos := hundreds | (fours-100*hundreds)<<16
	tens := twos * 103 >> 10 & 0x000F000F000F000F
	return tens | (twos-10*tens)<<8
}
