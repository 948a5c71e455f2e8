package segments

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// randomEntries is n entries of about half as many digests, sorted.
func randomEntries(n int, seed uint64) []entry {
	random := rand.New(rand.NewPCG(seed, 0))
	entries := make([]entry, n)
	for i := range entries {
		entries[i] = entry{hi: random.Uint64(), lo: random.Uint64(), row: uint32(i)}
		if i%2 == 1 {
			entries[i].hi, entries[i].lo = entries[i-1].hi, entries[i-1].lo
		}
	}
	slices.SortFunc(entries, compareEntries)
	return entries
}

// TestAFilterLetsAllItsDigestsThrough draws numbers of entries, and also digests
// at the edges of what there is.
func TestAFilterLetsAllItsDigestsThrough(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entries := randomEntries(rapid.IntRange(0, 500).Draw(t, "entries"), rapid.Uint64().Draw(t, "seed"))
		edge := rapid.SampledFrom([]uint64{0, 1, 1 << 63, 1<<64 - 1})
		for range rapid.IntRange(1, 3).Draw(t, "edges") {
			entries = append(entries, entry{hi: edge.Draw(t, "hi"), lo: edge.Draw(t, "lo")})
		}
		slices.SortFunc(entries, compareEntries)
		f := newFilter(page(entries...))
		for _, e := range entries {
			if !f.MayHold(e.digest()) {
				t.Fatalf("a filter of %d entries does not know %s", len(entries), e.digest())
			}
		}
	})
}

// TestAFilterHoldsBackMostOtherDigests counts. The seed is fixed, and so is the
// count.
func TestAFilterHoldsBackMostOtherDigests(t *testing.T) {
	const keys, asked = 50_000, 200_000
	f := newFilter(page(randomEntries(2*keys, 1)...))
	if len(f) > 2*keys+filterBlockBytes {
		t.Errorf("a filter of %d digests has %d bytes", keys, len(f))
	}
	random, through := rand.New(rand.NewPCG(2, 0)), 0
	for range asked {
		var d Digest
		binary.BigEndian.PutUint64(d[:8], random.Uint64())
		binary.BigEndian.PutUint64(d[8:], random.Uint64())
		if f.MayHold(d) {
			through++
		}
	}
	t.Logf("%d of %d get through", through, asked)
	if through == 0 || through > asked/500 {
		t.Errorf("%d of %d get through, want about one in a thousand", through, asked)
	}
}

// FuzzFilter asks any bytes for any digest: nothing panics.
func FuzzFilter(f *testing.F) {
	f.Add([]byte{}, make([]byte, 16))
	f.Add(make([]byte, filterBlockBytes-1), make([]byte, 16))
	f.Add([]byte(newFilter(page(randomEntries(99, 3)...))), slices.Repeat([]byte{0xFF}, 16))
	f.Fuzz(func(t *testing.T, filter, digest []byte) {
		if len(digest) < len(Digest{}) {
			return
		}
		d := Digest(digest)
		if !Filter(filter).MayHold(d) && len(filter) < filterBlockBytes {
			t.Fatalf("a filter of %d bytes knows what is not there", len(filter))
		}
	})
}

// TestOneLookupOfManyDigestsFindsWhatManyFind looks up digests of keys that are
// there, some in several pages, and of others, and counts the reads.
func TestOneLookupOfManyDigestsFindsWhatManyFind(t *testing.T) {
	rows := someRows(8, 20000)
	s := store(t, WriterSettings{}, rows)
	f := s.open(t)
	rapid.Check(t, func(t *rapid.T) {
		var digests []Digest
		for range rapid.IntRange(0, 40).Draw(t, "digests") {
			d := testHasher().Digest(rapid.SliceOfN(rapid.Byte(), 0, 2).Draw(t, "key"))
			if key := rapid.SampledFrom(rows).Draw(t, "row").Key; key != nil && rapid.Bool().Draw(t, "there") {
				d = testHasher().Digest(key)
			}
			digests = append(digests, d)
		}
		slices.SortFunc(digests, Digest.Compare)
		s.index.reads.Store(0)
		s.index.read.Store(0)
		found, err := f.Lookup(t.Context(), digests)
		if err != nil || len(found) != len(digests) {
			t.Fatalf("found %d, %v, want %d", len(found), err, len(digests))
		}
		if read := s.index.read.Load(); read != f.LookupBytes(digests) || s.index.reads.Load() > int64(len(f.head.Fences)) {
			t.Fatalf("%d bytes in %d reads, want %d", read, s.index.reads.Load(), f.LookupBytes(digests))
		}
		for i, d := range digests {
			alone, err := f.Lookup(t.Context(), []Digest{d})
			if err != nil || !slices.Equal(found[i], alone[0]) {
				t.Fatalf("%s has rows %v, and %v alone, %v", d, found[i], alone, err)
			}
		}
	})
}
