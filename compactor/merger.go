package compactor

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sort"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// valueMerger gives the rows that are written the members that only older rows of their keys have.
type valueMerger interface {
	// valueOf is the value of a row with the members that it gets. Rows must come in order, and some may be left out. The value is valid until
	// the next call.
	valueOf(ctx context.Context, p *picked) ([]byte, error)

	// wholeRows returns what recognizes rows that get no member, so that they can be copied by columns. It may be nil.
	wholeRows(ctx context.Context) segments.CopyFilter
}

// merger is the valueMerger for a fold that has all its sources open. The rows whose members a winner gets are its donors.
//
// Donors may lie in any block before, so it reads them for many winners at once, in order of position.
// It holds about as many bytes of them as the resolve tasks held, which are done.
type merger struct {
	*worker
	fold   *folded
	covers segments.Range // of the rows that are written

	chains   []chain  // that are left, in the order of their winners
	values   [][]byte // of the first chains: what their donors have come to
	isListed bool     // chains is set
	json     partial.Merger
	filter   *wholeRowFilter // nil until it is needed
}

// chain is the links of one key.
type chain struct {
	winner   uint64 // see candidate.word
	from, to uint32 // in folded.links
}

// eachChain yields the chains whose winners may be written.
func (m *merger) eachChain(yield func(chain) bool) {
	f := m.fold
	isWritten := make([]bool, len(f.sources))
	for i, s := range f.sources {
		isWritten[i] = s.merges && !s.segment.Range.Clip(m.covers).IsEmpty()
	}
	from := 0
	for i, l := range f.links {
		if i+1 < len(f.links) && f.links[i+1].older == l.row {
			continue
		}
		if isWritten[l.row.place] && !yield(chain{l.row.word(), uint32(from), uint32(i + 1)}) {
			return
		}
		from = i + 1
	}
}

// valueOf implements valueMerger.
func (m *merger) valueOf(ctx context.Context, p *picked) ([]byte, error) {
	if !m.isListed {
		m.chains, m.isListed = slices.Collect(m.eachChain), true
		slices.SortFunc(m.chains, func(a, b chain) int { return cmp.Compare(a.winner, b.winner) })
	}
	winner := candidate{p.from.place, p.row}.word()
	for len(m.chains) > 0 && m.chains[0].winner < winner {
		m.chains, m.values = m.chains[1:], m.values[min(1, len(m.values)):]
	}
	if len(m.chains) == 0 || m.chains[0].winner != winner {
		return p.Value, nil
	}
	if len(m.values) == 0 {
		if err := m.read(ctx); err != nil {
			return nil, err
		}
	}
	return m.json.Merge(m.values[0], p.Value), nil
}

// need says that a chain has a donor.
type need struct {
	donor uint64
	chain int
}

// read sets the values of the next chains, and at least of one.
//
// Each call decodes most blocks again, so it takes as many chains as it can. The donors of a chain mostly have the same members, and come to
// little more than one row. Where they come to more, the last chains are left to the next call.
func (m *merger) read(ctx context.Context) error {
	const needBytes = 16
	budget, readBytes := donorMemory(m.policy)
	var needs []need
	count := 0
	for left := budget; count < len(m.chains) && (left > 0 || count == 0); count++ {
		c := m.chains[count]
		if count > 0 && !m.fold.wins(candidateOf(c.winner)) {
			continue
		}
		var largest int64
		for _, l := range m.fold.links[c.from:c.to] {
			needs = append(needs, need{l.older.word(), count})
			largest = max(largest, m.fold.sources[l.older.place].rowBytes())
		}
		left -= largest + needBytes*int64(c.to-c.from)
	}
	slices.SortFunc(needs, func(a, b need) int { return cmp.Compare(a.donor, b.donor) })

	m.values = make([][]byte, count)
	room := budget - needBytes*int64(len(needs))
	for p, err := range messages(ctx, m.readsOf(needs, readBytes), m.policy.Parallel, m.processMemory(), segments.Copies{}) {
		if err != nil {
			return err
		}
		chain, value := needs[0].chain, p.Value // a row is the donor of one winner only
		needs = needs[1:]
		if chain >= len(m.values) {
			continue
		}
		held := m.values[chain]
		if held != nil {
			value = m.json.Merge(held, value)
		}
		m.values[chain] = append(held[:0], value...)
		room -= int64(cap(m.values[chain]) - cap(held))
		for last := len(m.values) - 1; room < 0 && last > 0; last-- {
			room += int64(cap(m.values[last]))
			m.values[last] = nil
			m.values = m.values[:last]
		}
	}
	return nil
}

// donorMemory divides the memory of the resolve tasks. Half of it is for what the donors come to. The other half is for the reads that
// run at the same time, whose rows can be much larger than they are stored.
func donorMemory(p Policy) (valueBytes, readBytes int64) {
	half := p.RangeBytes * int64(p.Parallel) / 2
	eachRead := half / int64(p.Parallel+1) / inflation
	return half, max(1, min(p.ReadBytes, eachRead))
}

// readsOf returns the reads of some donors, each of about so many bytes.
func (m *merger) readsOf(needs []need, bytes int64) (reads []read) {
	rows := make([]*roaring.Bitmap, len(m.fold.sources))
	for _, n := range needs {
		donor := candidateOf(n.donor)
		if rows[donor.place] == nil {
			rows[donor.place] = roaring.New()
		}
		rows[donor.place].Add(donor.row)
	}
	for i, s := range m.fold.sources {
		if rows[i] != nil {
			reads = append(reads, s.reads(rows[i], bytes)...)
		}
	}
	return reads
}

// rowBytes is about what a row takes in memory.
func (s *source) rowBytes() int64 {
	const links = 128
	return links + s.segment.RowBytes/max(1, int64(s.rows()))
}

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
	isWhole := func(row int) bool { return !shapes.Has(row) && block.Kind(row) != segments.KindTombstone }
	if slices.ContainsFunc(rows, isWhole) || shred.AnyTexts(shapes, partial.MayBeUnavailable) {
		return false
	}
	members := -1
	haveSameCount := shred.EachShape(shapes, upTo(block.Len()), func(names [][]byte) bool {
		isSame := members < 0 || members == len(names)
		members = len(names)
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
	names := make(map[string]bool)
	add := func(more [][]byte) bool {
		mu.Lock()
		defer mu.Unlock()
		for _, name := range more {
			if !names[string(name)] {
				names[string(name)] = true
			}
		}
		return true
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(m.policy.smallRequests())
	for place, isWanted := range hasDonor {
		if isWanted != nil {
			g.Go(func() error { return eachMembers(ctx, m.fold.sources[place].file, isWanted, add) })
		}
	}
	return names, g.Wait() == nil
}

// errNotShredded says that only the text of a value tells its members.
var errNotShredded = errors.New("a value is not in columns")

// eachMembers calls do with the names of the members of the rows in some blocks of a file.
func eachMembers(ctx context.Context, file *segments.File, isWanted []bool, do func([][]byte) bool) error {
	var blocks []int
	for i, b := range file.Blocks() {
		if isWanted[i] && !b.IsShredded {
			return errNotShredded
		}
		if isWanted[i] {
			blocks = append(blocks, i)
		}
	}
	for e, err := range file.Project(ctx, blocks, segments.Projection{Member: func(string) bool { return false }}) {
		if err != nil {
			return err
		}
		shapes := e.Shapes()
		rows := upTo(e.Len)
		if shapes == nil || !shred.EachShape(shapes, rows, do) {
			return errNotShredded
		}
		for row := range rows {
			if !shapes.Has(row) && e.HasValue(row) {
				value, _ := e.Value(row, nil) // a whole one has no error
				do(partial.Names(value))
			}
		}
	}
	return nil
}

// upTo yields the numbers from 0 to n-1.
func upTo(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := 0; i < n && yield(i); i++ {
		}
	}
}
