package compactor

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/segments"
)

// hits is a joiner that notes the rows of older segments that it gets, by the digest of their key.
type hits map[[2]uint64][]candidate

func (hits) build(*slot, candidate) {}
func (hits) finish(*slot)           {}
func (h hits) probe(s *slot, c candidate) {
	h[[2]uint64{s.hi, s.lo}] = append(h[[2]uint64{s.hi, s.lo}], c)
}

// Whichever way an older segment is searched for new keys, the same rows are found, and no
// deleted ones.
func TestEachSearchFindsTheSameRows(t *testing.T) {
	const rows = 20_000 // five pages
	w := newWorld(t, "max_dead_share=1", "segment_bytes=64MiB")
	w.add(distinct(0, rows))
	w.run()
	var deleted strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&deleted, "1:%d k0-%d\n", i, i*6)
	}
	w.add(deleted.String())
	w.run()
	for _, n := range []int{1, 3, 100, 9000} {
		rng := rand.New(rand.NewPCG(uint64(n), 0))
		var news strings.Builder
		for i := range n {
			fmt.Fprintf(&news, "%d:%d k0-%d=new\n", n+1, i, rng.IntN(2*rows))
		}
		w.add(news.String())
		m := w.version()
		original := &source{topic: w.Topic.Topic, segment: m.originals[len(m.originals)-1]}
		w.Must(original.openOriginal(t.Context(), m.Manifest, original.segment.Range, 0))
		parts, err := build(t.Context(), []*stream{{source: original, all: true}}, segments.AllDigests(), 1<<20, true, hits{})
		w.Must(err)
		tables := newTables(parts)
		var found []hits
		for _, way := range []func(s *stream, h hits) error{
			func(s *stream, h hits) error { return s.probeAll(t.Context(), segments.AllDigests(), tables, h) },
			func(s *stream, h hits) error { return s.probeFor(t.Context(), tables.sorted(), tables, h) },
			func(s *stream, h hits) error {
				keys, err := s.filter(t.Context(), tables.sorted())
				w.Must(err)
				return s.probeFor(t.Context(), keys, tables, h)
			},
			func(s *stream, h hits) error { return s.probe(t.Context(), segments.AllDigests(), tables, 1, h) },
		} {
			older, h := &source{topic: w.Topic.Topic, segment: m.compacted[0], older: true}, hits{}
			w.Must(older.open(t.Context()))
			w.Must(way(&stream{source: older, place: 7}, h))
			found = append(found, h)
		}
		for i, h := range found {
			if !reflect.DeepEqual(h, found[0]) || n > 3 && (len(h) < n/4 || len(h) > n/2) {
				t.Errorf("%d new keys: way %d finds %d, and the first one %d", n, i, len(h), len(found[0]))
			}
		}
	}
}

// A run over one new message reads a page of the key index of each older segment, and no
// deletion vector but that of the segment that has the key.
func TestOneMessageCostsAPageOfEachKeyIndex(t *testing.T) {
	tier.Slow(t)
	w := newWorld(t, "segment_bytes=1MiB")
	for ledger := range 2 {
		w.add(distinct(ledger, 30_000))
	}
	w.run()
	w.add("7:0 k0-1\n7:1 k0-20000\n7:2 k1-1")
	w.run()
	w.add("8:0 k1-2=new")
	olders := int64(len(live(w.version().compacted)))
	counted := count.New(w.Store)
	r, err := Run(t.Context(), w.Through(counted), w.job())
	w.Must(err)
	if r.Older.Superseded != 1 {
		t.Errorf("older rows %+v", r.Older)
	}
	const heads = 8 << 10
	if c := counted.Snapshot(); c.BytesRead > olders*(pageMemory+heads)+32<<10 || c.Requests() > 2*olders+14 {
		t.Errorf("requests %+v, want a head and a page for each of %d older segments", c, olders)
	}
	w.verify()
}
