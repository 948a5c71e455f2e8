package compactor

import (
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// reclaimable is the function of this name, with two more rules for Frequent. Each run reads the index of each segment,
// and a table marks rows in each of its files, so for tiny segments requests cost more than bytes.
//
// Segments are joined if their tombstones are of the same half of the retention. Else a run a minute, each with
// a delete, would keep 1,440 segments. The other rule is that of withTiny. With fold=all the age of tombstones does not matter.
func (p Policy) reclaimable(tier []segmentSize, s manifest.Settings) []group {
	tier = p.withJoinableAges(tier, s)
	return p.withTiny(reclaimable(tier, s.MaxDeadShare, s.SegmentBytes), tier, s)
}

// withJoinableAges returns a tier in which the segments that may be joined have the same age.
func (p Policy) withJoinableAges(tier []segmentSize, s manifest.Settings) []segmentSize {
	if s.Fold == manifest.FoldAll {
		tier = slices.Clone(tier)
		for i := range tier {
			tier[i].age = time.Time{}
		}
	} else if p.Frequent {
		tier = slices.Clone(tier)
		for i := range tier {
			tier[i].age = tier[i].age.Truncate(time.Duration(s.TombstoneRetention / 2))
		}
	}
	return tier
}

// rollUps finds the originals that are joined.
//
// Frequent runs always leave tiny ones at the end, which lower the mean size in waitsForMore. So here the size of the first one decides.
// Waiting costs little, because no run opens a folded original.
func (p Policy) rollUps(originals []segmentSize, s manifest.Settings) []group {
	groups := reclaimable(originals, 1, s.SegmentBytes)
	if p.Frequent {
		groups = slices.DeleteFunc(groups, func(g group) bool {
			n, _, size := sum(originals[g.from:g.to])
			return g.to == len(originals) && originals[g.from].size >= mediumBytes && hasRoomForMore(n, size, s.SegmentBytes)
		})
	}
	return p.withTiny(groups, originals, s)
}

// withTiny adds the groups of Frequent: three tiny segments are joined already, with each one before them that has
// at most twice their size. So a row's segment grows by half each time that it is written, and no run has to
// open many.
func (p Policy) withTiny(groups []group, tier []segmentSize, s manifest.Settings) []group {
	if !p.Frequent {
		return groups
	}
	isTiny := func(i int) bool {
		isTaken := slices.ContainsFunc(groups, func(g group) bool { return g.from <= i && i < g.to })
		return !isTaken && tier[i].size < min(mediumBytes, s.SegmentBytes/joinLeast)
	}
	for _, g := range neighbours(tier, isTiny) {
		from, size := g.to, int64(0)
		for from > g.from && (size == 0 || tier[from-1].size <= 2*size) {
			from--
			size += tier[from].size
		}
		for from < g.to && tier[from].rows == 0 { // another group may begin with it
			from++
		}
		if n, _, _ := sum(tier[from:g.to]); n >= 3 {
			groups = append(groups, group{from, g.to})
		}
	}
	return inOrder(groups, len(tier))
}
