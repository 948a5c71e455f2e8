package inputs

import (
	"context"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/lag"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// afterImport returns the latest version of the topic, or nil if it cannot be read. Then the backlog is unknown.
func (t *target) afterImport(ctx context.Context) *manifest.Manifest {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second) // the import may have run out of time
	defer cancel()
	m, _ := t.topic.Latest(ctx)
	return m
}

// leftInTopic returns what merged partitions have below their ends that the topic lacks.
func (t *target) leftInTopic(ctx context.Context, ends map[int32]kafka.End) (left lag.Backlog) {
	m := t.afterImport(ctx)
	if m == nil {
		return left
	}
	s, _, err := m.MergedSource(ctx, t.Source)
	left.IsKnown, left.Records = err == nil, kafka.OffsetsBeyond(s, ends)
	if s.Lag.Oldest.Valid {
		left.Oldest = s.Lag.Oldest.V.Time()
	}
	return left
}

// leftInPartition returns what a partition has below its end that the topic lacks, after an import with an error or none.
func (t *target) leftInPartition(ctx context.Context, end kafka.End, failure error) lag.Backlog {
	if failure == nil {
		return lag.Backlog{IsKnown: true, Records: end.Log - end.Stable}
	}
	known, err := ingest.KnownLog(ctx, t.topic, t.Source)
	return lag.Backlog{IsKnown: err == nil, Records: max(0, end.Log-known.Lines)}
}

// leftInFiles returns the files that a failed import has not read to their ends.
func (t *target) leftInFiles(ctx context.Context, files []*file) lag.Backlog {
	m := t.afterImport(ctx)
	if m == nil {
		return lag.Backlog{}
	}
	left, set := lag.None, &fileSet{target: &target{job: t.job, latest: m}, isOld: make(map[string]bool)}
	for _, f := range files {
		if has, err := set.has(ctx, f); err != nil {
			return lag.Backlog{}
		} else if !has {
			if left.Files, left.Bytes = left.Files+1, left.Bytes+f.size; left.Files == 1 || f.modified.Before(left.Oldest) {
				left.Oldest = f.modified
			}
		}
	}
	return left
}

// leftInLedgers returns the entries that a failed import has not added.
func (t *target) leftInLedgers(ctx context.Context, o *offloaded) (left lag.Backlog) {
	m := t.afterImport(ctx)
	if m == nil {
		return left
	}
	list, err := o.lacking(ctx, m)
	for _, i := range list {
		if left.Records += o.ledgers[i].Last + 1; o.ledgers[i].number == m.Last.Ledger {
			left.Records -= m.Last.Entry + 1
		}
	}
	left.IsKnown = err == nil
	return left
}
