package history

import (
	"context"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// segmentsOf returns the segments that have the rows of a history, in order.
func segmentsOf(ctx context.Context, m *manifest.Manifest) ([]*manifest.Segment, error) {
	compacted, err := manifest.Collect(m.Compacted(ctx, manifest.All))
	if err != nil {
		return nil, err
	}
	originals, err := manifest.Collect(m.Originals(ctx, segments.Range{After: m.Horizon, Through: m.Last}))
	return append(compacted, originals...), err
}

// previousRows has an entry for each key with a change that depends on the row before it. The entry is the last row that
// was written for the key, or nil if there is none that matters. timed is the result of timedByRebuild.
func (r *rows) previousRows(ctx context.Context, chunk []change, timed map[segments.Position]bool, isTooLarge func(int64) bool) (map[string]*segments.Message, error) {
	previous := make(map[string]*segments.Message)
	search := keySearch{needsValue: make(map[segments.Digest]bool)}
	for i := range chunk {
		c := &chunk[i]
		deletes := c.Kind == segments.KindTombstone
		needsValue := timed[c.Position] || !deletes && !c.isFolded && r.log.ruleAt(c.Position).NeedsHistory()
		if _, isKnown := previous[string(c.Key)]; !isKnown && (deletes || needsValue) {
			previous[string(c.Key)] = nil
			search.needsValue[r.history.Hasher().Digest(c.Key)] = needsValue
		}
	}
	search.left = slices.SortedFunc(maps.Keys(search.needsValue), segments.Digest.Compare)
	var bytes int64
	for _, s := range slices.Backward(r.written) {
		if len(search.left) == 0 || s.Object == "" {
			continue
		}
		file, err := r.history.OpenSegment(ctx, s)
		if err != nil {
			return nil, err
		}
		found, err := search.lastRowsIn(ctx, file)
		if err != nil {
			return nil, err
		}
		for m, err := range file.Gather(ctx, found) {
			if err != nil {
				return nil, err
			}
			// An erasure that has not reached the history yet must not leave values in later rows.
			isErased, err := r.isErased(ctx, r.log.version, &m)
			if err != nil {
				return nil, err
			}
			if !isErased {
				previous[string(m.Key)] = new(m.Clone())
			}
			bytes += m.Bytes()
			if isTooLarge(bytes) {
				return nil, errTooLarge
			}
		}
	}
	return previous, nil
}

// keySearch looks for the last rows of some keys, from the newest segment back.
type keySearch struct {
	left       []segments.Digest        // in order
	needsValue map[segments.Digest]bool // if not, the last row matters only if it is a delete
}

// lastRowsIn returns the rows of a segment that must be read, and ends the search for all keys that the segment has.
func (s *keySearch) lastRowsIn(ctx context.Context, file *segments.File) (*roaring.Bitmap, error) {
	rowsOfKeys, err := file.Lookup(ctx, s.left)
	if err != nil {
		return nil, err
	}
	wanted, ifDeletes := roaring.New(), roaring.New()
	var left []segments.Digest
	for i, key := range s.left {
		switch rows := rowsOfKeys[i]; {
		case len(rows) == 0:
			left = append(left, key)
		case s.needsValue[key]:
			wanted.Add(rows[len(rows)-1])
		default:
			ifDeletes.Add(rows[len(rows)-1])
		}
	}
	s.left = left
	if ifDeletes.IsEmpty() {
		return wanted, nil
	}
	deletes, err := file.Tombstones(ctx)
	if err != nil {
		return nil, err
	}
	wanted.Or(roaring.And(deletes, ifDeletes))
	return wanted, nil
}
