package history

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/members"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Under most folds the rows of a history are the messages of its origin as they are, apart from repeated deletes and the values that lose
// under fold=first. So a large original needs no conversion row by row. If all its rows stay, its two objects are copied. Otherwise those
// that stay are copied by columns.
// Under fold=partial the same holds for an original whose values have all members of the earlier rows.

// copyable returns the originals within a range whose rows can be copied, in order. from is the cursor of the history.
func (r *rows) copyable(ctx context.Context, from manifest.Origin, through segments.Position) ([]*manifest.Segment, error) {
	m := r.log.version
	rule := fold.Of(m.Settings)
	isAsSent := fold.IsPlain(m) || (!rule.IsPlain() && !rule.HadOthers(m) && m.RebuiltIn == 0)
	mayHaveExpired := dropsLaterValues(rule) && m.ValuesSince > 0 // only the compacted view shows which value has taken the place of an expired one
	if !isAsSent || mayHaveExpired || len(m.History.EarlierFolds) > 0 || r.expiredBefore > 0 || r.head.Settings.Layout != segments.LayoutColumns {
		return nil, nil
	}
	after := later(later(from.Through, from.Start), later(from.CompleteAfter, m.RetainedAfter))
	within := segments.Range{After: after, Through: through}
	if within.IsEmpty() {
		return nil, nil
	}
	originals, err := manifest.Collect(m.Originals(ctx, within))
	return slices.DeleteFunc(originals, func(s *manifest.Segment) bool {
		counts := s.Info.Counts
		hasTransactions := counts.InTxn+counts.Commits+counts.Aborts > 0
		// Small ones are better joined, and a large one would not fit into the memory.
		hasGoodSize := s.RowBytes >= r.maxBytes/16 && s.Info.Bytes <= r.maxBytes && dependentRows(rule, counts)*previousRowBytes <= 2*r.maxBytes
		return s.Object == "" || s.Range.Clip(within) != s.Range || s.Info.Layout != segments.LayoutColumns || hasTransactions || !hasGoodSize
	}), r.log.topic.Diagnose(ctx, err)
}

// original is one whose objects are in memory.
type original struct {
	manifest.Segment
	data, index *segments.Buffer
	file        *segments.File
	paged       *segments.File // the same with the pages that an import of this process has made, or nil
	err         error

	hasNewIndex bool
	indexErr    error // of remakeIndex
}

// readOriginals yields some originals in order, and reads the next one meanwhile if the memory allows that.
func (r *rows) readOriginals(ctx context.Context, list []*manifest.Segment) iter.Seq[*original] {
	reader := ahead.Reader[*manifest.Segment, *original]{MaxJobs: 2, MaxBytes: r.maxBytes / 2, Size: func(s *manifest.Segment) int64 { return s.Info.Bytes }}
	valuesMayLose := dropsLaterValues(fold.Of(r.log.version.Settings))
	reader.Do = func(ctx context.Context, s *manifest.Segment) *original {
		o := &original{Segment: *s}
		o.err = o.read(ctx, r.log.topic)
		if o.err == nil && s.Info.Counts.Tombstones == 0 && !valuesMayLose { // so it will most likely be copied whole
			o.indexErr = o.remakeIndex(ctx)
		}
		return o
	}
	return reader.Run(ctx, slices.Values(list))
}

// read fetches both objects. It checks the digest of the data.
func (o *original) read(ctx context.Context, t *manifest.Topic) error {
	data, index := make([]byte, o.Info.Bytes), make([]byte, o.Info.Index.Bytes+o.Info.Index.FilterBytes)
	if err := t.Object(o.Object).ReadAt(ctx, data, 0); err != nil {
		return err
	}
	name := t.Object(o.Object).String()
	if sum := fmt.Sprintf("%x", sha256.Sum256(data)); sum != o.Info.SHA256 {
		return &segments.CorruptError{Object: name, Batch: -1, Err: fmt.Errorf("its SHA-256 is %s, want %s", sum, o.Info.SHA256)}
	}
	err := t.Object(o.Index).ReadAt(ctx, index, 0)
	if err != nil {
		return err
	}
	o.data, o.index = new(segments.Buffer), new(segments.Buffer)
	o.data.WriteWithoutCopy(data)
	o.index.WriteWithoutCopy(index)
	o.file, err = segments.Open(ctx, name, o.data.Source(), o.index.Source(), o.Info)
	if err != nil {
		return err
	}
	o.file.UseHasher(t.Hasher())
	if pages, ok := t.Env().Pages.Find(&o.Info); ok {
		o.paged, err = o.file.WithIndex(ctx, pages.Source, pages.Info)
	}
	return err
}

// remakeIndex gives the original the key index of a history, unless it has that. An original's own may lack the pages, and must not be
// copied unchecked.
func (o *original) remakeIndex(ctx context.Context) error {
	if o.hasNewIndex {
		return o.indexErr
	}
	o.hasNewIndex = true
	all := roaring.New()
	all.AddRange(0, uint64(o.Info.Counts.Rows()))
	index, info, err := cmp.Or(o.paged, o.file).LiveIndex(ctx, all)
	if err == nil {
		o.index, o.Info.Index = index, info
	}
	return err
}

// needsMerging reports whether a row of the history may differ from its message in an original, which follows the written segments.
func (r *rows) needsMerging(ctx context.Context, s *original) bool {
	if !fold.Of(r.log.version.Settings).Merges() || s.err != nil {
		return false
	}
	whole, ok := members.WholeOf(ctx, nil, s.file)
	if !ok || !r.writtenMembers.AreReplacedBy(ctx, whole, r.history, r.written) {
		return true
	}
	// The compacted rows of the origin can have members of rows that have expired in the history.
	folded, err := manifest.Collect(r.log.version.Compacted(ctx, s.Range))
	return err != nil || !r.foldedMembers.AreReplacedBy(ctx, whole, r.log.topic, folded) || mayHaveOverwrites(ctx, s.file)
}

// mayHaveOverwrites reports whether a delete of a file may share its entry; see beginsOverwrite.
func mayHaveOverwrites(ctx context.Context, file *segments.File) bool {
	if file.Info().Counts.Tombstones == 0 {
		return false
	}
	for rows, err := range file.ScanAll(ctx, segments.Headers) {
		if err != nil {
			return true
		}
		for i := range rows.Len() {
			if rows.Kind(i) == segments.KindTombstone && rows.Position(i) != rows.Position(i).EntryPosition() {
				return true
			}
		}
	}
	return false
}

// copyOriginal stores the rows of an original as one segment.
func (r *rows) copyOriginal(ctx context.Context, s *original) (b batch, err error) {
	if s.err != nil {
		return b, r.log.topic.Diagnose(ctx, s.err)
	}
	file := s.file
	kept, err := r.keptRows(ctx, file)
	if err != nil || kept.IsEmpty() {
		return b, err
	}

	blocks := file.Blocks()
	first, last := blocks[0].First, blocks[len(blocks)-1].Last
	isWhole := int64(kept.GetCardinality()) == s.Info.Counts.Rows()
	if !isWhole || first.Ledger != last.Ledger || r.history.Hasher() != r.log.topic.Hasher() {
		return r.copyRows(ctx, file, kept)
	}
	ledger, err := file.OnlyLedger(ctx)
	if err != nil {
		return b, err
	}
	if err := s.remakeIndex(ctx); errors.Is(err, segments.ErrCorrupt) {
		return r.copyRows(ctx, file, kept) // which needs no keys
	} else if err != nil {
		return b, err
	}
	copied := &manifest.Segment{Range: segments.Range{After: r.last(), Through: last.EntryPosition()}, RowBytes: s.RowBytes, Info: s.Info}
	return r.put(ctx, copied, s.data, s.index, []segments.Ledger{ledger})
}

// keptRows returns the rows of an original that become rows of the history.
func (r *rows) keptRows(ctx context.Context, file *segments.File) (*roaring.Bitmap, error) {
	counts, kept := file.Info().Counts, roaring.New()
	kept.AddRange(0, uint64(counts.Rows()))
	rule := fold.Of(r.log.version.Settings)
	valuesMayLose := dropsLaterValues(rule)
	if counts.Tombstones+counts.Keyless == 0 && r.head.ErasedIn == 0 && !valuesMayLose {
		return kept, nil
	}

	previous := r.newPreviousRows(dependentRows(rule, counts))
	for rows, err := range file.ScanAll(ctx, segments.Headers) {
		if err != nil {
			return nil, err
		}
		for i := range rows.Len() {
			if rows.Kind(i) == segments.KindTombstone {
				previous.add(rows.Key(i))
				previous.addDeleteTime(rule, rows.EventTime(i))
			} else if valuesMayLose {
				previous.add(rows.Key(i))
			}
		}
	}
	if err := r.findPrevious(ctx, previous, func(int64) bool { return false }); err != nil {
		return nil, err
	}

	dropped := roaring.New()
	for rows, err := range file.ScanAll(ctx, segments.Headers) { // again, because long keys may not fit into the memory
		if err != nil {
			return nil, err
		}
		for i := range rows.Len() {
			isRow, err := r.isKept(ctx, rule, rows, i, previous.of(rows.Key(i)))
			if err != nil {
				return nil, err
			}
			if !isRow {
				dropped.Add(rows.First() + uint32(i))
			}
		}
	}
	kept.AndNot(dropped)
	return kept, nil
}

// dropsLaterValues reports whether a history has no row for a value that follows another one.
func dropsLaterValues(rule fold.Rule) bool { return rule.Keeps() && !rule.ByEvent() }

// dependentRows returns how many rows of an original depend on the previous row of their key.
func dependentRows(rule fold.Rule, counts segments.Counts) int64 {
	if dropsLaterValues(rule) {
		return counts.Rows()
	}
	return counts.Tombstones
}

// isKept reports whether row i becomes a row of the history, and then makes it the previous one of its key. previous may be nil.
func (r *rows) isKept(ctx context.Context, rule fold.Rule, rows *segments.Rows, i int, previous *previousRow) (bool, error) {
	if rows.Key(i) == nil || (previous == nil && r.head.ErasedIn == 0) {
		return rows.Key(i) != nil, nil
	}
	m := rows.Message(i)
	if previous != nil && (!fold.HasValue(&m) || !rule.Merges()) { // see needsMerging
		if _, isRow := rowAfter(rule, previous.row, change{Message: m}); !isRow {
			return false, nil
		}
	}
	isErased, err := r.isErased(ctx, r.head, &m)
	switch {
	case err != nil || isErased:
		return false, err
	case previous == nil:
	case rule.ByEvent() && !fold.HasValue(&m):
		previous.row = new(m.Clone())
	default:
		previous.row = standIn(!fold.HasValue(&m))
	}
	return true, nil
}

// copyRows stores some rows of a file as one segment.
func (r *rows) copyRows(ctx context.Context, file *segments.File, kept *roaring.Bitmap) (batch, error) {
	const blocksAtOnce = 4
	var parts []*roaring.Bitmap
	for blocks := range slices.Chunk(file.Blocks(), blocksAtOnce) {
		part, last := roaring.New(), blocks[len(blocks)-1]
		part.AddRange(uint64(blocks[0].FirstRow), uint64(last.FirstRow)+uint64(last.Rows))
		part.And(kept)
		parts = append(parts, part)
	}
	type result struct {
		segments.Picks
		err error
	}
	s := r.head.Settings
	reader := ahead.Reader[*roaring.Bitmap, *result]{MaxJobs: 2, Do: func(ctx context.Context, rows *roaring.Bitmap) *result {
		read := new(result)
		read.Copies = segments.Copies{BatchBytes: s.BatchBytes, MostBytes: 6 * s.BatchBytes}
		read.err = read.Read(ctx, file, rows)
		return read
	}}

	w, last := r.newWriter(), segments.None
	for read := range reader.Run(ctx, slices.Values(parts)) {
		err := read.err
		for _, rows := range read.Batches() {
			_, end := rows.Ends()
			last = end.Position
			err = cmp.Or(err, w.AppendCopy(rows))
		}
		if err != nil {
			return batch{}, err
		}
		for _, m := range read.All() {
			if err := w.Append(&m); err != nil {
				return batch{}, err
			}
			last = m.Position
		}
	}
	if err := ctx.Err(); err != nil {
		return batch{}, err
	}
	return r.seal(ctx, w, last)
}
