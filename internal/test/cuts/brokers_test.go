package cuts_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/broker"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// brokerLog is a topic of a broker that several syncs can read.
type brokerLog struct {
	from           string // the options that name it
	send           func([]record)
	keepsPositions bool

	// isPassed reports whether the cursor of a version has passed a message of the broker. It is nil if that is not checked.
	isPassed func(w *world, m *manifest.Manifest, message *segments.Message) bool
}

var brokerLogs = map[string]func(*testing.T, *stream) brokerLog{
	"merged Kafka": func(t *testing.T, s *stream) brokerLog { return kafkaLog(t, s, 1+s.IntN(3)) },
	"one partition": func(t *testing.T, s *stream) brokerLog {
		log := kafkaLog(t, s, 1)
		log.from, log.keepsPositions = log.from+", partition: 0", true
		log.isPassed = isPassedInKafka
		return log
	},
	"Pulsar":             func(t *testing.T, s *stream) brokerLog { return pulsarLog(t, s, 0) },
	"partitioned Pulsar": func(t *testing.T, s *stream) brokerLog { return pulsarLog(t, s, 1+s.IntN(3)) },
}

func kafkaLog(t *testing.T, s *stream, partitions int) brokerLog {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(int32(partitions), "k"))
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("k"), kgo.ProducerBatchMaxBytes(16<<10))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)

	sent := time.Now().Add(-streamAge)
	send := func(part []record) {
		var records []*kgo.Record
		for _, r := range part {
			sent = sent.Add(time.Duration(s.IntN(2)) * time.Millisecond)
			records = append(records, &kgo.Record{Key: r.key, Value: r.value, Timestamp: sent})
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return brokerLog{from: fmt.Sprintf("from: 'kafka://%s/k'", cluster.ListenAddrs()[0]), send: send}
}

// transactionalLog is one partition in which a few records belong to transactions. These stay open around the other records, and sometimes
// beyond the end of an import. About half of them are aborted.
func transactionalLog(t *testing.T, s *stream) brokerLog {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "k"))
	t.Cleanup(cluster.Close)
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func(more ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(more, kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("k"))...)
		must(err)
		t.Cleanup(client.Close)
		return client
	}
	plain, transactional := connect(), connect(kgo.TransactionalID("t"))

	sent, isOpen := time.Now().Add(-streamAge), false
	produce := func(client *kgo.Client, part ...record) {
		var records []*kgo.Record
		for _, r := range part {
			sent = sent.Add(time.Millisecond)
			records = append(records, &kgo.Record{Key: r.key, Value: r.value, Timestamp: sent, Headers: []kgo.RecordHeader{{Key: "h", Value: r.key}}})
		}
		must(client.ProduceSync(t.Context(), records...).FirstErr())
	}
	send := func(part []record) {
		for some := range slices.Chunk(part, 100+s.IntN(100)) {
			if !isOpen {
				must(transactional.BeginTransaction())
			}
			produce(transactional, some[0])
			produce(plain, some[1:]...)
			isOpen = s.IntN(2) == 0
			if !isOpen {
				must(transactional.EndTransaction(t.Context(), s.IntN(2) == 0))
			}
		}
	}
	return brokerLog{from: fmt.Sprintf("from: 'kafka://%s/k', partition: 0", cluster.ListenAddrs()[0]), send: send, keepsPositions: true, isPassed: isPassedInKafka}
}

func isPassedInKafka(w *world, m *manifest.Manifest, message *segments.Message) bool {
	return message.Position.Entry < w.offsetsOf(m).Lines
}

// pulsarLog has single messages, batches, entries that the broker hides, and several ledgers.
func pulsarLog(t *testing.T, s *stream, partitions int) brokerLog {
	server := brokertest.Start(t, nil)
	server.Create("p", partitions)
	server.SetTime(time.Now().Add(-streamAge))
	most := pick(s.Rand, 1, 5, 40)
	send := func(part []record) {
		for len(part) > 0 {
			name := "p"
			if partitions > 0 {
				name = fmt.Sprint("p-partition-", s.IntN(partitions))
			}
			var batch []brokertest.Message
			for _, r := range part[:min(len(part), 1+s.IntN(most))] {
				batch = append(batch, brokertest.Message{Key: r.key, Value: r.value})
			}
			part = part[len(batch):]

			entry := brokertest.Batch(batch...)
			if len(batch) == 1 && s.IntN(2) == 0 {
				entry = brokertest.Single(batch[0])
			}
			if s.isOdd() {
				server.Roll(name)
			}
			if s.isOdd() {
				server.Send(name, brokertest.Hidden())
			}
			server.Send(name, entry)
		}
	}
	return brokerLog{from: fmt.Sprintf("from: '%s'", server.Address("p")), send: send, keepsPositions: partitions == 0, isPassed: isPassedInPulsar}
}

// chunkedLog has single messages, of which a few come in chunks or in a transaction. Its producer sometimes starts its sequence again.
func chunkedLog(t *testing.T, s *stream) brokerLog {
	server := brokertest.Start(t, nil)
	server.Create("p", 0)
	server.SetTime(time.Now().Add(-streamAge))
	var chunked int
	send := func(part []record) {
		for _, r := range part {
			message := brokertest.Message{Key: r.key, Value: r.value}
			if s.isOdd() {
				server.RestartProducer("p")
			}
			switch {
			case s.IntN(60) > 0 || len(r.value) == 0:
				server.Send("p", brokertest.Single(message))
			case s.IntN(2) == 0:
				server.Send("p", brokertest.Single(message).InTransaction())
			default:
				chunked++
				message.Key = fmt.Append(nil, "chunked", chunked) // the key also identifies the chunks
				chunks := brokertest.Chunks(message)
				if s.IntN(4) == 0 {
					chunks = chunks[1:] // which raises a doubt behind a run
				}
				server.Send("p", chunks...)
			}
		}
	}
	return brokerLog{from: fmt.Sprintf("from: '%s'", server.Address("p")), send: send, keepsPositions: true, isPassed: isPassedInPulsar}
}

func isPassedInPulsar(w *world, m *manifest.Manifest, message *segments.Message) bool {
	partition, id := 0, message.Position
	for _, p := range message.Properties {
		var err error
		switch p.Key {
		case broker.PartitionProperty:
			partition, err = strconv.Atoi(string(p.Value))
		case broker.IDProperty:
			id, err = segments.ParsePosition(string(p.Value))
		}
		w.Must(err)
	}
	return len(m.Merged) > 0 && m.Merged[0].Pulsar.Partitions[partition].Has(id)
}

// offsetsOf returns the cursor of a single partition of Kafka.
func (w *world) offsetsOf(m *manifest.Manifest) manifest.Source {
	known, _, err := m.Source(w.Context(), m.LogName(""))
	w.Must(err)
	return known
}

// cursorOf returns the cursor of a version, without its times and what counts commits.
func (w *world) cursorOf(m *manifest.Manifest) string {
	if i := slices.IndexFunc(m.Merged, func(s manifest.Merged) bool { return s.Pulsar != nil }); i >= 0 {
		p := m.Merged[i].Pulsar
		return fmt.Sprint(p.Partitions, p.Latest, p.Truncated)
	}
	if known := w.offsetsOf(m); known.Log != nil {
		return fmt.Sprint(known.Lines, known.First, known.Last, known.Log.Epoch, known.Log.Ledger)
	}
	return ""
}

// checkCursors checks that an import can go on exactly once from each version: its cursor has passed just the messages that it has.
func (w *world) checkCursors(log brokerLog, messages []segments.Message) {
	if len(messages) == 0 { // all are behind an open transaction
		return
	}
	// Only the broker's first producer is checked. A job makes messages under its own name, or copies that of a row.
	producer := messages[0].Producer
	seen := make(map[string]bool)
	messages = slices.DeleteFunc(messages, func(m segments.Message) bool {
		sent := fmt.Sprint(m.Producer, m.Sequence, m.Key)
		isCopy := seen[sent]
		seen[sent] = true
		return isCopy || m.Producer != producer
	})
	for m, err := range w.Topic("t").Versions(w.Context()) {
		w.Must(err)
		for i := range messages {
			message := &messages[i]
			isStored := !m.Last.IsNone() && !message.Position.EntryPosition().After(m.Last)
			if log.isPassed(w, m, message) != isStored {
				w.Fatalf("%s\nversion %d ends at %s with the cursor %s, which is wrong for %s %s", w.Text, m.Version, m.Last, w.cursorOf(m), message.Position, message.Properties)
			}
		}
	}
}
