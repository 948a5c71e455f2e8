package compactor

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// baseWriter stores the rows of a base. Most of them are still in the files of the compacted segments, as live or as deleted rows, so
// the base mostly needs only deletion vectors of its own.
//
// It goes through stretches: ranges that begin and end at the same entries among the pieces of the base and the compacted segments.
//
//	compacted   |   c1   |      c2      |  c3  |
//	pieces      |   p1   |  p2  |  p3   | p4 |
//	stretches   (        ](             ](   ]
//
// A stretch shares the compacted files if they have all its rows. They lack some if they were written after the first version of the
// base. Then the stretch has files of its own, until the base has passed that time, too.
type baseWriter struct {
	*run
	m      *manifest.Manifest
	next   *replay.NextBase
	policy Policy
}

// storeBase returns the segments of the next base of m, and writes those of their objects that m lacks.
func (r *run) storeBase(ctx context.Context, m *manifest.Manifest, next *replay.NextBase) (all []manifest.Segment, _ error) {
	compacted, err := manifest.Collect(m.Compacted(ctx, segments.Range{After: segments.None, Through: next.Through}))
	if err != nil {
		return nil, err
	}
	w := &baseWriter{run: r, m: m, next: next, policy: r.job.Policy.withDefaults(&version{compacted: compacted})}
	for pieces := next.Pieces; len(pieces) > 0; {
		p, c := stretchOf(pieces, compacted)
		tiles, isShared, err := w.share(ctx, pieces[:p], compacted[:c])
		if err == nil && !isShared {
			tiles, err = w.keep(ctx, pieces[:p], compacted[:c])
		}
		if err != nil {
			return nil, err
		}
		all, pieces, compacted = append(all, tiles...), pieces[p:], compacted[c:]
	}
	return all, nil
}

// stretchOf returns how many of some pieces and compacted segments make the first stretch.
func stretchOf(pieces []replay.Piece, compacted []*manifest.Segment) (p, c int) {
	for p, c = 1, 1; ; {
		switch order := pieces[p-1].Range.Through.Compare(compacted[c-1].Range.Through); {
		case order > 0:
			c++
		case order < 0 && p < len(pieces):
			p++
		default:
			return p, c
		}
	}
}

func countOf(p *replay.Piece) int64 {
	if p.Rows == nil {
		return p.Segment.LiveRows()
	}
	return int64(p.Rows.GetCardinality())
}

func (w *baseWriter) rowsOf(ctx context.Context, p *replay.Piece) (*roaring.Bitmap, error) {
	if p.Rows == nil {
		return replay.LiveRows(ctx, w.topic, p.Segment)
	}
	return p.Rows, nil
}

// share returns a stretch as segments with the compacted files, or false if these lack a row.
func (w *baseWriter) share(ctx context.Context, pieces []replay.Piece, compacted []*manifest.Segment) (tiles []manifest.Segment, ok bool, _ error) {
	if p := &pieces[0]; len(pieces) == 1 && len(compacted) == 1 && p.Segment.Object == compacted[0].Object && p.Rows == nil && !p.HasMerged {
		tile := *p.Segment
		tile.Range = compacted[0].Range
		return []manifest.Segment{tile}, true, nil
	}
	var spare int64
	for _, c := range compacted {
		spare += c.Info.Counts.Rows()
	}
	for i := range pieces {
		spare -= countOf(&pieces[i])
	}
	if spare < 0 {
		return nil, false, nil
	}
	found := make([]*roaring.Bitmap, len(compacted))
	for i, c := range slices.Backward(compacted) {
		rows, err := w.rowsIn(ctx, c, pieces)
		if rows == nil || err != nil {
			return nil, false, err
		}
		found[i] = rows
	}
	for i, c := range compacted {
		tile, err := w.showing(ctx, c, found[i])
		if err != nil {
			return nil, false, err
		}
		tiles = append(tiles, tile)
	}
	return tiles, true, nil
}

// rowsIn returns the rows that some pieces have in the range of a compacted segment, as rows of that segment, or nil if it lacks one.
func (w *baseWriter) rowsIn(ctx context.Context, c *manifest.Segment, pieces []replay.Piece) (*roaring.Bitmap, error) {
	found := roaring.New()
	var wanted []segments.Position // of the rows in other files
	for i := range pieces {
		p := &pieces[i]
		if p.Range.Clip(c.Range).IsEmpty() || countOf(p) == 0 {
			continue
		}
		rows, err := w.rowsOf(ctx, p)
		if err != nil || (p.Segment.Object == c.Object && p.HasMerged) {
			return nil, err
		}
		if p.Segment.Object == c.Object {
			found.Or(rows)
			continue
		}
		for row, err := range w.positions(ctx, p.Segment, rows, c.Range) {
			if err != nil {
				return nil, err
			}
			wanted = append(wanted, row.at)
		}
	}
	if len(wanted) == 0 {
		return found, nil
	}
	if c.Object == "" {
		return nil, nil
	}
	usable := roaring.Flip(roaring.New(), 0, uint64(c.Info.Counts.Rows()))
	if c.Moved && slices.Contains(w.m.Folds, manifest.FoldPartial) { // its deleted rows are as they were sent, and not merged
		var err error
		if usable, err = replay.LiveRows(ctx, w.topic, c); err != nil {
			return nil, err
		}
	}
	first := slices.IndexFunc(pieces, func(p replay.Piece) bool { return p.Range.Contains(wanted[0]) })
	for row, err := range w.positions(ctx, c, usable, segments.Range{After: pieces[first].Range.After, Through: w.next.Through}) {
		if err != nil || row.at.After(wanted[0]) {
			return nil, err
		}
		if row.at == wanted[0] {
			found.Add(row.number)
			wanted = wanted[1:]
		}
		if len(wanted) == 0 {
			return found, nil
		}
	}
	return nil, nil
}

type placedRow struct {
	number uint32
	at     segments.Position
}

// positions yields those of some rows of a segment that lie in a range, in order.
func (w *baseWriter) positions(ctx context.Context, s *manifest.Segment, some *roaring.Bitmap, in segments.Range) iter.Seq2[placedRow, error] {
	return func(yield func(placedRow, error) bool) {
		file, err := w.topic.OpenSegment(ctx, s)
		if err != nil {
			yield(placedRow{}, err)
			return
		}
		for rows, err := range file.Scan(ctx, replay.BlocksOf(file, some, in), segments.Headers) {
			if err != nil {
				yield(placedRow{}, err)
				return
			}
			for i := range rows.Len() {
				row := placedRow{rows.First() + uint32(i), rows.Position(i)}
				if some.Contains(row.number) && in.Contains(row.at) && !yield(row, nil) {
					return
				}
			}
		}
	}
}

// showing returns the segment of the base that shows some rows of the file of s.
func (w *baseWriter) showing(ctx context.Context, s *manifest.Segment, rows *roaring.Bitmap) (manifest.Segment, error) {
	hidden := roaring.Flip(rows, 0, uint64(s.Info.Counts.Rows()))
	switch {
	case rows.IsEmpty():
		return manifest.Segment{Range: s.Range.Clip(segments.Range{After: segments.None, Through: w.next.Through})}, nil
	case hidden.IsEmpty():
		return asBase(s, nil), nil
	}
	vector, body, err := w.objects.deletions(s, hidden, w.policy)
	if err == nil && body != nil {
		err = w.objects.put(ctx, vector.Object, body)
	}
	return asBase(s, &vector), err
}

// keep returns a stretch that cannot share the compacted files. Its pieces stay in their files where that is possible, and
// are written again by the rules for compacted segments. An original with other rows is always written again, because these are trimmed.
func (w *baseWriter) keep(ctx context.Context, pieces []replay.Piece, compacted []*manifest.Segment) (tiles []manifest.Segment, _ error) {
	sizes, isWritten := make([]segmentSize, len(pieces)), make([]bool, len(pieces))
	for i := range pieces {
		p := &pieces[i]
		sizes[i] = sizeOf(p.Segment, countOf(p))
		hasTrimmedRows := p.IsOriginal && sizes[i].live < sizes[i].rows
		isWritten[i] = p.HasMerged || p.Range != p.Segment.Range || hasTrimmedRows
	}
	for _, g := range reclaimable(sizes, w.m.Settings.MaxDeadShare, w.m.Settings.SegmentBytes) {
		for i := g.from; i < g.to; i++ {
			isWritten[i] = true
		}
	}
	for from := 0; from < len(pieces); {
		p, to := &pieces[from], from+1
		var some []manifest.Segment
		var err error
		switch {
		case isWritten[from]:
			for to < len(pieces) && isWritten[to] {
				to++
			}
			some, err = w.write(ctx, pieces[from:to], compacted)
		case p.Rows == nil:
			some = append(some, *p.Segment)
		default:
			some = make([]manifest.Segment, 1)
			some[0], err = w.showing(ctx, p.Segment, p.Rows)
		}
		if err != nil {
			return nil, err
		}
		tiles, from = append(tiles, some...), to
	}
	return tiles, nil
}

// write writes the rows of some pieces to new segments. These also end where compacted segments do, which keeps later stretches short.
func (w *baseWriter) write(ctx context.Context, pieces []replay.Piece, compacted []*manifest.Segment) (tiles []manifest.Segment, _ error) {
	settings, limit := w.topic.SegmentWriter(w.m.Settings, w.job.Writer), w.policy.SegmentBytes(w.m.Settings)
	var writer *segments.Writer // nil while it would have no rows
	covers := segments.Range{After: pieces[0].Range.After}
	seal := func(through segments.Position) error {
		covers.Through = through
		tile, err := w.seal(ctx, writer, covers)
		tiles, writer, covers.After = append(tiles, tile), nil, through
		return err
	}
	last := segments.None // the entry of the last row
	for m, err := range w.messages(ctx, pieces) {
		if err != nil {
			return nil, err
		}
		for ; !compacted[0].Range.Contains(m.Position); compacted = compacted[1:] {
			if end := compacted[0].Range.Through; end.After(covers.After) {
				err = errors.Join(err, seal(end))
			}
		}
		if writer != nil && writer.Bytes() >= limit && m.Position.EntryPosition() != last {
			err = errors.Join(err, seal(last))
		}
		if writer == nil {
			writer = segments.NewWriter(settings, w.topic.Hasher())
		}
		if err := errors.Join(err, writer.Append(&m)); err != nil {
			return nil, err
		}
		last = m.Position.EntryPosition()
	}
	err := seal(pieces[len(pieces)-1].Range.Through)
	return tiles, err
}

// seal stores what a writer has, which may be nil, as the segment of a range.
func (w *baseWriter) seal(ctx context.Context, writer *segments.Writer, covers segments.Range) (manifest.Segment, error) {
	tile := manifest.Segment{Range: covers}
	if writer == nil {
		return tile, nil
	}
	tile.RowBytes = writer.Bytes()
	sealed, err := writer.Seal(covers)
	if err != nil {
		return tile, err
	}
	tile.Info = sealed.Info
	tile.Object, tile.Index = manifest.SegmentKeys(w.job.ID, w.objects.name(), covers.After)
	if err := w.objects.put(ctx, tile.Object, sealed.Data); err != nil {
		return tile, err
	}
	return tile, w.objects.put(ctx, tile.Index, sealed.Index)
}

// messages yields the rows of some pieces, with their merged values.
func (w *baseWriter) messages(ctx context.Context, pieces []replay.Piece) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for i := range pieces {
			goesOn, err := w.eachMessage(ctx, &pieces[i], func(m segments.Message) bool { return yield(m, nil) })
			if err != nil {
				yield(segments.Message{}, err)
			}
			if err != nil || !goesOn {
				return
			}
		}
	}
}

func (w *baseWriter) eachMessage(ctx context.Context, p *replay.Piece, do func(segments.Message) bool) (goesOn bool, _ error) {
	if countOf(p) == 0 {
		return true, nil
	}
	rows, err := w.rowsOf(ctx, p)
	if err != nil {
		return false, err
	}
	file, err := w.topic.OpenSegment(ctx, p.Segment)
	if err != nil {
		return false, err
	}
	var merged map[segments.Position][]byte // of the block that was read last
	blocks := file.Blocks()
	for m, err := range file.Gather(ctx, rows) {
		for err == nil && p.HasMerged && len(blocks) > 0 && !blocks[0].First.After(m.Position) {
			if !blocks[0].Last.Before(m.Position) {
				merged, err = w.next.Values.Between(blocks[0].First, blocks[0].Last)
			}
			blocks = blocks[1:]
		}
		if value, isMerged := merged[m.Position]; isMerged {
			m.Value = value
		}
		if err != nil || !do(m) {
			return false, err
		}
	}
	return true, nil
}
