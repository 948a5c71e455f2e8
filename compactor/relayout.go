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
	edit.Originals, err = w.rewriteTier(ctx, m.Originals(ctx, left))
	if err == nil && len(edit.Originals) == 0 {
		edit.Compacted, err = w.rewriteTier(ctx, m.Compacted(ctx, manifest.All))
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
	result.Segments += int64(len(edit.Originals) + len(edit.Compacted))
	return false, nil
}

// rewriteTier writes the first segments of a list again that have another layout than the topic.
func (w *worker) rewriteTier(ctx context.Context, list iter.Seq2[*manifest.Segment, error]) (rewrites []manifest.Rewrite, _ error) {
	var bytes int64
	for s, err := range list {
		if err != nil {
			return nil, err
		}
		if s.Object == "" || s.Info.Layout == w.m.Settings.Layout {
			continue
		}
		one, err := w.rewriteSegment(ctx, s)
		if err != nil {
			return nil, err
		}
		rewrites = append(rewrites, one)
		bytes += s.RowBytes
		if len(rewrites) == rewrittenAtOnce || bytes >= rewrittenSizes*w.m.Settings.SegmentBytes {
			break
		}
	}
	return rewrites, nil
}

func (w *worker) rewriteSegment(ctx context.Context, s *manifest.Segment) (one manifest.Rewrite, err error) {
	from := &source{topic: w.topic, segment: s}
	if from.file, err = w.topic.OpenSegment(ctx, s); err != nil {
		return one, err
	}
	if from.out, err = w.topic.Deletions(ctx, s); err != nil {
		return one, err
	}
	sizes := []segmentSize{sizeOf(s, s.LiveRows())}
	return w.rewrite(ctx, []*manifest.Segment{s}, sizes, from.reads(from.rest(), w.policy.ReadBytes), s.CompactedAt)
}
