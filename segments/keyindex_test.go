package segments

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestEntriesAreSortedByDigestAndRow(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for name, digest := range map[string]func() (hi, lo uint64){
		"even":           func() (uint64, uint64) { return r.Uint64(), r.Uint64() },
		"hot keys":       func() (uint64, uint64) { return r.Uint64N(5)<<61 | r.Uint64N(3), 0 },
		"one first word": func() (uint64, uint64) { return 1<<64 - 1, r.Uint64N(9) },
	} {
		for _, n := range []int{50_000, 0, 1, 2, 3, 64} {
			var all []entry
			var digests [][16]byte
			for row := range n {
				hi, lo := digest()
				all = append(all, entry{hi, lo, uint32(row)})
				digests = append(digests, all[row].digest())
			}
			got := sortEntries([]indexPart{{entries: groupEntries(nil, digests[:n/3], nil, 0)}, {}, {entries: groupEntries(nil, digests[n/3:], nil, uint32(n/3))}})
			if slices.SortFunc(all, compareEntries); !slices.Equal(got, page(all...)) {
				t.Errorf("%s: %d entries are out of order", name, n)
			}
		}
	}
}

func page(entries ...entry) IndexPage {
	p := make(IndexPage, len(entries)*entryBytes)
	storeEntries(p, entries)
	return p
}

func BenchmarkKeyIndex(b *testing.B) {
	keys := make([][]byte, 200_000)
	column := keyColumn{offsets: []int32{0}}
	for range keys {
		column.data = fmt.Appendf(column.data, "order-%d", rand.N(1_000_000))
		column.offsets = append(column.offsets, int32(len(column.data)))
	}
	var h Hasher
	var part indexPart
	for b.Loop() {
		part.fill(&h, column, make([]byte, len(keys)), 0)
		if _, _, err := writeIndex([]indexPart{part}, head{}, pagesAndFilter); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(keys)), "ns/row")
}

func TestAPageOutOfOrderIsRefused(t *testing.T) {
	var all []entry
	for n := range uint64(8) {
		all = append(all, entry{n >> 2 << 63, n >> 1 & 1 << 63, uint32(n & 1)})
	}
	for i, a := range all {
		for j, b := range all {
			if within, across := page(a, b).check(nil, 2), page(b).check(page(a), 2); (within == nil) != (i < j) || (across == nil) != (i < j) {
				t.Errorf("%v after %v: %v, and on the next page %v", b, a, within, across)
			}
		}
	}
}
