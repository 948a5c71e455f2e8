package kafka

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// job is "compact ingest" for one topic of Kafka. Unlike a sync, it names the topics of the partitions itself, creates
// those of new partitions, and can follow the topic.
type job struct {
	*source.Job
	client *kafka.Client
	name   string              // of the topic, or the beginning of those of the partitions
	done   map[int32]kafka.End // the ends of the last round
}

// Ingest adds the records of a topic of Kafka, through the ends that the brokers name: all partitions to one
// topic, or each to a topic of its own. With Env.Again it does so again and again.
func (Driver) Ingest(ctx context.Context, sourceJob *source.Job, topic string) error {
	from, err := kafka.ParseAddress(sourceJob.From)
	if err != nil {
		return err
	}
	settings, err := connectionOf(&sourceJob.Options)
	if err != nil {
		return err
	}
	client, err := kafka.Connect(ctx, from, settings)
	if err != nil {
		return err
	}
	defer client.Close()
	j := &job{Job: sourceJob, client: client, name: topic, done: make(map[int32]kafka.End)}
	round := j.eachPartition
	if merges, err := j.merges(ctx); err != nil {
		return err
	} else if merges {
		round = j.mergePartitions
	}
	for {
		ends, err := client.Ends(ctx, j.Env.Now())
		if err == nil {
			err = round(ctx, ends)
		}
		if err != nil || j.Env.Again == nil {
			return err
		}
		if err := j.Env.Again(ctx); err != nil {
			return err
		}
	}
}

// merges reports whether partitions are merged: the options say so, or the earlier imports of the topic.
func (j *job) merges(ctx context.Context) (bool, error) {
	if j.MergePartitions || j.Format.Partition.Valid {
		return j.MergePartitions, nil
	}
	m, err := j.LatestOf(ctx, j.name)
	return m != nil && len(m.Merged) > 0, err
}

// mergePartitions adds all partitions to one topic, unless their ends are those of the last round.
func (j *job) mergePartitions(ctx context.Context, ends map[int32]kafka.End) error {
	if maps.EqualFunc(ends, j.done, kafka.End.IsLike) {
		return nil
	}
	if j.Env.Stop == nil { // else the round may leave records
		maps.Copy(j.done, ends)
	}
	return j.Into(ctx, []string{j.name}, func(to *source.Import) error {
		to.Follows = j.Env.Again != nil
		return merged{j.client}.importThrough(ctx, to, ends)
	})
}

// eachPartition adds each partition whose end has moved since the last round to its topic.
func (j *job) eachPartition(ctx context.Context, ends map[int32]kafka.End) error {
	partitions, err := j.topicsFor(ctx, j.name, len(ends))
	if err == nil && len(partitions) > max(1, len(j.done)) {
		err = j.addNewPartitions(ctx, j.name, len(ends))
	}
	if err != nil {
		return err
	}
	var news []string
	for name, number := range partitions {
		if _, ok := ends[number]; !ok {
			return errNoPartition(j.client, len(ends), number)
		}
		if !ends[number].IsLike(j.done[number]) {
			news = append(news, name)
		}
	}
	if len(news) == 0 {
		return nil
	}
	slices.SortFunc(news, func(a, b string) int { return cmp.Compare(partitions[a], partitions[b]) })
	var unreachable error // the other partitions need not wait, too
	return j.Into(ctx, news, func(to *source.Import) (err error) {
		if unreachable != nil {
			return unreachable
		}
		to.Follows = j.Env.Again != nil
		number := partitions[to.Topic.Name()]
		if len(partitions) == 1 {
			err = doubtIfGrown(ctx, to, len(ends))
		} else if to.Latest.Last.IsNone() && ends[number].Log > 0 {
			err = readAsSiblings(ctx, to, j.name, len(ends))
		}
		if err != nil {
			return err
		}
		err = partition{j.client, number}.importThrough(ctx, to, ends[number], len(ends))
		if errors.Is(err, kafka.ErrUnreachable) {
			unreachable = err
		}
		j.done[number] = ends[number]
		return err
	})
}

// addNewPartitions creates the topics of the last partitions, if only earlier ones have theirs. They get the settings
// of the first one that has messages.
func (j *job) addNewPartitions(ctx context.Context, topic string, partitions int) error {
	name := func(p int) string { return kafka.PartitionTopic(topic, int32(p)) }
	if last, err := j.LatestOf(ctx, name(partitions-1)); last != nil || err != nil {
		return err
	}
	var model *manifest.Manifest
	had := 0
	for ; had < partitions; had++ {
		m, err := j.LatestOf(ctx, name(had))
		if err != nil {
			return err
		} else if m == nil {
			break
		} else if model == nil || model.Last.IsNone() && !m.Last.IsNone() {
			model = m
		}
	}
	if model == nil {
		return nil
	}
	_, err := warnIfGrown(ctx, j.Job, model, had, partitions)
	for p := had; p < partitions && err == nil; p++ {
		_, err = manifest.OpenOrCreate(ctx, j.Env.Store, manifest.NewTopic{Name: name(p), Settings: model.Settings}, j.Env.Topics)
	}
	return err
}

// readAsSiblings makes the first import of a partition read it as the first other one that has messages was read.
func readAsSiblings(ctx context.Context, t *source.Import, topic string, partitions int) error {
	for p := 0; p < partitions && len(t.Saved.Ways) == 0 && !t.ResetReading; p++ {
		m, err := t.LatestOf(ctx, kafka.PartitionTopic(topic, int32(p)))
		if m == nil {
			return err
		}
		if !m.Last.IsNone() {
			t.Saved.Memory, err = reading.Of(ctx, m)
			t.Saved.Ways = slices.DeleteFunc(t.Saved.Ways, func(w reading.Way) bool { return w.Source != m.LogName(t.Source) })
			for i := range t.Saved.Ways {
				t.Saved.Ways[i].Source = t.Latest.LogName(t.Source)
			}
			return err
		}
	}
	return nil
}

// topicsFor names the topics, each with its partition: name itself if there is one partition, or if
// --partition chooses one. Otherwise TOPIC-partition-0 and so on.
func (j *job) topicsFor(ctx context.Context, name string, partitions int) (map[string]int32, error) {
	switch chosen := j.Format.Partition; {
	case chosen.Valid:
		return map[string]int32{name: chosen.V}, nil
	case partitions == 1:
		return map[string]int32{name: 0}, nil
	}
	if _, err := j.Env.OpenTopic(ctx, name, false); err == nil {
		return nil, source.Usagef("topic %q exists, but Kafka has %d partitions, which go to %s-partition-0 and so on", name, partitions, name).
			WithHint("add all of them to this topic with {merge-partitions true}, or one with {partition N}, or use another name")
	} else if !errors.Is(err, manifest.ErrTopicNotFound) {
		return nil, err
	}
	topics := make(map[string]int32)
	for p := range int32(partitions) {
		topics[kafka.PartitionTopic(name, p)] = p
	}
	return topics, nil
}
