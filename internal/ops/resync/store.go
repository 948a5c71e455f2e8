package resync

import (
	"cmp"
	"context"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// scratchStore is an objstore.Store in one temporary file. That file has no name, so a killed process leaves no copy of the
// source that an erasure would miss. Deleted objects keep their space until the store is closed.
type scratchStore struct {
	file *spill.File

	mu      sync.Mutex
	objects map[string]*io.SectionReader
	size    int64 // of the file
}

func newScratchStore() (*scratchStore, error) {
	file, err := spill.NewFile()
	return &scratchStore{file: file, objects: make(map[string]*io.SectionReader)}, err
}

func (s *scratchStore) Close() error { return s.file.Close() }

func (s *scratchStore) Put(ctx context.Context, key string, body objstore.Body) error {
	if err := cmp.Or(objstore.CheckKey(key), ctx.Err()); err != nil {
		return objstore.Failed("put", key, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[key] != nil {
		return objstore.Failed("put", key, objstore.ErrExists)
	}
	n, err := io.CopyN(struct{ io.Writer }{s.file}, io.NewSectionReader(body, 0, body.Size()), body.Size())
	if err == nil {
		s.objects[key] = io.NewSectionReader(s.file, s.size, n)
	}
	s.size += n
	return objstore.Failed("put", key, err)
}

func (s *scratchStore) object(ctx context.Context, key string) (*io.SectionReader, error) {
	if err := cmp.Or(objstore.CheckKey(key), ctx.Err()); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.objects[key]; o != nil {
		return o, nil
	}
	return nil, objstore.ErrNotFound
}

func (s *scratchStore) Get(ctx context.Context, key string, most int64) ([]byte, error) {
	o, err := s.object(ctx, key)
	if err == nil && o.Size() > most {
		err = objstore.ErrTooLarge
	}
	if err != nil {
		return nil, objstore.Failed("get", key, err)
	}
	body := make([]byte, o.Size())
	_, err = io.ReadFull(io.NewSectionReader(o, 0, o.Size()), body)
	return body, objstore.Failed("get", key, err)
}

func (s *scratchStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	o, err := s.object(ctx, key)
	if err == nil && (off < 0 || off > o.Size() || int64(len(p)) > o.Size()-off) {
		err = objstore.ErrRange
	}
	if err == nil {
		_, err = io.ReadFull(io.NewSectionReader(o, off, int64(len(p))), p)
	}
	return objstore.Failed("read", key, err)
}

func (s *scratchStore) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		if err := cmp.Or(objstore.CheckPrefix(prefix), ctx.Err()); err != nil {
			yield(objstore.Entry{}, objstore.Failed("list", prefix, err))
			return
		}
		found := make(map[string]int64)
		s.mu.Lock()
		for key, o := range s.objects {
			if strings.HasPrefix(key, prefix) && key > after {
				found[key] = o.Size()
			}
		}
		s.mu.Unlock()
		for _, key := range slices.Sorted(maps.Keys(found)) {
			if !yield(objstore.Entry{Key: key, Bytes: found[key]}, nil) {
				return
			}
		}
	}
}

func (s *scratchStore) Delete(ctx context.Context, key string) error {
	if err := cmp.Or(objstore.CheckKey(key), ctx.Err()); err != nil {
		return objstore.Failed("delete", key, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.objects, key)
	return nil
}
