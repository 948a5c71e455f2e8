package jobs

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

const maxKeyScans = 8 // segments that are read at the same time

// storedAlike returns the keys of all versions that have the keyspell.Speller.Likeness of one of keys. A key
// index has digests, which show no spelling, so it reads the headers of all segments.
func (s *speller) storedAlike(ctx context.Context, keys [][]byte) ([]string, error) {
	var w keyspell.Speller
	wanted := make(map[string]bool)
	for _, key := range keys {
		if !s.spelling.IsPlain(key) {
			wanted[w.Likeness(key)] = true
		}
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	all, err := segmentsOfAllVersions(ctx, s.topic, s.newest)
	if err != nil {
		return nil, err
	}
	var found sync.Map
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxKeyScans)
	for _, segment := range all {
		g.Go(func() error {
			var w keyspell.Speller
			err := eachKey(ctx, s.topic, segment, func(key []byte) {
				if wanted[w.Likeness(key)] {
					found.Store(string(key), nil)
				}
			})
			if isUnreadable(err) {
				s.log.Warn("a segment cannot be searched for other spellings of the keys", "topic", s.topic.Name(), "err", err)
				return nil // its key index may still do for the erasure
			}
			return err
		})
	}
	err = g.Wait()
	var alike []string
	for key := range found.Range {
		alike = append(alike, key.(string))
	}
	slices.Sort(alike)
	return alike, err
}

func isUnreadable(err error) bool {
	return errors.Is(err, segments.ErrCorrupt) || errors.Is(err, manifest.ErrMissing) || errors.Is(err, objstore.ErrNotFound)
}

// segmentsOfAllVersions returns a segment for each file of m and of the versions before it.
func segmentsOfAllVersions(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (all []*manifest.Segment, err error) {
	seen := map[string]bool{"": true}
	add := func(list iter.Seq2[*manifest.Segment, error]) error {
		for s, err := range list {
			if err != nil {
				return err
			}
			if !seen[s.Object] {
				all, seen[s.Object] = append(all, s), true
			}
		}
		return nil
	}
	if err := errors.Join(add(m.Originals(ctx, manifest.All)), add(m.Compacted(ctx, manifest.All)), add(m.BaseSegments(ctx, manifest.All))); err != nil {
		return nil, err
	}
	next := m
	for older, err := range t.Before(ctx, m) {
		if err == nil {
			err = add(older.Dropped(ctx, next))
		}
		if isUnreadable(err) {
			break // a damaged version does not stop the erasure that deletes it
		}
		if err != nil {
			return nil, err
		}
		next = older
	}
	return all, nil
}

// eachKey calls do for each key of a segment, also of its deleted rows.
func eachKey(ctx context.Context, t *manifest.Topic, s *manifest.Segment, do func(key []byte)) error {
	return eachRow(ctx, t, s, func(rows *segments.Rows, i int) {
		if key := rows.Key(i); key != nil {
			do(key)
		}
	})
}

// eachRow calls do with the headers of each row of a segment.
func eachRow(ctx context.Context, t *manifest.Topic, s *manifest.Segment, do func(rows *segments.Rows, i int)) error {
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	for rows, err := range file.ScanAll(ctx, segments.Headers) {
		if err != nil {
			return err
		}
		for i := range rows.Len() {
			do(rows, i)
		}
	}
	return nil
}
