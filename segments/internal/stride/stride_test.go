package stride

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func decodes(t testing.TB, frame, want []byte) (frameBytes int) {
	t.Helper()
	got, err := zstd.DecodeTo(nil, frame)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes came back as %d others: %v", len(want), len(got), err)
	}
	if got, ok := decodeRuns(frame, len(want)); ok && !bytes.Equal(got, want) {
		t.Fatalf("a Decoder has made other bytes of a frame with %d", len(want))
	}
	return len(frame)
}

func decodeRuns(frame []byte, size int) (_ []byte, ok bool) {
	got := make([]byte, size, size+size%3*24)
	return got, new(Decoder).Decode(got, frame)
}

func TestTheDecoderTakesTheColumnsThatAreRuns(t *testing.T) {
	for _, a := range typicalArrays() {
		_, ok := decodeRuns(new(Encoder).Append(nil, a.Array), len(a.Bytes))
		if !ok && slices.Contains([]string{"offsets", "positions", "a constant", "amounts", "times", "hashes"}, a.name) {
			t.Errorf("%s are left to the library", a.name)
		}
	}
}

// The fuzzer makes the array, and then damages its frame.
func FuzzTheDecoderTakesOnlyWhatTheLibraryReadsAlike(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		f.Add(r.Uint64(), r.Uint32(), []byte{byte(r.IntN(2) << r.IntN(8))})
	}
	f.Fuzz(func(t *testing.T, seed uint64, place uint32, damage []byte) {
		r := rand.New(rand.NewPCG(seed, 0))
		width := 4 + r.IntN(1+r.IntN(maxWidth-3))
		w := window{width: width, first: r.IntN(width), length: minMatch + r.IntN(min(width-1, maxWindow)-minMatch+1)}
		array := make([]byte, width*(1100+r.IntN(4000)))
		runBytes := width << r.IntN(10)
		for i := width; i < len(array); i++ {
			array[i] = array[i-width]
			if isMatched := (i+width-w.first)%width < w.length; !isMatched || r.IntN(runBytes) == 0 {
				array[i] = byte(r.IntN(16))
			}
		}
		frame := new(Encoder).appendFrame(nil, Array{Bytes: array}, w.matcher(array, 0))
		decodes(t, frame, array)
		for i, b := range damage {
			frame[len(frame)-1-(int(place>>8>>(place%24))+i)%len(frame)] ^= b
		}
		got, ok := decodeRuns(frame, len(array))
		if want, err := zstd.DecodeTo(nil, frame); ok && (err != nil || !bytes.Equal(got, want)) {
			t.Fatalf("the library reads the frame otherwise: %v", err)
		}
	})
}

// roundTrip tries each matcher that takes any bytes, and those that choose finds. The bytes also say where the texts end.
func roundTrip(t testing.TB, e *Encoder, array []byte, seed uint64) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 0))
	start := min(len(array), r.IntN(2)*r.IntN(40))
	width := 4 + r.IntN(maxWidth-3)
	offsets := []int32{int32(start)}
	for i := start; i < len(array); i++ {
		if array[i] == 0 || i%width == 0 {
			offsets = append(offsets, int32(i))
		}
		if array[i] == 1 { // a null
			offsets = append(offsets, offsets[len(offsets)-1])
		}
	}
	offsets = append(offsets, int32(len(array)))

	matchers := []matcher{
		onlyLiterals(array),
		highBytes(array, 4<<r.IntN(3)),
		window{width: width, first: r.IntN(width), length: minMatch + r.IntN(min(width-1, maxWindow)-minMatch+1)}.matcher(array, start),
	}
	if length := minMatch + r.IntN(1+r.IntN(maxWindow-minMatch+1)); length <= len(array) {
		text := array[r.IntN(len(array)-length+1):][:length]
		matchers = append(matchers, anchor{text: text, offset: r.IntN(5), isFixed: r.IntN(2) == 0, extends: r.IntN(2) == 0}.matcher(array, offsets))
	}
	if start < len(array) {
		matchers = append(matchers, counter(array, start, 4), counter(array, start, 8))
	}
	for _, match := range matchers {
		decodes(t, e.appendFrame(nil, Array{Bytes: array, Start: start}, match), array)
	}
	numberWidth := []int{1, 2, 4, 8, 16, 12, 32}[r.IntN(7)]
	numbers := array[:len(array)-(len(array)-start)%numberWidth]
	for _, a := range []Array{{Bytes: numbers, Start: start, Width: numberWidth}, {Bytes: array, Start: start, Offsets: offsets}} {
		if frame := e.Append(nil, a); frame != nil {
			decodes(t, frame, a.Bytes)
		}
	}
}

// randomRuns returns bytes in which runs of any length equal those of the number before.
func randomRuns(r *rand.Rand, width int) []byte {
	array := make([]byte, r.IntN(1<<r.IntN(20)))
	literals, matches, alphabet := 1+r.IntN(18), 1+r.IntN(19), 1+r.IntN(256)
	for i := 0; i < len(array); {
		for n := r.IntN(1 << r.IntN(literals)); n >= 0 && i < len(array); n, i = n-1, i+1 {
			array[i] = byte(r.IntN(alphabet))
		}
		for n := r.IntN(1 << r.IntN(matches)); n > -3 && i >= width && i < len(array); n, i = n-1, i+1 {
			array[i] = array[i-width]
		}
	}
	return array
}

func TestFramesDecodeToTheirArrays(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var e Encoder
	for seed := range uint64(tier.Rounds(t, 200, 800, 800)) {
		roundTrip(t, &e, randomRuns(r, 1+r.IntN(40)), seed)
	}
}

func numbersOf(width int, numbers ...uint64) Array {
	a := Array{Width: width}
	for _, n := range numbers {
		a.Bytes = appendNumber(a.Bytes, n, width)
	}
	return a
}

func TestCountersAndConstantsDecodeFromAnyStart(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var e Encoder
	for range 400 {
		numbers := make([]uint64, 2+r.IntN(1<<r.IntN(17)))
		first, step := uint64(1)<<(8*r.IntN(6))-r.Uint64N(3000), r.Uint64N(2)
		for i := range numbers {
			numbers[i] = first + step*uint64(i)
		}
		a := numbersOf(1<<r.IntN(4), numbers...)
		a.Start = r.IntN(2) * r.IntN(9)
		a.Bytes = append(make([]byte, a.Start), a.Bytes...)
		if frame := e.Append(nil, a); frame != nil {
			decodes(t, frame, a.Bytes)
		} else if step == 0 || a.Width >= 4 {
			t.Fatalf("%d numbers of %d bytes from %d by %d are left to a general encoder", len(numbers), a.Width, first, step)
		}
	}
}

// A sample chooses the matcher, so no matcher may rely on what the sample has shown.
func TestNumbersThatAreNearlyCountersOrConstantsDecode(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var e Encoder
	for range 600 {
		numbers := make([]uint64, 1100+r.IntN(1<<r.IntN(15)))
		first, step := uint64(r.IntN(2))<<(8*r.IntN(8))-r.Uint64N(uint64(len(numbers))), min(1, r.Uint64N(4))
		from, every, change := r.IntN(len(numbers)), 1+r.IntN(1<<r.IntN(15)), uint64(1)<<(8*r.IntN(8))
		if r.IntN(2) == 0 {
			from, every, change = int(-uint32(first))+1, 2, 1 // as if the wrap of a number had carried into the next
		}
		for i := range numbers {
			numbers[i] = first + step*uint64(i)
			if i >= from && (i-from)%every == 0 {
				numbers[i] += change
			}
		}
		for _, width := range []int{4, 8} {
			a := numbersOf(width, numbers...)
			decodes(t, e.appendFrame(nil, a, counter(a.Bytes, 0, width)), a.Bytes)
			if frame := e.Append(nil, a); frame != nil {
				decodes(t, frame, a.Bytes)
			}
		}
	}
}

// typicalArrays has more elements than the sequences that fit into two bytes, and more than one block.
func typicalArrays() (all []typicalArray) {
	const count = 50_000
	r := rand.New(rand.NewPCG(1, 2))
	numbers := func(name string, width int, most float64, next func(i int) uint64) {
		list := make([]uint64, count)
		for i := range list {
			list[i] = next(i)
		}
		all = append(all, typicalArray{name, numbersOf(width, list...), count, most})
	}
	texts := func(name string, most float64, next func(i int) string) {
		a := Array{Offsets: []int32{0}}
		for i := range count {
			a.Bytes = append(a.Bytes, next(i)...)
			a.Offsets = append(a.Offsets, int32(len(a.Bytes)))
		}
		all = append(all, typicalArray{name, a, count, most})
	}
	var end uint64
	numbers("offsets", 4, 1.25, func(int) uint64 { end += 10 + r.Uint64N(4); return end })
	numbers("offsets of a sparse column", 4, 0.15, func(int) uint64 { end += 12 * uint64(boolToInt(r.IntN(20) == 0)); return end })
	numbers("positions", 8, 0.1, func(i int) uint64 { return uint64(60_000 + i) })
	numbers("a constant", 8, 0.01, func(int) uint64 { return 1_767_225_600_000 })
	numbers("amounts", 16, 2.8, func(int) uint64 { return r.Uint64N(100_000) })
	numbers("indexes", 1, 0.32, func(int) uint64 { return r.Uint64N(5) })
	texts("ids", 3.2, func(int) string { return fmt.Sprint("order-", r.IntN(1_000_000)) })
	texts("sorted ids", 1, func(i int) string { return fmt.Sprint("order-", i) })
	texts("addresses", 3.2, func(int) string { return fmt.Sprintf("%d@example.com", r.IntN(1_000_000)) })
	texts("cells with numbers", 2.7, func(int) string { return fmt.Sprint(float64(r.IntN(100_000)) / 100) })
	texts("times", 1.2, func(i int) string { return time.Unix(1_767_225_600+int64(i), 0).UTC().Format(time.DateTime) })
	texts("hashes", 8.1, func(int) string { return fmt.Sprintf("%016x", r.Uint64()) })
	return all
}

type typicalArray struct {
	name string
	Array
	count     int
	mostBytes float64 // of an element in the frame
}

func TestTypicalColumnsTakeLittleMoreThanTheirEntropy(t *testing.T) {
	for _, a := range typicalArrays() {
		frame := new(Encoder).Append(nil, a.Array)
		if frame == nil {
			t.Errorf("%s are left to a general encoder", a.name)
		} else if size := float64(decodes(t, frame, a.Bytes)) / float64(a.count); size > a.mostBytes {
			t.Errorf("%s take %.2f bytes each, want at most %.2f", a.name, size, a.mostBytes)
		}
	}
}

func TestWhatComesAgainIsLeftToAGeneralEncoder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var numbers []uint64
	sentences := Array{Offsets: []int32{0}}
	for range 1000 {
		numbers = append(numbers, (1+r.Uint64N(20))*0x0123456789ABCDEF)
		for range 3 + r.IntN(5) {
			sentences.Bytes = append(sentences.Bytes, []string{"quick ", "brown ", "foxes ", "jump ", "lazily ", "over ", "dogs "}[r.IntN(7)]...)
		}
		sentences.Offsets = append(sentences.Offsets, int32(len(sentences.Bytes)))
	}
	if new(Encoder).Append(nil, numbersOf(8, numbers...)) != nil || new(Encoder).Append(nil, sentences) != nil {
		t.Error("20 distinct numbers, or sentences of 7 words, suit the encoder")
	}
}

func TestALiteralThatTheSampleMissesGetsACode(t *testing.T) {
	for _, rare := range []byte{'x', 0xE4} {
		digits := bytes.Repeat([]byte("0123456789"), 1000)
		digits[100] = rare
		if n := decodes(t, new(Encoder).appendFrame(nil, Array{Bytes: digits}, onlyLiterals(digits)), digits); n > len(digits)/2 {
			t.Errorf("%d digits and a %q take %d bytes", len(digits), rare, n)
		}
	}
}

// BenchmarkAgainstLibrary shows what the package gains over a general encoder.
func BenchmarkAgainstLibrary(b *testing.B) {
	library, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderCRC(false))
	if err != nil {
		b.Fatal(err)
	}
	var e Encoder
	for _, a := range typicalArrays() {
		run := func(name string, encode func(dst []byte) []byte) {
			b.Run(a.name+"/"+name, func(b *testing.B) {
				var frame []byte
				for b.Loop() {
					frame = encode(frame[:0])
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*a.count), "ns/element")
				b.ReportMetric(float64(len(frame))/float64(a.count), "B/element")
			})
		}
		frame, out, runs := e.Append(nil, a.Array), make([]byte, len(a.Bytes), len(a.Bytes)+32), new(Decoder)
		if runs.Decode(out, frame) {
			run("decode/stride", func([]byte) []byte { runs.Decode(out, frame); return frame })
			run("decode/library", func([]byte) []byte { out, _ = zstd.DecodeTo(out[:0], frame); return frame })
		}
		run("stride", func(dst []byte) []byte { return e.Append(dst, a.Array) })
		run("library", func(dst []byte) []byte { return library.EncodeAll(a.Bytes, dst) })
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(bytes.Repeat([]byte{1, 0, 0, 0, 2, 0, 0, 0}, 300), uint64(4))
	f.Fuzz(func(t *testing.T, array []byte, seed uint64) { roundTrip(t, new(Encoder), array, seed) })
}
