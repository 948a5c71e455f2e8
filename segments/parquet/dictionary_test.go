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
