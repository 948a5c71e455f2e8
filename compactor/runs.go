package compactor

import (
	"context"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A run has an entry for each row of a batch that can win or lose, with all that the fold needs of the row. Its sections have the
// entries of one original after the other, and those of each in the order of its key index. So the rows of a key are in order.

// runEntry is the digest of a key, a markedRow that is marked if it deletes, and in order of event time the rank of the row: its
// milliseconds as an int64, and its nanoseconds as an int32.
type runEntry []byte

const digestBytes, rankBytes = 16, 12

func runEntryBytes(rule fold.Rule) int {
	if rule.ByEvent() {
		return digestBytes + markedRowBytes + rankBytes
	}
	return digestBytes + markedRowBytes
}

func (e runEntry) digest() (hi, lo uint64) {
	return binary.BigEndian.Uint64(e), binary.BigEndian.Uint64(e[8:])
}

func (e runEntry) row() (c candidate, deletes bool) { return markedRow(e[digestBytes:]) }

func (e runEntry) rank() segments.Instant {
	rank := e[digestBytes+markedRowBytes:]
	if len(rank) == 0 {
		return segments.Instant{}
	}
	return segments.Instant{Millis: segments.Millis(little.Uint64(rank)), Nanos: int32(little.Uint32(rank[8:]))}
}

// A marked row is a place and a row, each as a uint32. The highest bit of the place is the mark.
const markedRowBytes, markBit = 8, uint32(1) << 31

func appendMarkedRow(dst []byte, c candidate, isMarked bool) []byte {
	place := uint32(c.place)
	if isMarked {
		place |= markBit
	}
	return little.AppendUint32(little.AppendUint32(dst, place), c.row)
}

func markedRow(b []byte) (c candidate, isMarked bool) {
	place := little.Uint32(b)
	return candidate{int32(place &^ markBit), little.Uint32(b[4:])}, place&markBit != 0
}

func runName(batch int) string { return "run" + strconv.Itoa(batch) }

// runMemory is what the hash round holds of an original until its batch ends.
func runMemory(s *manifest.Segment, rule fold.Rule) int64 {
	return openMemory(s, rule) + rowsOf(s)*int64(runEntryBytes(rule))
}

// makeRun hashes the keys of a batch.
func (sh *shuffle) makeRun(ctx context.Context, batch int) error {
	if sh.rule.KeepsAll() {
		return nil
	}
	g := sh.batches[batch]
	sources := sh.sourcesOf(g)
	if err := sh.ordering(sh.ranking.ByEvent()).openAll(ctx, sources, false); err != nil {
		return err
	}
	run := sh.newRunWriter(total(sh.originals[g.from:g.to], rowsOf))
	indexes := ahead.Reader[*source, wholeIndex]{
		MaxJobs: smallReads, MaxBytes: sh.policy.FoldBytes / 4, Do: sh.readIndex,
		Size: func(s *source) int64 { return indexBytes(s.segment) },
	}
	for index := range indexes.Run(ctx, slices.Values(sources)) {
		if index.err != nil {
			return index.err
		}
		run.add(index.of, index.pages)
	}
	return sh.files.put(ctx, runName(batch), joinSections(run.sections))
}

// wholeIndex is all pages of an original.
type wholeIndex struct {
	of    *source
	pages iter.Seq[segments.IndexPage]
	err   error
}

func (sh *shuffle) readIndex(ctx context.Context, s *source) wholeIndex {
	if _, isHandedOver := s.handedOver(); s.segment.Info.Index.HasNoPages && !isHandedOver {
		pages, err := s.file.SortKeys(ctx)
		if err != nil {
			return wholeIndex{err: s.failed(err)}
		}
		return wholeIndex{of: s, pages: pages}
	}
	var store keypages.Store // which keeps its only index in memory
	defer store.Close()
	if err := s.complete(ctx, &store, segments.AllDigests(), sh.policy); err != nil {
		return wholeIndex{err: err}
	}
	defer func() { s.paged = nil }()
	var pages []segments.IndexPage
	for page, err := range s.pages(ctx, segments.AllDigests(), math.MaxInt64) {
		if err != nil {
			return wholeIndex{err: s.indexFailed(err)}
		}
		pages = append(pages, page)
	}
	return wholeIndex{of: s, pages: slices.Values(pages)}
}

// runWriter fills the sections of a run.
type runWriter struct {
	ends     []uint64 // the first word of the last digest of each part
	sections [][]byte
}

func (sh *shuffle) newRunWriter(rows int64) *runWriter {
	mean := float64(rows) / float64(len(sh.parts))
	room := int(mean+3*math.Sqrt(mean)) * runEntryBytes(sh.ranking) // enough for nearly all parts, because digests are random
	if sh.isShared {                                                // a store may still be reading the body of a request that was sent twice
		sh.runSections = nil
	}
	sh.runSections = emptySections(sh.runSections, len(sh.parts))
	w := &runWriter{sections: sh.runSections}
	for i, part := range sh.parts {
		w.ends = append(w.ends, binary.BigEndian.Uint64(part.Through[:8]))
		w.sections[i] = slices.Grow(w.sections[i], room)
	}
	return w
}

// add adds the entries of the next original.
func (w *runWriter) add(s *source, pages iter.Seq[segments.IndexPage]) {
	hasOut, hasTombstones := !s.out.IsEmpty(), !s.tombstones.IsEmpty()
	part := 0
	for page := range pages {
		for i := range page.Len() {
			row := page.Row(i)
			if hasOut && s.out.Contains(row) {
				continue
			}
			if hi, _ := page.Digest(i); hi > w.ends[part] {
				part, _ = slices.BinarySearch(w.ends, hi)
			}
			section := append(w.sections[part], page[i*entryBytes:][:digestBytes]...)
			section = appendMarkedRow(section, candidate{s.place, row}, hasTombstones && s.tombstones.Contains(row))
			if s.events != nil {
				rank := s.events.at(row)
				section = little.AppendUint32(little.AppendUint64(section, uint64(rank.Millis)), uint32(rank.Nanos))
			}
			w.sections[part] = section
		}
	}
}
