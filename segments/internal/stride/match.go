package stride

import (
	"bytes"
	"math/bits"
)

// Each matcher divides a block into sequences, and collects its literals. The encoder has room for both, and they are empty.

// matchRepeats takes a block whose elements are all equal, as those of most headers are. It reports false for any other.
func (e *Encoder) matchRepeats(block []byte, width int) bool {
	rest := len(block) - width
	if rest < minMatch || !bytes.Equal(block[width:], block[:rest]) {
		return false
	}
	e.literals = append(e.literals, block[:width]...)
	e.sequences = append(e.sequences, sequence{uint32(width), uint32(rest), uint32(width)})
	return true
}

// matchNumbers matches the high bytes of each number. No step depends on the result of the one before, so it is several times as fast as matchRecords.
func (e *Encoder) matchNumbers(block []byte, width int) {
	if e.matchRepeats(block, width) {
		return
	}
	literals, sequences := e.literals[:cap(e.literals)], e.sequences[:cap(e.sequences)]
	mask := ^uint64(0) >> (64 - 8*min(width, 8))
	i := min(width, len(block))
	count, n := copy(literals, block[:i]), 0
	pending := count // literals that no sequence has yet
	for ; i+max(width, 8) <= len(block); i += width {
		low := little.Uint64(block[i:])
		differing := (bits.Len64((low^little.Uint64(block[i-width:]))&mask) + 7) >> 3
		little.PutUint64(literals[count:], low)
		if width > 8 && little.Uint64(block[i+8:]) != little.Uint64(block[i-8:]) {
			high := little.Uint64(block[i+8:])
			little.PutUint64(literals[count+8:], high)
			differing = 8 + (bits.Len64(high^little.Uint64(block[i-8:]))+7)>>3
		}
		switch {
		case width-differing < minMatch: // all its bytes were copied
			count += width
			pending += width
		case pending+differing == 0:
			sequences[n-1].match += uint32(width)
		default:
			sequences[n] = sequence{uint32(pending + differing), uint32(width - differing), uint32(width)}
			n++
			count += differing
			pending = 0
		}
	}
	count += copy(literals[count:], block[i:])
	e.literals, e.sequences = literals[:count], sequences[:n]
}

// maxPrefix bounds the match of a text.
const maxPrefix = 32

// matchPrefixes matches the beginning of each text with that of the one before. The block begins at the offset base.
func (e *Encoder) matchPrefixes(block []byte, offsets []int32, base int32) {
	literals, sequences := e.literals[:cap(e.literals)], e.sequences
	count, done := 0, 0
	for i := 1; i+1 < len(offsets); i++ {
		before, start, end := int(offsets[i-1]-base), int(offsets[i]-base), int(offsets[i+1]-base)
		if start+maxPrefix > len(block) {
			break
		}
		common := 0
		for common < maxPrefix {
			differs := little.Uint64(block[before+common:]) ^ little.Uint64(block[start+common:])
			common += bits.TrailingZeros64(differs) >> 3
			if differs != 0 {
				break
			}
		}
		common = min(common, end-start)
		if common < minMatch || before == start {
			continue
		}
		count += copyLiterals(literals[count:], block[done:], start-done)
		sequences = append(sequences, sequence{uint32(start - done), uint32(common), uint32(start - before)})
		done = start + common
	}
	count += copy(literals[count:], block[done:])
	e.literals, e.sequences = literals[:count], sequences
}

// copyLiterals copies n bytes, and returns n. It may write 8, which both slices have.
func copyLiterals(to, from []byte, n int) int {
	if n > 8 {
		return copy(to, from[:n])
	}
	little.PutUint64(to, little.Uint64(from))
	return n
}

// matchRecords matches all runs of bytes that equal those of the element before.
func (e *Encoder) matchRecords(block []byte, width int) {
	const lowBits = 0x7F7F7F7F7F7F7F7F
	if e.matchRepeats(block, width) {
		return
	}
	literals, sequences := e.literals[:cap(e.literals)], e.sequences
	count, done := 0, 0
	for i, last := width, len(block)-8; i <= last; {
		differs := little.Uint64(block[i:]) ^ little.Uint64(block[i-width:])
		equal := ^(differs&lowBits + lowBits | differs | lowBits) // the top bit of each byte that is equal
		starts := equal & (equal >> 8) & (equal >> 16)
		if starts == 0 {
			i += 8 - (minMatch - 1)
			continue
		}
		start := i + bits.TrailingZeros64(starts)>>3
		end := start + minMatch
		for ; end <= last; end += 8 {
			if differs = little.Uint64(block[end:]) ^ little.Uint64(block[end-width:]); differs != 0 {
				end += bits.TrailingZeros64(differs) >> 3
				break
			}
		}
		count += copyLiterals(literals[count:], block[done:], start-done)
		sequences = append(sequences, sequence{uint32(start - done), uint32(end - start), uint32(width)})
		done, i = end, end+1
	}
	count += copy(literals[count:], block[done:])
	e.literals, e.sequences = literals[:count], sequences
}
