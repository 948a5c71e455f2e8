package record

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/segments"
)

func TestDigestsAreTheXXH64OfTheirParts(t *testing.T) {
	r, little := rand.New(rand.NewPCG(1, 2)), binary.LittleEndian
	var d Digester
	for range 300 {
		a, b := r.Uint64(), r.Uint64()
		if Mix(a, b) != xxhash.Sum64(little.AppendUint64(little.AppendUint64(nil, a), b)) {
			t.Fatalf("Mix(%d, %d) is another digest", a, b)
		}

		m := segments.Message{Key: bytes.Repeat([]byte("k"), r.IntN(9)), Value: bytes.Repeat([]byte("v"), r.IntN(1<<r.IntN(17))), PublishTime: Untimed}
		parts := append(little.AppendUint64(make([]byte, 8), uint64(len(m.Key))), m.Key...)
		parts = append(little.AppendUint64(parts, uint64(len(m.Value))), m.Value...)
		want := xxhash.Sum64(little.AppendUint64(parts, uint64(m.PublishTime)))
		if d.Digest(&Record{Messages: []segments.Message{m}}) != want || d.DigestOfRow(m.Key, m.Value, m.EventTime) != want {
			t.Fatalf("a key of %d bytes and a value of %d have another digest", len(m.Key), len(m.Value))
		}
	}
}

// Sources store checksums of these digests.
func TestTheDigestOfAValueStaysAsItIs(t *testing.T) {
	const pinned = 0x7fb54ea49174d894
	if got := DigestOfValue([]byte("k1"), HashOfValue([]byte(`{"id":"k1"}`))); got != pinned {
		t.Errorf("the digest is %#x, want %#x", got, uint64(pinned))
	}
}
