package erase

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// rewrite writes the files again without the keys, and returns the edit that replaces the segments.
//
// A new file has all other rows, also those that are deleted in the compacted segment. So if an original
// and a compacted segment have one file, they have one file again.
func (e *eraser) rewrite(ctx context.Context, found []*hit, r *Receipt) (manifest.Erase, error) {
	edit := manifest.Erase{Was: e.m, Through: e.finder.inheritedBounds()}
	for _, h := range found {
		if err := e.rewriteFile(ctx, h, &edit); err != nil {
			return edit, fmt.Errorf("rewrite %s: %w", h.object, err)
		}
	}
	counts := make(map[segments.Digest]int64, len(r.Keys))
	for _, k := range r.Keys {
		counts[k.Digest] = k.Messages
	}
	deleted, err := e.deletedKeys(ctx, found)
	if err != nil {
		return edit, err
	}
	// A key that only earlier versions or other places had is erased, too.
	for i := range e.finder.seen {
		digest := e.finder.digests[i]
		wasDeleted, hasMessages := deleted[digest]
		if !hasMessages {
			wasDeleted = e.finder.erasures[i].WasDeleted
		}
		edit.Keys = append(edit.Keys, manifest.Erasure{
			Digest: digest, Messages: counts[digest], WasDeleted: wasDeleted, LeavesOtherKeys: e.leavesOtherKeys(i),
		})
	}
	slices.SortFunc(edit.Keys, func(a, b manifest.Erasure) int { return a.Digest.Compare(b.Digest) })
	return edit, nil
}

// leavesOtherKeys returns that field of the next erasure of a digest.
func (e *eraser) leavesOtherKeys(i int) bool {
	return e.settings.LeavesOtherKeys || (e.finder.erasures[i].LeavesOtherKeys && !e.settings.HasAllKeys)
}

// deletedKeys returns, for each key of a database table with messages, whether the database has deleted its row.
func (e *eraser) deletedKeys(ctx context.Context, found []*hit) (map[segments.Digest]bool, error) {
	cursor := e.m.Database()
	if cursor == nil {
		return nil, nil
	}
	// Neither a resync nor the method select of release 0.5.0 names the producer of its deletes.
	hasOnlySourceDeletes := cursor.HasUnnamedDeletes && e.m.EditedIn == 0 && !e.m.HasDoubt(manifest.DoubtRestored)
	isDeleted, last := make(map[segments.Digest]bool), make(map[segments.Digest]segments.Position)
	for _, h := range found {
		file, err := e.topic.OpenSegment(ctx, h.segment())
		if err != nil {
			return nil, err
		}
		for m, err := range file.Gather(ctx, h.all()) {
			if err != nil {
				return nil, err
			}
			digest := e.topic.Hasher().Digest(m.Key)
			if at, isKnown := last[digest]; !isKnown || m.Position.After(at) {
				last[digest] = m.Position
				isOfSource := m.Producer.V == primarykey.Deleter || m.Producer.V == primarykey.Updater || hasOnlySourceDeletes
				isDeleted[digest] = m.Kind == segments.KindTombstone && isOfSource
			}
		}
	}
	return isDeleted, nil
}

func (e *eraser) rewriteFile(ctx context.Context, h *hit, edit *manifest.Erase) error {
	file, err := e.topic.OpenSegment(ctx, h.segment())
	if err != nil {
		return err
	}
	erased := h.all()
	if err := e.check(ctx, file, erased); err != nil {
		return err
	}
	next, err := e.write(ctx, h, file, erased)
	if err != nil {
		return err
	}
	if h.original != nil {
		edit.Originals = append(edit.Originals, manifest.Replacement{Object: h.object, With: next})
	}
	for _, tier := range []struct {
		was  *manifest.Segment
		list *[]manifest.Replacement
	}{{h.compacted, &edit.Compacted}, {h.base, &edit.Base}} {
		if tier.was == nil {
			continue
		}
		with := next
		with.CompactedAt = tier.was.CompactedAt
		if with.Object != "" {
			with.Moved = tier.was.Moved
			if err := e.mark(ctx, tier.was, file, erased, &with); err != nil {
				return err
			}
		}
		*tier.list = append(*tier.list, manifest.Replacement{Object: h.object, With: with})
	}
	return nil
}

func (e *eraser) check(ctx context.Context, file *segments.File, erased *roaring.Bitmap) error {
	if e.settings.Check == nil {
		return nil
	}
	for m, err := range file.Gather(ctx, erased) {
		if err == nil {
			err = e.settings.Check(&m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// write stores the rows of a file that are not erased. The result covers the same range. If nothing is
// left, it has no objects.
func (e *eraser) write(ctx context.Context, h *hit, file *segments.File, erased *roaring.Bitmap) (manifest.Segment, error) {
	s := h.segment()
	next := manifest.Segment{Range: s.Range}
	left := allRows(s)
	left.AndNot(erased)
	if left.IsEmpty() {
		return next, nil
	}
	settings := e.topic.SegmentWriter(e.m.Settings, e.settings.Writer)
	settings.IsOriginal = h.original != nil && h.compacted == nil
	w := segments.NewWriter(settings, e.topic.Hasher())
	for m, err := range file.Gather(ctx, left) {
		if err == nil {
			err = w.Append(&m)
		}
		if err != nil {
			return next, err
		}
	}
	next.RowBytes = w.Bytes()
	sealed, err := w.Seal(s.Range)
	if err != nil {
		return next, err
	}
	next.Info = sealed.Info
	next.Object, next.Index = manifest.SegmentKeys(e.job, e.name(), s.Range.After)
	if err := e.put(ctx, next.Object, sealed.Data); err != nil {
		return next, err
	}
	return next, e.put(ctx, next.Index, sealed.Index)
}

// mark gives next the deletion vector that the compacted or base segment s had, for the rows of the new file.
func (e *eraser) mark(ctx context.Context, s *manifest.Segment, file *segments.File, erased *roaring.Bitmap, next *manifest.Segment) error {
	deleted, err := e.topic.Deletions(ctx, s)
	if err != nil {
		return err
	}
	tombstones, err := file.Tombstones(ctx)
	if err != nil {
		return err
	}
	tombstones.AndNot(deleted)
	tombstones.AndNot(erased)
	next.LiveTombstones = int64(tombstones.GetCardinality())
	deleted.AndNot(erased)
	if deleted.IsEmpty() {
		return nil
	}
	now := roaring.New()
	for rows := deleted.Iterator(); rows.HasNext(); {
		row := rows.Next()
		now.Add(row - uint32(erased.Rank(row)))
	}
	vector, body, err := manifest.NewDeletions(now, manifest.InlineDeletions, func() string {
		return manifest.DeletionsKey(e.job, e.name(), s.Range.After)
	})
	next.Deletions = &vector
	if err == nil && body != nil {
		err = e.put(ctx, vector.Object, body)
	}
	return err
}

// name is the name of the next object.
func (e *eraser) name() string {
	e.next++
	return manifest.ObjectName("", e.next-1)
}

func (e *eraser) put(ctx context.Context, key string, body objstore.Body) error {
	created, err := e.topic.PutOwn(ctx, key, body)
	if created {
		e.pending = append(e.pending, key)
	}
	return err
}
