package segments

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestTheWindowOfZstandardSuitsTheValues(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for want, value := range map[int]func(int) []byte{
		nearWindow: func(i int) []byte {
			return fmt.Appendf(nil, `{"user":"user-%d","n":%d,"shop":"shop-%d","cents":%d,"session":"%016x"}`, r.IntN(1e6), i, r.IntN(1e5), r.IntN(1e5), r.Uint64())
		},
		farWindow: func(i int) []byte { // the same after 50 kB
			b := make([]byte, 100)
			_, _ = rand.NewChaCha8([32]byte{byte(i % 250), byte(i % 500 / 250)}).Read(b)
			return b
		},
	} {
		settings, rows := WriterSettings{Compression: CompressionZstd, BatchBytes: 512 << 10}, make([]Message, 15_000)
		w := NewWriter(settings, Hasher{})
		for i := range rows {
			rows[i] = Message{Position: At(0, int64(i)), BatchSize: 1, Value: value(i)}
			if err := w.Append(&rows[i]); err != nil {
				t.Fatal(err)
			}
		}
		if err := store(t, settings, rows).open(t).Verify(t.Context()); w.window != want || err != nil {
			t.Errorf("the window is %d, want %d; %v", w.window, want, err)
		}
	}
}
