package manifest

import (
	"context"
	"iter"
	"reflect"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Base describes the state from which deleted versions are replayed once the beginning of the log is trimmed. Its segments have
// what the messages through an entry had come to in one version. They are a third tier, beside the originals and the compacted
// segments, and most of them share their files with compacted segments:
//
//	                        RetainedAfter  Through              Horizon
//	                                   v   v                       v
//	base        |====x=====|===x==|========|
//	originals                          |===|====|=====|====|=======|====|
//	compacted   |=x==x==xx=|==x==|x=x======x====|==x==|============|        x: hidden by a deletion vector
//
// Only replays read the base, so its rows are in no view. Package replay says which rows it has, and a trim moves it.
type Base struct {
	// The base serves the version Since, which has this Time and Horizon, and all later ones.
	Since   Version           `json:"since,string"`
	Time    time.Time         `json:"time"`
	Horizon segments.Position `json:"horizon"`

	Through  segments.Position `json:"through"`          // the last entry that it stands for
	IsEvents bool              `json:"events,omitempty"` // its rows are those of an event table, and not folded by key

	// The timeline does not always tell when something has expired. The base then keeps the row: tombstones through the entry
	// UnsureTombstones, and values that were last renewed before UnsureValues, may be gone in Since.
	UnsureTombstones segments.Position `json:"unsure_tombstones"`
	UnsureValues     segments.Millis   `json:"unsure_values,omitempty"`

	// Renewed is the latest publish time of the messages that have lost against a value of the base, and that it lacks.
	Renewed segments.Millis `json:"renewed,omitempty"`
}

// replayBase keeps programs away that would collect the objects of the base, or leave erased keys in them.
var replayBase = feature{name: "replay_base", need: byWriters, isUsed: func(m *Manifest) bool { return m.lists.BaseInfo != nil }}

// Base returns the base of replays, or nil. It is shared: a caller must not change it.
func (m *Manifest) Base() *Base { return m.lists.BaseInfo }

// BaseSegments yields the segments of the base that have a part of r, as Originals does. The last one can end after the base.
func (m *Manifest) BaseSegments(ctx context.Context, r segments.Range) iter.Seq2[*Segment, error] {
	return m.overlapping(ctx, m.lists.BaseTier, r)
}

// BaseOnly yields the segments of the base whose files no other tier has. They are what time travel adds to the size of the topic.
func (m *Manifest) BaseOnly(ctx context.Context) iter.Seq2[*Segment, error] {
	return func(yield func(*Segment, error) bool) {
		for s, err := range m.BaseSegments(ctx, All) {
			var other *Segment
			if err == nil && s.Object != "" {
				other, err = m.segmentIn(ctx, s.Object, m.lists.Compacted, m.lists.Originals)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if s.Object != "" && other == nil && !yield(s, nil) {
				return
			}
		}
	}
}

// ReplaceBase gives the topic another base, or none. It conflicts if the base has changed since Was, if the topic was erased from or
// rebuilt, or if it has lost an object that the new base shares.
type ReplaceBase struct {
	Was      *Manifest // that it was made from
	Base     *Base
	Segments []Segment // they cover everything through Base.Through
}

func (ReplaceBase) kind() string { return "rebase" }

func (e ReplaceBase) apply(ctx context.Context, m *Manifest) error {
	switch {
	case m.ErasedIn != e.Was.ErasedIn:
		return conflict("a key was erased")
	case m.RebuiltIn != e.Was.RebuiltIn:
		return conflict("the topic was rebuilt")
	case !m.hasBaseOf(e.Was):
		return conflict("the base of replays has moved")
	case e.Base == nil:
		return m.dropBase(ctx)
	case e.Base.Through.Before(m.RetainedAfter):
		return conflict("the topic was trimmed")
	}
	tiles := joinEmpty(e.Segments)
	if err := checkSegments(tiles, e.Base.coverOf(pointersOf(tiles))); err != nil {
		return err
	}
	// A collection relies on an object being named by consecutive versions.
	for i := range tiles {
		for _, object := range tiles[i].objects() {
			if job, _ := JobOf(object.Key); job == m.Job {
				continue
			}
			isNamed, err := m.looksUp(ctx, object.Key)
			if err != nil {
				return err
			}
			if !isNamed {
				return conflict("%s is gone", object.Key)
			}
		}
	}
	m.lists.BaseInfo = e.Base
	return changeList(ctx, m, &m.lists.BaseTier, "base", change[Segment]{key{}, endKey, tiles})
}

func pointersOf(list []Segment) []*Segment {
	all := make([]*Segment, len(list))
	for i := range list {
		all[i] = &list[i]
	}
	return all
}

// coverOf returns the range that the segments of the base must cover. b can be nil.
func (b *Base) coverOf(tiles []*Segment) segments.Range {
	covers := segments.Range{After: segments.None, Through: segments.None}
	if b != nil {
		covers.Through = b.Through
	}
	if n := len(tiles); b != nil && n > 0 && tiles[n-1].Range.Contains(b.Through) {
		covers.Through = tiles[n-1].Range.Through
	}
	return covers
}

func (m *Manifest) hasBaseOf(other *Manifest) bool {
	a, b := m.Base(), other.Base()
	isSame := a == b || (a != nil && b != nil && a.Since == b.Since && a.Through == b.Through)
	return isSame && reflect.DeepEqual(m.lists.BaseTier, other.lists.BaseTier)
}

func (m *Manifest) dropBase(ctx context.Context) error {
	m.lists.BaseInfo = nil
	if hasNoItems(m.lists.BaseTier) {
		return nil
	}
	return changeList(ctx, m, &m.lists.BaseTier, "base", change[Segment]{key{}, endKey, nil})
}
