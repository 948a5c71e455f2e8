package snapshot

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"
)

// keyDifference finds the keys in which two large sets differ, in memory that follows only the number of these. It is an invertible Bloom
// lookup table: each key is added to three cells, or subtracted from them, so keys of both sets cancel out. A cell that is left with
// one key spells it, and taking that key out can free further cells.
type keyDifference struct {
	third int      // so many cells are in each third of the table, which has one of the three
	width int      // words of a cell: the hash, the length, and the bytes of a key
	cells []uint64 // the sums of these

	maxBytes int64
}

// newKeyDifference returns one that can almost always tell so many keys.
func newKeyDifference(most int, maxBytes int64) *keyDifference {
	return &keyDifference{third: most*2/3 + 256, maxBytes: maxBytes}
}

// add adds a key of the first set with the sign 1, or one of the second with -1. hash is its XXH3. It reports false if the key is too
// long for the memory.
func (d *keyDifference) add(key []byte, hash uint64, sign int64) bool {
	width := 2 + max(1, (len(key)+7)/8)
	if width > d.width {
		if 3*8*int64(d.third)*int64(width) > d.maxBytes {
			return false
		}
		d.widen(width)
	}
	cellOf := func(third int) []uint64 {
		at, _ := bits.Mul64(bits.RotateLeft64(hash, 21*third), uint64(d.third))
		return d.cells[(third*d.third+int(at))*d.width:][:width]
	}
	a, b, c := cellOf(0), cellOf(1), cellOf(2)
	addWord := func(i int, word uint64) {
		word *= uint64(sign)
		a[i], b[i], c[i] = a[i]+word, b[i]+word, c[i]+word
	}
	addWord(0, hash)
	addWord(1, uint64(len(key)))
	for i := 2; len(key) > 8; i, key = i+1, key[8:] {
		addWord(i, binary.LittleEndian.Uint64(key))
	}
	addWord(width-1, lastWord(key))
	return true
}

// lastWord returns up to 8 bytes in the order of LittleEndian.
func lastWord(text []byte) (word uint64) {
	if cap(text) >= 8 {
		return binary.LittleEndian.Uint64(text[:8]) & (1<<(8*len(text)) - 1)
	}
	for i, b := range text {
		word |= uint64(b) << (8 * i)
	}
	return word
}

func (d *keyDifference) widen(width int) {
	wider := make([]uint64, 3*d.third*width)
	for i := range 3 * d.third {
		copy(wider[i*width:], d.cells[i*d.width:][:d.width])
	}
	d.cells, d.width = wider, width
}

// onlyInFirst empties the table, and returns the keys that the second set lacks. It reports false if too many keys differ.
func (d *keyDifference) onlyInFirst() (keys [][]byte, ok bool) {
	for hasFound := d.width > 0; hasFound; {
		hasFound = false
		for cell := range slices.Chunk(d.cells, d.width) {
			for _, sign := range []int64{1, -1} {
				key, isAlone := keyIn(cell, sign)
				if !isAlone {
					continue
				}
				d.add(key, xxh3.Hash(key), -sign)
				hasFound = true
				if sign > 0 {
					keys = append(keys, key)
				}
			}
		}
	}
	return keys, !slices.ContainsFunc(d.cells, func(word uint64) bool { return word != 0 })
}

// keyIn returns the key of a cell that has only one, with a sign.
func keyIn(cell []uint64, sign int64) (key []byte, ok bool) {
	factor := uint64(sign)
	length := cell[1] * factor
	if cell[0] == 0 || length > 8*uint64(len(cell)-2) {
		return nil, false
	}
	for _, word := range cell[2:] {
		key = binary.LittleEndian.AppendUint64(key, word*factor)
	}
	return key[:length], xxh3.Hash(key[:length]) == cell[0]*factor
}
