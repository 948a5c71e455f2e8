package stride

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// sameFrames encodes an array with and without the kernels of the processor, and decodes the frame.
func sameFrames(t *testing.T, a Array, newMatcher func() matcher) {
	t.Helper()
	defer func(was bool) { hasVectors = was }(hasVectors)
	chosen := new(Encoder).appendFrame(nil, a, newMatcher())
	hasVectors = false
	if portable := new(Encoder).appendFrame(nil, a, newMatcher()); !bytes.Equal(chosen, portable) {
		t.Fatalf("the kernels make a frame of %d bytes, and the portable code another one of %d", len(chosen), len(portable))
	}
	decodes(t, chosen, a.Bytes)
}

func randomLetters(r *rand.Rand, count, alphabet int) []byte {
	letters := make([]byte, count)
	for i := range letters {
		letters[i] = byte('a' + r.IntN(alphabet))
	}
	return letters
}

func TestAnyAnchorFitsAnyTexts(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range tier.Rounds(t, 240, 1500, 1500) {
		alphabet, spread := 1+r.IntN(1<<r.IntN(5)), 1<<r.IntN(7)
		a := anchor{text: randomLetters(r, minMatch+r.IntN(maxWindow-minMatch+1), alphabet), isFixed: r.IntN(2) == 0, extends: r.IntN(2) == 0}
		a.offset = r.IntN(1 << r.IntN(7))
		array := Array{Bytes: randomLetters(r, r.IntN(5), 26)}
		array.Start = len(array.Bytes)
		array.Offsets = []int32{int32(array.Start)}
		for size := r.IntN(3 * blockBytes >> (round % 12)); len(array.Bytes) < size; {
			text := append(randomLetters(r, a.offset+r.IntN(spread)*r.IntN(2), alphabet), a.text...)
			text = append(text, randomLetters(r, r.IntN(spread), alphabet)...)
			switch r.IntN(20) {
			case 0:
				text = text[:r.IntN(len(text))]
			case 1:
				text = text[r.IntN(len(text)):]
			case 2:
				text[r.IntN(len(text))] = '!'
			}
			array.Bytes = append(array.Bytes, text...)
			array.Offsets = append(array.Offsets, int32(len(array.Bytes)))
		}
		sameFrames(t, array, func() matcher { return a.matcher(array.Bytes, array.Offsets) })
	}
}

func TestAnyWindowFitsAnyElements(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range tier.Rounds(t, 240, 1500, 1500) {
		width := minMatch + 1 + r.IntN(1+(maxWidth-minMatch-1)>>r.IntN(4))
		w := window{width: width, first: r.IntN(width), length: minMatch + r.IntN(min(width-1, maxWindow)-minMatch+1)}
		array := Array{Bytes: randomLetters(r, r.IntN(5), 26)}
		array.Start = len(array.Bytes)
		element, rarely := randomLetters(r, width, 26), 1<<r.IntN(10)
		for range r.IntN(3 * blockBytes >> (round % 12) / width) {
			for i := range element {
				if isInWindow := (i+width-w.first)%width < w.length; !isInWindow || r.IntN(rarely*w.length) == 0 {
					element[i] = byte('a' + r.IntN(26))
				}
			}
			array.Bytes = append(array.Bytes, element...)
		}
		sameFrames(t, array, func() matcher { return w.matcher(array.Bytes, array.Start) })
	}
}

func TestAnyAlphabetGetsTheSameCodes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range tier.Rounds(t, 240, 1500, 1500) {
		alphabet, skew := r.Perm(128)[:2+r.IntN(64)], r.IntN(4)
		literals := make([]byte, r.IntN(2*blockBytes>>(round%12)))
		for i := range literals {
			common := len(alphabet)
			for range skew {
				common = 1 + r.IntN(common)
			}
			literals[i] = byte(alphabet[r.IntN(common)])
		}
		if len(literals) > 0 && r.IntN(2) == 0 { // which a sample misses
			literals[r.IntN(len(literals))] = byte(r.IntN(256))
		}
		sameFrames(t, Array{Bytes: literals}, func() matcher { return onlyLiterals(literals) })
	}
}
