// Package head keeps segments open, for the readers of one version of a topic.
package head

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// ErrExpired is readerlib.ErrSnapshotExpired.
var ErrExpired = exit.New(exit.Retryable, "snapshot expired",
	"no data is lost, and what was printed is correct. gc deleted the version during the read; read again")

// Expired marks the errors that mean ErrExpired: an object is missing, which must never
// look like an object without rows.
func Expired(err error) error {
	if errors.Is(err, manifest.ErrMissing) && !errors.Is(err, ErrExpired) {
		return fmt.Errorf("%w: %w", ErrExpired, err)
	}
	return err
}

// Head is an open segment.
type Head struct {
	File    *segments.File
	Deleted *roaring.Bitmap // the deleted rows of a compacted segment; nil: not read
	Aborted txnfilter.IDs   // the aborted transactions of an original
}

// CountDeleted counts the deleted rows among n rows from first on.
func (h Head) CountDeleted(first uint32, n int) int {
	return int(h.Deleted.CardinalityInRange(uint64(first), uint64(first)+uint64(n)))
}

// Name identifies a head. An original and a compacted segment may have the same object,
// and differ in their deletions.
type Name struct {
	object    string
	compacted bool
}

// NameOf is the name of the head of s.
func NameOf(s *manifest.Segment, compacted bool) Name { return Name{s.Object, compacted} }

// maxHeads bounds a cache. A head takes some kilobytes, and a bit for each deleted row.
const maxHeads = 256

// Cache keeps the heads that were used last. It is safe for concurrent use.
type Cache struct {
	mu    sync.Mutex
	heads map[Name]Head
	used  []Name // in order of use
}

// Get returns a head if the cache has it.
func (c *Cache) Get(name Name) (Head, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, ok := c.heads[name]
	if ok {
		c.touch(name)
	}
	return h, ok
}

// IsEmpty reports whether the cache has no head.
func (c *Cache) IsEmpty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.heads) == 0
}

// Put keeps a head.
func (c *Cache) Put(name Name, h Head) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.heads == nil {
		c.heads = make(map[Name]Head)
	}
	c.heads[name] = h
	if c.touch(name); len(c.used) > maxHeads {
		delete(c.heads, c.used[0])
		c.used = slices.Delete(c.used, 0, 1)
	}
}

func (c *Cache) touch(name Name) {
	if i := slices.Index(c.used, name); i >= 0 {
		c.used = slices.Delete(c.used, i, i+1)
	}
	c.used = append(c.used, name)
}
