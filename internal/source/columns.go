package source

import (
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/colname"
	"github.com/ledgerfold/ledgerfold/internal/jsonscan"
)

// Columns returns the names of the members that the values of a sample have, in the order of the alphabet.
func (s *Sample) Columns() []string {
	names := make(map[string]bool)
	var scanner jsonscan.Scanner
	for _, r := range slices.Concat(s.Parts...) {
		if len(r.Value) == 0 || r.Value[0] != '{' {
			continue
		}
		if _, err := scanner.Value(r.Value); err != nil {
			continue
		}
		for _, m := range scanner.Members {
			names[string(jsonscan.Unquote(new([]byte), r.Value[m.NameFrom:m.NameTo]))] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// AreDifferentTables reports whether rows with some columns and rows with others are unlikely to belong to one table: each side has
// columns of its own, and they share at most half of all. A table that gains or loses columns stays the same.
func AreDifferentTables(a, b []string) bool {
	const inA, inB = 1, 2
	sides := make(map[string]int)
	for _, name := range a {
		sides[colname.Key(name)] |= inA
	}
	for _, name := range b {
		sides[colname.Key(name)] |= inB
	}
	var counts [1 + (inA | inB)]int
	for _, side := range sides {
		counts[side]++
	}
	return counts[inA] > 0 && counts[inB] > 0 && 2*counts[inA|inB] <= len(sides)
}
