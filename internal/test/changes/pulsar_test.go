package changes_test

import (
	"hash/crc32"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
)

// pulsarBroker is a transport through a stand-in for Pulsar.
type pulsarBroker struct {
	*brokertest.Broker
	w    *world
	logs []string // the topic, or its partitions
}

func (b *pulsarBroker) start() {
	topic, partitions := b.w.newName(), pick(b.w, 0, 0, 3)
	b.Create(topic, partitions)
	b.logs = []string{topic}
	if partitions > 0 {
		b.logs = []string{topic + "-partition-0", topic + "-partition-1", topic + "-partition-2"}
	}
	b.w.tell("create %s with %d partitions", topic, partitions)
	b.w.entry["from"], b.w.entry["value"] = "'"+b.Address(topic)+"'", "debezium"
}

// send makes batches of neighbours that go to the same partition.
func (b *pulsarBroker) send(list []event) {
	b.SetTime(time.Now())
	logOf := func(e event) string { return b.logs[crc32.ChecksumIEEE(e.key)%uint32(len(b.logs))] }
	var batch []brokertest.Message
	for i, e := range list {
		batch = append(batch, brokertest.Message{Key: e.key, Value: e.value, Properties: e.headers})
		b.w.tell("\tsend %s %s %s", logOf(e), e.key, e.value)
		if i == len(list)-1 || logOf(list[i+1]) != logOf(e) || b.w.oneIn(3) {
			b.Send(logOf(e), brokertest.Batch(batch...))
			batch = nil
		}
	}
}

func (b *pulsarBroker) synced() {}

func (b *pulsarBroker) steps() []step {
	return []step{
		{weight: 1, take: b.inEach("roll", b.Roll)},
		{weight: 1, take: b.inEach("abort a transaction in", func(log string) { b.Send(log, brokertest.Hidden(), brokertest.Hidden()) })},
		{weight: 2, take: b.expire, misbehaves: true},
	}
}

func (b *pulsarBroker) inEach(what string, do func(log string)) func() {
	return func() {
		for _, log := range b.logs {
			do(log)
		}
		b.w.tell("%s %s", what, b.logs)
	}
}

// expire removes all entries, as a message TTL without retention does.
func (b *pulsarBroker) expire() {
	b.inEach("expire and trim", func(log string) {
		b.Expire(log)
		b.Roll(log)
		b.Trim(log)
	})()
	b.w.misbehave("the sync may not have read all")
}

func TestChangeEventsFromAnotherPulsarTopicNameTheRemedy(t *testing.T) {
	const seedOfPulsar = 4
	w := newWorld(t, seedOfPulsar)
	w.behaves = true // so that start leaves the sync file alone
	w.entry["event-time"], w.order = "", ""
	w.feed.start()
	w.entry["value"] = ""
	w.cycle(ledgerfold.SyncOptions{})
	w.changeSource()
	w.check(false)
}
