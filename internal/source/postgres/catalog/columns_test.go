package catalog

import (
	"fmt"
	"strings"
	"testing"
)

func TestColumnsOfEarlierChangesAreIdentifiedOrLeftUnknown(t *testing.T) {
	// The table has the columns id, n and doc behind one that was dropped.
	own := []attribute{{Number: 1, IsDropped: true}}
	for i, name := range []string{"id", "n", "doc"} {
		own = append(own, attribute{Number: i + 2, Name: name, isPublished: true})
	}
	table := &Table{OID: 1, attributes: own, layouts: map[uint32][]attribute{1: own}}
	for earlier, want := range map[string]string{
		"id n doc":      "[2 3 4]",
		"id n":          "[2 3]",
		"old id n doc":  "[0 2 3 4]",
		"old key n doc": "[0 2 3 4]",
		"key n doc":     "[2 3 4]",
		"key other doc": "[2 3 4]",
		"id doc n":      "[2 3 4]",
		"old key n":     "[0 0 3]", // either of the first two may be the key
		"n id doc":      "[0 0 0]",
	} {
		if got := fmt.Sprint(table.NumbersOf(1, strings.Fields(earlier), nil)); got != want {
			t.Errorf("%s: got %s, want %s", earlier, got, want)
		}
	}
}
