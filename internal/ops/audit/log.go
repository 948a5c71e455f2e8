package audit

import (
	"context"
	"errors"
	"iter"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// compareWithoutSource compares the table with its topic's log, which it folds again from the first message. The table was made from the
// compacted view, so that would repeat any fault of a compaction. After a trim, the base of replays stands for the first messages.
func (r *run) compareWithoutSource(ctx context.Context) (*comparison, error) {
	if r.seen.IsHistory() { // its compacted view is its log
		return r.compareWithView(ctx)
	}
	folded, err := r.replay(ctx)
	if errors.Is(err, replay.ErrUnknown) {
		r.result.Reason += "; the log is no longer complete, so the compacted view stands for it"
		return r.compareWithView(ctx)
	} else if err != nil {
		return nil, err
	}
	c := r.newComparison(func(string) bool { return true })
	if err := c.run(ctx, r.table.files, r.table.messages(r.rowsOf(ctx, folded))); err != nil || !c.any() {
		return c, err
	}
	inView, err := r.compareWithView(ctx)
	if !inView.any() {
		r.wrongView = &c.Differences
	}
	return c, err
}

// compareWithView compares the table with the compacted view from which it was published.
func (r *run) compareWithView(ctx context.Context) (*comparison, error) {
	c := r.newComparison(func(string) bool { return true })
	err := c.run(ctx, r.table.files, r.table.compacted(r.Topic, r.table.basis))
	if c.any() {
		r.wrongTable = &c.Differences
	}
	return c, err
}

// replay makes the version that the table shows again.
func (r *run) replay(ctx context.Context) (replay.Result, error) {
	history, err := replay.LoadKept(ctx, r.Topic)
	if err != nil {
		return replay.Result{}, err
	}
	then, isKnown := history.Numbered(r.table.basis.Version)
	if !isKnown {
		return replay.Result{}, replay.ErrUnknown
	}
	return history.Replay(ctx, then, replay.Query{Goal: replay.Compacted})
}

// rowsOf yields the messages of a replayed version that its table shows.
func (r *run) rowsOf(ctx context.Context, folded replay.Result) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for s, err := range folded.Manifest.Compacted(ctx, segments.Range{After: segments.None, Through: folded.Horizon}) {
			goesOn := true
			if err == nil && s.Object != "" && s.LiveRows() > 0 {
				goesOn, err = r.yieldRows(ctx, folded, s, yield)
			}
			if err != nil {
				yield(segments.Message{}, err)
			}
			if err != nil || !goesOn {
				return
			}
		}
	}
}

func (r *run) yieldRows(ctx context.Context, folded replay.Result, s *manifest.Segment, yield func(segments.Message, error) bool) (goesOn bool, _ error) {
	deleted, err := r.Topic.Deletions(ctx, s)
	if err != nil {
		return false, err
	}
	file, err := r.Topic.OpenSegment(ctx, s)
	if err != nil {
		return false, err
	}
	var merged map[segments.Position][]byte // of the block that was read last
	blocks := file.Blocks()
	hasAllMessages := r.table.basis.IsEventTable()
	for m, err := range file.Gather(ctx, roaring.Flip(deleted, 0, uint64(s.Info.Counts.Rows()))) {
		for err == nil && folded.Values != nil && len(blocks) > 0 && !blocks[0].First.After(m.Position) {
			merged, err = folded.Values.Between(blocks[0].First, blocks[0].Last)
			blocks = blocks[1:]
		}
		if err != nil {
			return false, err
		}
		if value, isMerged := merged[m.Position]; isMerged {
			m.Value = value
		}
		isShown := hasAllMessages || (m.Key != nil && m.Kind != segments.KindTombstone)
		if isShown && !m.Position.EntryPosition().After(folded.Horizon) && !yield(m, nil) {
			return false, nil
		}
	}
	return true, nil
}
