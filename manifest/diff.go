package manifest

import (
	"context"
	"iter"
	"path"
	"slices"
	"strings"
)

// HasObject reports whether m names an object.
func (m *Manifest) HasObject(ctx context.Context, object string) (bool, error) {
	return m.names(ctx, object)
}

// names reports whether m names an object. What lies in a node that may be missing, and is, it
// does not name.
func (m *Manifest) names(ctx context.Context, object string) (bool, error) {
	isNamed, err := m.looksUp(ctx, object)
	return isNamed || m.unknown.mentions(object), m.nodes.unlessGone(err)
}

func (m *Manifest) looksUp(ctx context.Context, object string) (bool, error) {
	if m.hasLocatorObject(object) {
		return true, nil
	}
	if rest, isNode := strings.CutPrefix(object, "p/"); isNode {
		if strings.HasPrefix(path.Base(rest), sortedSourcesList+"_") {
			return m.hasSortedNode(ctx, object)
		}
		var first key
		parts := strings.Split(rest, "_")
		if len(parts) != 4 || first.UnmarshalText([]byte(parts[1])) != nil {
			return m.hasPart(object), nil
		}
		for _, l := range m.lists.nodes(lists{}) {
			for ; l.now != nil; l = l.above() {
				if hasNoItems(*l.now) {
					continue
				}
				ref, _, err := itemAt(ctx, m.nodes, *l.now, first, endKey)
				if err != nil || ref.Object == object {
					return err == nil, err
				}
			}
		}
		return false, nil
	}
	s, err := m.segmentOf(ctx, object)
	return s != nil, err
}

// without yields the objects that m names and next, another version, does not. The objects of
// the items of a node come before the node, so that a collection that stops can go on.
func (m *Manifest) without(ctx context.Context, next *Manifest) iter.Seq2[Garbage, error] {
	return func(yield func(Garbage, error) bool) {
		tiers, nextTiers := m.segmentLists(), next.segmentLists()
		for t, tier := range tiers {
			for p, err := range changedItems(ctx, m.nodes, tier, nextTiers[t], next.nodes) {
				if err != nil {
					yield(Garbage{}, err)
					return
				}
				for _, s := range p.items {
					objects, err := m.unshared(ctx, s, tiers[:t])
					if err != nil {
						yield(Garbage{}, err)
						return
					}
					for _, g := range objects {
						isNamed, err := next.names(ctx, g.Key)
						if isNamed && err == nil {
							continue
						}
						if !yield(g, err) || err != nil {
							return
						}
					}
				}
				if p.node != nil && !yield(p.node.garbage(), nil) {
					return
				}
			}
		}
		for i, l := range m.lists.nodes(next.lists) {
			if i < len(tiers) && l.now != nil {
				l = l.above() // the others were yielded with their segments
			}
			for l.now != nil {
				for p, err := range changedItems(ctx, m.nodes, *l.now, l.next, next.nodes) {
					if err != nil {
						yield(Garbage{}, err)
						return
					}
					for _, ref := range p.items {
						if !yield(ref.garbage(), nil) {
							return
						}
					}
				}
				l = l.above()
			}
		}
		for _, g := range m.locatorObjects() {
			if !next.hasLocatorObject(g.Key) && !yield(g, nil) {
				return
			}
		}
		for _, part := range m.firstParts {
			if !next.hasPart(part.Object) && !yield(part.garbage(), nil) {
				return
			}
		}
	}
}

// unshared returns the objects of a segment that some other tiers of m do not name.
func (m *Manifest) unshared(ctx context.Context, s *Segment, others []list[Segment]) ([]Garbage, error) {
	objects := s.objects()
	if !s.Moved && !s.CompactedAt.IsZero() { // a compaction has written it
		return objects, nil
	}
	for _, tier := range others {
		other, _, err := getItem(ctx, m.nodes, tier, s.key())
		if err = m.nodes.unlessGone(err); err != nil {
			return nil, err
		}
		objects = slices.DeleteFunc(objects, func(g Garbage) bool { return slices.Contains(other.objects(), g) })
	}
	return objects, nil
}

// Objects yields the objects that m names: segments, key indexes, deletion vectors, locators, and the
// nodes of its lists.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) Objects(ctx context.Context) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for g, err := range m.without(ctx, &Manifest{nodes: m.nodes}) {
			if !yield(g.Key, err) {
				return
			}
		}
	}
}

// BytesSince adds up the segments, key indexes and deletion vectors that m names and an earlier
// version does not.
func (m *Manifest) BytesSince(ctx context.Context, before *Manifest) (bytes int64, err error) {
	for g, err := range m.without(ctx, before) {
		if err != nil {
			return 0, err
		}
		if !strings.HasPrefix(g.Key, "p/") {
			bytes += g.Bytes
		}
	}
	return bytes, nil
}

// nodesOf is the nodes of a list in two versions.
type nodesOf struct {
	now  *list[node]
	next list[node]
}

// nodes pairs the nodes of each list with those that it has in another version. The lists of segments come first.
func (l lists) nodes(next lists) []nodesOf {
	return []nodesOf{
		pair(l.Originals, next.Originals), pair(l.Compacted, next.Compacted), pair(l.BaseTier, next.BaseTier),
		pair(l.Ledgers, next.Ledgers),
		pair(l.Producers, next.Producers), pair(l.Sources, next.Sources),
		pair(l.Transactions, next.Transactions), pair(l.Aborts, next.Aborts),
		pair(l.Erasures, next.Erasures), pair(l.SortedSources, next.SortedSources),
	}
}

func pair[T item](now, next list[T]) nodesOf {
	p := nodesOf{now: now.Nodes}
	if next.Nodes != nil {
		p.next = *next.Nodes
	}
	return p
}

// above is the nodes in which the nodes lie.
func (p nodesOf) above() nodesOf { return pair(*p.now, p.next) }

func (n *node) garbage() Garbage { return Garbage{n.Object, n.Bytes, reasonExpired} }

// objects lists the objects of a segment.
func (s *Segment) objects() []Garbage {
	if s.Object == "" {
		return nil
	}
	list := []Garbage{
		{s.Object, s.Info.Bytes, reasonExpired},
		{s.Index, s.Info.Index.Bytes + s.Info.Index.FilterBytes, reasonExpired},
	}
	if s.Deletions != nil && s.Deletions.Object != "" {
		list = append(list, Garbage{s.Deletions.Object, s.Deletions.Bytes, reasonExpired})
	}
	if x := s.LiveIndex; x != nil {
		list = append(list, Garbage{x.Object, x.Info.Bytes + x.Info.FilterBytes, reasonExpired})
	}
	return list
}
