package readerlib

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Get returns the message with the value of key in the compacted view. It reports false
// if the key has no visible message, or was deleted. The last message counts, or with
// order=event_time the one with the greatest event time. With fold=first it is the first one since
// the last tombstone, and with fold=partial its value has the members of those since then. The
// message is a copy.
//
// It searches segments from the newest to the oldest: first one, then two at once, then
// four, then eight at a time. The first call of a reader begins with eight. A segment costs one ranged read of its key index, and the
// one with the key also a block. After a few keys the reader has filters that avoid most
// searches in vain.
func (r *Reader) Get(ctx context.Context, key []byte) (segments.Message, bool, error) {
	found, err := r.GetMany(ctx, [][]byte{key})
	if err != nil {
		return segments.Message{}, false, err
	}
	return found[0].V, found[0].Valid, nil
}

// GetMany is Get for several keys at once. The results are in the order of keys.
func (r *Reader) GetMany(ctx context.Context, keys [][]byte) ([]segments.Null[segments.Message], error) {
	found, err := r.Winners(ctx, keys)
	for i := range found {
		if found[i].V.Kind == segments.KindTombstone {
			found[i] = segments.Null[segments.Message]{}
		}
	}
	return found, err
}

// Winners is GetMany, but of a deleted key it returns the tombstone, as long as that is retained.
func (r *Reader) Winners(ctx context.Context, keys [][]byte) ([]segments.Null[segments.Message], error) {
	var found []segments.Null[segments.Message]
	snap, err := r.snap.withKeys(ctx, keys)
	if err == nil {
		found, err = snap.winners(ctx, newView(snap, Compacted, r.options.Isolation), keys)
	}
	if err != nil {
		return nil, fmt.Errorf("get key of %q: %w", r.topic.Name(), err)
	}
	return found, nil
}

// search looks for the winner of one key: the message that counts.
type search struct {
	digest segments.Digest
	winner segments.Null[segments.Message] // of what was found so far
	done   bool                            // no older message can change it
}

// searches look for several keys together.
type searches struct {
	rule     fold.Rule
	isFolded bool // the compacted tier has at most one message of a key
	byKey    map[string]*search
	all      []*search // in order of digest
}

func (s *snapshot) searches(keys [][]byte) searches {
	all := searches{rule: s.rule(), isFolded: !s.manifest.IsEventTable(), byKey: map[string]*search{}}
	for _, key := range keys {
		if key != nil && all.byKey[string(key)] == nil {
			q := &search{digest: s.topic.Hasher().Digest(key)}
			all.byKey[string(key)], all.all = q, append(all.all, q)
		}
	}
	slices.SortFunc(all.all, func(a, b *search) int { return a.digest.Compare(b.digest) })
	return all
}

// winners finds the winners of keys in v, which may be tombstones. A null key has none.
func (s *snapshot) winners(ctx context.Context, v view, keys [][]byte) ([]segments.Null[segments.Message], error) {
	all := s.searches(keys)
	for h, err := range s.lookup(ctx, v, all.open) {
		if err == nil {
			err = all.read(ctx, h)
		}
		if err != nil {
			return nil, err
		}
	}
	winners := make([]segments.Null[segments.Message], len(keys))
	for i, key := range keys {
		if key != nil {
			winners[i] = all.byKey[string(key)].winner
		}
	}
	return winners, nil
}

// open returns the searches in which a message of r could still win.
func (q *searches) open(r segmentRange) []*search {
	return slices.DeleteFunc(slices.Clone(q.all), func(s *search) bool { return q.isDecided(r, s) })
}

// isDecided reports whether no message of r can change the winner so far, which lies after r.
func (q *searches) isDecided(r segmentRange, s *search) bool {
	if s.done || !s.winner.Valid || q.rule.NeedsHistory() {
		return s.done
	}
	return q.rule.Next(fold.Row{Event: fold.MaxRank(&r.segment.Info)}, fold.RowOf(&s.winner.V)) == fold.Replace
}

// read reads the rows that were found in a segment. For each key it begins with the last
// block, and reads the others only if that does not decide.
func (q *searches) read(ctx context.Context, h hits) error {
	left := h.hits
	for {
		left = slices.DeleteFunc(left, func(f hit) bool { return len(f.blocks) == 0 || q.isDecided(h.segmentRange, f.search) })
		if len(left) == 0 {
			return nil
		}
		rows := roaring.New()
		for i := range left {
			f := &left[i]
			last := f.blocks[len(f.blocks)-1]
			f.blocks = f.blocks[:len(f.blocks)-1]
			if row := last[len(last)-1]; q.rule.IsPlain() && h.surelyShows(row, h.blockOf(row)) {
				last = last[len(last)-1:]
			}
			rows.AddMany(last)
		}
		earlier := make(map[*search]*search, len(left)) // what the rows of each key come to
		for m, err := range h.gather(ctx, rows) {
			if err != nil {
				return err
			}
			s := q.byKey[string(m.Key)]
			if s == nil {
				continue
			}
			if earlier[s] == nil {
				earlier[s] = &search{done: h.compacted && q.isFolded}
			}
			earlier[s].append(m.Clone(), q.rule)
		}
		for s, e := range earlier {
			if s.winner.Valid {
				e.append(s.winner.V, q.rule)
			}
			s.winner, s.done = e.winner, e.done
		}
	}
}

// append adds the message after those that were found so far.
func (s *search) append(m segments.Message, rule fold.Rule) {
	s.done = s.done || rule.Ends(&m)
	if s.winner.Valid {
		m = rule.Apply(s.winner.V, m)
	}
	s.winner = segments.Some(m)
}

// hit is the rows of one key that the view may have, block by block.
type hit struct {
	*search
	blocks [][]uint32
}

// hits are what was found in one segment, in order of digest.
type hits struct {
	*openRange
	hits []hit
}

const maxLookups = 8 // segments that are searched at once

// lookup searches the key indexes of v, from the newest segment on, and yields the
// segments that have hits. open returns the searches that a segment can still add to; it
// changes while segments are yielded.
//
// Most keys that are asked for were written lately, so it begins with one segment. Then it
// takes twice as many each time, because an old key would take too long otherwise. An error
// counts only if the segment is still needed.
func (s *snapshot) lookup(ctx context.Context, v view, open func(segmentRange) []*search) iter.Seq2[hits, error] {
	type result struct {
		in segmentRange
		hits
		err error
	}
	return func(yield func(hits, error) bool) {
		next, stop := iter.Pull2(v.backward(ctx))
		defer stop()
		for n := s.firstLookups(); ; n = min(2*n, maxLookups) {
			var round []*result
			var running sync.WaitGroup
			for len(round) < n {
				in, err, ok := next()
				if !ok {
					break
				}
				if err != nil {
					running.Wait()
					yield(hits{}, err)
					return
				}
				if wanted := s.filters.apply(in.indexed().Index, open(in)); len(wanted) > 0 {
					r := &result{in: in}
					round = append(round, r)
					running.Go(func() {
						r.hits, r.err = s.lookupIn(ctx, in, wanted)
						r.err = head.Expired(r.err)
					})
				}
			}
			running.Wait()
			if len(round) == 0 {
				return
			}
			for _, r := range round {
				if len(open(r.in)) == 0 || r.err == nil && len(r.hits.hits) == 0 {
					continue
				}
				if !yield(r.hits, r.err) || r.err != nil {
					return
				}
			}
		}
	}
}

// firstLookups returns how many segments a lookup begins with. A reader that has opened none is most likely asked for
// one key, and each further round would add two round trips to its time.
func (s *snapshot) firstLookups() int {
	if s.heads.IsEmpty() {
		return maxLookups
	}
	return 1
}

// lookupIn searches one segment. It reads the deletions only if there are hits.
func (s *snapshot) lookupIn(ctx context.Context, in segmentRange, wanted []*search) (hits, error) {
	h, err := s.file(ctx, in)
	if err != nil {
		return hits{}, err
	}
	object, file := in.indexed().Index, h.File
	if s.filters.pays(object, file.LookupBytes(digests(wanted)), file.FilterBytes()) {
		filter, err := file.Filter(ctx)
		if err != nil {
			return hits{}, err
		}
		s.filters.put(object, filter)
		if wanted = s.filters.apply(object, wanted); len(wanted) == 0 {
			return hits{}, nil
		}
	}
	rows, err := file.Lookup(ctx, digests(wanted))
	if err != nil {
		return hits{}, err
	}
	var missing []segments.Digest
	for i, q := range wanted {
		if len(rows[i]) == 0 {
			missing = append(missing, q.digest)
		}
	}
	s.filters.miss(object, file.LookupBytes(missing))
	if len(missing) == len(wanted) {
		return hits{}, nil
	}
	o, err := s.open(ctx, in)
	if err != nil {
		return hits{}, err
	}
	found := hits{openRange: o}
	for i, q := range wanted {
		if blocks := o.visible(rows[i]); len(blocks) > 0 {
			found.hits = append(found.hits, hit{q, blocks})
		}
	}
	return found, nil
}

func digests(list []*search) []segments.Digest {
	all := make([]segments.Digest, len(list))
	for i, q := range list {
		all[i] = q.digest
	}
	return all
}

// visible returns those of rows that the view may have, block by block.
func (r *openRange) visible(rows []uint32) [][]uint32 {
	var blocks [][]uint32
	var last segments.Block
	for _, row := range rows {
		if r.compacted && r.Deleted.Contains(row) {
			continue
		}
		b := r.blockOf(row)
		switch {
		case !r.mayShow(b):
		case len(blocks) > 0 && b == last:
			blocks[len(blocks)-1] = append(blocks[len(blocks)-1], row)
		default:
			blocks, last = append(blocks, []uint32{row}), b
		}
	}
	return blocks
}

// absent returns those of keys of which v has no message. It reads no block if the indexes decide.
func (s *snapshot) absent(ctx context.Context, v view, keys [][]byte) ([][]byte, error) {
	all := s.searches(keys)
	for h, err := range s.lookup(ctx, v, all.open) {
		if err != nil {
			return nil, err
		}
		unsure := roaring.New()
		for _, f := range h.hits {
			f.done = f.done || slices.ContainsFunc(f.blocks, func(rows []uint32) bool { return h.surelyShows(rows[0], h.blockOf(rows[0])) })
			if !f.done {
				unsure.AddMany(slices.Concat(f.blocks...))
			}
		}
		for m, err := range h.gather(ctx, unsure) {
			if err != nil {
				return nil, err
			}
			if q := all.byKey[string(m.Key)]; q != nil {
				q.done = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return all.byKey[string(key)].done }), nil
}

// filters avoid the search of segments that do not have a key. A filter is larger than
// the page of an index that one key needs. So it is read only after as many bytes were
// read in vain: no reader reads more than twice what would have been best. It is safe for
// concurrent use.
type filters struct {
	mu     sync.Mutex
	kept   map[string]segments.Filter // by key index
	bytes  int64                      // of those
	missed map[string]int64           // bytes that were read in vain, by key index
}

const (
	maxFilterBytes = 64 << 20 // two bytes for each key
	requestBytes   = 64 << 10 // a request costs as much as reading so many bytes
)

// pays reports whether to read the filter of a segment, of size bytes, before pages bytes
// of its index.
func (f *filters) pays(segment string, pages, size int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return size > 0 && f.kept[segment] == nil && f.bytes+size <= maxFilterBytes && f.missed[segment]+pages > size+requestBytes
}

// miss counts bytes of an index that were read in vain.
func (f *filters) miss(segment string, pages int64) {
	if pages == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.missed == nil {
		f.missed = make(map[string]int64)
	}
	f.missed[segment] += pages + requestBytes
}

func (f *filters) put(segment string, filter segments.Filter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if size := int64(len(filter)); f.bytes+size <= maxFilterBytes {
		if f.kept == nil {
			f.kept = make(map[string]segments.Filter)
		}
		f.kept[segment] = filter
		f.bytes += size
	}
}

// apply returns the searches whose key the segment may have.
func (f *filters) apply(segment string, wanted []*search) []*search {
	f.mu.Lock()
	filter := f.kept[segment]
	f.mu.Unlock()
	if filter == nil {
		return wanted
	}
	return slices.DeleteFunc(slices.Clone(wanted), func(q *search) bool { return !filter.MayHold(q.digest) })
}
