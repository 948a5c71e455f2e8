package highway

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestKeysOfAnyLengthGetTheHashOfTheLibrary(t *testing.T) {
	r := rand.NewChaCha8([32]byte{1})
	for range 200 {
		var secret [32]byte
		_, _ = r.Read(secret[:])
		offsets := []int32{0}
		for range r.Uint64() % 100 {
			offsets = append(offsets, offsets[len(offsets)-1]+int32(r.Uint64()%(1<<(r.Uint64()%9))))
		}
		data := make([]byte, offsets[len(offsets)-1])
		_, _ = r.Read(data)
		got, want := make([][16]byte, len(offsets)-1), make([][16]byte, len(offsets)-1)
		Sum128(got, data, offsets, &secret)
		sumPortable(want, data, offsets, &secret)
		for i := range want {
			if got[i] != want[i] {
				t.Fatalf("the key %x has the hash %x, want %x", data[offsets[i]:offsets[i+1]], got[i], want[i])
			}
		}
	}
}

func BenchmarkKernels(b *testing.B) {
	var data []byte
	offsets := []int32{0}
	for i := range 10_000 {
		data = fmt.Append(data, "order-", i*7919%1_000_000)
		offsets = append(offsets, int32(len(data)))
	}
	sums := make([][16]byte, len(offsets)-1)
	for name, kernel := range map[string]func([][16]byte, []byte, []int32, *[32]byte){"chosen": Sum128, "portable": sumPortable} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				kernel(sums, data, offsets, new([32]byte))
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(sums)), "ns/key")
		})
	}
}
