package compactor

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
)

// histories is the joiner for the folds that need all rows of a key, and not only its last. What
// counts are those since the last tombstone:
//
//	rows of a key    v1  x  v2  v3  v4
//	first                   v2            wins
//	partial                         v4    wins, and gets members of v2 and v3
//
// A compacted segment has one row of a key at most, which is what the rows before have come to. The
// rows of a new key are a linked list, so that those of one key take no more than those of many.
type histories struct {
	sources []*source
	rule    fold.Rule
	verdict *verdict

	mu   sync.Mutex // of all below while older segments are probed
	rows []listed   // the first one is not used
	free uint32     // head of the list of rows that can be used again, or 0

	history []candidate // of the key that is finished
}

// listed is a row in the list of its key.
type listed struct {
	candidate
	before uint32 // the one that was added before, or 0
}

func newHistories(sources []*source, rule fold.Rule, v *verdict) *histories {
	return &histories{sources: sources, rule: rule, verdict: v, rows: make([]listed, 1)}
}

func (h *histories) build(s *slot, c candidate) {
	n := h.free
	if n > 0 {
		h.free = h.rows[n].before
	} else {
		n = uint32(len(h.rows))
		h.rows = append(h.rows, listed{})
	}
	h.rows[n] = listed{c, s.listed}
	s.listed = n
}

func (h *histories) probe(s *slot, c candidate) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.build(s, c)
}

func (h *histories) finish(s *slot) {
	h.history = h.history[:0]
	for n := s.listed; n > 0; {
		row := h.rows[n]
		h.history = append(h.history, row.candidate)
		h.rows[n].before, h.free, n = h.free, n, row.before
	}
	slices.SortFunc(h.history, candidate.compare)
	winner, from := h.winner()
	var dirty, older int64
	for i, c := range h.history {
		switch {
		case i == winner:
		case h.sources[c.place].older:
			h.verdict.rows[c.place].add(c.row)
			older++
		default:
			dirty++
		}
	}
	best := h.history[winner]
	h.verdict.count(h.sources[best.place], best, dirty, older)
	for i := from + 1; i <= winner; i++ {
		h.verdict.links = append(h.verdict.links, link{h.history[i], h.history[i-1]})
	}
}

// winner returns which row of the history wins, and the first one whose value it gets members of.
func (h *histories) winner() (winner, from int) {
	row := func(i int) fold.Row {
		return fold.Row{Deletes: h.sources[h.history[i].place].tombstones.Contains(h.history[i].row)}
	}
	for i := 1; i < len(h.history); i++ {
		switch h.rule.Next(row(winner), row(i)) {
		case fold.Replace:
			winner, from = i, i
		case fold.Merge:
			winner = i
		}
	}
	return winner, from
}

func (c candidate) compare(d candidate) int {
	return cmp.Or(cmp.Compare(c.place, d.place), cmp.Compare(c.row, d.row))
}

// link leads from a row to the one before it, whose members it gets. Those of a key follow each other, from the oldest to that of the winner.
type link struct{ row, older candidate }

const linkBytes = 16 // as it is stored

func appendLinks(b []byte, links []link) []byte {
	for _, l := range links {
		for _, c := range []candidate{l.row, l.older} {
			b = binary.LittleEndian.AppendUint32(b, uint32(c.place))
			b = binary.LittleEndian.AppendUint32(b, c.row)
		}
	}
	return b
}

func linksOf(b []byte) []link {
	var links []link
	next := func() candidate {
		c := candidate{int32(binary.LittleEndian.Uint32(b)), binary.LittleEndian.Uint32(b[4:])}
		b = b[linkBytes/2:]
		return c
	}
	for len(b) >= linkBytes {
		links = append(links, link{next(), next()})
	}
	return links
}

// link keeps the links, and marks the originals with a row that gets members of others.
func (f *folded) link(links []link) {
	f.links = links
	for _, l := range links {
		f.sources[l.row.place].merges = f.sources[l.row.place].merges || f.wins(l.row)
	}
}

// wins reports whether a row of an original is left.
func (f *folded) wins(c candidate) bool { return f.left[c.place].Contains(c.row) }
