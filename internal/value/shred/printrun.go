package shred

import (
	"math/bits"
	"slices"
	"strconv"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
	"github.com/ledgerfold/ledgerfold/internal/value/shred/weave"
)

// Rows with one shape are printed a few at a time. The leaves of each column become texts, in a loop whose branches go the same way
// for each row, and package weave joins these. Most strings are used as they lie in their vector.

const (
	leastRunRows = 8
	groupRows    = 128
	groupBytes   = 1 << 20 // at most, unless one row has more
)

var noTexts = weave.Column{Offsets: make([]int32, groupRows+1), Data: make([]byte, 0, weave.Room)}

// mostBytes returns a bound of the size of some rows of the current shape, from a row on.
func (p *printer) mostBytes(first, rows int) (size int) {
	const longestEscape = len(`\u0000`)
	for _, piece := range p.shape {
		size += rows * (len(piece.text) + longestNumber)
		if piece.leaf != leafText && piece.leaf != leafJSON {
			continue
		}
		texts := piece.textBytes(first, rows)
		if piece.form != 0 {
			texts *= longestEscape
		}
		size += texts
	}
	return size
}

const longestNumber = len("-0.1234567890123456789")

// printGroup prints at most groupRows rows of the current shape, from a row on. It sets where each of them ends in p.text.
func (p *printer) printGroup(first int, ends []int) {
	count := len(ends) + 1
	p.columns, p.leaves = p.columns[:0], p.leaves[:0]
	p.offsets = slices.Grow(p.offsets[:0], len(p.shape)*count)
	for i, piece := range p.shape {
		c := noTexts
		switch isPlain := piece.leaf == leafText && piece.form == 0; {
		case piece.leaf == leafEnd:
		case (isPlain || piece.leaf == leafJSON) && !piece.hasNull(first, first+len(ends)):
			c = weave.Column{Offsets: piece.offsets[first:], Data: piece.data, IsQuoted: isPlain}
		default:
			c.Offsets = p.offsets[i*count : (i+1)*count]
			p.leaves = slices.Grow(piece.appendLeaves(p.leaves, c.Offsets, first), weave.Room)
			c.Data = p.leaves
		}
		c.Prefix = piece.text
		p.columns = append(p.columns, c)
	}
	p.text = weave.Join(p.text, ends, p.columns)
}

// appendLeaves adds the leaves of the rows from first on. It sets offsets to where they begin, and to the end of the last.
func (p *printedPiece) appendLeaves(dst []byte, offsets []int32, first int) []byte {
	offsets[0] = int32(len(dst))
	ends := offsets[1:]
	switch {
	case p.leaf == leafNumber:
		return p.appendNumbers(dst, ends, first)
	case p.leaf == leafText && p.form == 0:
		return p.appendPlainTexts(dst, ends, first)
	}
	for i := range ends {
		dst = p.appendLeaf(dst, first+i)
		ends[i] = int32(len(dst))
	}
	return dst
}

func (p *printedPiece) appendPlainTexts(dst []byte, ends []int32, first int) []byte {
	offsets, data := p.offsets[first+1:][:len(ends)], p.data[:cap(p.data)]
	at, from := len(dst), int(p.offsets[first])
	dst = slices.Grow(dst, int(offsets[len(ends)-1])-from+len(ends)*len("null")+2*wordRoom)
	all := dst[:cap(dst)]
	for i := range ends {
		n := int(offsets[i]) - from
		if n == 0 || n > wordRoom {
			at = len(p.appendLeaf(all[:at], first+i))
		} else {
			room := (*[wordRoom + 2]byte)(all[at : at+wordRoom+2])
			room[0] = '"'
			textcopy.CopyShort(room[1:], data[from:from+wordRoom])
			room[n+1] = '"'
			at += n + len(`""`)
		}
		ends[i] = int32(at)
		from += n
	}
	return all[:at]
}

// shortIntegers has the digits of each number, and in the highest byte how many they are.
var shortIntegers = sync.OnceValue(func() *[10000]uint64 {
	table := new([10000]uint64)
	for n := range table {
		digits := eightDigits(uint64(n))
		skipped := bits.TrailingZeros64(digits|1<<56) &^ 7
		table[n] = (digits|0x3030303030303030)>>skipped | uint64(8-skipped/8)<<56
	}
	return table
})

func (p *printedPiece) appendNumbers(dst []byte, ends []int32, first int) []byte {
	const roomBytes = wordRoom + 8
	numbers, decimals, short := p.numbers[first:][:len(ends)], p.decimals[first:][:len(ends)], shortIntegers()
	hasNulls, at := p.hasNull(first, first+len(ends)), len(dst)
	dst = slices.Grow(dst, len(ends)*longestNumber+roomBytes)
	all := dst[:cap(dst)]
	for i, n := range numbers {
		sign := n >> 63
		size := uint64(n ^ sign - sign)
		room := (*[roomBytes]byte)(all[at : at+roomBytes])
		switch {
		case hasNulls && p.isNull(first+i):
			at += copy(room[:], "null")
		case size < uint64(len(short)) && decimals[i] == 0:
			room[0] = '-'
			little.PutUint64(room[sign&1:], short[size])
			at += int(sign&1) + int(short[size]>>56)
		default:
			at += putNumber(room, number{n, decimals[i]}, p.form)
		}
		ends[i] = int32(at)
	}
	return all[:at]
}

// appendLeaf adds the leaf of a row.
func (p *printedPiece) appendLeaf(dst []byte, row int) []byte {
	switch {
	case p.leaf == leafNull, p.hasNulls && p.isNull(row):
		return append(dst, "null"...)
	case p.leaf == leafText:
		return appendText(dst, p.vector.text(row), p.form)
	case p.leaf == leafNumber:
		return appendPrinted(dst, number{p.numbers[row], p.decimals[row]}, p.form)
	case p.leaf == leafBool:
		return strconv.AppendBool(dst, p.numbers[row] != 0)
	case p.leaf == leafJSON:
		return append(dst, p.vector.text(row)...)
	}
	return dst
}
