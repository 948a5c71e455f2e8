package kafka

import (
	"context"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// merged is the source.Source of all partitions of a topic together.
type merged struct{ client *kafka.Client }

func (s merged) Backlog(ctx context.Context, job *source.Job, m *manifest.Manifest, _ func(string) bool) (b source.Backlog, _ error) {
	ends, err := s.client.Ends(ctx, job.Env.Now())
	if err != nil {
		return b, err
	}
	b.Lag, err = recordsBeyond(ctx, m, job.Source, ends)
	b.HasWork = m == nil || job.ResetReading || !s.client.IsMerged(ctx, m, job.Source, ends)
	return b, err
}

func (s merged) Import(ctx context.Context, to *source.Import) error {
	ends, err := s.client.Ends(ctx, to.Env.Now())
	if err != nil {
		return err
	}
	return s.importThrough(ctx, to, ends)
}

// importThrough imports at least the records below some ends.
func (s merged) importThrough(ctx context.Context, to *source.Import, ends map[int32]kafka.End) error {
	settings, err := to.LogSettings(ctx, liveFormat(to.Format))
	if err != nil {
		return err
	}
	if s.client.IsMerged(ctx, to.Latest, settings.Source, ends) {
		to.Add(new(to.Nothing(ingest.AlreadyIngested)))
		return nil
	}
	result, err := s.client.Merge(ctx, to.Topic, settings, kafka.MergeSettings{BufferBytes: to.Env.MergeBytes, Stop: to.Env.Stop})
	to.Add(&result)
	to.Result.Lag = to.LeftAfter(ctx, func(ctx context.Context, m *manifest.Manifest) (source.Lag, error) {
		return recordsBeyond(ctx, m, to.Source, ends)
	})
	return adviseResync(err, to)
}

func (s merged) Gaps(ctx context.Context, job *source.Job, m *manifest.Manifest) (source.Gaps, error) {
	return gapsOf(ctx, s.client, segments.Null[int32]{}, job, m), nil
}

func (s merged) DryRun(ctx context.Context, job *source.Job, to *source.Import) error {
	return dryRun(ctx, s.client, segments.Null[int32]{}, job, to)
}

// recordsBeyond returns what merged partitions have below their ends that a version lacks. Nil lacks all.
func recordsBeyond(ctx context.Context, m *manifest.Manifest, name string, ends map[int32]kafka.End) (left source.Lag, err error) {
	var s manifest.Merged
	if m != nil {
		s, _, err = m.MergedSource(ctx, name)
	}
	left.IsKnown, left.Records = err == nil, kafka.OffsetsBeyond(s, ends)
	if s.Lag.Oldest.Valid {
		left.Oldest = s.Lag.Oldest.V.Time()
	}
	return left, err
}
