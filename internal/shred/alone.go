package shred

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/jsonscan"
)

// A column can be read without the shapes of its batch if its member is never an object.

// Objects returns the sorted names of the members of outermost objects that have been shredded as objects themselves. Fields does
// not tell them: {"a":{"b":null}} has no column.
func (s *Shredder) Objects() []string {
	names := slices.Clone(s.forgottenObjects)
	for name, m := range s.root.members {
		if m.object != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// AppendJSON adds JSON with the value of a leaf. The original may have had other escapes, or more zeros after its decimals.
// It reports false if the column is damaged.
func (a *Array) AppendJSON(dst []byte, row int) ([]byte, bool) {
	if a.Kind == Text {
		return jsonscan.AppendQuote(dst, a.Text(row))
	}
	return a.appendLeaf(dst, row, 0)
}
