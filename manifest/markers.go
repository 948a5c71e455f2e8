package manifest

import (
	"context"
	"iter"
	"strings"
)

// Floors and notices are markers: of each only the last ones count. A collection that deletes versions
// deletes the others, which would else pile up with each collection and each run.

// keptMarkers is how many markers of a kind a collection leaves of those that it finds. One floor would do,
// but a folder that release 0.2.0 lists while the next floor replaces it may show neither. The last notice
// may be one that keeps runs reporting damage.
const keptMarkers = 2

const reasonMarker Reason = "a marker that later ones replace"

// oldMarkers lists the markers that are garbage.
func (c *Collection) oldMarkers(ctx context.Context) (old []Garbage, err error) {
	floors, err := c.topic.chain("floor/").list(ctx, 0)
	if err != nil {
		return nil, err
	}
	for _, l := range floors[:max(0, len(floors)-keptMarkers)] {
		old = append(old, Garbage{strings.TrimPrefix(l.Key, c.topic.key("")), l.Bytes, reasonMarker})
	}
	notices, err := c.topic.notices().list(ctx, 0)
	for _, l := range notices[:max(0, len(notices)-keptMarkers)] {
		if v := Version(l.n); v < c.before && v != c.latest.Notice {
			old = append(old, Garbage{"../" + l.Key, l.Bytes, reasonMarker})
		}
	}
	return old, err
}

// replaced yields the old markers or summaries if there are versions to delete: only new versions bring new ones.
func (s *survey) replaced(ctx context.Context, list func(context.Context) ([]Garbage, error)) iter.Seq2[Garbage, error] {
	return func(yield func(Garbage, error) bool) {
		if len(s.old) == 0 {
			return
		}
		old, err := list(ctx)
		if err != nil {
			yield(Garbage{}, err)
			return
		}
		for _, g := range old {
			if !yield(g, nil) {
				return
			}
		}
	}
}
