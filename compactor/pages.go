package compactor

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// errNoDisk says that a step has more pages than fit into its memory, and cannot write them. A run then takes smaller steps.
var errNoDisk = errors.New("keep key indexes")

// pageMemory returns how many bytes of pages a step keeps in memory. Without a disk it makes no more.
func (p Policy) pageMemory() int64 {
	if p.lacksDisk {
		return p.FoldBytes / 2
	}
	return p.FoldBytes / 8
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
		var pages keypages.Store
		defer pages.Close()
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
			if err := s.complete(ctx, &pages, part, policy); err != nil {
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
	memory := policy.pageMemory()
	for part := range divide(r, uint64(ceil(bytes, max(memory, pageMemory)))) {
		if err := one(part); err != nil {
			return err
		}
	}
	return nil
}

// handedOver returns the pages that an import of this process has made for the source.
func (s *source) handedOver() (_ keypages.Pages, ok bool) {
	return s.topic.Env().Pages.Find(&s.segment.Info)
}

// complete gives an open source the pages of a range of digests, if its index lacks them. A join reads those of all sources at once,
// so it puts what it has to make into a store.
func (s *source) complete(ctx context.Context, store *keypages.Store, r segments.DigestRange, policy Policy) (err error) {
	if !s.segment.Info.Index.HasNoPages {
		return nil
	}
	if pages, ok := s.handedOver(); ok {
		s.paged, err = s.file.WithIndex(ctx, pages.Source, pages.Info)
		return err
	}
	index, made, err := s.file.MakePages(ctx, r)
	if err != nil {
		return s.failed(err)
	}
	memory := policy.pageMemory()
	if policy.lacksDisk {
		memory = math.MaxInt64
	}
	kept, err := store.Keep(index, memory)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoDisk, err)
	}
	s.paged, err = s.file.WithIndex(ctx, kept, made)
	return err
}
