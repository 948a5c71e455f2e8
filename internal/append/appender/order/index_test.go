package order

import (
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestTheIndexHasTheNewestTimeOfEachKeyAlsoInAFile(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	hasher := segments.NewHasher([segments.SecretBytes]byte{1})
	digest := func(key int) segments.Digest { return hasher.Digest([]byte{byte(key), byte(key >> 8)}) }
	for _, maxMemory := range []int64{0, 64 << 10} {
		dice := rand.New(rand.NewPCG(1, 2))
		x, want := newIndex(maxMemory), make(map[int]segments.Instant)
		const keys = 2000
		for key := range keys {
			want[key] = fold.Untimed
		}
		for range 2 * keys {
			key, at := dice.IntN(keys), segments.Instant{Millis: segments.Millis(dice.IntN(5) - 2), Nanos: dice.Int32N(3)}
			want[key] = fold.Later(want[key], at)
			if err := x.add(digest(key), at); err != nil {
				t.Fatal(err)
			}
		}
		if hasFile := x.file != nil; hasFile != (maxMemory > 0) {
			t.Errorf("with a memory limit of %d, the index is in a file: %t", maxMemory, hasFile)
		}
		for key := range keys {
			if got, err := x.newest(digest(key)); err != nil || got != want[key] {
				t.Fatalf("key %d: got %v, %v, want %v", key, got, err, want[key])
			}
		}
	}
}
