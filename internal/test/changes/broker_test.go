package changes_test

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// broker is a transport through a Kafka in this process.
type broker struct {
	w       *world
	address string
	client  *kgo.Client
	admin   *kadm.Client
	sentAt  time.Time // of the last record

	topic string
	sent  []*kgo.Record // to the topic, in order
	read  int           // how many of them the sync has certainly read
	gone  int           // how many of them retention has removed
}

func newBroker(w *world) *broker {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	w.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ProducerLinger(0))
	w.must(err)
	w.Cleanup(client.Close)
	return &broker{w: w, address: cluster.ListenAddrs()[0], client: client, admin: kadm.NewClient(client)}
}

func (b *broker) start() {
	b.topic, b.sent, b.read, b.gone = b.w.newName(), nil, 0, 0
	partitions := pick[int32](b.w, 1, 3)
	_, err := b.admin.CreateTopic(b.w.Context(), partitions, 1, nil, b.topic)
	b.w.must(err)
	b.w.tell("create %s with %d partitions", b.topic, partitions)
	b.w.entry["from"], b.w.entry["value"] = fmt.Sprintf("'kafka://%s/%s'", b.address, b.topic), "debezium"
}

func (b *broker) send(list []event) {
	var records []*kgo.Record
	for _, e := range list {
		r := &kgo.Record{Topic: b.topic, Key: e.key, Value: e.value, Timestamp: b.nextTime()}
		for name, value := range e.headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		records = append(records, r)
	}
	b.w.must(b.client.ProduceSync(b.w.Context(), records...).FirstErr())
	for _, r := range records {
		b.w.tell("\tsend %d:%d %s %s", r.Partition, r.Offset, r.Key, r.Value)
	}
	b.sent = append(b.sent, records...)
}

func (b *broker) synced() { b.read = len(b.sent) }

func (b *broker) steps() []step {
	return []step{
		{weight: 1, take: func() { b.expire(b.read) }},
		{weight: 2, take: func() { b.expire(len(b.sent)) }, misbehaves: true},
	}
}

// expire removes the oldest records, as retention does, but at most the first n that were sent.
func (b *broker) expire(n int) {
	if n <= b.gone {
		return
	}
	b.gone += 1 + b.w.rand.IntN(n-b.gone)
	var starts kadm.Offsets
	for _, r := range b.sent[:b.gone] {
		starts.Add(kadm.Offset{Topic: b.topic, Partition: r.Partition, At: r.Offset + 1})
	}
	deleted, err := b.admin.DeleteRecords(b.w.Context(), starts)
	b.w.must(err)
	b.w.must(deleted.Error())
	b.w.tell("retention has removed the first %d records", b.gone)
	if b.gone > b.read {
		b.w.misbehave("the sync may have read only %d", b.read)
	}
}

// nextTime returns the time of a record, in a later millisecond than that of the last one. It follows the real clock, because
// an import compares it with the time at which it found a partition empty.
func (b *broker) nextTime() time.Time {
	b.w.next()
	time.Sleep(time.Until(b.sentAt.Add(time.Millisecond)))
	b.sentAt = time.Now()
	return b.sentAt
}
