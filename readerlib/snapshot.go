package readerlib

import (
	"context"
	"iter"
	"sort"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Errors that a caller can handle. There are also manifest.ErrTopicNotFound,
// ErrVersionNotFound, ErrTagNotFound and ErrUnsupported, segments.ErrCorrupt, and the
// errors of the context and the store.
var (
	// ErrSnapshotExpired means that objects of the version were deleted. What was read
	// before is right. Refresh the reader, or open another one at the same place.
	ErrSnapshotExpired = head.ErrExpired

	// ErrBadRange means that a range begins after its end.
	ErrBadRange = exit.New(exit.Usage, "range begins after its end", "")

	// ErrTrimmed means that original messages were deleted before they were read.
	ErrTrimmed = exit.New(exit.NotFound, "trimmed before it was read", "")
)

// snapshot is one version of a topic. The segments that were opened are kept for as long
// as the snapshot is, and not for another one.
type snapshot struct {
	topic    *manifest.Topic
	manifest *manifest.Manifest
	heads    head.Cache
	filters  filters
	past     *past // nil unless the version was replayed
}

func loadSnapshot(ctx context.Context, t *manifest.Topic, v Version) (*snapshot, error) {
	m, err := v.load(ctx, t)
	if err != nil {
		return nil, head.Expired(err)
	}
	return &snapshot{topic: t, manifest: m}, nil
}

func (s *snapshot) rule() fold.Rule { return fold.Of(s.manifest.Settings) }

func (s *snapshot) view(ctx context.Context, v View, iso Isolation) (view, error) {
	list := newView(s, v, iso)
	if v != Latest {
		return list, nil
	}
	n, err := s.newest(ctx, list)
	list.newest = n
	return list, err
}

// openRange is a segmentRange whose segment is open.
type openRange struct {
	segmentRange
	head.Head
	replayed *replay.Values // that take the place of stored ones, or nil
}

// open opens a segment with its deletions.
func (s *snapshot) open(ctx context.Context, r segmentRange) (*openRange, error) {
	h, err := s.file(ctx, r)
	if err == nil && r.compacted && h.Deleted == nil {
		if h.Deleted, err = s.topic.Deletions(ctx, r.segment); err == nil {
			s.heads.Put(head.NameOf(r.segment, true), h)
		}
	}
	return &openRange{r, h, s.mergedValues(r)}, head.Expired(err)
}

// indexed returns the segment with the key index that finds the rows of the range.
func (r segmentRange) indexed() *manifest.Segment {
	if r.compacted {
		return r.segment.WithLiveIndex()
	}
	return r.segment
}

// file opens a segment. The deletions of a compacted one may be missing.
func (s *snapshot) file(ctx context.Context, r segmentRange) (head.Head, error) {
	name := head.NameOf(r.segment, r.compacted)
	if h, ok := s.heads.Get(name); ok {
		return h, nil
	}
	file, err := s.topic.OpenSegment(ctx, r.indexed())
	if err != nil {
		return head.Head{}, head.Expired(err)
	}
	h := head.Head{File: file}
	if !r.compacted {
		if h.Aborted, err = s.manifest.AbortedOf(ctx, r.segment); err != nil {
			return head.Head{}, head.Expired(err)
		}
	}
	s.heads.Put(name, h)
	return h, nil
}

// block is a decoded block of a segment.
type block struct {
	in   *openRange
	rows *segments.Rows
	all  bool // the view has every row, as in most blocks
}

// shows reports whether the view has row i.
func (b block) shows(i int) bool {
	switch {
	case b.all:
		return true
	case !b.in.clip.Contains(b.rows.Position(i)):
		return false
	case b.in.compacted && b.in.Deleted.Contains(b.rows.First()+uint32(i)):
		return false
	case b.in.hides(b.rows.Kind(i), b.rows.Txn(i)):
		return false
	}
	return b.in.newest == nil || b.in.newest.has(b.rows, i)
}

// showsAll reports whether the view surely has all rows.
func (r *openRange) showsAll(rows *segments.Rows) bool {
	if r.newest != nil || !r.clip.Contains(rows.Position(0)) || !r.clip.Contains(rows.Position(rows.Len()-1)) {
		return false
	}
	if r.compacted {
		return r.CountDeleted(rows.First(), rows.Len()) == 0
	}
	n := r.File.Info().Counts
	return n.InTxn+n.Commits+n.Aborts == 0
}

// blocks yields the decoded blocks that may have messages of v after p, in order.
// Neighbouring blocks are read together.
//
//go:noinline // or each caller compiles the whole iterator again
func (s *snapshot) blocks(ctx context.Context, v view, p segments.Position, cols segments.Columns) iter.Seq2[block, error] {
	return func(yield func(block, error) bool) {
		for r, err := range v.after(ctx, p) {
			var o *openRange
			if err == nil {
				o, err = s.open(ctx, r)
			}
			if err != nil {
				yield(block{}, err)
				return
			}
			for b, err := range o.scan(ctx, o.blocksAfter(p), cols) {
				if !yield(b, err) || err != nil {
					return
				}
			}
		}
	}
}

// scan decodes the blocks with these numbers.
//
//go:noinline // or each caller compiles the whole iterator again
func (r *openRange) scan(ctx context.Context, numbers []int, cols segments.Columns) iter.Seq2[block, error] {
	return func(yield func(block, error) bool) {
		if len(numbers) == 0 {
			return
		}
		merges := r.merges() && cols != segments.Headers
		replaces := r.replayed != nil && cols != segments.Headers
		if merges || replaces {
			cols = segments.All
		}
		var unmerged []block
		for rows, err := range r.File.Scan(ctx, numbers, cols) {
			if err == nil && replaces {
				rows, err = withMergedValues(rows, r.replayed)
			}
			if err != nil {
				yield(block{}, head.Expired(err))
				return
			}
			b := block{r, rows, r.showsAll(rows)}
			if merges {
				unmerged = append(unmerged, b)
			}
			if !merges && !yield(b, nil) {
				return
			}
			if len(unmerged) == mergedBlocks && !r.merged(ctx, unmerged, yield) {
				return
			}
			unmerged = unmerged[:len(unmerged)%mergedBlocks]
		}
		r.merged(ctx, unmerged, yield)
	}
}

// merges reports whether the stored values of the range must be merged with earlier ones.
func (r segmentRange) merges() bool {
	return r.newest != nil && r.newest.winners != nil && (!r.compacted || r.newest.isEventTable)
}

// mergedBlocks is how many blocks are merged at once: each time, the key indexes are searched.
const mergedBlocks = 8

// merged yields blocks with merged values.
func (r *openRange) merged(ctx context.Context, blocks []block, yield func(block, error) bool) bool {
	if len(blocks) == 0 {
		return true
	}
	if err := r.newest.merge(ctx, blocks); err != nil {
		yield(block{}, head.Expired(err))
		return false
	}
	for _, b := range blocks {
		if !yield(b, nil) {
			return false
		}
	}
	return true
}

// hides reports whether a row is hidden by its kind or transaction.
func (r *openRange) hides(kind segments.Kind, txn segments.Null[segments.TxnID]) bool {
	return !r.compacted && r.Aborted.Hides(kind, txn)
}

// blocksAfter returns the numbers of the blocks that may have a message after p.
func (r *openRange) blocksAfter(p segments.Position) []int {
	blocks := r.File.Blocks()
	first := sort.Search(len(blocks), func(i int) bool { return blocks[i].Last.After(p) })
	var numbers []int
	for n := first; n < len(blocks); n++ {
		if r.mayShow(blocks[n]) {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// mayShow reports whether the view may have a row of b.
func (r *openRange) mayShow(b segments.Block) bool {
	if b.Last.Compare(endOf(r.clip.After)) <= 0 || b.First.After(r.clip.Through.EndOfEntry()) {
		return false
	}
	return !r.compacted || r.CountDeleted(b.FirstRow, int(b.Rows)) < int(b.Rows)
}

// surelyShows reports whether the view surely has a row of b, which is no marker. If it
// returns false, the row must be read to know.
func (r *openRange) surelyShows(row uint32, b segments.Block) bool {
	if r.newest != nil || !r.clip.Contains(b.First) || !r.clip.Contains(b.Last) {
		return false
	}
	if r.compacted {
		return !r.Deleted.Contains(row)
	}
	return r.File.Info().Counts.InTxn == 0
}

// visibleRows is how many rows of b the view has, if that is known before b is read.
func (r *openRange) visibleRows(b segments.Block) (rows int, known bool) {
	counts := r.File.Info().Counts
	if r.newest != nil || counts.Commits+counts.Aborts > 0 || !r.clip.Contains(b.First) || !r.clip.Contains(b.Last) {
		return 0, false
	}
	if r.compacted {
		return int(b.Rows) - r.CountDeleted(b.FirstRow, int(b.Rows)), true
	}
	return int(b.Rows), counts.InTxn == 0
}

// blockOf is the block of a row.
func (r *openRange) blockOf(row uint32) segments.Block {
	blocks := r.File.Blocks()
	return blocks[sort.Search(len(blocks), func(i int) bool { return blocks[i].FirstRow > row })-1]
}

// gather yields those of rows that the view has. None of rows is deleted.
//
//go:noinline // or each caller compiles the whole iterator again
func (r *openRange) gather(ctx context.Context, rows *roaring.Bitmap) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for m, err := range r.File.Gather(ctx, rows) {
			if err == nil && r.replayed != nil {
				err = setMergedValue(&m, r.replayed)
			}
			if err != nil {
				yield(segments.Message{}, head.Expired(err))
				return
			}
			if r.clip.Contains(m.Position) && !r.hides(m.Kind, m.Txn) && !yield(m, nil) {
				return
			}
		}
	}
}
