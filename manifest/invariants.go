package manifest

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/segments"
)

// check checks what holds for every version of every topic, as far as the manifest itself
// tells. It runs on what apply makes and on what is read back. Check checks the lists, too.
func (m *Manifest) check() error {
	for _, p := range []segments.Position{m.RetainedAfter, m.Horizon, m.MaxRead, m.Last} {
		if p != p.EntryPosition() {
			return broken("%s is no entry", p)
		}
	}
	if m.RetainedAfter.After(m.Horizon) || m.Horizon.After(m.MaxRead) || m.MaxRead.After(m.Last) {
		return broken("trimmed through %s, horizon %s, max read position %s, last position %s are out of order",
			m.RetainedAfter, m.Horizon, m.MaxRead, m.Last)
	}
	if b := m.Base(); b != nil && (b.Through.Before(m.RetainedAfter) || b.Through.After(m.Horizon)) {
		return broken("the base ends at %s, outside the compacted part of the log", b.Through)
	}
	if open := m.lists.maxRead(m.Last); m.MaxRead != open {
		return broken("the max read position is %s, and transactions are open after %s", m.MaxRead, open)
	}
	for i, q := range m.Quarantined {
		if m.quarantined(q.Object) != i {
			return broken("%s is quarantined twice", q.Object)
		}
	}
	for i, p := range m.Points {
		if p.Through.After(m.MaxRead) || i > 0 && !p.Through.After(m.Points[i-1].Through) {
			return broken("the consistent point at %s is out of order", p.Through)
		}
	}
	return m.lists.check()
}

// check checks the items that are in the manifest itself.
func (l *lists) check() error {
	return cmp.Or(checkItems(l.Originals.Items), checkItems(l.Compacted.Items), checkItems(l.Ledgers.Items),
		checkItems(l.Producers.Items), checkItems(l.Sources.Items), checkItems(l.Transactions.Items), checkItems(l.Aborts.Items), checkItems(l.Erasures.Items),
		checkItems(l.SortedSources.Items), checkItems(l.BaseTier.Items))
}

// Check reads all lists, also what is in memory already, and checks them. Those of segments
// must have neither gaps nor overlaps.
func (m *Manifest) Check(ctx context.Context) error {
	again := *m
	again.nodes = &nodes{topic: m.nodes.topic, cache: new(cache)}
	m = &again
	if err := cmp.Or(readList(ctx, m.nodes, m.lists.Ledgers), readList(ctx, m.nodes, m.lists.Producers), readList(ctx, m.nodes, m.lists.Sources),
		readList(ctx, m.nodes, m.lists.Transactions), readList(ctx, m.nodes, m.lists.Aborts), readList(ctx, m.nodes, m.lists.Erasures),
		readList(ctx, m.nodes, m.lists.SortedSources)); err != nil {
		return err
	}
	for _, tier := range []struct {
		name string
		list list[Segment]
		last segments.Position
	}{{"originals", m.lists.Originals, m.Last}, {"compacted segments", m.lists.Compacted, m.Horizon}} {
		all, err := Collect(m.overlapping(ctx, tier.list, All))
		if err != nil {
			return err
		}
		covers := segments.Range{After: segments.None, Through: tier.last}
		if len(all) > 0 && !all[0].Range.After.After(m.RetainedAfter) && tier.name == "originals" {
			covers.After = all[0].Range.After
		}
		if err := checkTiles(all, covers); err != nil {
			return fmt.Errorf("%s: %w", tier.name, err)
		}
	}
	base, err := Collect(m.BaseSegments(ctx, All))
	if err == nil {
		err = checkTiles(base, m.Base().coverOf(base))
	}
	if err != nil {
		return fmt.Errorf("segments of the base: %w", err)
	}
	for _, q := range m.Quarantined {
		if s, err := m.ToFold(ctx, q.Object); err != nil || s.Range != q.Range {
			return broken("%s of %s is quarantined, and is not one segment that must be folded: %w", q.Object, q.Range, err)
		}
	}
	return nil
}

// checkSegments checks new segments, which must cover a range.
func checkSegments(list []Segment, covers segments.Range) error {
	for i := range list {
		if err := list[i].check(); err != nil {
			return err
		}
	}
	return checkTiles(pointersOf(list), covers)
}

// checkTiles checks that each segment begins where the one before it ends, and that
// together they are covers.
func checkTiles(list []*Segment, covers segments.Range) error {
	at := covers.After
	for _, s := range list {
		if s.Range.After != at {
			return broken("%s does not follow %s", s.Range, at)
		}
		at = s.Range.Through
	}
	if at != covers.Through {
		return broken("they end at %s, not %s", at, covers.Through)
	}
	return nil
}

// check checks that a segment names objects in the right folders if it has rows, and else
// none, and that their names tell its place.
func (s Segment) check() error {
	if s.Range.IsEmpty() {
		return broken("%s is empty", s.Range)
	}
	rows := s.Info.Counts.Rows()
	if rows == 0 {
		if s.Object != "" || s.Index != "" || s.Deletions != nil || s.LiveIndex != nil {
			return broken("%s has objects but no rows", s.Range)
		}
		return nil
	}
	named := map[string]string{s.Object: "d/", s.Index: "x/"}
	if s.Deletions != nil && s.Deletions.Inline == nil {
		named[s.Deletions.Object] = "b/"
	}
	if s.LiveIndex != nil {
		named[s.LiveIndex.Object] = "x/"
	}
	if len(named) < len(s.objects()) {
		return broken("%s names an object twice", s.Range)
	}
	for object, folder := range named {
		err := checkObject(object, folder)
		if err == nil && !hasFirstName(object) {
			var place segments.Position
			if place, err = placeOf(object); err == nil && place != s.Range.After {
				err = fmt.Errorf("object %q is not named after its place", object)
			}
		}
		if err != nil {
			return broken("%s: %w", s.Range, err)
		}
	}
	if s.LiveRows() < 0 {
		return broken("%s has %d rows, and %d deleted ones", s.Range, rows, s.Deletions.Rows)
	}
	if c := s.Info.Counts; !s.Moved && !s.CompactedAt.IsZero() && c.Commits+c.Aborts > 0 {
		return broken("compacted segment %s has markers, and was not moved", s.Range)
	}
	return nil
}
