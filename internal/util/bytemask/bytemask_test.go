package bytemask

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

func TestBothKernelsFindTheBytesOfASet(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var mask Mask
	for range 2000 {
		text := make([]byte, r.IntN(400))
		for i := range text {
			text[i] = byte(r.IntN(256))
		}
		s := Set{Bytes: [3]byte{byte(r.IntN(128)), byte(r.IntN(128)), byte(r.IntN(128))}, HasUnprintable: r.IntN(2) == 0}
		mask = s.Find(mask, text)
		for i := range text {
			want := 0
			for want < Reach && (i+want >= len(text) || !s.has(text[i+want])) {
				want++
			}
			if got := mask.Distance(i); got != want {
				t.Fatalf("the next byte of %v from %d of %q is at a distance of %d, want %d", s, i, text, got, want)
			}
		}
		whole := len(text) / blockBytes * blockBytes
		portable := make(Mask, whole/8)
		findPortable(portable, text[:whole], s)
		if !bytes.Equal(portable, mask[:whole/8]) {
			t.Fatalf("the portable kernel finds %x for %v in %q, want %x", portable, s, text, mask)
		}
	}
}

func BenchmarkKernels(b *testing.B) {
	text, s := bytes.Repeat([]byte("order-1,17,paid\n"), 1<<14), Set{Bytes: [3]byte{',', '"', '\n'}}
	mask := s.Find(nil, text)
	for name, kernel := range map[string]func(Mask, []byte, Set){"chosen": find, "portable": findPortable} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				kernel(mask, text, s)
			}
		})
	}
}

func TestIsInFindsAByteAtAnyPlace(t *testing.T) {
	set := Set{Bytes: [3]byte{'"', '"', '"'}, HasUnprintable: true}
	for _, size := range []int{0, 1, 63, 64, 65, 4096, 4097, 9000} {
		text := bytes.Repeat([]byte("a"), size)
		if set.IsIn(text) {
			t.Errorf("%d letters have a byte of the set", size)
		}
		for i := range text {
			text[i] = "\"\n\x80"[i%3]
			if !set.IsIn(text) {
				t.Fatalf("%q at %d of %d was missed", text[i], i, size)
			}
			text[i] = 'a'
		}
	}
}

func TestAMaskFollowsATextThatGrowsAndShrinks(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, 1000)
	for i := range text {
		text[i] = "ab"[r.IntN(2)]
	}
	var mask Mask
	for size, known := 0, 0; size != 777; known = size {
		size = r.IntN(len(text))
		mask = Of('a').FindFrom(mask, text[:size], min(known, size))
		if !bytes.Equal(mask, Of('a').Find(nil, text[:size])) || mask.Count() != bytes.Count(text[:size], []byte("a")) {
			t.Fatalf("the mask of %d bytes is wrong after that of %d", size, known)
		}
	}
}

// withAndWithoutVectors runs a test with the kernels of the processor, and with the portable code.
func withAndWithoutVectors(t *testing.T, test func(*testing.T)) {
	defer func(was bool) { hasVectors = was }(hasVectors)
	t.Run("chosen", test)
	hasVectors = false
	t.Run("portable", test)
}

func TestASCIIPrefixEndsAtTheFirstOtherByte(t *testing.T) {
	withAndWithoutVectors(t, func(t *testing.T) {
		for size := range 400 {
			text := bytes.Repeat([]byte{0x7F}, size+1)
			for want := size; want >= 0; want-- {
				text[want] = 0x80
				if got := ASCIIPrefix(text[:size]); got != want {
					t.Fatalf("%d of %d bytes are ASCII, want %d", got, size, want)
				}
				text[want] = 0
			}
		}
	})
}

func TestASplitterReturnsWhatLiesBetweenTheBits(t *testing.T) {
	withAndWithoutVectors(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 2000 {
			words, density := make([]uint64, r.IntN(20)), r.IntN(10)
			var want, got []textcopy.Span
			from := int32(0)
			for at := range int32(64 * len(words)) {
				if r.IntN(1<<density) == 0 {
					words[at/64] |= 1 << (at % 64)
					want, from = append(want, textcopy.Span{From: from, To: at}), at+1
				}
			}
			for s := (Splitter{Words: words}); len(s.Words) > 0; {
				enough := len(got) + 1 + r.IntN(100)
				got = s.Append(slices.Clip(got), enough)
				if len(got) > enough+63 || len(got) < enough && len(s.Words) > 0 {
					t.Fatalf("got %d spans with %d words left, want %d", len(got), len(s.Words), enough)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%x has the spans %v, want %v", words, got, want)
			}
			var mask Mask
			for _, word := range words {
				mask = binary.LittleEndian.AppendUint64(mask, word)
			}
			if mask.Count() != len(want) {
				t.Fatalf("%x has %d bits, want %d", words, mask.Count(), len(want))
			}
		}
	})
}
