package compactor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A file of winners has those of several parts, in two sections for each batch. Section b has the rows of batch b that have won their keys,
// which are marked if they get members of earlier rows. With n batches, section n + b has a link from each marked row to each of these donors.

// winnerWriter collects the winners of parts in few large files. It is safe for concurrent use.
type winnerWriter struct {
	files exchange
	limit int64 // bytes at which a file ends

	mu    sync.Mutex
	next  *sectionWriter
	names []string // of the files so far
}

// add copies the sections of a part.
func (w *winnerWriter) add(ctx context.Context, sections [][]byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, s := range sections {
		w.next.add(i, bytes.Clone(s))
	}
	if w.next.bytes < w.limit {
		return nil
	}
	return w.flush(ctx)
}

// flush ends a file. Two processes that do the same task fill their files in different orders, so a name is a digest of the file's checksums.
func (w *winnerWriter) flush(ctx context.Context) error {
	if w.next.bytes == 0 {
		return nil
	}
	file := w.next.take()
	digest := sha256.Sum256(file.Chunks()[0])
	name := fmt.Sprintf("winners-%x", digest[:16])
	w.names = append(w.names, name)
	return w.files.put(ctx, name, file)
}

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
	winners := &winnerWriter{files: sh.files, limit: sh.policy.mergeBytes(), next: newSectionWriter(2 * len(sh.batches))}
	r := &resolver{shuffle: sh, idle: make(chan *partFold, sh.policy.Parallel), left: parts.to - parts.from}
	for range cap(r.idle) {
		r.idle <- &partFold{shuffle: sh, keys: newTable(), out: winners, verdict: sh.newVerdict()}
	}
	if err := r.resolveInWindows(ctx, parts); err != nil {
		return nil, err
	}
	for range cap(r.idle) {
		all.add((<-r.idle).verdict)
	}
	err := winners.flush(ctx)
	all.winnerFiles = winners.names
	return all, err
}

// resolver resolves several parts at a time.
type resolver struct {
	*shuffle
	idle chan *partFold // their tables are used again

	mu   sync.Mutex
	left int // parts
}

// resolveInWindows resolves some parts. Each has a section in each run, so a request for each section would grow with the square of the
// rows. A task therefore fetches the sections of all its parts first. If the disk lacks the room, it fetches half as many at a time.
func (r *resolver) resolveInWindows(ctx context.Context, parts group) error {
	runs := make([]sectionFile, len(r.batches))
	for b := range runs {
		runs[b] = r.files.open(runName(b))
	}
	var disk keypages.Store
	defer disk.Close()
	for size := parts.to - parts.from; r.isShared && size > directReads && parts.from < parts.to; disk.Close() {
		window := group{parts.from, min(parts.from+size, parts.to)}
		copies, err := fetch(ctx, runs, window, r.policy, &disk)
		if errors.Is(err, errNoDisk) {
			size /= 2
			continue
		}
		if err == nil {
			err = r.resolveFrom(ctx, copies, window.from, window)
		}
		if err != nil {
			return err
		}
		parts.from = window.to
	}
	return r.resolveFrom(ctx, runs, 0, parts)
}

// resolveFrom resolves some parts from runs whose first section is that of the part first.
func (r *resolver) resolveFrom(ctx context.Context, runs []sectionFile, first int, parts group) error {
	for from := parts.from; from < parts.to; from += locatedParts {
		to := min(from+locatedParts, parts.to)
		located, err := locateAll(ctx, runs, group{from - first, to - first}, r.policy)
		if err != nil {
			return err
		}
		err = inParallel(ctx, to-from, cap(r.idle), func(ctx context.Context, i int) error {
			p := <-r.idle
			defer func() { r.idle <- p }()
			if err := p.resolve(ctx, from+i, oneSectionOf(located, i)); err != nil {
				return err
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			r.left--
			r.events.emit(Event{Kind: Resolved, Left: r.left}, "resolved a range of keys, %d are left", r.left)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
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
	out      *winnerWriter
	verdict  *verdict // of all parts that it has resolved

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

// resolve adds the winners of a part to p.out, and the rest to p.verdict.
func (p *partFold) resolve(ctx context.Context, part int, reads []sectionRead) error {
	p.sections = emptySections(p.sections, 2*len(p.batches))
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
	return p.out.add(ctx, p.sections)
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
