package compactor

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"
	"strconv"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The winners of a part have two sections for each batch. Section b has the rows of batch b that have won their keys, which are marked
// if they get members of earlier rows. With n batches, section n + b has a link from each marked row to each of these donors.

func winnersName(part int) string { return "winners" + strconv.Itoa(part) }

// locatedParts is for how many parts the directories of the runs are read at once.
const locatedParts = 64

func (sh *shuffle) newVerdict() *verdict {
	v := newVerdict(sh.older)
	v.won = make([]int64, len(sh.originals))
	return v
}

// resolveParts puts the winners of some parts. The verdict has the rest: the older rows that have lost, and the counts.
func (sh *shuffle) resolveParts(ctx context.Context, parts group) (*verdict, error) {
	all := sh.newVerdict()
	if sh.rule.KeepsAll() {
		return all, nil
	}
	if err := sh.openAll(ctx, sh.older, false); err != nil {
		return nil, err
	}
	runs := make([]sectionFile, len(sh.batches))
	for b := range runs {
		runs[b] = sh.files.open(runName(b))
	}
	idle := make(chan *partFold, sh.policy.Parallel) // their tables are used again
	for range cap(idle) {
		idle <- &partFold{shuffle: sh, keys: newTable(), verdict: sh.newVerdict()}
	}
	var mu sync.Mutex // of left
	left := parts.to - parts.from
	for from := parts.from; from < parts.to; from += locatedParts {
		to := min(from+locatedParts, parts.to)
		located, err := locateAll(ctx, runs, group{from, to}, sh.policy)
		if err != nil {
			return nil, err
		}
		err = inParallel(ctx, to-from, cap(idle), func(ctx context.Context, i int) error {
			p := <-idle
			defer func() { idle <- p }()
			if err := p.resolve(ctx, from+i, oneSectionOf(located, i)); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			left--
			sh.events.emit(Event{Kind: Resolved, Left: left}, "resolved a range of keys, %d are left", left)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for range cap(idle) {
		all.add((<-idle).verdict)
	}
	return all, nil
}

// oneSectionOf returns the reads of section i of each of some reads, unless it is empty.
func oneSectionOf(reads []sectionRead, i int) (list []sectionRead) {
	for _, r := range reads {
		if r.sections[i].bytes > 0 {
			list = append(list, sectionRead{r.file, r.sections[i : i+1]})
		}
	}
	return list
}

// partFold folds the keys of one part. It gets the new rows of a key in order, and keeps only what they have come to. Then it puts the
// older rows before those.
type partFold struct {
	*shuffle
	keys *table
	held []heldRow // by the number of a slot

	lost     []candidate // rows of older segments
	sections [][]byte    // of the winners
	entries  []byte      // of foldInPartitions
	verdict  *verdict    // of all parts that it has resolved

	// These are only for Plan.ChecksOrder.
	firstRanks   []segments.Instant // of the first new row of each slot
	hasOlderRows bool
}

// heldRow completes a slot.
type heldRow struct {
	first     candidate // of the rows whose members the best one gets, or that one itself
	deletes   bool      // the best row does
	hasDelete bool      // any row does
}

// resolve puts the winners of a part, and adds the rest to p.verdict.
func (p *partFold) resolve(ctx context.Context, part int, reads []sectionRead) error {
	p.sections = p.emptySections(p.sections, 2*len(p.batches))
	for b, g := range p.batches {
		most := total(p.originals[g.from:g.to], rowsOf) / int64(len(p.parts)) * 17 / 16
		p.sections[b] = slices.Grow(p.sections[b], int(most)*markedRowBytes)
	}
	var size int64
	for _, r := range reads {
		size += r.bytes()
	}
	var err error
	if len(p.older) == 0 && size <= p.policy.RangeBytes {
		err = p.foldInPartitions(ctx, p.parts[part], reads, int(size))
	} else { // the older segments are searched once for all keys, and a few keys can have any number of rows
		most := int(total(p.originals, rowsOf)/int64(len(p.parts))) * 17 / 16 // so that the table hardly ever grows
		p.keys.slots, p.held = grow.Room(p.keys.slots[:0], most), grow.Room(p.held[:0], most)
		err = p.fold(ctx, p.parts[part], func(do func(runEntry)) error { return p.eachEntry(ctx, reads, do) })
	}
	if err != nil {
		return err
	}
	return p.files.put(ctx, winnersName(part), joinSections(p.sections))
}

// fold folds the keys of a range. each passes their entries to a function, in order.
func (p *partFold) fold(ctx context.Context, r segments.DigestRange, each func(func(runEntry)) error) error {
	p.keys.clear()
	p.held, p.lost, p.firstRanks = p.held[:0], p.lost[:0], p.firstRanks[:0]
	if err := each(p.addNext); err != nil {
		return err
	}
	if err := p.addOlder(ctx, r); err != nil {
		return err
	}
	if hasMerged := p.listWinners(); hasMerged {
		if err := each(p.addIfDonor); err != nil {
			return err
		}
	}
	p.addTo(p.verdict)
	return nil
}

// foldInPartitions reads entries of so many bytes into memory, and folds so few keys at a time that their table stays in the cache.
func (p *partFold) foldInPartitions(ctx context.Context, r segments.DigestRange, reads []sectionRead, size int) error {
	p.entries = slices.Grow(p.entries[:0], size)[:size]
	if err := readSectionsInto(ctx, p.entries, reads); err != nil {
		return err
	}
	width := runEntryBytes(p.ranking)
	var lists [][]byte // the entries of each original, which are in the order of their digests
	for rest := p.entries; len(rest) > 0; {
		first, _ := runEntry(rest).row()
		n := sort.Search(len(rest)/width, func(i int) bool {
			c, _ := runEntry(rest[i*width:]).row()
			return c.place > first.place
		})
		lists, rest = append(lists, rest[:n*width]), rest[n*width:]
	}
	taken := make([]int, len(lists)) // bytes of each that are in the partition
	for within := range divide(r, uint64(1+size/width/max(partitionEntries, 8*len(lists)))) {
		through := binary.BigEndian.Uint64(within.Through[:8])
		err := p.fold(ctx, within, func(do func(runEntry)) error {
			for i, list := range lists {
				at := 0
				for ; at < len(list) && binary.BigEndian.Uint64(list[at:]) <= through; at += width {
					do(list[at:][:width])
				}
				taken[i] = at
			}
			return nil
		})
		if err != nil {
			return err
		}
		for i := range lists {
			lists[i] = lists[i][taken[i]:]
		}
	}
	return nil
}

func (p *partFold) eachEntry(ctx context.Context, reads []sectionRead, do func(runEntry)) error {
	size := runEntryBytes(p.ranking)
	for entries, err := range readSections(ctx, slices.Values(reads), p.policy) {
		if err != nil {
			return err
		}
		for ; len(entries) >= size; entries = entries[size:] {
			do(entries[:size])
		}
	}
	return nil
}

// addNext folds a row that follows all others of its key so far.
func (p *partFold) addNext(e runEntry) {
	c, deletes := e.row()
	s := p.keys.findOrAdd(e.digest())
	if s.n == len(p.held) {
		s.best, s.event = c, e.rank()
		p.held = append(p.held, heldRow{c, deletes, deletes})
		if p.plan.ChecksOrder {
			p.firstRanks = append(p.firstRanks, e.rank())
		}
		return
	}
	h := &p.held[s.n]
	s.dirty++
	h.hasDelete = h.hasDelete || deletes
	if p.plan.ChecksOrder {
		p.noteOrder(s.event, e.rank())
		s.event = e.rank()
	}
	switch p.rule.Next(fold.Row{Event: s.event, Deletes: h.deletes}, fold.Row{Event: e.rank(), Deletes: deletes}) {
	case fold.Replace:
		s.best, s.event = c, e.rank()
		h.first, h.deletes = c, deletes
	case fold.Merge:
		s.best = c
	}
}

// noteOrder compares the ranks of two rows of a key, of which the second replaces the first.
func (p *partFold) noteOrder(replaced, next segments.Instant) {
	p.hasOlderRows = p.hasOlderRows || (next != fold.Untimed && next.Before(replaced))
}

// match is a row of an older segment that has a new key.
type match struct {
	slot *slot
	row  uint32
}

// matches is a joiner that only lists them, by place.
type matches [][]match

func (m matches) build(*slot, candidate)     {}
func (m matches) probe(s *slot, c candidate) { m[c.place] = append(m[c.place], match{s, c.row}) }
func (m matches) finish(*slot)               {}

// addOlder folds the rows of older segments that have the keys, from the newest one back.
func (p *partFold) addOlder(ctx context.Context, r segments.DigestRange) error {
	if len(p.older) == 0 || len(p.held) == 0 {
		return nil
	}
	found := make(matches, len(p.older))
	if err := probeOlder(ctx, p.older, r, []partition{{math.MaxUint64, p.keys}}, p.policy.reading(len(p.parts)), found); err != nil {
		return err
	}
	for place, list := range slices.Backward(found) {
		older := p.older[place]
		slices.SortFunc(list, func(a, b match) int { return cmp.Compare(a.row, b.row) })
		ranks, err := p.ranksOf(ctx, older, list)
		if err != nil {
			return err
		}
		for i, m := range slices.Backward(list) {
			p.addBefore(m.slot, candidate{older.place, m.row}, fold.Row{Event: ranks[i], Deletes: older.tombstones.Contains(m.row)})
		}
	}
	return nil
}

func (p *partFold) ranksOf(ctx context.Context, older *source, list []match) ([]segments.Instant, error) {
	if !p.ranking.ByEvent() || len(list) == 0 {
		return make([]segments.Instant, len(list)), nil
	}
	rows := make([]uint32, len(list))
	for i, m := range list {
		rows[i] = m.row
	}
	ranks, err := eventTimes(ctx, older.file, rows)
	if err != nil {
		return nil, fmt.Errorf("read event times of %s: %w", older.segment.Object, err)
	}
	return ranks, nil
}

// addBefore folds a row of an older segment that precedes all others of its key so far. These act on it like one row, which deletes
// if any of them does.
func (p *partFold) addBefore(s *slot, c candidate, row fold.Row) {
	h, loser := &p.held[s.n], c
	if p.plan.ChecksOrder {
		p.noteOrder(row.Event, p.firstRanks[s.n])
	}
	switch p.rule.Next(row, fold.Row{Event: s.event, Deletes: h.hasDelete}) {
	case fold.Keep:
		loser = s.best
		s.best, s.event = c, row.Event
		h.first, h.deletes = c, row.Deletes
	case fold.Merge:
		h.first = c
		p.addDonor(s.best, c)
	}
	h.hasDelete = h.hasDelete || row.Deletes
	if p.originalAt(loser.place) >= 0 {
		s.dirty++
		return
	}
	p.lost = append(p.lost, loser)
	s.older.Add(1)
}

// listWinners reports whether any of them has donors.
func (p *partFold) listWinners() (hasMerged bool) {
	for i, h := range p.held {
		best := p.keys.slots[i].best
		if original := p.originalAt(best.place); original >= 0 {
			b := p.batchOf[original]
			p.sections[b] = appendMarkedRow(p.sections[b], best, h.first != best)
			hasMerged = hasMerged || h.first != best
		}
	}
	return hasMerged
}

func (p *partFold) addIfDonor(e runEntry) {
	c, _ := e.row()
	if s := p.keys.find(e.digest()); s.best.after(c) && !p.held[s.n].first.after(c) {
		p.addDonor(s.best, c)
	}
}

func (p *partFold) addDonor(winner, donor candidate) {
	section := &p.sections[len(p.batches)+p.batchOf[p.originalAt(winner.place)]]
	*section = appendLinks(*section, []link{{winner, donor}})
}

// addTo adds the result of the part to a verdict.
func (p *partFold) addTo(v *verdict) {
	v.hasOlderRows = v.hasOlderRows || p.hasOlderRows
	for _, c := range p.lost {
		v.rows[c.place].add(c.row)
	}
	for i, h := range p.held {
		s := &p.keys.slots[i]
		if original := p.originalAt(s.best.place); original >= 0 {
			v.won[original]++
		}
		v.countLosses(h.deletes, s.dirty, s.older.Load())
	}
}
