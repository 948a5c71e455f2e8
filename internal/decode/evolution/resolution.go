package evolution

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// If the source assigns the positions, a record that is read again is compared with its row. That row may have got the aliases and
// defaults of a later schema, which depend on its position. So the topic keeps the chains that it has applied to such records.

// Resolution says how the records of one schema were read from a position on.
type Resolution struct {
	Digest uint32            `json:"digest"` // of their schema
	From   segments.Position `json:"from"`
	Chain  Chain             `json:"chain,omitempty"`
}

// Resolutions are in the order of their positions.
type Resolutions []Resolution

// At returns the chain that a record of a schema has got at a position. It is empty if the record was stored as it was sent.
func (all Resolutions) At(digest uint32, at segments.Position) Chain {
	for _, r := range slices.Backward(all) {
		if r.Digest == digest && !r.From.After(at) {
			return r.Chain
		}
	}
	return nil
}

// With returns the list with one more resolution, unless that changes nothing.
func (all Resolutions) With(r Resolution) Resolutions {
	if slices.EqualFunc(all.At(r.Digest, r.From), r.Chain, (*Rules).Equal) {
		return all
	}
	more := append(slices.Clone(all), r)
	slices.SortStableFunc(more, func(a, b Resolution) int { return a.From.Compare(b.From) })
	return more
}
