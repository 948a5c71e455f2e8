package change

import (
	"context"
	"encoding/binary"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// deleteFilter tells which keys of a topic may have a tombstone. It is made from the key indexes, and takes a few bytes
// for each deleted key.
type deleteFilter struct {
	through  segments.Position // the last entry that it covers
	prefixes roaring.Bitmap    // of the digests
}

func digestPrefix(d segments.Digest) uint32 { return binary.BigEndian.Uint32(d[:]) }

func (f *deleteFilter) mayHave(d segments.Digest) bool { return f.prefixes.Contains(digestPrefix(d)) }

// extend adds the tombstones that a topic has got since the last call. Like a lookup, it reads the latest version, because
// the segments of an older one may have been collected.
func (f *deleteFilter) extend(ctx context.Context, t *manifest.Topic) error {
	m, err := t.Latest(ctx)
	if err != nil {
		return err
	}
	added := segments.Range{After: f.through, Through: m.Last}
	compacted, err := manifest.Collect(m.Compacted(ctx, added))
	if err != nil {
		return err
	}
	originals, err := manifest.Collect(m.Originals(ctx, added.Clip(segments.Range{After: m.Horizon, Through: m.Last})))
	if err != nil {
		return err
	}
	for _, s := range append(compacted, originals...) {
		if err := f.addSegment(ctx, t, s); err != nil {
			return err
		}
	}
	f.through = m.Last
	return nil
}

func (f *deleteFilter) addSegment(ctx context.Context, t *manifest.Topic, s *manifest.Segment) error {
	if s.Object == "" || s.Info.Counts.Tombstones == 0 {
		return nil
	}
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	tombstones, err := file.Tombstones(ctx)
	if err != nil {
		return err
	}
	for entry, err := range file.Entries(ctx, segments.AllDigests()) {
		if err != nil {
			return err
		}
		if tombstones.Contains(entry.Row) {
			f.prefixes.Add(digestPrefix(entry.Digest))
		}
	}
	return nil
}
