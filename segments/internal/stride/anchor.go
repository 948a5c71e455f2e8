package stride

import (
	"bytes"
	"math/bits"
	"slices"
)

// anchor matches a part that nearly all texts have.
type anchor struct {
	text    []byte // of minMatch to maxWindow bytes
	offset  int    // in a text, from which on it is expected
	isFixed bool   // it is expected only there, as a prefix is
	extends bool   // the bytes behind it are often those of the text before, as in sorted ids
}

const (
	maxExtension = 8  // so many bytes behind an anchor can belong to its match
	anchorPlaces = 8  // at which an anchor that is not fixed is expected
	vectorBytes  = 32 // that a kernel reads or writes at a time
)

func (a anchor) matcher(array []byte, offsets []int32) matcher {
	s := anchorScan{anchor: a, array: array, length: len(a.text)}
	copy(s.padded[:], a.text)
	return func(e *Encoder, from int) int {
		to := min(len(array), from+blockBytes)
		s.done, s.before = from, -1
		// The last vector begins at one of the places. A match with its extension is no longer than a vector. The rest is a margin.
		s.last = to - a.offset - anchorPlaces - vectorBytes - 16
		first, _ := slices.BinarySearch(offsets, int32(from))
		end, _ := slices.BinarySearch(offsets[:len(offsets)-1], int32(s.last+1))
		for texts := offsets[min(first, end) : end+1]; len(texts) > 1; {
			if hasVectors && s.before >= 0 {
				texts = texts[s.matchExpected(e, texts):]
			}
			if len(texts) > 1 {
				s.matchText(e, int(texts[0]), int(texts[1]))
				texts = texts[1:]
			}
		}
		e.literals = append(e.literals, array[s.done:to]...)
		return to
	}
}

// anchorScan matches the anchor of each text of a block with that of the text before.
type anchorScan struct {
	anchor
	array  []byte
	padded [vectorBytes]byte // the anchor
	length int               // of the anchor, for the kernel

	last   int // a text that begins by here can be read in vectors, which all lie within the block
	done   int // the end of the last match
	before int // where the last anchor begins; -1 before the first
}

// matchText adds the sequence of a text, if that has the anchor.
func (s *anchorScan) matchText(e *Encoder, begin, end int) {
	at := s.expected(begin)
	if at+s.length > end || !bytes.Equal(s.array[at:at+s.length], s.text) {
		found := bytes.Index(s.array[begin:min(end, s.last)], s.text)
		if found < 0 {
			return
		}
		at = begin + found
	}
	if s.before >= 0 {
		match := s.length
		if s.extends {
			common := bits.TrailingZeros64(little.Uint64(s.array[at+match:])^little.Uint64(s.array[s.before+match:])) >> 3
			match += min(common, end-at-match)
		}
		e.literals = append(e.literals, s.array[s.done:at]...)
		e.sequences.add(at-s.done, match, at-s.before)
		s.done = at + match
	}
	s.before = at
}

// expected returns the first of the expected places in a text at which the first and the third byte of the anchor stand, or else the last.
func (s *anchorScan) expected(begin int) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	at := begin + s.offset
	if s.isFixed {
		return at
	}
	others := (little.Uint64(s.array[at:]) ^ ones*uint64(s.text[0])) | (little.Uint64(s.array[at+2:]) ^ ones*uint64(s.text[2]))
	return at + bits.TrailingZeros64((others-ones)&^others&tops|1<<63)>>3
}

// matchExpected is matchText for the first texts between some offsets, as long as each is shorter than the anchor, or has it at the
// expected place after a few literals. It returns how many these are.
func (s *anchorScan) matchExpected(e *Encoder, offsets []int32) (texts int) {
	e.sequences.list = slices.Grow(e.sequences.list, len(offsets))
	return matchAnchors(s, offsets, &e.literals, &e.sequences)
}
