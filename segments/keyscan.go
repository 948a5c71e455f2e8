package segments

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// A key index without pages (IndexInfo.HasNoPages) has only the filter. Pages take 20 bytes a row, nearly as much as a shredded row, and an
// original needs them once, for its compaction. So a File makes them from the column of keys when it is asked for them.

// UseHasher gives the file the hasher of its topic. Only an original that release 0.4.0 has written needs it: if its
// key index has no pages, Lookup, Pages and LiveIndex fail without one. Later indexes bring the hasher themselves.
// Call it before the file is shared.
func (f *File) UseHasher(h Hasher) { f.hasher = &h }

var errNoHasher = errors.New("its key index has no pages, and the file has no hasher to make them; use Topic.OpenSegment, or call File.UseHasher")

// eachBlock calls do with the entries and the tombstones of each block, which it may change during the call. It decodes no other headers
// than keys and kinds.
func (f *File) eachBlock(ctx context.Context, do func(*indexPart)) error {
	if f.hasher == nil {
		return fmt.Errorf("read the keys of %s: %w", f.object, errNoHasher)
	}
	var part indexPart
	return f.eachHeaders(ctx, func(block *headBlock, l *loader) error {
		arrays, err := l.someHeaders(block, columnKind, columnKey)
		if err != nil {
			return err
		}
		part.fill(f.hasher, keyColumnOf(arrays[columnKey].(*array.Binary)), arrays[columnKind].(*array.Uint8).Values(), block.FirstRow)
		do(&part)
		return nil
	})
}

// MakePages makes a key index with the pages of a range of digests, for a file whose own has none. It is for WithIndex. It reads the headers of all rows.
func (f *File) MakePages(ctx context.Context, r DigestRange) (*Buffer, IndexInfo, error) {
	parts, err := f.hashKeys(ctx, r)
	if err != nil {
		return nil, IndexInfo{}, err
	}
	return writeIndex(parts, f.head.outline(), onlyPages)
}

// SortKeys is MakePages for a caller that passes over all entries once. It reads and hashes the keys. The result yields their entries in
// the order of a key index, and reuses the memory of each page for the next.
func (f *File) SortKeys(ctx context.Context) (iter.Seq[IndexPage], error) {
	parts, err := f.hashKeys(ctx, AllDigests())
	if err != nil {
		return nil, err
	}
	return func(yield func(IndexPage) bool) {
		memory := sorters.Get().(*sorter)
		defer sorters.Put(memory)
		var page IndexPage
		for group := range groups {
			lists, _ := groupLists(parts, group)
			sorted := memory.sort(lists)
			page = slices.Grow(page[:0], len(sorted)*entryBytes)[:len(sorted)*entryBytes]
			storeEntries(page, sorted)
			if !yield(page) {
				return
			}
		}
	}, nil
}

// hashKeys returns the entries in a range of digests and the tombstones, by block.
func (f *File) hashKeys(ctx context.Context, r DigestRange) ([]indexPart, error) {
	var parts []indexPart
	first, last := newEntry(r.From, 0), newEntry(r.Through, 0)
	var keys int64
	err := f.eachBlock(ctx, func(block *indexPart) {
		keys += int64(len(block.entries))
		if r == AllDigests() {
			parts = append(parts, *block)
			*block = indexPart{} // the next block gets other memory
			return
		}
		inRange := slices.DeleteFunc(block.entries, func(e entry) bool { return e.hasLowerDigest(&first) || last.hasLowerDigest(&e) })
		parts = append(parts, indexPart{entries: slices.Clone(inRange), tombstones: slices.Clone(block.tombstones)})
	})
	if err == nil && keys != f.head.Entries {
		err = f.corrupt(fmt.Errorf("%d of its rows have keys, want %d", keys, f.head.Entries))
	}
	return parts, err
}

// WithIndex opens the same segment with an index of MakePages or LiveIndex.
func (f *File) WithIndex(ctx context.Context, index Source, made IndexInfo) (*File, error) {
	info := f.info
	info.Index = made
	return Open(ctx, f.object, f.data, index, info)
}

// paged returns f, or a file with the pages that its index lacks.
func (f *File) paged(ctx context.Context) (*File, error) {
	if !f.info.Index.HasNoPages {
		return f, nil
	}
	index, made, err := f.MakePages(ctx, AllDigests())
	if err != nil {
		return nil, err
	}
	return f.WithIndex(ctx, index.Source(), made)
}

// lookUpInKeys is Lookup without pages. It keeps nothing in memory.
func (f *File) lookUpInKeys(ctx context.Context, digests []Digest) ([][]uint32, error) {
	found := make([][]uint32, len(digests))
	filter, err := f.Filter(ctx)
	if err != nil || f.head.Entries == 0 || !slices.ContainsFunc(digests, filter.MayHold) {
		return found, err
	}
	return found, f.eachBlock(ctx, func(block *indexPart) {
		for _, e := range block.entries {
			d := e.digest()
			n, _ := slices.BinarySearchFunc(digests, d, Digest.Compare)
			for ; n < len(digests) && digests[n] == d; n++ {
				found[n] = append(found[n], e.row)
			}
		}
	})
}

// LiveIndex returns a second key index of the segment, whose pages and filter have only some rows. It is for
// WithIndex, or for Open with its IndexInfo in the Info. Verify and Reindex are not for such an index.
func (f *File) LiveIndex(ctx context.Context, live *roaring.Bitmap) (*Buffer, IndexInfo, error) {
	isLive := make([]uint64, (f.head.Rows+63)/64)
	copy(isLive, live.ToDense())
	areAllLive := int64(live.GetCardinality()) == f.head.Rows
	pages, size := make(IndexPage, (live.GetCardinality()+1)*entryBytes), 0
	for page, err := range f.ScanPages(ctx, AllDigests()) {
		if err != nil {
			return nil, IndexInfo{}, err
		}
		if areAllLive {
			size += copy(pages[size:], page)
			continue
		}
		// Each entry is copied, and the next one overwrites it unless it is live. A branch would often be mispredicted.
		for ; len(page) >= entryBytes && size < len(pages); page = page[entryBytes:] {
			*(*[entryBytes]byte)(pages[size:]) = [entryBytes]byte(page)
			row := page.Row(0)
			size += entryBytes * int(isLive[row/64]>>(row%64)&1)
		}
	}
	if size == len(pages) {
		return nil, IndexInfo{}, f.corrupt(errors.New("its key index has a row twice"))
	}
	return f.indexOf(ctx, pages[:size])
}

// IndexOf is LiveIndex for a caller that has the entries of the live rows, in the order of a key index. The result shares their memory.
func (f *File) IndexOf(ctx context.Context, entries IndexPage) (*Buffer, IndexInfo, error) {
	if err := entries.check(nil, f.head.Rows); err != nil {
		return nil, IndexInfo{}, fmt.Errorf("index %s: %w", f.object, err)
	}
	return f.indexOf(ctx, entries)
}

func (f *File) indexOf(ctx context.Context, entries IndexPage) (*Buffer, IndexInfo, error) {
	tombstones, err := f.Tombstones(ctx)
	if err != nil {
		return nil, IndexInfo{}, err
	}
	return writeSortedIndex(entries, entries.Len(), []indexPart{{tombstones: tombstones.ToArray()}}, f.head.outline(), pagesAndFilter)
}
