package locator

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
)

// memory is a shard that counts its reads.
type memory struct {
	segments.Source
	body  []byte
	reads *int
}

func (m memory) ReadAt(_ context.Context, p []byte, off int64) error {
	*m.reads++
	copy(p, m.body[off:])
	return nil
}

// stored is a locator, and what it must answer.
type stored struct {
	Shape
	shards []Shard
	want   map[segments.Digest][]Entry
	reads  int
}

func store(digests [][]segments.Digest, shardBytes int64) *stored {
	s := &stored{want: make(map[segments.Digest][]Entry)}
	indexes := make([]segments.IndexPage, len(digests))
	for segment, list := range digests {
		slices.SortFunc(list, func(a, b segments.Digest) int { return bytes.Compare(a[:], b[:]) })
		for row, d := range list {
			indexes[segment] = binary.LittleEndian.AppendUint32(append(indexes[segment], d[:]...), uint32(row))
			s.want[d] = append(s.want[d], Entry{segment, uint32(row)})
		}
	}
	s.Shape = ShapeFor(int64(len(slices.Concat(digests...))), shardBytes)
	for shard := range s.Shards {
		pages := make([][]segments.IndexPage, len(indexes))
		for i := range indexes {
			pages[i] = make([]segments.IndexPage, 1)
			pages[i][0], indexes[i] = s.Split(indexes[i], shard)
		}
		body := s.Encode(bytes.Repeat([]byte{0xff}, 3*blockBytes), shard, pages)
		s.shards = append(s.shards, Shard{memory{body: body, reads: &s.reads}, "shard", int64(len(body))})
	}
	return s
}

// randomDigests returns n digests. With few distinct words they crowd some homes, and repeat.
func randomDigests(seed uint64, n int, words uint64) []segments.Digest {
	list := make([]segments.Digest, n)
	for i := range list {
		z := (seed + uint64(i)) * 0x9e3779b97f4a7c15
		z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
		z = (z ^ z>>27) * 0x94d049bb133111eb
		binary.BigEndian.PutUint64(list[i][:], z%words*(^uint64(0)/(words-1)))
		list[i][15] = byte(z >> 62)
	}
	return list
}

func TestALookupFindsExactlyTheEntriesOfItsDigest(t *testing.T) {
	tier.Slow(t)
	rapid.Check(t, func(t *rapid.T) {
		words := rapid.SampledFrom([]uint64{2, 7, 1 << 40}).Draw(t, "words")
		var digests [][]segments.Digest
		for _, n := range rapid.SliceOfN(rapid.IntRange(0, 600), 1, 5).Draw(t, "entries") {
			digests = append(digests, randomDigests(rapid.Uint64Range(0, 1000).Draw(t, "seed"), n, words))
		}
		s := store(digests, rapid.SampledFrom([]int64{1, 5000, 1 << 20}).Draw(t, "shard bytes"))
		for _, d := range slices.Concat(append(digests, randomDigests(5000, 50, 1<<40))...) {
			if got, err := s.Lookup(t.Context(), s.shards, d); err != nil || !reflect.DeepEqual(got, s.want[d]) {
				t.Fatalf("%x: %v, %v; want %v", d, got, err, s.want[d])
			}
		}
	})
}

func TestNearlyEveryLookupIsOneRead(t *testing.T) {
	digests := randomDigests(1, 100_000, 1<<60)
	s := store([][]segments.Digest{digests}, 1<<20)
	for _, d := range digests {
		if _, err := s.Lookup(t.Context(), s.shards, d); err != nil {
			t.Fatal(err)
		}
	}
	if s.reads > len(digests)*101/100 {
		t.Errorf("%d reads for %d lookups", s.reads, len(digests))
	}
}

func TestDamageIsNeverAWrongAnswer(t *testing.T) {
	tier.Slow(t)
	digests := randomDigests(1, 100, 1<<60)
	s := store([][]segments.Digest{digests}, 1<<20)
	body := s.shards[0].Source.(memory).body
	for at := range body {
		body[at] ^= 0x10
		for _, d := range digests {
			got, err := s.Lookup(t.Context(), s.shards, d)
			if corrupt := new(segments.CorruptError); !errors.As(err, &corrupt) && !reflect.DeepEqual(got, s.want[d]) {
				t.Fatalf("with byte %d changed: %v, %v; want %v", at, got, err, s.want[d])
			}
		}
		body[at] ^= 0x10
	}
}
