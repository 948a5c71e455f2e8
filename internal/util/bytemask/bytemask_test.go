package bytemask

import (
	"bytes"
	"math/rand/v2"
	"testing"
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
