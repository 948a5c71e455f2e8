package drivers

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/sourcetest"
	"github.com/ledgerfold/ledgerfold/internal/test/offload"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestEverySourceKeepsTheContract(t *testing.T) {
	row := func(_ int, key string) string { return fmt.Sprintf(`{"id":%q}`, key) }
	kcat := func(offset int, key string) string {
		return fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"tstype":"create","ts":1767225600000,"key":%q,"payload":"v"}`, offset, key)
	}
	for name, start := range map[string]func(*testing.T) sourcetest.System{
		"a file that grows":             inFile(row, "key=id"),
		"a dump of Kafka":               inFile(kcat, "format=kcat"),
		"a folder":                      inFolder,
		"a snapshot":                    withoutReplace(inFile(row, "key=id", "snapshot")),
		"a partition":                   inKafka(1, "partition=0"),
		"partitions, merged":            inKafka(2, "merge-partitions"),
		"a topic of Pulsar":             inPulsar(0),
		"partitions of Pulsar, merged":  inPulsar(2),
		"offloaded by Pulsar":           inOffloader,
		"files of ledgers":              inLedgerFiles,
		"a segment of Kafka that grows": inSegments(false),
		"a folder of segments":          inSegments(true),
	} {
		t.Run(name, func(t *testing.T) { sourcetest.Run(t, start) })
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func systemAt(t *testing.T, from string, options ...string) sourcetest.System {
	o := source.Options{From: from}
	for _, option := range options {
		must(t, Assign(&o, option))
	}
	return sourcetest.System{Driver: For(&o), Options: o}
}

func inFile(line func(n int, key string) string, options ...string) func(*testing.T) sourcetest.System {
	return func(t *testing.T) sourcetest.System {
		name := filepath.Join(t.TempDir(), "in.ndjson")
		var lines []string
		s := systemAt(t, name, options...)
		s.Append = func(keys []string) {
			for _, key := range keys {
				lines = append(lines, line(len(lines), key)+"\n")
			}
			must(t, os.WriteFile(name, []byte(strings.Join(lines, "")), 0o600))
		}
		s.Replace = func(keys []string) {
			lines = nil
			s.Append(keys)
		}
		return s
	}
}

func withoutReplace(start func(*testing.T) sourcetest.System) func(*testing.T) sourcetest.System {
	return func(t *testing.T) sourcetest.System {
		s := start(t)
		s.Replace = nil
		return s
	}
}

func inFolder(t *testing.T) sourcetest.System {
	folder, files := t.TempDir(), 0
	s := systemAt(t, folder, "key=id")
	s.Append = func(keys []string) {
		must(t, os.WriteFile(filepath.Join(folder, fmt.Sprintf("%02d.csv", files)), []byte("id\n"+strings.Join(keys, "\n")+"\n"), 0o600))
		files++
	}
	s.Replace = func(keys []string) {
		files = 0
		s.Append(keys)
	}
	return s
}

func inPulsar(partitions int) func(*testing.T) sourcetest.System {
	return func(t *testing.T) sourcetest.System {
		broker := brokertest.Start(t, nil)
		broker.Create("in", partitions)
		topics, sent := []string{"in"}, 0
		if partitions > 0 {
			topics = []string{"in-partition-0", "in-partition-1"}
		}
		s := systemAt(t, broker.Address("in"), "merge-partitions")
		s.Append = func(keys []string) {
			for _, key := range keys {
				broker.Send(topics[sent%len(topics)], brokertest.Single(brokertest.Text(key, "v")))
				sent++
			}
		}
		s.Replace = func(keys []string) {
			for _, topic := range topics {
				broker.Clear(topic)
			}
			s.Append(keys)
		}
		return s
	}
}

// inOffloader has no Replace: the objects of a closed ledger never change, so an import does not read them again.
func inOffloader(t *testing.T) sourcetest.System {
	folder := t.TempDir()
	s := systemAt(t, folder, "format=pulsar-offload", "topic-name=in")
	s.Append, _ = ledgersIn(t, folder)
	return s
}

func inLedgerFiles(t *testing.T) sourcetest.System {
	folder := t.TempDir()
	o := source.Options{Files: []string{folder}}
	must(t, Assign(&o, "format=pulsar-offload"))
	s := sourcetest.System{Driver: For(&o), Options: o}
	s.Append, s.Replace = ledgersIn(t, folder)
	return s
}

// ledgersIn returns functions that write the next ledger into a folder, and the first one again.
func ledgersIn(t *testing.T, folder string) (add, replace func(keys []string)) {
	var ledgers, sent int64
	add = func(keys []string) {
		var messages []segments.Message
		for i, key := range keys {
			messages = append(messages, segments.Message{
				Position: segments.At(ledgers, int64(i)), Key: []byte(key), Value: []byte("v"), PublishTime: 1767225600000,
				Producer: segments.Some("p"), Sequence: segments.Some(sent),
			})
			sent++
		}
		name, object := filepath.Join(folder, fmt.Sprint("id-ledger-", ledgers)), offload.Ledger(messages)
		must(t, os.WriteFile(name, object, 0o600))
		must(t, os.WriteFile(name+"-index", offload.Index("public/default/persistent/in", object, len(keys)), 0o600))
		ledgers++
	}
	return add, func(keys []string) {
		ledgers, sent = 0, 0
		add(keys)
	}
}

// inSegments is the folder of a partition, which gets a segment for each append, or its only segment.
func inSegments(isFolder bool) func(*testing.T) sourcetest.System {
	return func(t *testing.T) sourcetest.System {
		folder := filepath.Join(t.TempDir(), "in-0")
		must(t, os.Mkdir(folder, 0o700))
		segment := func(first int64) string { return filepath.Join(folder, fmt.Sprintf("%020d.log", first)) }
		from := segment(0)
		if isFolder {
			from = folder
		}
		var first, next int64
		var log []byte
		s := systemAt(t, from, "format=kafka-log")
		s.Append = func(keys []string) {
			if isFolder {
				first, log = next, nil
			}
			log = append(log, kafkaBatch(next, keys)...)
			next += int64(len(keys))
			must(t, os.WriteFile(segment(first), log, 0o600))
		}
		s.Replace = func(keys []string) {
			next, log = 0, nil
			s.Append(keys)
		}
		return s
	}
}

// kafkaBatch returns a batch of records as a broker stores it.
func kafkaBatch(first int64, keys []string) []byte {
	batch := kmsg.RecordBatch{
		FirstOffset: first, Magic: 2, LastOffsetDelta: int32(len(keys) - 1), NumRecords: int32(len(keys)),
		FirstTimestamp: 1767225600000, MaxTimestamp: 1767225600000, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i, key := range keys {
		record := kmsg.Record{OffsetDelta: int32(i), Key: []byte(key), Value: []byte("v")}
		record.Length = int32(len(record.AppendTo(nil)) - 1) // without the one byte of the length itself
		batch.Records = record.AppendTo(batch.Records)
	}
	const afterLength, afterChecksum = 12, 21
	draft := batch.AppendTo(nil)
	batch.Length = int32(len(draft) - afterLength)
	batch.CRC = int32(crc32.Checksum(draft[afterChecksum:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil)
}

func inKafka(partitions int32, option string) func(*testing.T) sourcetest.System {
	return func(t *testing.T) sourcetest.System {
		broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, "in"))
		t.Cleanup(broker.Close)
		withClient := func(use func(*kgo.Client) error) {
			client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			must(t, err)
			defer client.Close()
			must(t, use(client))
		}
		var sent int32
		s := systemAt(t, "kafka://"+broker.ListenAddrs()[0]+"/in", option)
		s.Append = func(keys []string) {
			var records []*kgo.Record
			for _, key := range keys {
				at := time.Date(2026, 1, 1, 0, 0, int(sent), 0, time.UTC)
				records = append(records, &kgo.Record{Topic: "in", Partition: sent % partitions, Timestamp: at, Key: []byte(key), Value: []byte("v")})
				sent++
			}
			withClient(func(c *kgo.Client) error { return c.ProduceSync(t.Context(), records...).FirstErr() })
		}
		s.Replace = func(keys []string) {
			withClient(func(c *kgo.Client) error {
				if _, err := kadm.NewClient(c).DeleteTopic(t.Context(), "in"); err != nil {
					return err
				}
				_, err := kadm.NewClient(c).CreateTopic(t.Context(), partitions, 1, nil, "in")
				return err
			})
			s.Append(keys)
		}
		return s
	}
}
