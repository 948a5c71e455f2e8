package kafka

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

// putMany writes records of which most can be in a batch.
func (c *cluster) putMany(to Address, partitions, count int, r *rand.Rand, odd []byte) {
	c.Helper()
	client := c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(32<<10))
	records, oddEach := make([]*kgo.Record, count), 30<<r.IntN(6)
	for i := range records {
		record := &kgo.Record{
			Topic: to.Topic, Partition: int32(r.IntN(partitions)), Timestamp: time.UnixMilli(int64(1000 + i/3 + r.IntN(5))),
			Key: fmt.Append(nil, "k", r.IntN(50)), Value: fmt.Appendf(nil, `{"n":%d,"text":"t%d"}`, i, r.IntN(9)),
		}
		switch r.IntN(12) {
		case 0:
			record.Value = nil
		case 1:
			record.Headers = []kgo.RecordHeader{{Key: "trace", Value: fmt.Append(nil, i)}, {Key: "none"}}
		case 2:
			record.Value = odd
		}
		switch r.IntN(oddEach) {
		case 0:
			record.Value = []byte{}
		case 1:
			record.Key = nil
		case 2:
			record.Value = []byte(strings.Repeat("long ", 2000))
		}
		records[i] = record
	}
	c.must(client.ProduceSync(c.Context(), records...).FirstErr())
}

type batchCounter struct{ batches int }

func (*batchCounter) SegmentCommitted(ingest.SegmentCommitted) {}
func (*batchCounter) Skipped(ingest.Skipped)                   {}
func (*batchCounter) Overtaken(ingest.Overtaken)               {}

func (c *batchCounter) Progressed(ingest.Progress) {
	if testtopic.IsAfterBatch() {
		c.batches++
	}
}

// contentsOf returns all of a topic that does not depend on where its runs and its segments have ended.
func contentsOf(t *testtopic.Topic) (lines []string) {
	for _, m := range t.Originals() {
		if string(m.Key) != "rival" {
			m.Position = segments.None
			lines = append(lines, fmt.Sprintf("%v %v %v", m.Key == nil, m.Value == nil, m))
		}
	}
	return append(lines, fmt.Sprintf("%+v", t.Head().Merged[0].Partitions))
}

func TestBatchesOfMergedRecordsEqualTheirRows(t *testing.T) {
	tier.Slow(t)
	c := newCluster(t)
	var counter batchCounter
	seeds := tier.Rounds(t, 2, 6, 12)
	for seed := range uint64(seeds) {
		c.compareBatchesWithRows(seed, []byte("no JSON"), &counter)
	}
	if counter.batches < 500*seeds/12 {
		t.Errorf("the imports took only %d batches", counter.batches)
	}
}

func FuzzBatchesOfKafka(f *testing.F) {
	f.Add(uint64(12), []byte(`{"n":1.50,"text":"\u00e9"}`))
	f.Add(uint64(13), []byte(`{"text":null, "more":{"a":[1]}}`))
	f.Fuzz(func(t *testing.T, seed uint64, odd []byte) {
		newCluster(t, kfake.ClusterID("never a real one")).compareBatchesWithRows(seed, odd[:min(len(odd), 1000)], new(batchCounter))
	})
}

// compareBatchesWithRows imports records, of which some have an odd value. A topic with layout=rows takes no batches, so it is the oracle.
// The imports of the other one stop, are killed, and are overtaken by another writer.
func (c *cluster) compareBatchesWithRows(seed uint64, odd []byte, counter *batchCounter) {
	t := c.T
	r := rand.New(rand.NewPCG(seed, 62))
	partitions := 1 + r.IntN(4)
	from := c.create(int32(partitions), forever)
	c.putMany(from, partitions, 3000, r, odd)
	rule := []string{"fold=last", "fold=partial", "fold=all", "empty_is_tombstone=true"}[seed%4]
	oracle, topic := testtopic.New(t, rule, "layout=rows"), testtopic.New(t, rule, "batch_bytes=1KiB", "segment_bytes=64KiB")
	c.must(c.merge(from, oracle.Topic, ingest.Settings{}, MergeSettings{}))

	for range 4 {
		var commits atomic.Int64
		mishapAt, isKill := 1+r.Int64N(3), r.IntN(2) == 0
		faulty := topic.Through(fault.New(topic.Store, func(op fault.Op) fault.Fault {
			isMishap := op.Verb == fault.Put && strings.Contains(op.Key, "/m/") && commits.Add(1) == mishapAt
			if isMishap && !isKill {
				_, err := ingest.Run(t.Context(), topic.Topic, strings.NewReader(`{"key":"rival","value":"1"}`), ingest.Settings{})
				if err != nil {
					t.Error(err)
				}
			}
			if isKill && commits.Load() >= mishapAt {
				return fault.Before
			}
			return fault.None
		}))
		bounds := stopAfter(r.IntN(1200))
		bounds.BufferBytes <<= r.IntN(5)
		if err := c.merge(from, faulty, ingest.Settings{Observer: counter}, bounds); err != nil && !isKill {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	c.must(c.merge(from, topic.Topic, ingest.Settings{Observer: counter}, MergeSettings{}))
	if got, want := contentsOf(topic), contentsOf(oracle); !slices.Equal(got, want) {
		t.Fatalf("seed %d:\n%.2000s", seed, difference(got, want))
	}
}

func TestRunsKeepFewQueuesInMemory(t *testing.T) {
	const partitions = 3
	c := newCluster(t)
	from, topic := c.create(partitions, forever), testtopic.New(t)
	producer := c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(4<<10))
	var records []*kgo.Record
	for i := range 6000 {
		key := fmt.Append(nil, i)
		records = append(records, &kgo.Record{Topic: from.Topic, Partition: int32(i % partitions), Timestamp: time.UnixMilli(int64(1000 + i)), Key: key, Value: key})
	}
	c.must(producer.ProduceSync(c.Context(), records...).FirstErr())
	client, err := Connect(c.Context(), from, nil)
	c.must(err)
	defer client.Close()

	// A batch would hold all records, and a queue about a hundred.
	m := &merger{Client: client, MergeSettings: MergeSettings{BufferBytes: 128 << 10}, now: topic.Now, fetchCtx: c.Context()}
	m.runs.making = ahead.NewPool[appender.Offer]()
	var most int64
	m.Stop = func() bool {
		most = max(most, m.runs.retired)
		return false
	}
	result, err := ingest.Merge(c.Context(), topic.Topic, m, ingest.Settings{})
	m.runs.making.Close()
	m.fetches.Wait()
	m.spill.close()
	if err != nil || result.Messages != int64(len(records)) || most == 0 || most > m.BufferBytes/3 {
		t.Errorf("%d messages were added, while runs kept up to %d bytes of queues: %v", result.Messages, most, err)
	}
}
