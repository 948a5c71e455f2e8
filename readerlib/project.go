package readerlib

import (
	"context"
	"iter"
	"math/bits"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Projected is a part of a block, and those of its rows that a reader shows.
type Projected struct {
	*segments.Excerpt
	Block segments.Block
	Rows  []int // at least one, ascending. If one is a tombstone, the excerpt has headers

	// The rows lie between these positions. Those of later results lie after Through.
	After, Through segments.Position
}

// Project yields the messages of the view that lie within some bounds, block by block. It reads the columns of p, or whole rows if
// p is nil, and any headers that decide which rows are shown. Each result is valid until the next one. The place of the reader is
// neither used nor moved. Package scan makes typed columns and structs of the results.
func (r *Reader) Project(ctx context.Context, in Bounds, p *segments.Projection) iter.Seq2[Projected, error] {
	return func(yield func(Projected, error) bool) {
		run := projecting{bounds: in, wanted: p, yield: yield}
		for s, err := range r.list.within(ctx, in) {
			if err == nil {
				run.openRange, err = r.snap.open(ctx, s)
			}
			if err == nil {
				err = run.read(ctx)
			}
			if err != nil {
				yield(Projected{}, head.Expired(err))
			}
			if err != nil || run.isStopped {
				return
			}
		}
	}
}

// projecting is a call of Project.
type projecting struct {
	*openRange // that is being read
	bounds     Bounds
	wanted     *segments.Projection
	rows       []int
	yield      func(Projected, error) bool
	isStopped  bool
}

func (p *projecting) read(ctx context.Context) error {
	numbers := p.blocksWithin(p.bounds)
	if p.wanted == nil || p.wanted.Member != nil && (p.merges() || p.replayed != nil) {
		return p.wholeRows(ctx, numbers)
	}
	hidden, err := p.hiddenRows(ctx)
	if err != nil {
		return err
	}
	// The Latest view must look at keys only if some are superseded after the horizon, or missing.
	needsKeys := p.newest != nil && (len(p.newest.held) > 0 || p.File.Info().Counts.Keyless > 0)
	filter := *p.openRange
	if !needsKeys {
		filter.newest = nil
	}
	read := *p.wanted
	read.Keys = read.Keys || needsKeys
	read.Headers = func(b segments.Block) bool {
		return p.needsHeaders(b) || p.wanted.Headers != nil && p.wanted.Headers(b)
	}
	for e, err := range p.File.Project(ctx, numbers, read) {
		if err != nil {
			return err
		}
		p.rows = appendClear(p.rows[:0], hidden, int(e.First), e.Len)
		if needsKeys || p.needsHeaders(p.blockOf(e.First)) {
			p.keepShown(block{in: &filter, rows: e.Headers, all: filter.showsAll(e.Headers)})
		}
		if !p.emit(e) {
			break
		}
	}
	return nil
}

func (p *projecting) wholeRows(ctx context.Context, numbers []int) error {
	for b, err := range p.scan(ctx, numbers, segments.Typed) {
		if err != nil {
			return err
		}
		p.rows = appendClear(p.rows[:0], nil, 0, b.rows.Len())
		p.keepShown(b)
		if !p.emit(b.rows.Excerpt()) {
			break
		}
	}
	return nil
}

func (p *projecting) keepShown(b block) {
	p.rows = slices.DeleteFunc(p.rows, func(i int) bool { return !p.bounds.has(b.rows, i) || !b.shows(i) })
}

// emit reports whether the caller wants more.
func (p *projecting) emit(e *segments.Excerpt) bool {
	b := p.blockOf(e.First)
	p.isStopped = len(p.rows) > 0 && !p.yield(Projected{e, b, p.rows, before(b.First), p.endOf(b)}, nil)
	return !p.isStopped
}

// hiddenRows returns a bit for each row that is known to be hidden without its headers.
func (p *projecting) hiddenRows(ctx context.Context) ([]uint64, error) {
	hidden := roaring.New()
	if p.newest != nil {
		var err error
		if hidden, err = p.File.Tombstones(ctx); err != nil {
			return nil, err
		}
	}
	if p.compacted {
		hidden.Or(p.Deleted)
	}
	return hidden.ToDense(), nil
}

// needsHeaders reports whether a block may have tombstones that are shown, or hidden rows that hiddenRows lacks.
func (p *projecting) needsHeaders(b segments.Block) bool {
	n := p.File.Info().Counts
	return p.newest == nil && n.Tombstones > 0 || !p.compacted && n.InTxn+n.Commits+n.Aborts > 0 ||
		!p.clip.Contains(b.First) || !p.clip.Contains(b.Last) || !p.bounds.cover(b, p.File.Info())
}

// appendClear adds the numbers, counted from first, of those of n bits that are not set.
func appendClear(rows []int, set []uint64, first, n int) []int {
	rows = slices.Grow(rows, n)
	for at := first; at < first+n; at += 64 - at%64 {
		unset := ^uint64(0)
		if at/64 < len(set) {
			unset = ^set[at/64]
		}
		for unset >>= at % 64; unset != 0; unset &= unset - 1 {
			if row := at - first + bits.TrailingZeros64(unset); row < n {
				rows = append(rows, row)
			}
		}
	}
	return rows
}
