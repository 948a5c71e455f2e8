package compactor

import (
	"context"
	"slices"
	"sort"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/topic/members"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// wholeRows implements valueMerger.
func (m *merger) wholeRows(ctx context.Context) segments.CopyFilter {
	if m.filter == nil {
		m.filter = &wholeRowFilter{turn: make(chan struct{}, 1)}
		m.filter.find = func() (map[string]bool, bool) { return m.donatedMembers(ctx) }
	}
	return m.filter
}

// wholeRowFilter accepts rows that have every member that any donor has. Many producers send whole rows, although their topic would merge them.
type wholeRowFilter struct {
	turn chan struct{}                  // is held while find waits for the store. A simulated clock would stand still behind a mutex
	find func() (map[string]bool, bool) // nil once it has been called

	names   map[string]bool
	isKnown bool
}

// donated returns the result of merger.donatedMembers.
func (f *wholeRowFilter) donated() (_ map[string]bool, isKnown bool) {
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	if f.find != nil {
		f.names, f.isKnown = f.find()
		f.find = nil
	}
	return f.names, f.isKnown
}

// Accepts implements segments.CopyFilter.
func (f *wholeRowFilter) Accepts(block *segments.Rows, rows []int) bool {
	shapes := block.Shapes()
	if !members.AreInShapes(block, slices.Values(rows)) {
		return false
	}
	count := -1
	haveSameCount := shred.EachShape(shapes, members.UpTo(block.Len()), func(names [][]byte) bool {
		isSame := count < 0 || count == len(names)
		count = len(names)
		return isSame
	})
	if !haveSameCount { // so the block has updates, and the names of the donors need not be read
		return false
	}
	donated, isKnown := f.donated()
	return isKnown && shred.EachShape(shapes, slices.Values(rows), func(names [][]byte) bool {
		lacking := len(donated)
		for _, name := range names {
			if donated[string(name)] {
				lacking--
			}
		}
		return lacking == 0
	})
}

// donatedMembers returns the names of the members in the blocks that have donors. It reads no column of their values. It reports false if it
// cannot tell them, and leaves errors to the reading of the donors.
func (m *merger) donatedMembers(ctx context.Context) (_ map[string]bool, isKnown bool) {
	hasDonor := make([][]bool, len(m.fold.sources)) // by source and block
	for c := range m.eachChain {
		for _, l := range m.fold.links[c.from:c.to] {
			blocks := m.fold.sources[l.older.place].file.Blocks()
			if hasDonor[l.older.place] == nil {
				hasDonor[l.older.place] = make([]bool, len(blocks))
			}
			hasDonor[l.older.place][sort.Search(len(blocks), func(i int) bool { return blocks[i].FirstRow > l.older.row })-1] = true
		}
	}

	var mu sync.Mutex
	names := make(members.Names)
	add := func(more [][]byte) {
		mu.Lock()
		defer mu.Unlock()
		names.Add(more)
	}
	var g errgroup.Group // a failure cancels nothing, so that the requests do not depend on which goroutine comes first
	g.SetLimit(m.policy.smallRequests())
	for place, isWanted := range hasDonor {
		var blocks []int
		for i := range isWanted {
			if isWanted[i] {
				blocks = append(blocks, i)
			}
		}
		if blocks != nil {
			g.Go(func() error { return members.Each(ctx, m.fold.sources[place].file, blocks, add) })
		}
	}
	return names, g.Wait() == nil
}
