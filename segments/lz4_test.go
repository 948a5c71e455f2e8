package segments

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/pierrec/lz4/v4"
)

// repetitive returns n bytes that alternate between random bytes and copies of earlier ones, each of at most a length.
func repetitive(random *rand.Rand, n, length int) []byte {
	data := []byte{0}
	for len(data) < n {
		for range random.IntN(length) {
			data = append(data, byte(random.Uint32()))
		}
		distance := 1 + random.IntN(min(len(data), 1<<random.IntN(18)))
		for range random.IntN(length) {
			data = append(data, data[len(data)-distance])
		}
	}
	return data[:n]
}

// checkLZ4 checks that the library decodes the frame of data, and that a used encoder writes the same frame as a new one.
func checkLZ4(t *testing.T, used *lz4Encoder, data []byte) {
	t.Helper()
	frame := used.appendFrame(nil, data)
	got := make([]byte, len(data))
	if err := decompress(codecLZ4, got, frame); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("a frame of %d bytes decodes to other bytes: %v", len(data), err)
	}
	if !bytes.Equal(frame, new(lz4Encoder).appendFrame(nil, data)) {
		t.Fatalf("a frame of %d bytes depends on earlier frames", len(data))
	}
}

func TestTheLibraryDecodesEachLZ4Frame(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	e := new(lz4Encoder)
	for _, from := range []int{1, lz4BlockBytes - 20} {
		for n := from; n < from+40; n++ {
			checkLZ4(t, e, make([]byte, n))
			for _, length := range []int{8, 40, 600, 2 * lz4BlockBytes} {
				checkLZ4(t, e, repetitive(random, n, length))
			}
		}
	}
}

func FuzzLZ4(f *testing.F) {
	f.Add([]byte(`{"id":1,"status":"paid"}`), uint8(3))
	e := new(lz4Encoder)
	f.Fuzz(func(t *testing.T, data []byte, copies uint8) {
		checkLZ4(t, e, bytes.Repeat(data, 1+int(copies)))
	})
}

// The decoder of the library accepts blocks that the reference decoder refuses: those with a match too near their end.
func TestAnLZ4BlockEndsWithLiterals(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 0))
	e := new(lz4Encoder)
	for range 2000 {
		n := copy(e.block[:], repetitive(random, 1+random.IntN(200), 40))
		rest := e.compress(n)
		length := func(inToken byte) int {
			sum := int(inToken)
			for continues := inToken == lz4TokenLength; continues; rest = rest[1:] {
				sum += int(rest[0])
				continues = rest[0] == 255
			}
			return sum
		}
		for at := 0; ; {
			token := rest[0]
			rest = rest[1:]
			literals := length(token >> 4)
			if len(rest) == literals {
				break
			}
			rest = rest[literals+2:]
			from := at + literals
			at = from + lz4MinMatch + length(token&15)
			if from > n-lz4LastMatch || at > n-lz4LastLiterals {
				t.Fatalf("a block of %d bytes has a match from %d to %d", n, from, at)
			}
		}
	}
}

func TestLZ4FramesOfRowsAreNoLargerThanThoseOfTheLibrary(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 0))
	var rows []byte
	for i := range 5000 {
		rows = fmt.Appendf(rows, `{"id":"order-%d","seq":%d,"amount":%.2f,"address":"%d Station Road","trace":"%016x"}`,
			random.IntN(1e6), i, 1000*random.Float64(), random.IntN(200), random.Uint64())
	}
	var library bytes.Buffer
	w := lz4.NewWriter(&library)
	if err := w.Apply(lz4.ChecksumOption(false), lz4.BlockSizeOption(lz4.Block64Kb)); err != nil {
		t.Fatal(err)
	}
	w.Write(rows)
	w.Close()
	if got := len(new(lz4Encoder).appendFrame(nil, rows)); got > library.Len() {
		t.Errorf("the frame has %d bytes, and that of the library %d", got, library.Len())
	}
}

// BenchmarkLZ4AgainstLibrary shows what the encoder gains over that of the library.
func BenchmarkLZ4AgainstLibrary(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 0))
	var rows []byte
	for i := 0; len(rows) < DefaultBatchBytes; i++ {
		rows = fmt.Appendf(rows, `{"id":"order-%d","seq":%d,"customer":"customer-%d","amount":%d.%02d,"trace":"%016x"}`,
			random.IntN(1e6), i, random.IntN(50_000), random.IntN(1000), random.IntN(100), random.Uint64())
	}
	own, library := new(lz4Encoder), lz4.NewWriter(nil)
	if err := library.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)); err != nil {
		b.Fatal(err)
	}
	var frame bytes.Buffer
	run := func(name string, encode func()) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(rows)))
			for b.Loop() {
				frame.Reset()
				encode()
			}
			b.ReportMetric(float64(frame.Len())/float64(len(rows)), "stored/B")
		})
	}
	run("own", func() { frame.Write(own.appendFrame(frame.AvailableBuffer(), rows)) })
	run("library", func() {
		library.Reset(&frame)
		if _, err := library.Write(rows); err != nil || library.Close() != nil {
			b.Fatal(err)
		}
	})
}
