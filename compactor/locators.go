package compactor

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/locator"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A few changes to a large topic would read the filters of all its segments, and a page for each key. A locator finds each key with one
// small read instead. Locators are kept like the levels of an LSM tree: once the segments that none covers have enough keys, a step
// makes one of them, and of the segments of all locators that are not much larger.

// Tests change these sizes, which count entries of key indexes.
var (
	leastLocated  int64 = 256 << 10 // that are worth a locator, if a step has shown that the changes are few
	alwaysLocated int64 = 2 << 20   // that are worth one in any case, unless the memory is small for them
	mostLocated   int64 = 64 << 20  // of one locator, so that a step can make it in a minute
	entriesPerKey int64 = 800       // from which a request for each key is better than reading the filters and pages
)

const (
	levelRatio    = 4
	leastNewShare = 2 // each step reads the indexes that no locator has, so half of leastLocated is worth making one again
	lookupsAtOnce = 64
)

func entriesOf(s *manifest.Segment) int64 {
	index := s.WithLiveIndex().Info.Index
	return (index.Bytes - index.HeadBytes) / entryBytes
}

// located is a locator, and those of its segments that are still there.
type located struct {
	manifest.Locator
	segments map[int]*manifest.Segment // by their numbers in it
	entries  int64                     // of these
}

// locate returns the locators that are still of use for some segments, and the segments that none of them has.
func locate(locators []manifest.Locator, list []*manifest.Segment) (used []located, rest []*manifest.Segment) {
	if len(locators) == 0 {
		return nil, list
	}
	unlocated := make(map[uint64]*manifest.Segment)
	for _, s := range list {
		unlocated[s.IndexID()] = s
	}
	for _, l := range locators {
		one := located{Locator: l, segments: make(map[int]*manifest.Segment)}
		for number, id := range l.Indexes {
			if s := unlocated[id]; s != nil {
				one.segments[number] = s
				one.entries += entriesOf(s)
			}
		}
		if 2*one.entries < l.Entries || len(l.Shards) == 0 {
			continue // most of it is waste
		}
		used = append(used, one)
		for number := range one.segments {
			delete(unlocated, l.Indexes[number])
		}
	}
	return used, slices.DeleteFunc(slices.Clone(list), func(s *manifest.Segment) bool { return unlocated[s.IndexID()] == nil })
}

// pays reports whether so many keys are found faster with the locator than in its segments.
func (l *located) pays(keys int64) bool { return keys*entriesPerKey <= l.entries }

// NotLocated returns those of some compacted segments whose own key indexes a run reads to fold about so many new keys.
func NotLocated(m *manifest.Manifest, compacted []*manifest.Segment, keys int64) []*manifest.Segment {
	used, rest := locate(m.Locators, live(compacted))
	for _, l := range used {
		if !l.pays(keys) {
			rest = slices.AppendSeq(rest, maps.Values(l.segments))
		}
	}
	slices.SortFunc(rest, func(a, b *manifest.Segment) int { return a.Range.After.Compare(b.Range.After) })
	return rest
}

// lookup is a locator that a step searches in place of some of its sources.
type lookup struct {
	shape  locator.Shape
	shards []locator.Shard
	places map[int]int32 // of the sources, by their numbers in the locator

	isDamaged atomic.Bool
}

// useLocators sets the lookup of those older sources that a locator finds the plan's keys in.
func (w *worker) useLocators(older []*source) {
	w.lookups = nil
	byID, list := make(map[uint64]*source), []*manifest.Segment{}
	for _, s := range older {
		byID[s.segment.IndexID()], list = s, append(list, s.segment)
	}
	used, _ := locate(w.m.Locators, list)
	rule := fold.Of(w.m.Settings)
	readsRows := rule.ByEvent() || rule.NeedsHistory() || w.plan.ChecksOrder || w.plan.ValuesSince > 0
	for _, l := range used {
		if !l.pays(w.newKeys()) {
			continue
		}
		one := &lookup{shape: locator.Shape{Shards: len(l.Shards), Homes: l.Homes}, places: make(map[int]int32)}
		for _, shard := range l.Shards {
			object := w.topic.Object(shard.Object)
			one.shards = append(one.shards, locator.Shard{Source: object, Name: object.String(), Bytes: shard.Bytes})
		}
		for number := range l.segments {
			s := byID[l.Indexes[number]]
			s.lookup, s.needsNoFile, one.places[number] = one, !readsRows, s.place
		}
		w.lookups = append(w.lookups, one)
	}
}

// newKeys returns how many keys the plan folds at most.
func (w *worker) newKeys() int64 { return total(overlapping(w.m.originals, w.plan.Range()), rowsOf) }

// hit is a row of an older segment that has a new key.
type hit struct {
	digest segments.Digest
	row    uint32
}

// find returns the rows with some keys, by the places of their sources. It returns nil if the locator is damaged.
func (l *lookup) find(ctx context.Context, keys []segments.Digest) (map[int32][]hit, error) {
	found := make([][]locator.Entry, len(keys))
	err := inParallel(ctx, len(keys), lookupsAtOnce, func(ctx context.Context, i int) (err error) {
		found[i], err = l.shape.Lookup(ctx, l.shards, keys[i])
		return err
	})
	if isUnreadable(err) {
		l.isDamaged.Store(true)
		return nil, nil
	}
	hits := make(map[int32][]hit)
	for i, entries := range found {
		for _, e := range entries {
			if place, isThere := l.places[e.Segment]; isThere {
				hits[place] = append(hits[place], hit{keys[i], e.Row})
			}
		}
	}
	return hits, err
}

// relocate returns how the locators change with a step after which the topic has some compacted segments, or nil.
func (w *worker) relocate(ctx context.Context, compacted []*manifest.Segment) (*manifest.LocatorChange, error) {
	if w.isDraft {
		return nil, nil
	}
	whole := slices.DeleteFunc(slices.Clone(w.m.Locators), func(l manifest.Locator) bool {
		return slices.ContainsFunc(w.lookups, func(used *lookup) bool {
			return used.isDamaged.Load() && used.shards[0].Name == w.topic.Object(l.Shards[0].Object).String()
		})
	})
	used, rest := locate(whole, compacted)
	if fold.Of(w.m.Settings).KeepsAll() {
		used, rest = nil, nil // no key is ever searched
	}
	var made []manifest.Locator
	for !w.isShared { // the commit of a shared plan does little
		entries := total(rest, entriesOf)
		if entries < max(1, leastLocated/leastNewShare) {
			break
		}
		kept, list := nextLocator(used, rest, w.newKeys())
		all := total(list, entriesOf)
		wouldPay := all >= leastLocated && w.newKeys()*entriesPerKey <= all
		isCheapNow := entries >= max(leastLocated, alwaysLocated) && entries*entryBytes <= w.policy.Memory // or it waits until a step shows the need
		work := 3 * entryBytes * all
		if !(wouldPay || isCheapNow) || w.cost+work > w.budget {
			break
		}
		w.cost += work
		l, err := w.writeLocator(ctx, list)
		if isUnreadable(err) {
			break // the step that searches that index quarantines it
		}
		if err != nil {
			return nil, fmt.Errorf("write a locator: %w", err)
		}
		used, made = kept, append(made, l)
		rest = slices.DeleteFunc(slices.Clone(rest), func(s *manifest.Segment) bool { return slices.Contains(list, s) })
	}
	if len(made) == 0 && len(used) == len(w.m.Locators) {
		return nil, nil
	}
	change := &manifest.LocatorChange{Was: w.m.Locators}
	for _, l := range used {
		change.Now = append(change.Now, l.Locator)
	}
	change.Now = append(change.Now, made...)
	return change, nil
}

// nextLocator returns the segments of a new locator: the first of those that none has, and those of the smallest locators. It takes larger
// ones too as long as it would not pay for so many keys. It also returns the locators that stay.
func nextLocator(used []located, rest []*manifest.Segment, keys int64) (kept []located, list []*manifest.Segment) {
	first := cut(rest[:min(len(rest), locator.MaxSegments)], mostLocated, entriesOf)[0]
	list = slices.Clone(rest[:first.to])
	kept = slices.SortedStableFunc(slices.Values(used), func(a, b located) int { return cmp.Compare(a.entries, b.entries) })
	for entries := total(list, entriesOf); len(kept) > 0; kept = kept[1:] {
		smallest := kept[0]
		most := levelRatio * entries
		if entries < keys*entriesPerKey {
			most *= levelRatio
		}
		if smallest.entries > most || entries+smallest.entries > mostLocated || len(list)+len(smallest.segments) > locator.MaxSegments {
			break
		}
		for _, number := range slices.Sorted(maps.Keys(smallest.segments)) {
			list = append(list, smallest.segments[number])
		}
		entries += smallest.entries
	}
	return kept, list
}

// shardBytesFor returns the size of the shards of a locator. Small ones need little memory, but the manifest names each.
func shardBytesFor(entries int64) int64 {
	const least, most, shards = 4 << 20, 32 << 20, 16
	return min(max(least, entries*entryBytes/shards), most)
}

// writeLocator reads the key indexes of some segments once, side by side, and puts one shard after the other.
func (w *worker) writeLocator(ctx context.Context, list []*manifest.Segment) (manifest.Locator, error) {
	entries := total(list, entriesOf)
	shape := locator.ShapeFor(entries, min(shardBytesFor(entries), w.policy.Memory/16))
	l := manifest.Locator{Homes: shape.Homes, Entries: entries}
	readBytes := w.policy.Memory / 16 / int64(len(list))
	cursors := make([]pageCursor, len(list))
	for i, s := range list {
		l.Indexes = append(l.Indexes, s.IndexID())
		cursors[i].next, cursors[i].stop = iter.Pull2(w.allPages(ctx, s, readBytes))
		defer cursors[i].stop()
	}
	var body []byte
	for shard := range shape.Shards {
		pages := make([][]segments.IndexPage, len(list))
		err := inParallel(ctx, len(list), w.policy.smallRequests(), func(_ context.Context, i int) (err error) {
			pages[i], err = cursors[i].take(shape, shard)
			return err
		})
		if err != nil {
			return l, err
		}
		body = shape.Encode(body, shard, pages)
		key := manifest.LocatorKey(w.objects.job, w.objects.name())
		if err := w.objects.put(ctx, key, bytes.NewReader(body)); err != nil {
			return l, err
		}
		l.Shards = append(l.Shards, manifest.LocatorShard{Object: key, Bytes: int64(len(body))})
	}
	return l, nil
}

// allPages yields the key index of a compacted segment, in reads of about a size.
func (w *worker) allPages(ctx context.Context, s *manifest.Segment, readBytes int64) iter.Seq2[segments.IndexPage, error] {
	return func(yield func(segments.IndexPage, error) bool) {
		file, err := w.topic.OpenSegment(ctx, s.WithLiveIndex())
		if err != nil {
			yield(nil, err)
			return
		}
		file.Pages(ctx, segments.AllDigests(), readBytes)(yield)
	}
}

// pageCursor goes through a key index shard by shard.
type pageCursor struct {
	next func() (segments.IndexPage, error, bool)
	stop func()
	rest segments.IndexPage // of the last page
}

// take returns the entries of the next shard.
func (c *pageCursor) take(shape locator.Shape, shard int) (pages []segments.IndexPage, _ error) {
	for {
		var in segments.IndexPage
		in, c.rest = shape.Split(c.rest, shard)
		pages = append(pages, in)
		if len(c.rest) > 0 {
			return pages, nil
		}
		page, err, ok := c.next()
		if !ok || err != nil {
			return pages, err
		}
		c.rest = page
	}
}

// compactedAfter returns the compacted segments that show a row once a step has reclaimed some and added others.
func (w *worker) compactedAfter(reclaims []manifest.Rewrite, added []manifest.Segment, isRewritten map[string]bool) []*manifest.Segment {
	list := slices.DeleteFunc(slices.Clone(w.m.compacted), func(s *manifest.Segment) bool { return isRewritten[s.Object] })
	for _, r := range reclaims {
		for i := range r.Outputs {
			list = append(list, &r.Outputs[i])
		}
	}
	for i := range added {
		list = append(list, &added[i])
	}
	return live(list)
}
