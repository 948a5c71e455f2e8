package compactor

import (
	"context"
	"fmt"
	"iter"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// RewriteResult is what Rewrite has done.
type RewriteResult struct {
	Topic    string           `json:"topic"`
	State    State            `json:"state"`
	Version  manifest.Version `json:"version,string"` // that it has made last, or found
	Segments int64            `json:"segments"`       // that were replaced
	Wrote    Wrote            `json:"wrote"`          // without manifests

	Manifest *manifest.Manifest `json:"-"` // of Version
}

// The states of a rewrite.
const (
	StateRewritten        State = "rewritten"
	StateAlreadyRewritten State = "already_rewritten" // all segments had the layout of the topic
)

// Rewrite writes the segments of a topic again whose layout differs from its setting. No message and no view changes, and older
// versions keep their files until they are collected. It ignores Job.Until.
//
// It commits after each few segments, and other jobs may run meanwhile. After an error the commits before it stay, and another call
// does the rest. The error is ErrQuarantined while a segment is quarantined, and manifest.ErrConflict after Job.MaxTries lost
// races in a row.
func Rewrite(ctx context.Context, t *manifest.Topic, job Job) (RewriteResult, error) {
	result := RewriteResult{Topic: t.Name(), State: StateAlreadyRewritten}
	r, err := newRun(t, job)
	done := segments.None // the originals through it have the layout
	for isOver := false; err == nil && !isOver; {
		err = r.retry(ctx, func() (err error) {
			isOver, err = r.rewriteNext(ctx, &done, &result)
			return t.Diagnose(ctx, err)
		})
	}
	if err != nil {
		return RewriteResult{}, fmt.Errorf("rewrite %q: %w", t.Name(), err)
	}
	result.Version, result.Wrote = result.Manifest.Version, r.objects.wrote
	return result, nil
}

// A commit of a rewrite replaces at most so many segments of each tier, and so many times segment_bytes.
const rewrittenAtOnce, rewrittenSizes = 64, 4

// rewriteNext rewrites the next segments after an entry, and moves that. It reports whether none were left.
func (r *run) rewriteNext(ctx context.Context, done *segments.Position, result *RewriteResult) (isOver bool, err error) {
	m, err := r.latest(ctx)
	if err != nil {
		return false, err
	}
	if err := m.CheckWritable(); err != nil {
		return false, err
	}
	if len(m.Quarantined) > 0 {
		return false, fmt.Errorf("%w: %s", ErrQuarantined, m.Quarantined[0].Cause)
	}
	result.Manifest = m
	v := &version{Manifest: m, Settings: m.Settings}
	v.Settings.SegmentBytes = r.job.Policy.SegmentBytes(m.Settings)
	w := &worker{run: r, m: v, policy: r.job.Policy.withDefaults(v), budget: unlimited}
	r.commit = r.topic.NewCommitID()
	r.objects.begin(r.job.ID, "")

	// Originals come first. Otherwise a compaction could move one with the old layout to a place that is done.
	var edit manifest.Relayout
	left := segments.Range{After: *done, Through: m.Last}
	err = w.eachToRewrite(m.Originals(ctx, left), func(s *manifest.Segment) error { return w.rewriteOriginal(ctx, s, &edit) })
	if err == nil && len(edit.Originals) == 0 {
		err = w.eachToRewrite(m.Compacted(ctx, manifest.All), func(s *manifest.Segment) error {
			one, err := w.rewriteSegment(ctx, s, v.Settings.SegmentBytes)
			edit.Compacted = append(edit.Compacted, one)
			return err
		})
	}
	if err != nil || len(edit.Originals)+len(edit.Compacted) == 0 {
		r.objects.discard(ctx)
		return err == nil, err
	}
	if result.Manifest, err = r.edit(ctx, edit); err != nil {
		if hasLost(err) {
			r.objects.discard(ctx)
		}
		r.objects.keep()
		return false, err
	}
	r.objects.keep()
	if n := len(edit.Originals); n > 0 {
		*done = edit.Originals[n-1].Inputs[0].Range.Through
	}
	result.State = StateRewritten
	result.Segments += int64(len(edit.Originals) + len(edit.Compacted) + len(edit.Moved))
	return false, nil
}

// eachToRewrite calls do for the first segments of a list that have another layout than the topic.
func (w *worker) eachToRewrite(list iter.Seq2[*manifest.Segment, error], do func(*manifest.Segment) error) error {
	count, bytes := 0, int64(0)
	for s, err := range list {
		if err != nil {
			return err
		}
		if s.Object == "" || s.Info.Layout == w.m.Settings.Layout {
			continue
		}
		if err := do(s); err != nil {
			return err
		}
		count++
		bytes += s.RowBytes
		if count == rewrittenAtOnce || bytes >= rewrittenSizes*w.m.Settings.SegmentBytes {
			break
		}
	}
	return nil
}

// rewriteOriginal adds the rewrite of an original to an edit. If a compacted segment shares its file, they share the new one, too,
// unless an undivided segment would not fit into memory.
func (w *worker) rewriteOriginal(ctx context.Context, s *manifest.Segment, edit *manifest.Relayout) error {
	compacted, err := manifest.Collect(w.m.Compacted(ctx, s.Range))
	if err != nil {
		return err
	}
	memory, bytes := w.job.Policy.Memory, w.m.Settings.SegmentBytes
	isTooLarge := memory > 0 && s.RowBytes > memory/3
	if isTooLarge {
		bytes = min(bytes, memory/5)
	}
	if len(compacted) != 1 || compacted[0].Object != s.Object || isTooLarge {
		one, err := w.rewriteSegment(ctx, s, bytes)
		edit.Originals = append(edit.Originals, one)
		return err
	}
	const undivided = 1 << 62
	one, err := w.rewriteSegment(ctx, s, undivided)
	if err != nil {
		return err
	}
	moved, err := w.moveAgain(ctx, *compacted[0], &one.Outputs[0])
	edit.Originals = append(edit.Originals, one)
	edit.Moved = append(edit.Moved, manifest.Replacement{Object: s.Object, With: moved})
	return err
}

// moveAgain returns a moved segment with the objects of an original that has the same rows.
func (w *worker) moveAgain(ctx context.Context, moved manifest.Segment, original *manifest.Segment) (manifest.Segment, error) {
	moved.Object, moved.Index, moved.Info, moved.RowBytes = original.Object, original.Index, original.Info, original.RowBytes
	moved.LiveIndex = nil
	if !moved.Info.Index.HasNoPages {
		return moved, nil
	}
	file, err := w.topic.OpenSegment(ctx, original)
	if err != nil {
		return moved, err
	}
	live, err := w.topic.Deletions(ctx, &moved)
	if err != nil {
		return moved, err
	}
	live.Flip(0, uint64(moved.Info.Counts.Rows()))
	moved.LiveIndex = w.objects.newLiveIndex(original)
	return moved, w.objects.putLiveIndex(ctx, moved.LiveIndex, original, file, live)
}

// rewriteSegment writes the live rows of a segment to segments of up to a size.
func (w *worker) rewriteSegment(ctx context.Context, s *manifest.Segment, bytes int64) (one manifest.Rewrite, err error) {
	from := &source{topic: w.topic, segment: s}
	if from.file, err = w.topic.OpenSegment(ctx, s); err != nil {
		return one, err
	}
	if from.out, err = w.topic.Deletions(ctx, s); err != nil {
		return one, err
	}
	sizes := []segmentSize{sizeOf(s, s.LiveRows())}
	return w.rewrite(ctx, []*manifest.Segment{s}, sizes, from.reads(from.rest(), w.policy.ReadBytes), shape{since: s.CompactedAt, bytes: bytes})
}
