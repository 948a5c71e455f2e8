package database

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestEqualRowsArePairedOneToOne(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		var wantPlaces, places []Place
		var wantPairs, wantStale, pairs, stale int
		twins := &twinPairs{pair: func(stored *StoredRow, row *TableRow) error {
			switch {
			case row == nil:
				stale++
				return nil
			case stored != nil && stored.Values != row.Values:
				t.Fatalf("the rows %x and %x are paired", stored.Values, row.Values)
			case stored != nil:
				pairs++
			}
			places = append(places, row.Place)
			return nil
		}}
		for kind := range 5 {
			values, id := segments.Digest{byte(kind)}, reconcile.Identity{uint64(kind)}
			inTable, inTopic := r.IntN(4), r.IntN(4)
			at := Place{Part: r.IntN(3)}
			for range inTable {
				at.Row += 1 + r.Uint64N(300)
				if r.IntN(3) == 0 {
					at = Place{at.Part + 1, r.Uint64N(5)}
				}
				wantPlaces = append(wantPlaces, at)
				_ = twins.take(nil, &TableRow{Place: at, ID: id, Values: values})
			}
			for range inTopic {
				_ = twins.take(&StoredRow{ID: id, Values: values}, nil)
			}
			wantPairs, wantStale = wantPairs+min(inTable, inTopic), wantStale+max(inTopic-inTable, 0)
		}
		_ = twins.end()
		if pairs != wantPairs || stale != wantStale || !slices.Equal(places, wantPlaces) {
			t.Fatalf("%d pairs, %d stale rows and the places %v; want %d, %d and %v", pairs, stale, places, wantPairs, wantStale, wantPlaces)
		}
	}
}
