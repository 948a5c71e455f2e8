// Package keypages keeps the pages of key indexes that are not stored. An original with layout=columns has none, because only its
// compaction needs them.
package keypages

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Store holds key indexes. The first ones stay in memory, and the others go to a temporary file. The zero value is ready to use,
// and is safe for concurrent use.
type Store struct {
	room []byte // for copies to the file

	mu     sync.Mutex
	inUse  int64 // bytes of memory
	file   *spill.File
	length int64 // of the file
}

// Keep takes an index over. It stays in memory if it is the first, or if all there then have at most memoryBytes. The result
// can be read until Close.
func (s *Store) Keep(index *segments.Buffer, memoryBytes int64) (segments.Source, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inUse == 0 || s.inUse+index.Size() <= memoryBytes {
		s.inUse += index.Size()
		return index.Source(), nil
	}
	return s.spill(index)
}

// Spill is Keep for bytes that must not stay in memory.
func (s *Store) Spill(body *segments.Buffer) (segments.Source, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.spill(body)
}

func (s *Store) spill(index *segments.Buffer) (_ segments.Source, err error) {
	if s.file == nil {
		if s.file, err = spill.NewFile(); err != nil {
			return nil, err
		}
	}
	part := filePart{s.file, s.length}
	if s.room == nil {
		s.room = make([]byte, 256<<10)
	}
	n, err := io.CopyBuffer(struct{ io.Writer }{s.file}, io.NewSectionReader(index, 0, index.Size()), s.room) // File.Write explains its errors
	s.length += n
	return part, err
}

// Close frees all indexes. The store can be used again.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil {
		_ = s.file.Close() // nothing in it is needed any more
	}
	s.inUse, s.file, s.length = 0, nil, 0
}

// filePart is an index in a temporary file.
type filePart struct {
	file   *spill.File
	offset int64
}

func (f filePart) ReadAt(_ context.Context, p []byte, off int64) error {
	if _, err := f.file.ReadAt(p, f.offset+off); err != nil {
		return fmt.Errorf("read a temporary file: %v", err)
	}
	return nil
}
