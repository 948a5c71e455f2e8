package shred

import (
	"math/bits"
	"slices"
	"strconv"
	"sync"
)

// Rows with one shape are printed a few at a time and column by column, each into a slot that holds the longest. The loop for a column
// then has its text in registers, and its branches go the same way for each row.
//
//	slot 0   {"id":"a","n":  ....
//	slot 1   {"id":"bcd","n": ...
//	                          ^ ends[1]

const (
	leastRunRows = 8
	groupRows    = 64
	groupBytes   = 256 << 10 // of all slots
)

// slotBytes returns how large the slots for the current shape must be.
func (p *printer) slotBytes() int {
	size := 3 * wordRoom // for what is written in whole words
	for _, piece := range p.shape {
		if piece.longest == 0 {
			piece.longest = piece.longestLeaf()
		}
		size += len(piece.text) + piece.longest
	}
	return size
}

func (p *printedPiece) longestLeaf() int {
	const longestNumber, longestEscape = len("-0.1234567890123456789"), len(`\u0000`)
	if p.leaf != leafText && p.leaf != leafJSON {
		return longestNumber
	}
	var longest, from int32
	for _, to := range p.offsets {
		longest, from = max(longest, to-from), to
	}
	if p.form != 0 {
		return longestEscape*int(longest) + len("null")
	}
	return int(longest) + len("null")
}

// printGroup prints at most groupRows rows of the current shape, from a row on. It sets where each of them ends in p.text.
func (p *printer) printGroup(first, slotBytes int, ends []int) {
	p.text = slices.Grow(p.text[:0], len(ends)*slotBytes)
	slots := p.text[:cap(p.text)]
	for i := range ends {
		ends[i] = i * slotBytes
	}
	for _, piece := range p.shape {
		putPiece(slots, ends, piece.text)
		switch {
		case piece.leaf == leafEnd:
		case piece.leaf == leafText && piece.form == 0:
			piece.putTexts(slots, ends, first)
		case piece.leaf == leafNumber:
			piece.putNumbers(slots, ends, first)
		default:
			for i, at := range ends {
				ends[i] = len(piece.appendLeaf(slots[:at], first+i))
			}
		}
	}
}

func putPiece(slots []byte, ends []int, text []byte) {
	if len(text) > 16 {
		for i, at := range ends {
			ends[i] += copy(slots[at:], text)
		}
		return
	}
	words := [16]byte(text[:16])
	for i, at := range ends {
		*(*[16]byte)(slots[at : at+16]) = words
		ends[i] = at + len(text)
	}
}

func (p *printedPiece) putTexts(slots []byte, ends []int, first int) {
	offsets, data, hasNulls := p.offsets[first+1:][:len(ends)], p.data[:cap(p.data)], p.hasNulls
	from := int(p.offsets[first])
	for i, at := range ends {
		n := int(offsets[i]) - from
		switch {
		case n == 0 && hasNulls:
			ends[i] = len(p.appendLeaf(slots[:at], first+i))
		case n > wordRoom:
			slots[at], slots[at+n+1] = '"', '"'
			ends[i] = at + copy(slots[at+1:], data[from:from+n]) + len(`""`)
		default:
			room := (*[wordRoom + 2]byte)(slots[at : at+wordRoom+2])
			room[0] = '"'
			copyWords(room[1:], data[from:from+wordRoom])
			room[n+1] = '"'
			ends[i] = at + n + len(`""`)
		}
		from += n
	}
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

func (p *printedPiece) putNumbers(slots []byte, ends []int, first int) {
	numbers, decimals, hasNulls, short := p.numbers[first:][:len(ends)], p.decimals[first:][:len(ends)], p.hasNulls, shortIntegers()
	for i, at := range ends {
		n := numbers[i]
		sign := n >> 63
		size := uint64(n ^ sign - sign)
		room := (*[wordRoom + 8]byte)(slots[at : at+wordRoom+8])
		switch {
		case n == 0 && hasNulls && p.isNull(first+i):
			ends[i] = at + copy(room[:], "null")
		case size < uint64(len(short)) && decimals[i] == 0:
			room[0] = '-'
			little.PutUint64(room[sign&1:], short[size])
			ends[i] = at + int(sign&1) + int(short[size]>>56)
		default:
			ends[i] = at + putNumber(room, number{n, decimals[i]}, p.form)
		}
	}
}

// appendLeaf adds the leaf of a row.
func (p *printedPiece) appendLeaf(dst []byte, row int) []byte {
	switch {
	case p.leaf == leafNull, p.hasNulls && p.isNull(row):
		return append(dst, "null"...)
	case p.leaf == leafText:
		return appendText(dst, p.vector.text(row), p.form)
	case p.leaf == leafNumber:
		dst = slices.Grow(dst, wordRoom+8)
		room := (*[wordRoom + 8]byte)(dst[len(dst) : len(dst)+wordRoom+8])
		return dst[:len(dst)+putNumber(room, number{p.numbers[row], p.decimals[row]}, p.form)]
	case p.leaf == leafBool:
		return strconv.AppendBool(dst, p.numbers[row] != 0)
	case p.leaf == leafJSON:
		return append(dst, p.vector.text(row)...)
	}
	return dst
}
