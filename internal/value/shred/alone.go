package shred

import (
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// A column can be read without the shapes of its batch if its member is never an object.

// Objects returns the sorted names of the members of outermost objects that have been shredded as objects themselves. Fields does
// not tell them: {"a":{"b":null}} has no column.
func (s *Schema) Objects() []string { return slices.Sorted(maps.Keys(s.objects)) }

// AppendJSON adds JSON with the value of a leaf. The original may have had other escapes, or more zeros after its decimals.
// It reports false if the column is damaged.
func (a *Array) AppendJSON(dst []byte, row int) ([]byte, bool) {
	if a.Kind == Text {
		return jsonscan.AppendQuote(dst, a.Text(row))
	}
	return a.appendLeaf(dst, row, 0)
}

// AppendNumber is Array.AppendJSON for a column of numbers.
func AppendNumber(dst []byte, a *Array, row int) ([]byte, bool) {
	return appendNumber(dst, a.scaledNumber(row), a.Scale, 0)
}
