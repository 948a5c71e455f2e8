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
	keys    map[segments.Digest]bool   // that are read; nil: all
	alone   map[string]*roaring.Bitmap // with keys, the rows of each object that are read although they have none of them
	base    *manifest.Base             // that is read in place of the log through its end, or nil

	replaced map[segments.Digest]bool // those of keys whose rows in the base cannot matter, so that the index is enough

	isComplete   bool // it has today's compacted view and the whole log, so it serves any version
	isByPosition bool // each message is sorted as if it had no key

	segments  []*manifest.Segment // that RowIDs refer to: compacted ones, then those of the base, then originals
	wanted    []*roaring.Bitmap   // the rows of each that were looked at, or nil
	compacted int                 // how many of them are compacted
	logFrom   int                 // index of the first original
	rows      int                 // in the sorter
}

func newEvidence(h *History, p *past, isComplete bool) *evidence {
	e := &evidence{History: h, base: p.base, sorter: NewSorter(h.topic.Hasher(), sorterBytes), columns: segments.Headers, isComplete: isComplete, isByPosition: p.isEventTable}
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
	if e.base != nil {
		for s, err := range e.newest.BaseSegments(ctx, e.beforeLog()) {
			if err == nil {
				err = e.readSegment(ctx, s, e.beforeLog(), true)
			}
			if err != nil {
				return err
			}
		}
	}
	e.logFrom = len(e.segments)
	log := segments.Range{After: e.beforeLog().Through, Through: through}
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

// beforeLog returns the entries for which no originals are read.
func (e *evidence) beforeLog() segments.Range {
	if e.base != nil {
		return segments.Range{After: segments.None, Through: e.base.Through}
	}
	return segments.Range{After: segments.None, Through: e.newest.RetainedAfter}
}

func (e *evidence) readSegment(ctx context.Context, s *manifest.Segment, in segments.Range, isCompacted bool) error {
	e.segments, e.wanted = append(e.segments, s), append(e.wanted, nil)
	hasNoWantedRow := e.keys != nil && len(e.keys) == 0 && e.alone[s.Object] == nil
	if s.LiveRows() == 0 || hasNoWantedRow {
		return nil
	}
	file, err := e.topic.OpenSegment(ctx, s.WithLiveIndex())
	if err != nil {
		return err
	}
	wanted, replaced, err := e.wantedRows(ctx, s, file)
	if err != nil || wanted.IsEmpty() {
		return err
	}
	e.wanted[len(e.wanted)-1] = wanted
	var aborted txnfilter.IDs
	if isCompacted {
		wanted = roaring.AndNot(wanted, replaced)
	} else {
		aborted, err = e.newest.AbortedOf(ctx, s)
		if err != nil {
			return err
		}
	}
	for rows, err := range file.Scan(ctx, BlocksOf(file, wanted, in), e.columns) {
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

// BlocksOf returns the numbers of the blocks of a file that may have some of its rows within a range.
func BlocksOf(file *segments.File, rows *roaring.Bitmap, in segments.Range) (blocks []int) {
	for n, b := range file.Blocks() {
		isInRange := b.Last.After(endOf(in.After)) && !b.First.After(endOf(in.Through))
		if isInRange && rows.IntersectsWithInterval(uint64(b.FirstRow), uint64(b.FirstRow)+uint64(b.Rows)) {
			blocks = append(blocks, n)
		}
	}
	return blocks
}

// wantedRows returns the live rows of a segment that have one of the keys, and the rows of the replaced keys.
func (e *evidence) wantedRows(ctx context.Context, s *manifest.Segment, file *segments.File) (wanted, replaced *roaring.Bitmap, _ error) {
	wanted, replaced = roaring.New(), roaring.New()
	if e.keys == nil {
		wanted.AddRange(0, uint64(s.Info.Counts.Rows()))
	} else if len(e.keys) > 0 {
		digests := slices.SortedFunc(maps.Keys(e.keys), segments.Digest.Compare)
		found, err := file.Lookup(ctx, digests)
		if err != nil {
			return nil, nil, err
		}
		for i, rows := range found {
			wanted.AddMany(rows)
			if e.replaced[digests[i]] {
				replaced.AddMany(rows)
			}
		}
	}
	if alone := e.alone[s.Object]; alone != nil {
		wanted.Or(alone)
	}
	if wanted.IsEmpty() {
		return wanted, replaced, nil
	}
	deleted, err := e.topic.Deletions(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	wanted.AndNot(deleted)
	return wanted, replaced, nil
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

	keys := 0
	err := e.eachKey(ctx, p, func(k *key, digest segments.Digest) error {
		held, err := e.finish(ctx, k, digest)
		keys++
		if err != nil || held.id == 0 {
			return err
		}
		selected[e.segments[held.id.Segment()].Object].Add(held.id.Row())
		if held.isMerged {
			return merged.Add(sortKey(held.At), held.value)
		}
		return nil
	})
	if err != nil {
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

// eachKey calls finish for each key, after it has got all its rows.
func (e *evidence) eachKey(ctx context.Context, p *past, finish func(*key, segments.Digest) error) error {
	k := newKey(p, e.isComplete)
	add := func(id RowID, h Header, value []byte) error {
		r := row{Header: h, id: id, value: value}
		if id.Segment() < e.compacted {
			k.show(r)
		} else {
			r.isOfBase = id.Segment() < e.logFrom
			k.add(r)
		}
		return nil
	}
	return e.sorter.Fold(ctx, add, func(digest segments.Digest) error {
		err := finish(&k, digest)
		k = newKey(p, e.isComplete)
		return err
	})
}

// isOnlyToday reports whether only today's compacted view has a row.
func (e *evidence) isOnlyToday(r *row) bool { return r.id != 0 && r.id.Segment() < e.compacted }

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
	if e.base != nil && e.isOnlyToday(&held) {
		reason = doubtTrimmed
	}
	if reason != "" {
		return row{}, k.unknown(reason)
	}
	return held, nil
}

// segmentsOf returns compacted segments through an entry that show only the selected rows.
func (e *evidence) segmentsOf(selected map[string]*roaring.Bitmap, through segments.Position) ([]manifest.Segment, error) {
	trimmed := segments.Range{After: segments.None, Through: earlier(e.beforeLog().Through, through)}
	retained := segments.Range{After: trimmed.Through, Through: through}
	var list []manifest.Segment
	for i, source := range e.segments {
		s := *source
		s.Range = source.Range.Clip(trimmed)
		if i >= e.logFrom {
			s.Range = source.Range.Clip(retained)
		}
		s.Moved = s.Moved || i >= e.compacted
		if s.Range.IsEmpty() || (e.base != nil && i < e.compacted) {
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
