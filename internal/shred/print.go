package shred

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"
	"strconv"
	"sync"
)

// Print calls do with the JSON of each value that was shredded, in order. The JSON is valid during the call.
//
// Two checksums are defined by that JSON: the one in the shapes, and the one by which a source recognizes its input. So even a
// batch of a Table is printed once. A few rows at a time go through a small buffer, and nothing parses them.
func (b *Batch) Print(do func(row int, value []byte)) {
	const flushBytes = 8 << 10
	p := printers.Get().(*printer)
	defer p.release()
	p.prepare(b)

	var size int
	var crc uint32
	flush := func() {
		from := 0
		for _, v := range p.values {
			do(v.row, p.text[from:v.end:v.end])
			from = v.end
		}
		size, crc = size+len(p.text), crc32.Update(crc, castagnoli, p.text)
		p.text, p.values = p.text[:0], p.values[:0]
	}
	shapes := b.shapes
	for row := range b.Rows {
		switch shapes[0] {
		case noShape:
			shapes = shapes[1:]
			continue
		case sameShape:
			shapes = shapes[1:]
		default:
			shapes = p.setShape(shapes)
		}
		p.text = appendValue(p.text, p.shape, row)
		p.values = append(p.values, printedValue{row, len(p.text)})
		if len(p.text) >= flushBytes {
			flush()
		}
	}
	flush()
	b.bytes, b.crc, b.hasChecksum = size, crc, true
}

type printer struct {
	pieces []printedPiece
	shape  []*printedPiece
	text   []byte
	values []printedValue // in text
}

type printedValue struct{ row, end int }

// printedPiece is a batchPiece with all that its printing needs at hand.
type printedPiece struct {
	text     []byte // with wordRoom bytes of capacity
	leaf     leaf
	form     uint8
	hasNulls bool
	*vector
}

var printers = sync.Pool{New: func() any { return new(printer) }}

func (p *printer) prepare(b *Batch) {
	var texts []byte
	for _, piece := range b.pieces {
		texts = append(texts, piece.text...)
	}
	texts = slices.Grow(texts, wordRoom)
	for _, piece := range b.pieces {
		printed := printedPiece{text: texts[:len(piece.text)], leaf: piece.leaf, form: piece.form}
		texts = texts[len(piece.text):]
		if piece.column != nil {
			printed.vector, printed.hasNulls = piece.column.vector, piece.column.vector.nullCount > 0
		} else if piece.leaf != leafEnd {
			printed.leaf = leafNull
		}
		p.pieces = append(p.pieces, printed)
	}
}

func (p *printer) release() {
	clear(p.pieces)
	p.pieces = p.pieces[:0]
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

// appendValue adds the value of a row with a shape. Short pieces and leaves are written in whole words.
func appendValue(dst []byte, shape []*printedPiece, row int) []byte {
	const roomBytes = 2*wordRoom + 8
	for _, p := range shape {
		if len(p.text) > wordRoom || cap(dst)-len(dst) < roomBytes {
			dst = slices.Grow(append(dst, p.text...), roomBytes)
		} else {
			copyWords(dst[len(dst):], p.text)
			dst = dst[:len(dst)+len(p.text)]
		}
		room := (*[wordRoom + 8]byte)(dst[len(dst) : len(dst)+wordRoom+8])
		switch {
		case p.leaf == leafNull, p.hasNulls && p.isNull(row):
			dst = append(dst, "null"...)
		case p.leaf == leafText:
			text := p.data[p.offsets[row]:p.offsets[row+1]]
			if len(text) > wordRoom || p.form != 0 {
				dst = appendText(dst, text, p.form)
				break
			}
			room[0] = '"'
			copyWords(room[1:], text)
			room[len(text)+1] = '"'
			dst = dst[:len(dst)+len(text)+2]
		case p.leaf == leafNumber:
			dst = dst[:len(dst)+putNumber(room, number{p.numbers[row], p.decimals[row]}, p.form)]
		case p.leaf == leafBool:
			dst = strconv.AppendBool(dst, p.numbers[row] != 0)
		case p.leaf == leafJSON:
			dst = append(dst, p.vector.text(row)...)
		}
	}
	return dst
}

// putNumber writes a number as appendNumber does, and returns its length.
func putNumber(room *[wordRoom + 8]byte, n number, form uint8) int {
	if uint64(n.digits) >= 1e8 || n.decimals >= 8 {
		printed, _ := appendNumber(room[:0], widen(n.digits), n.decimals, form)
		return len(printed)
	}
	const zeros = 0x3030303030303030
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
