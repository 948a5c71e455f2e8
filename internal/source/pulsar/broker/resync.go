package broker

import (
	"cmp"
	"context"
	"errors"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Gaps implements source.GapFinder. The scratch topic raises a doubt if the originals lack their beginning, unless a compacted
// view precedes them. That view is no proof either, since compaction may have been turned on after a trim.
func (t *topic) Gaps(ctx context.Context, job *source.Job, m *manifest.Manifest) (gaps source.Gaps, _ error) {
	p, err := t.load(ctx, job, m)
	if errors.Is(err, failure.ErrLost) || errors.Is(err, ingest.ErrBadInput) {
		return source.Gaps{Lost: "the messages that the topic has read"}, nil
	}
	if err != nil {
		return gaps, explain(err)
	}
	for _, partition := range p.partitions {
		original, err := partition.probe(ctx, wire.Subscription{From: segments.None})
		compacted, viewErr := partition.probe(ctx, wire.Subscription{From: segments.None, IsCompacted: true})
		if err := cmp.Or(err, viewErr); err != nil {
			return gaps, explain(err)
		}
		hasOlderKeys := !compacted.At.IsNone() && (original.At.IsNone() || compacted.At.Before(original.At))
		if hasOlderKeys || p.continuesCopy && isTrimmed(partition.cursor, original.At) {
			gaps.Lost, gaps.IsCompacted = "the first entries of "+partition.name, hasOlderKeys
		}
	}
	gaps.HasReadRemoved = func(ctx context.Context) (bool, error) {
		hasDoubt := false
		err := t.try(ctx, job, m, func(manifest.Doubt) { hasDoubt = true })
		if errors.Is(err, failure.ErrLost) {
			return false, nil
		}
		return !hasDoubt, explain(err)
	}
	return gaps, nil
}

// resyncedCursor returns the cursor that the real topic has for a partition, if the job fills the scratch topic of a resync.
func resyncedCursor(job *source.Job, partition int) manifest.PulsarPartition {
	if job.Env.ResyncOf != nil {
		known := cursorIn(job.Env.ResyncOf, func(s manifest.Merged) bool { return s.Name == sourceName(job) })
		if known != nil && partition < len(known.Partitions) {
			return known.Partitions[partition]
		}
	}
	return manifest.NewPulsarPartition()
}
