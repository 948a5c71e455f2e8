package manifest

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Part is some neighbouring segments of a tier, added up.
type Part struct {
	After segments.Position // the entry before the first one that they cover
	Totals
}

// OriginalParts divides the originals into parts, in order. If there are at least so many segments,
// there are at least so many parts, and often many more. To describe a hundred thousand segments
// by a hundred parts takes about ten requests, and with 0 nothing is read.
func (m *Manifest) OriginalParts(ctx context.Context, least int) ([]Part, error) {
	return partsOf(ctx, m, m.lists.Originals, least)
}

// CompactedParts does the same with the compacted segments.
func (m *Manifest) CompactedParts(ctx context.Context, least int) ([]Part, error) {
	return partsOf(ctx, m, m.lists.Compacted, least)
}

func partsOf(ctx context.Context, m *Manifest, l list[Segment], least int) ([]Part, error) {
	parts, err := listParts(ctx, m.nodes, l, least)
	if err != nil {
		return nil, fmt.Errorf("read version %d of topic %q: %w", m.Version, m.Name, err)
	}
	return parts, nil
}

// listParts divides the list at its nodes, or at its items if there are too few nodes.
func listParts[T item](ctx context.Context, n *nodes, l list[T], least int) (parts []Part, err error) {
	if l.Nodes != nil {
		if parts, err = listParts(ctx, n, *l.Nodes, least); err != nil {
			return nil, err
		}
		if len(parts)+len(l.Items) < least {
			parts = nil
			for it, err := range scanList(ctx, n, l, key{}, firstKey(l, endKey), nil) {
				if err != nil {
					return nil, err
				}
				parts = append(parts, partOf(*it))
			}
		}
	}
	for _, it := range l.Items {
		parts = append(parts, partOf(it))
	}
	return parts, nil
}

// partOf returns an item of a list that is in order of position.
func partOf[T item](it T) Part {
	k := it.key()
	after := segments.At(int64(k.high)-1, int64(k.low)-1)
	return Part{after, it.sum()}
}

// NewTotals adds up the originals with entries after the horizon. Of the first one, some rows may be
// before it. It reads a few nodes at most.
func (m *Manifest) NewTotals(ctx context.Context) (Totals, error) {
	if m.Horizon == m.Last {
		return Totals{}, nil
	}
	sum, err := sumFrom(ctx, m.nodes, m.lists.Originals, positionKey(m.Horizon))
	if err != nil {
		return sum, fmt.Errorf("read version %d of topic %q: %w", m.Version, m.Name, err)
	}
	return sum, nil
}

// sumFrom adds up the items from the last one whose key is not above k.
func sumFrom[T item](ctx context.Context, n *nodes, l list[T], k key) (sum Totals, err error) {
	if isInNodes(l, k) {
		ref, next, err := itemAt(ctx, n, *l.Nodes, k, firstKey(l, endKey))
		if err != nil {
			return sum, err
		}
		items, err := load[T](ctx, n, ref)
		if err != nil {
			return sum, err
		}
		for _, it := range items[floor(items, k):] {
			sum.add(it.sum())
		}
		if next.before(firstKey(l, endKey)) {
			rest, err := sumFrom(ctx, n, *l.Nodes, next)
			if err != nil {
				return sum, err
			}
			sum.add(rest)
		}
	}
	for _, it := range l.Items[floor(l.Items, k):] {
		sum.add(it.sum())
	}
	return sum, nil
}
