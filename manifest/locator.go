package manifest

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Locator is an index of the keys of many compacted segments, with which a compaction finds a few keys in a large topic (see package
// internal/topic/locator). It is optional state: it has the entries of key indexes that never change, a compaction uses it only for the
// segments that still have these, and one that cannot read it does without.
type Locator struct {
	Shards  []LocatorShard `json:"shards"`
	Homes   int64          `json:"homes"`   // blocks of each shard, without its overflow
	Entries int64          `json:"entries"` // about

	// Indexes has the IndexID of each key index, in the order of their numbers. Their keys would be too long, and would keep an earlier
	// release from collecting them.
	Indexes []uint64 `json:"indexes"`
}

// LocatorShard is an object of a Locator.
type LocatorShard struct {
	Object string `json:"object"`
	Bytes  int64  `json:"bytes"`
}

// IndexID identifies the key index that a compaction searches for a segment. It has 53 bits, so that all readers of JSON keep it.
func (s *Segment) IndexID() uint64 {
	s = s.WithLiveIndex()
	return xxhash.Sum64String(s.Index+s.Info.Index.HeadSHA256) >> 11
}

// LocatorKey returns the key of a shard, below the topic's folder.
func LocatorKey(job JobID, name string) string { return fmt.Sprintf("x/%s/%s.locator", job, name) }

// locatorObjects lists the objects of all locators.
func (m *Manifest) locatorObjects() (list []Garbage) {
	for _, l := range m.Locators {
		for _, shard := range l.Shards {
			list = append(list, Garbage{shard.Object, shard.Bytes, reasonExpired})
		}
	}
	return list
}

func (m *Manifest) hasLocatorObject(object string) bool {
	return slices.ContainsFunc(m.locatorObjects(), func(g Garbage) bool { return g.Key == object })
}

// LocatorChange replaces the locators of a topic.
type LocatorChange struct {
	Was, Now []Locator
}

// apply conflicts if the locators are others by now, because a collection may be deleting those of Was. c can be nil.
func (c *LocatorChange) apply(m *Manifest) error {
	if c == nil {
		return nil
	}
	if !slices.EqualFunc(m.Locators, c.Was, func(a, b Locator) bool { return slices.Equal(a.Shards, b.Shards) }) {
		return conflict("its locators have changed")
	}
	for _, l := range c.Now {
		for _, shard := range l.Shards {
			if err := checkObject(shard.Object, "x/"); err != nil {
				return broken("a locator: %w", err)
			}
		}
	}
	m.Locators = c.Now
	return nil
}
