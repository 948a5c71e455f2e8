package kafka

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// partition is the source.Source of one partition. Its offsets are the entries of its topic.
type partition struct {
	client *kafka.Client
	number int32
}

// end returns the present end of the partition, and how many partitions its topic has.
func (s partition) end(ctx context.Context, now time.Time) (end kafka.End, partitions int, err error) {
	ends, err := s.client.Ends(ctx, now)
	if err != nil {
		return end, 0, err
	}
	end, exists := ends[s.number]
	if !exists {
		return end, 0, errNoPartition(s.client, len(ends), s.number)
	}
	return end, len(ends), nil
}

func errNoPartition(client *kafka.Client, partitions int, partition int32) error {
	return source.Usagef("%s has %d partitions, and no partition %d", client.Address, partitions, partition)
}

func (s partition) Backlog(ctx context.Context, job *source.Job, m *manifest.Manifest, isImported func(string) bool) (b source.Backlog, _ error) {
	end, partitions, err := s.end(ctx, job.Env.Now())
	if err != nil {
		return b, err
	}
	var known manifest.Source
	if m != nil {
		known, _, err = m.Source(ctx, m.LogName(job.Source))
	}
	// Each hour an import may note in the topic that the log was read.
	b.State = fmt.Sprintln(s.client.Topic.ID, partitions, end.Stable, end.Log, end.Epoch, end.At.Truncate(time.Hour).Unix())
	b.IsKnown, b.HasWork, b.Records = true, !isImported(b.State), end.Log-end.Stable
	if b.HasWork {
		b.Records = max(0, end.Log-known.Lines)
	}
	return b, err
}

func (s partition) Import(ctx context.Context, to *source.Import) error {
	end, partitions, err := s.end(ctx, to.Env.Now())
	if err == nil {
		err = doubtIfGrown(ctx, to, partitions)
	}
	if err != nil {
		return err
	}
	return s.importThrough(ctx, to, end, partitions)
}

// importThrough imports the records below an end. partitions is the number that the Kafka topic has.
func (s partition) importThrough(ctx context.Context, to *source.Import, end kafka.End, partitions int) error {
	settings, err := to.LogSettings(ctx, liveFormat(to.Format))
	if err == nil {
		if partitions > 1 {
			doubtOtherKeys(to, &settings)
		}
		reading, done := to.Stoppable(ctx)
		var result ingest.Result
		result, err = s.client.Import(reading, to.Topic, s.number, end, settings)
		err = done(err)
		to.Add(&result)
	}
	to.Result.Lag = source.Lag{IsKnown: true, Records: end.Log - end.Stable}
	if err != nil {
		known, knownErr := ingest.KnownLog(ctx, to.Topic, to.Source)
		to.Result.Lag = source.Lag{IsKnown: knownErr == nil, Records: max(0, end.Log-known.Lines)}
	}
	return adviseResync(err, to)
}

func (s partition) Gaps(ctx context.Context, job *source.Job, m *manifest.Manifest) (source.Gaps, error) {
	return gapsOf(ctx, s.client, segments.Some(s.number), job, m), nil
}

func (s partition) DryRun(ctx context.Context, job *source.Job, to *source.Import) error {
	return dryRun(ctx, s.client, segments.Some(s.number), job, to)
}

// doubtOtherKeys makes each commit of an import raise a doubt if the records are not keyed as their rows are. Kafka
// chooses the partition by the key of the record, so the changes of one row can then be in several.
func doubtOtherKeys(to *source.Import, settings *ingest.Settings) {
	remember := settings.Remember
	settings.Remember = func(ctx context.Context, after *manifest.Manifest, spelling string) (manifest.Reading, error) {
		if to.Saved.Findings().HasOtherKeys() {
			to.Doubts.Raise(manifest.DoubtInput, "the records are not keyed as their rows are, so later changes of a row may be in the topic of another partition; "+
				"a new topic with the option merge-partitions has all of them")
		}
		return remember(ctx, after, spelling)
	}
}

// doubtIfGrown raises a doubt if Kafka has more partitions than at the last import of a topic that has only one of them.
// The new number is stored with the doubt, because an import without new records would not store it.
func doubtIfGrown(ctx context.Context, to *source.Import, partitions int) error {
	hasGrown, err := warnIfGrown(ctx, to.Job, to.Latest, 0, partitions)
	if !hasGrown {
		return err
	}
	known, _, err := to.Latest.Source(ctx, to.Latest.LogName(to.Source))
	if err != nil {
		return err
	}
	known.Log = new(*known.Log)
	known.Log.Partitions = partitions
	to.Doubts.Raise(manifest.DoubtInput, "Kafka has grown to %d partitions, so keys that have moved to another one keep their old values here; "+
		"a new topic with the option merge-partitions follows them", partitions)
	return to.CommitState(ctx, manifest.Append{Sources: []manifest.Source{known}})
}

// warnIfGrown warns if Kafka has more partitions than at the last import of a topic. If the topic does not know
// how many those were, had counts, unless it is 0.
func warnIfGrown(ctx context.Context, j *source.Job, m *manifest.Manifest, had, partitions int) (hasGrown bool, _ error) {
	known, _, err := m.Source(ctx, m.LogName(j.Source))
	if known.Log == nil {
		return false, err
	}
	had = cmp.Or(known.Log.Partitions, had)
	if had == 0 || had >= partitions {
		return false, nil
	}
	j.Env.Log.Warn(fmt.Sprintf("Kafka has %d partitions instead of %d, so keys have moved: the topic of a key's old partition keeps its old value, "+
		"also after a delete. To have one value for each key, import into a new topic with --merge-partitions", partitions, had))
	return true, nil
}
