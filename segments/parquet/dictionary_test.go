package parquet

import (
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go"
)

func TestValuesWithTheSameHashGetNoDictionary(t *testing.T) {
	values := slices.Repeat([]string{"a", "b", "c"}, 100)
	p := *textTypes[parquet.ByteArray]
	var d dictionary[string]
	if !d.build(values, &p) {
		t.Fatal("three values that repeat have no dictionary")
	}
	p.hash = func(v string) uint64 { return uint64(v[0] / 2) }
	if d.build(values, &p) {
		t.Errorf("the dictionary %q was accepted", d.entries)
	}
}

// Otherwise the seed of the process would decide whether a column of amounts with both signs has a dictionary.
func TestNumbersWithOppositeSignsGetADictionaryWithEachSeed(t *testing.T) {
	// A hash that folds a product of 128 bits gives each of these the same hash as its complement.
	for _, seeded := range []uint64{0x4465457ba59634ff, 0x50610b9b510cb1eb, 0xe0b00216ce0977ba} {
		n := int64(seeded ^ numberSeed)
		var d dictionary[int64]
		if !d.build(slices.Repeat([]int64{n, ^n}, 100), numberTypes[parquet.Double]) {
			t.Errorf("%v and %v repeat, and have no dictionary", doubleOf(n), doubleOf(^n))
		}
	}
}
