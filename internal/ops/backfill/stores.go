package backfill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// placeholderJob is the folder of a placeholder's objects, which do not exist.
const placeholderJob = "earlier-splits"

// placeholder returns an append that stands for the splits between two positions.
func placeholder(after, through segments.Position) manifest.Append {
	s := manifest.Segment{Range: segments.Range{After: after, Through: through}}
	s.Object, s.Index = manifest.SegmentKeys(placeholderJob, "0", after)
	s.Info = segments.Info{Bytes: 1, Counts: segments.Counts{Messages: 1}, Index: segments.IndexInfo{Bytes: 1, HeadBytes: 1}}
	return manifest.Append{After: after, Segments: []manifest.Segment{s}, Ledgers: []segments.Ledger{{Ledger: through.Ledger}}}
}

var errReadsEarlier = fmt.Errorf("%w: they take values or times from stored rows, or change keys or columns", appender.ErrNeedsEarlier)

// guardedStore is the store of a split's topic. It notices reads of the placeholder, and remembers what the import has created.
type guardedStore struct {
	objstore.Store
	wasAsked atomic.Bool

	mu   sync.Mutex
	keys []string
}

func (s *guardedStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	if strings.Contains(key, "/"+placeholderJob+"/") {
		s.wasAsked.Store(true)
		return errReadsEarlier
	}
	return s.Store.ReadAt(ctx, key, p, off)
}

func (s *guardedStore) Put(ctx context.Context, key string, body objstore.Body) error {
	err := s.Store.Put(ctx, key, body)
	_, inTopic, _ := strings.Cut(key, "/")
	if _, isOfJob := manifest.JobOf(inTopic); isOfJob && err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keys = append(s.keys, inTopic)
	}
	return err
}

// created returns the keys of the new objects, below the topic's folder.
func (s *guardedStore) created() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.keys))
}

// scratchStore reads a store, and keeps what is written in memory.
type scratchStore struct {
	objstore.Store
	written mem.Store
}

func (s *scratchStore) Put(ctx context.Context, key string, body objstore.Body) error {
	return s.written.Put(ctx, key, body)
}

func (s *scratchStore) Delete(ctx context.Context, key string) error {
	return s.written.Delete(ctx, key)
}

func (s *scratchStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	if err := s.written.ReadAt(ctx, key, p, off); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	return s.Store.ReadAt(ctx, key, p, off)
}
