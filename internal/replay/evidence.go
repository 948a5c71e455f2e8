package replay

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// sorterBytes is the memory of a sorter. It is small enough for the lowest memory limit of a job.
const sorterBytes = 8 << 20

// evidence is the messages that a topic still has, sorted by key.
type evidence struct {
	*History
	sorter  *Sorter
	columns segments.Columns
	keys    map[segments.Digest]bool // that are read; nil: all

	isComplete   bool // it has today's compacted view and the whole log, so it serves any version
	isByPosition bool // each message is sorted as if it had no key

	segments  []*manifest.Segment // that RowIDs refer to: compacted ones, then originals
	compacted int                 // how many of them are compacted
	rows      int                 // in the sorter
}

func newEvidence(h *History, p *past, isComplete bool) *evidence {
	e := &evidence{History: h, sorter: NewSorter(h.topic.Hasher(), sorterBytes), columns: segments.Headers, isComplete: isComplete, isByPosition: p.isEventTable}
	if h.newest.Settings.Fold == manifest.FoldPartial || slices.Contains(h.newest.Folds, manifest.FoldPartial) {
		e.columns = segments.All
	}
	if p.Keys != nil {
		e.keys = make(map[segments.Digest]bool)
	}
	for _, key := range p.Keys {
		if key != nil {
			e.keys[h.topic.Hasher().Digest(key)] = true
		}
	}
	return e
}

// read sorts the log through an entry, or everything if the evidence is to be complete.
func (e *evidence) read(ctx context.Context, through segments.Position) error {
	if e.isComplete {
		through = e.newest.Last
		for s, err := range e.newest.Compacted(ctx, manifest.All) {
			if err == nil {
				err = e.readSegment(ctx, s, s.Range, true)
			}
			if err != nil {
				return err
			}
		}
	}
	e.compacted = len(e.segments)
	log := segments.Range{After: e.newest.RetainedAfter, Through: through}
	for s, err := range e.newest.Originals(ctx, log) {
		if err == nil {
			err = e.readSegment(ctx, s, log, false)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (e *evidence) readSegment(ctx context.Context, s *manifest.Segment, in segments.Range, isCompacted bool) error {
	e.segments = append(e.segments, s)
	if s.LiveRows() == 0 {
		return nil
	}
	file, err := e.topic.OpenSegment(ctx, s.WithLiveIndex())
	if err != nil {
		return err
	}
	wanted, err := e.wantedRows(ctx, s, file)
	if err != nil || wanted.IsEmpty() {
		return err
	}
	var aborted txnfilter.IDs
	if !isCompacted {
		aborted, err = e.newest.AbortedOf(ctx, s)
		if err != nil {
			return err
		}
	}
	var blocks []int
	for n, b := range file.Blocks() {
		if !b.First.After(endOf(in.Through)) && wanted.IntersectsWithInterval(uint64(b.FirstRow), uint64(b.FirstRow)+uint64(b.Rows)) {
			blocks = append(blocks, n)
		}
	}
	for rows, err := range file.Scan(ctx, blocks, e.columns) {
		if err != nil {
			return err
		}
		for i := range rows.Len() {
			if !wanted.Contains(rows.First()+uint32(i)) || rows.Kind(i).IsMarker() || !in.Contains(rows.Position(i)) {
				continue
			}
			if err := e.add(rows, i, aborted); err != nil {
				return err
			}
		}
	}
	return nil
}

// wantedRows returns the live rows of a segment that have one of the keys.
func (e *evidence) wantedRows(ctx context.Context, s *manifest.Segment, file *segments.File) (*roaring.Bitmap, error) {
	wanted := roaring.New()
	if e.keys == nil {
		wanted.AddRange(0, uint64(s.Info.Counts.Rows()))
	} else {
		found, err := file.Lookup(ctx, slices.SortedFunc(maps.Keys(e.keys), segments.Digest.Compare))
		if err != nil {
			return nil, err
		}
		wanted.AddMany(slices.Concat(found...))
	}
	if wanted.IsEmpty() {
		return wanted, nil
	}
	deleted, err := e.topic.Deletions(ctx, s)
	if err != nil {
		return nil, err
	}
	wanted.AndNot(deleted)
	return wanted, nil
}

// add adds a row of the last segment.
func (e *evidence) add(rows *segments.Rows, i int, aborted txnfilter.IDs) error {
	h := HeaderAt(rows, i)
	h.IsAborted = aborted.Hides(rows.Kind(i), rows.Txn(i))
	var key, value []byte
	if !e.isByPosition {
		key = rows.Key(i)
	}
	if e.columns == segments.All {
		value = rows.Message(i).Value
	}
	e.rows++
	return e.sorter.Add(key, NewRowID(len(e.segments)-1, rows.First()+uint32(i)), h, value)
}

// fold returns the compacted segments and the merged values of a version.
func (e *evidence) fold(ctx context.Context, p *past) ([]manifest.Segment, *Values, error) {
	// Rows are selected by object, because readers take two segments with one object for the same.
	selected := make(map[string]*roaring.Bitmap)
	for _, s := range e.segments {
		selected[s.Object] = roaring.New()
	}
	merged := spill.NewSorter(sorterBytes)
	defer merged.Close()

	k, keys := newKey(p, e.isComplete), 0
	add := func(id RowID, h Header, value []byte) error {
		r := row{Header: h, id: id, value: value}
		if id.Segment() < e.compacted {
			k.show(r)
		} else {
			k.add(r)
		}
		return nil
	}
	finish := func(digest segments.Digest) error {
		held, err := e.finish(ctx, &k, digest)
		k = newKey(p, e.isComplete)
		keys++
		if err != nil || held.id == 0 {
			return err
		}
		selected[e.segments[held.id.Segment()].Object].Add(held.id.Row())
		if held.isMerged {
			return merged.Add(sortKey(held.At), held.value)
		}
		return nil
	}
	if err := e.sorter.Fold(ctx, add, finish); err != nil {
		return nil, nil, err
	}
	if keys < len(e.keys) && p.isTrimmed() && !p.provesAbsence() {
		return nil, nil, p.errLostRows()
	}
	compacted, err := e.segmentsOf(selected, p.end.EntryPosition())
	if err != nil {
		return nil, nil, err
	}
	values, err := storeValues(ctx, merged)
	return compacted, values, err
}

// finish returns the row of a key, or an UnknownError. Trimmed messages do not matter if they were erased anyway.
func (e *evidence) finish(ctx context.Context, k *key, digest segments.Digest) (row, error) {
	held, reason := k.finish()
	if k.lacksStart {
		erasure, _, err := e.newest.Erasure(ctx, digest)
		if err != nil {
			return row{}, err
		}
		if !erasure.Has(e.newest.RetainedAfter) {
			reason = doubtTrimmed
		}
	}
	if reason != "" {
		return row{}, unknown("its version is deleted, and message %s is in doubt: %s", k.example, reason)
	}
	return held, nil
}

// segmentsOf returns compacted segments through an entry that show only the selected rows.
func (e *evidence) segmentsOf(selected map[string]*roaring.Bitmap, through segments.Position) ([]manifest.Segment, error) {
	trimmed := segments.Range{After: segments.None, Through: earlier(e.newest.RetainedAfter, through)}
	retained := segments.Range{After: trimmed.Through, Through: through}
	var list []manifest.Segment
	for i, source := range e.segments {
		s := *source
		s.Range = source.Range.Clip(trimmed)
		if i >= e.compacted {
			s.Range = source.Range.Clip(retained)
			s.Moved = true
		}
		if s.Range.IsEmpty() {
			continue
		}
		if s.Object != "" {
			hidden := roaring.Flip(selected[s.Object], 0, uint64(s.Info.Counts.Rows()))
			deletions, _, err := manifest.NewDeletions(hidden, math.MaxInt, nil)
			if err != nil {
				return nil, err
			}
			s.Deletions = &deletions
			s.LiveIndex = nil                                              // it has only today's rows
			s.LiveTombstones = min(s.Info.Counts.Tombstones, s.LiveRows()) // at most
		}
		list = append(list, s)
	}
	return list, nil
}
