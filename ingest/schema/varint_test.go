package schema

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

func TestVarintsAreReadAsByTheStandardLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 10_000 {
		data := binary.AppendUvarint(nil, r.Uint64()>>r.IntN(64))
		data = binary.LittleEndian.AppendUint64(data, r.Uint64())
		data = data[:r.IntN(len(data)+1)]
		got, size := varint(data)
		if want, wantSize := binary.Varint(data); got != want || size != wantSize {
			t.Fatalf("%x: got %d in %d bytes, want %d in %d", data, got, size, want, wantSize)
		}
	}
}
