package evolution

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// If the source assigns the positions, a record that is read again is compared with its row. That row may have got the aliases and
// defaults of a later schema, which depend on its position. So the topic keeps the chains that it has applied to such records.

// Resolutions says how the records of each schema were read at each position. The zero value has changed no record.
type Resolutions struct {
	Steps []resolution `json:"steps"` // in the order of their positions
	Rules []*Rules     `json:"rules"` // each once, since many steps share them
}

// resolution is the chain for the records of one schema from a position on.
type resolution struct {
	Digest uint32            `json:"digest"`
	From   segments.Position `json:"from"`
	Chain  []int             `json:"chain,omitempty"` // indexes of Resolutions.Rules
}

// At returns the chain that a record of a schema has got at a position. It is empty if the record was stored as it was sent.
func (all Resolutions) At(digest uint32, at segments.Position) Chain {
	for _, step := range slices.Backward(all.Steps) {
		if step.Digest == digest && !step.From.After(at) {
			return all.chainOf(step)
		}
	}
	return nil
}

func (all Resolutions) chainOf(step resolution) (chain Chain) {
	for _, index := range step.Chain {
		chain = append(chain, all.Rules[index])
	}
	return chain
}

// With returns the resolutions after the records of a schema have got a chain from a position on.
func (all Resolutions) With(digest uint32, from segments.Position, chain Chain) Resolutions {
	if slices.EqualFunc(all.At(digest, from), chain, (*Rules).Equal) {
		return all
	}
	step := resolution{Digest: digest, From: from}
	for _, rules := range chain {
		if !slices.ContainsFunc(all.Rules, rules.Equal) {
			all.Rules = append(slices.Clip(all.Rules), rules)
		}
		step.Chain = append(step.Chain, slices.IndexFunc(all.Rules, rules.Equal))
	}
	all.Steps = append(slices.Clone(all.Steps), step)
	slices.SortStableFunc(all.Steps, func(a, b resolution) int { return a.From.Compare(b.From) })
	return all
}

// Join returns the resolutions with those of another import of the same log.
func (all Resolutions) Join(other Resolutions) Resolutions {
	for _, step := range other.Steps {
		all = all.With(step.Digest, step.From, other.chainOf(step))
	}
	return all
}
