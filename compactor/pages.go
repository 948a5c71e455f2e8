package compactor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// pageStore holds the pages that a step has made for originals whose key indexes have none. A join reads all of them at once,
// a range of digests at a time. The first pages stay in memory, and the others go to a temporary file.
type pageStore struct {
	mu     sync.Mutex
	inUse  int64 // bytes of memory
	file   *spill.File
	length int64 // of the file
}

// errNoDisk says that a step has more pages than fit into its memory, and cannot write them. A run then takes smaller steps.
var errNoDisk = errors.New("keep key indexes")

// pageLimits returns how many bytes of pages a step keeps in memory, and how many it makes at most.
func (p Policy) pageLimits() (memory, all int64) {
	if p.lacksDisk {
		return p.FoldBytes / 2, p.FoldBytes / 2
	}
	return p.FoldBytes / 8, 4 * p.FoldBytes
}

// madePageBytes is the size of the pages that are made for a segment, or a little more.
func madePageBytes(s *manifest.Segment) int64 {
	if !s.Info.Index.HasNoPages {
		return 0
	}
	return entryBytes * s.Info.Counts.Rows()
}

// indexBytes is the size of a key index with its pages, whether they are stored or made.
func indexBytes(s *manifest.Segment) int64 { return s.Info.Index.Bytes + madePageBytes(s) }

// inParts calls do for ranges of digests that together are r, while the open sources have the pages of that range. There is one
// range if the pages can be kept. Otherwise those of each range fit into memory, and the keys are read for each.
func inParts(ctx context.Context, sources []*source, r segments.DigestRange, policy Policy, do func(segments.DigestRange) error) error {
	one := func(part segments.DigestRange) error {
		var pages pageStore
		defer pages.close()
		made := make(map[string]*segments.File) // a moved segment shares its file with an original
		defer func() {
			for _, s := range sources {
				s.paged = nil
			}
		}()
		for _, s := range sources {
			s.paged = made[s.segment.Object]
			if s.paged != nil {
				continue
			}
			if err := pages.complete(ctx, s, part, policy); err != nil {
				return err
			}
			made[s.segment.Object] = s.paged
		}
		return do(part)
	}
	if err := one(r); !errors.Is(err, errNoDisk) {
		return err
	}
	policy.lacksDisk = true
	var bytes int64
	for _, s := range sources {
		if s.segment.Info.Index.HasNoPages {
			bytes += entryBytes * s.file.AboutEntries(r)
		}
	}
	memory, _ := policy.pageLimits()
	for part := range divide(r, uint64(ceil(bytes, max(memory, pageMemory)))) {
		if err := one(part); err != nil {
			return err
		}
	}
	return nil
}

// complete gives an open source the pages of a range of digests, if its index lacks them.
func (p *pageStore) complete(ctx context.Context, s *source, r segments.DigestRange, policy Policy) error {
	if !s.segment.Info.Index.HasNoPages {
		return nil
	}
	index, made, err := s.file.MakePages(ctx, r)
	if err != nil {
		return s.failed(err)
	}
	kept, err := p.keep(index, policy)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoDisk, err)
	}
	s.paged, err = s.file.WithIndex(ctx, kept, made)
	return err
}

func (p *pageStore) keep(index *segments.Buffer, policy Policy) (_ segments.Source, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if memory, _ := policy.pageLimits(); p.inUse == 0 || p.inUse+index.Size() <= memory || policy.lacksDisk {
		p.inUse += index.Size()
		return index.Source(), nil
	}
	if p.file == nil {
		if p.file, err = spill.NewFile(); err != nil {
			return nil, err
		}
	}
	part := filePart{p.file, p.length}
	n, err := io.Copy(struct{ io.Writer }{p.file}, io.NewSectionReader(index, 0, index.Size())) // File.Write explains its errors
	p.length += n
	return part, err
}

func (p *pageStore) close() {
	if p.file != nil {
		_ = p.file.Close() // nothing in it is needed any more
	}
	p.inUse, p.file, p.length = 0, nil, 0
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
