package shred

import (
	"math/bits"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/bytemask"
	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

// followPlain is follow for as many pieces as have a string without escapes, a short number or null, which most do, and for the end.
// The value goes on between two places of the text. It returns how many pieces there were, and the place behind them.
//
// It reads whole words, and stops where the text or the room of a vector is too short for that.
func (s *shredder) followPlain(pieces []*piece, at, end int) (count, next int) {
	const null = 'n' | 'u'<<8 | 'l'<<16 | 'l'<<24
	text := s.text
	if end+wordRoom+1 > cap(text) || !s.special.isWorthIt(text) {
		return 0, at
	}
	text = text[:cap(text)]
	for count, p := range pieces {
		from := at + len(p.text)
		if from > end {
			return count, at
		}
		begin := (*[16]byte)(text[at:])
		if (little.Uint64(begin[:])^p.words[0])&p.masks[0]|(little.Uint64(begin[8:])^p.words[1])&p.masks[1] != 0 {
			return count, at
		}
		if len(p.text) > 16 && string(text[at+16:from]) != p.text[16:] {
			return count, at
		}
		if from == end {
			if p.leaf != leafEnd {
				return count, at
			}
			return count + 1, end
		}
		leaf := (*[wordRoom + 1]byte)(text[from:])
		if little.Uint32(leaf[:]) == null && from+len("null") <= end && p.leaf != leafEnd { // as in addLeaf
			at = from + len("null")
			continue
		}
		if p.column == nil || p.column.vector == nil || p.column.vector.length != s.row {
			return count, at
		}

		v := p.column.vector
		switch {
		case p.leaf == leafText && leaf[0] == '"' && p.form&(escapesSlash|escapesHTML) == 0:
			n, size := s.special.Distance(from+1), len(v.data)
			for step := n; step == bytemask.Reach && from+1+n < end; n += step {
				step = s.special.Distance(from + 1 + n)
			}
			if from+1+n >= end || text[from+1+n] != '"' || size+n+wordRoom > cap(v.data) || len(v.offsets) == cap(v.offsets) {
				return count, at
			}
			if n <= wordRoom {
				textcopy.CopyShort(v.data[size:], leaf[1:])
			} else {
				copy(v.data[size:size+n], text[from+1:])
			}
			v.data = v.data[:size+n]
			v.offsets = append(v.offsets, int32(size+n))
			v.length++
			at = from + n + len(`""`)
		case p.leaf == leafNumber:
			n, length := parseShortNumber((*[24]byte)(leaf[:]))
			if length == wrong || from+length >= end || !n.hasForm(p.form) || len(v.numbers) == cap(v.numbers) || len(v.decimals) == cap(v.decimals) {
				return count, at
			}
			v.numbers = append(v.numbers, n.digits)
			v.decimals = append(v.decimals, n.decimals)
			v.length++
			at = from + length
		default:
			return count, at
		}
	}
	return len(pieces), at
}

// parseShortNumber is parseNumber for at most 15 digits before the point and 7 behind it. It has no branch that depends on their number.
func parseShortNumber(text *[24]byte) (n number, length int) {
	if text[0] == '-' {
		n, length = parseNumber(text[:])
		if length >= len(text)-1 { // it may go on
			return n, wrong
		}
		return n, length
	}
	digits, length := leadingDigits(little.Uint64(text[:]))
	if length == 0 || text[0] == '0' && length > 1 {
		return n, wrong
	}
	if length == 8 {
		more, count := leadingDigits(little.Uint64(text[8:]))
		if count == 8 {
			return n, wrong
		}
		digits, length = digits*powersOfTen[count]+more, 8+count
	}
	length &= 15
	if text[length] == '.' {
		fraction, count := leadingDigits(little.Uint64(text[length+1:]))
		if count == 0 || count == 8 || length+count > maxDecimals {
			return n, wrong
		}
		digits, length, n.decimals = digits*powersOfTen[count]+fraction, length+1+count, uint8(count)
	}
	if text[length]|0x20 == 'e' {
		return n, wrong
	}
	n.digits = int64(digits)
	return n, length
}

// leadingDigits returns the number with which eight bytes begin, and how many digits it has.
func leadingDigits(word uint64) (n uint64, count int) {
	const ones = 0x0101010101010101
	word ^= ones * '0'
	shift := bits.TrailingZeros64((word|(word+ones*(0x80-10)))&(ones*0x80)) &^ 7
	return valueOfDigits(word << (64 - shift)), shift >> 3 // which leaves 0 if there is no digit
}

// valueOfDigits returns the number whose eight digits are the bytes of a word, the first in the lowest.
func valueOfDigits(word uint64) uint64 {
	word = word * (10<<8 + 1) >> 8 & 0x00FF00FF00FF00FF
	word = word * (100<<16 + 1) >> 16 & 0x0000FFFF0000FFFF
	return word * (10000<<32 + 1) >> 32
}

// specialBytes marks the bytes of a text that end the part of a string that can be copied as it is.
type specialBytes struct {
	bytemask.Mask
	uses int
}

var masks = sync.Pool{New: func() any { return new(specialBytes) }}

// isWorthIt makes the mask after a few uses, and reports whether there is one. A text whose rows are all alike needs none.
func (s *specialBytes) isWorthIt(text []byte) bool {
	const leastUses = 32
	s.uses++
	if s.uses == leastUses {
		s.Mask = specials.Find(s.Mask, text)
	}
	return s.uses >= leastUses
}

// specials are the bytes that end a string, or that it cannot have without a closer look.
var specials = bytemask.Set{Bytes: [3]byte{'"', '\\', '\\'}, HasUnprintable: true}
