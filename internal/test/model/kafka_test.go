package model_test

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/segments"
)

// broker is the Kafka of one history, in this process.
type broker struct {
	*kfake.Cluster
	client *kgo.Client
	ids    map[string][16]byte // of its topics
}

// kafkaTopic returns the address of a topic with one partition, or three if they are "merged".
// It makes the broker and the topic at first use.
func (w *world) kafkaTopic(name string) kafka.Address {
	if w.broker == nil {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
		must(err)
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
		must(err)
		w.broker, w.atEnd = &broker{cluster, client, map[string][16]byte{}}, append(w.atEnd, client.Close, cluster.Close)
	}
	if _, ok := w.broker.ids[name]; !ok {
		partitions := int32(1)
		if name == "merged" {
			partitions = 3
		}
		made, err := kadm.NewClient(w.broker.client).CreateTopic(ctx, partitions, 1, map[string]*string{"retention.ms": new("-1")}, name)
		must(err)
		w.broker.ids[name] = made.ID
	}
	return kafka.Address{Brokers: w.broker.ListenAddrs(), Topic: name}
}

// produce adds records to the topic that is imported. If the broker lags, its next fetch is empty, as that of a
// new leader can be.
func (w *world) produce(records []segments.Message, lags bool) kafka.Address {
	to := w.kafkaTopic("source")
	var all []*kgo.Record
	for _, m := range records {
		all = append(all, &kgo.Record{Topic: to.Topic, Key: m.Key, Value: m.Value, Timestamp: m.PublishTime.Time()})
	}
	must(w.broker.client.ProduceSync(ctx, all...).FirstErr())
	if lags {
		w.reach("a broker that lags")
		w.broker.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			asked, answer, p := r.(*kmsg.FetchRequest).Topics[0], r.ResponseKind().(*kmsg.FetchResponse), kmsg.NewFetchResponseTopicPartition()
			p.HighWatermark, p.LastStableOffset = asked.Partitions[0].FetchOffset, asked.Partitions[0].FetchOffset
			answer.Topics = []kmsg.FetchResponseTopic{{Topic: asked.Topic, TopicID: asked.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
			return answer, nil, true
		})
	}
	return to
}

// produceToMerge adds records to one of the merged partitions, and their places to the lines that say the same.
func (w *world) produceToMerge(d dice, records []segments.Message, want []model.Line) kafka.Address {
	to, partition := w.kafkaTopic("merged"), int32(d.IntN(3))
	for _, m := range records {
		r, err := w.broker.client.ProduceSync(ctx, &kgo.Record{Topic: to.Topic, Partition: partition, Key: m.Key, Value: m.Value, Timestamp: m.PublishTime.Time()}).First()
		must(err)
		if m.Position.IsNone() {
			continue // it adds no message
		}
		line := want[0]
		want = want[1:]
		for j := range line.Messages {
			line.Messages[j].Properties = []segments.Property{
				{Key: kafka.PartitionProperty, Value: fmt.Append(nil, partition)}, {Key: kafka.OffsetProperty, Value: fmt.Append(nil, r.Offset)},
			}
		}
	}
	return to
}

// state is what Kafka's compaction leaves of a topic.
func (b *broker) state(topic string) state {
	request, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	request.IsolationLevel, p.PartitionMaxBytes = 1, 1<<24
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: b.ids[topic], Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	answer, err := request.RequestWith(ctx, b.client.SeedBrokers()[0])
	must(err)
	must(kerr.ErrorForCode(answer.ErrorCode))
	fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{IsolationLevel: kgo.ReadCommitted()}, &answer.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	must(fetched.Err)
	s := state{}
	for _, r := range fetched.Records {
		s.set(r.Key, r.Value)
	}
	return s
}

// checkKafka copies a view to a new topic of Kafka, or continues the one copy of all messages.
func (w *world) checkKafka(d dice, want state) {
	vw, name := w.drawCopiedView(d), "all"
	if vw != (model.View{}) {
		name = "copy-" + w.NewID()
	}
	s := kafka.CopySettings{To: w.kafkaTopic(name), Read: optionsOf(vw), ByKey: name == "all"}
	hasTrial := name != "all" && d.oneIn(10)
	if trial := s; hasTrial {
		trial.Key = []byte("a")
		_, err := kafka.Copy(ctx, w.Topic.Topic, trial)
		must(err)
	}
	_, err := kafka.Copy(ctx, w.Topic.Topic, s)
	if hasTrial && err != nil {
		w.reach("refused: a copy to Kafka after another one")
		return
	}
	must(err)
	want.is("a copy in Kafka of the "+vw.String(), w.broker.state(name))
	w.reach("a copy in Kafka of the " + vw.String())
}
