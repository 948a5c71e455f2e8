package stride

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func roundTrip(t testing.TB, e *Encoder, array []byte, width int) (frameBytes int) {
	t.Helper()
	frame := e.AppendFrame(nil, array, width)
	got, err := zstd.DecodeTo(nil, frame)
	if err != nil || !bytes.Equal(got, array) {
		t.Fatalf("%d bytes with width %d came back as %d others: %v", len(array), width, len(got), err)
	}
	return len(frame)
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
	for range 3000 {
		width := 1 << r.IntN(5)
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
	if n := roundTrip(t, new(Encoder), offsets, 4); !Suits(offsets, 4) || n > count*5/4 {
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

func FuzzFrames(f *testing.F) {
	f.Add(bytes.Repeat([]byte{1, 0, 0, 0, 2, 0, 0, 0}, 30), uint8(4))
	f.Fuzz(func(t *testing.T, array []byte, width uint8) { roundTrip(t, new(Encoder), array, 1+int(width)) })
}
