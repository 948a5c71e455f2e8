package stride

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func decodes(t testing.TB, frame, want []byte) (frameBytes int) {
	t.Helper()
	got, err := zstd.DecodeTo(nil, frame)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes came back as %d others: %v", len(want), len(got), err)
	}
	return len(frame)
}

// roundTrip tries each matcher. The bytes also say where the texts end.
func roundTrip(t testing.TB, e *Encoder, array []byte, width int) {
	t.Helper()
	decodes(t, e.AppendRecords(nil, array, width), array)
	decodes(t, e.AppendNumbers(nil, array, 4<<(width%3)), array)
	offsets := []int32{0}
	for i, b := range array {
		if b == 0 || i%width == 0 && width > 1 {
			offsets = append(offsets, int32(i))
		}
		if b == 1 { // a null
			offsets = append(offsets, offsets[len(offsets)-1])
		}
	}
	decodes(t, e.AppendPrefixed(nil, array, append(offsets, int32(len(array)))), array)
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
	for range 1500 {
		width := 1 << r.IntN(6)
		roundTrip(t, &e, randomRuns(r, width), width)
	}
}

func TestAnOffsetTakesLittleMoreThanAByte(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	const count = 50_000 // more sequences than fit into two bytes, and more than one block
	var offsets []byte
	for i, end := 0, 0; i < count; i, end = i+1, end+10+r.IntN(4) {
		offsets = little.AppendUint32(offsets, uint32(end))
	}
	if n := decodes(t, new(Encoder).AppendNumbers(nil, offsets, 4), offsets); !Suits(offsets, 4) || n > count*5/4 {
		t.Errorf("%d offsets take %d bytes", count, n)
	}
}

func TestNumbersThatComeAgainAreLeftToAGeneralEncoder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var array []byte
	for range 1000 {
		array = little.AppendUint64(array, (1+r.Uint64N(20))*0x0123456789ABCDEF)
	}
	if Suits(array, 8) {
		t.Error("20 distinct numbers suit the encoder")
	}
}

func TestIDsTakeLittleMoreThanTheirDigits(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	const count = 50_000
	var ids, addresses []byte
	idEnds, addressEnds := []int32{0}, []int32{0}
	for range count {
		ids = fmt.Appendf(ids, "order-%d", r.IntN(1_000_000))
		addresses = fmt.Appendf(addresses, "user%d@example.com", r.IntN(1_000_000))
		idEnds, addressEnds = append(idEnds, int32(len(ids))), append(addressEnds, int32(len(addresses)))
	}
	if n := decodes(t, new(Encoder).AppendPrefixed(nil, ids, idEnds), ids); !SuitsPrefixed(ids, idEnds) || n > count*7/2 {
		t.Errorf("%d ids take %d bytes", count, n)
	}
	if SuitsPrefixed(addresses, addressEnds) {
		t.Error("texts with a long end in common suit the encoder")
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(bytes.Repeat([]byte{1, 0, 0, 0, 2, 0, 0, 0}, 30), uint8(4))
	f.Fuzz(func(t *testing.T, array []byte, width uint8) { roundTrip(t, new(Encoder), array, 1+int(width)) })
}
