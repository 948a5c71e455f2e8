package kafka

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

var ofEvents = ingest.Settings{Format: format.Settings{Value: format.Debezium}}

func (c *cluster) merge(from Address, t *manifest.Topic, s ingest.Settings, bounds MergeSettings) error {
	client, err := Connect(c.Context(), from, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Merge(c.Context(), t, s, bounds)
	return err
}

// stopAfter stops an import after so many records, and gives it room for a few.
func stopAfter(n int) MergeSettings {
	return MergeSettings{BufferBytes: 40_000, Stop: func() bool { n--; return n <= 0 }}
}

// put writes records such as "2 17 key value": the partition, the time, and a key or -.
func (c *cluster) put(client *kgo.Client, to Address, records ...string) {
	c.Helper()
	if client == nil {
		client = c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	for _, text := range records {
		r, millis := &kgo.Record{Topic: to.Topic}, int64(0)
		_, _ = fmt.Sscan(text, &r.Partition, &millis, &r.Key, &r.Value)
		if r.Timestamp = time.UnixMilli(millis); string(r.Key) == "-" {
			r.Key = nil
		}
		c.must(client.ProduceSync(c.Context(), r).FirstErr())
	}
}

func (c *cluster) wantValues(t *testtopic.Topic, want string) {
	c.Helper()
	if got := fmt.Sprint(values(c, t)); got != "map["+want+"]" {
		c.Errorf("got %s, want %s", got, want)
	}
}

// TestEachCommittedRecordIsMergedOnce by imports that run at once and stop anywhere, while transactions are open.
func TestEachCommittedRecordIsMergedOnce(t *testing.T) {
	c := newCluster(t)
	random := rand.New(rand.NewPCG(7, 8))
	from, topic := c.create(3, forever), testtopic.New(t, "segment_bytes=4KiB")
	p := c.produce(from, random)
	for range 8 {
		var imports errgroup.Group
		for _, bounds := range []MergeSettings{stopAfter(random.IntN(150)), stopAfter(random.IntN(150))} {
			imports.Go(func() error { return c.merge(from, topic.Topic, ingest.Settings{}, bounds) })
		}
		for partition := range int32(3) {
			p.write(partition, 60)
		}
		p.end(random.IntN(2))
		c.must(imports.Wait())
	}
	p.end(0)
	p.end(1)
	want := c.consume(from)
	c.must(c.merge(from, topic.Topic, ingest.Settings{}, stopAfter(1e6)))
	version := topic.Head().Version
	c.must(c.merge(from, topic.Topic, ingest.Settings{}, MergeSettings{}))
	if m := topic.Head(); m.Version != version || m.Merged[0].Lag.Records != 0 {
		t.Errorf("an idle import: version %d after %d, %+v", m.Version, version, m.Merged[0].Lag)
	}
	got := make(map[int32][]string)
	for _, m := range topic.Originals() {
		offset := m.Properties[len(m.Properties)-1].Value
		if partition, _ := takePartition(&m); string(m.Key) != "the end" {
			got[partition] = append(got[partition], fmt.Sprintf("%s %s", offset, textOf((&Restore{client: &Client{}}).record(&m))))
		}
	}
	back := c.create(3, forever)
	c.copy(topic, CopySettings{To: back, KeyPrefix: []byte("k")})
	copied := c.consume(back)
	for partition := range int32(3) {
		if !slices.Equal(got[partition], texts(want[partition])) {
			t.Errorf("partition %d differs:\n%s", partition, difference(got[partition], texts(want[partition])))
		}
		if !slices.Equal(withoutOffsets(texts(copied[partition])), withoutOffsets(texts(want[partition]))) {
			t.Errorf("partition %d of the copy differs", partition)
		}
	}
}

// TestAKeyThatMovedEndsWithItsLastValue begins with a plain import of the only partition.
func TestAKeyThatMovedEndsWithItsLastValue(t *testing.T) {
	c := newCluster(t)
	random := rand.New(rand.NewPCG(9, 10))
	from, topic := c.create(1, forever), testtopic.New(t, "segment_bytes=4KiB")
	want, sent := make(map[string]string), 0
	for _, partitions := range []int{1, 3, 4, 7} {
		if partitions > 1 {
			c.grow(from, partitions)
		}
		var records []*kgo.Record
		for range 150 {
			sent++
			r := &kgo.Record{Topic: from.Topic, Key: fmt.Append(nil, random.IntN(100)), Value: fmt.Append(nil, sent), Timestamp: time.UnixMilli(int64(sent))}
			if want[string(r.Key)] = string(r.Value); random.IntN(4) == 0 {
				r.Value = nil
				delete(want, string(r.Key))
			}
			records = append(records, r)
		}
		c.must(c.connect().ProduceSync(t.Context(), records...).FirstErr())
		if partitions == 1 {
			_, err := importAll(t.Context(), from, 0, topic)
			c.must(err)
		} else {
			c.must(c.merge(from, topic.Topic, ingest.Settings{}, stopAfter(70)))
		}
	}
	if lag := topic.Head().Merged[0].Lag; lag.Records != 240 || lag.Oldest.V != 361 {
		t.Errorf("half way: %+v", lag)
	}
	c.must(c.merge(from, topic.Topic, ingest.Settings{}, MergeSettings{}))
	if got := values(c, topic); !maps.Equal(got, want) || len(topic.Originals()) != sent {
		t.Errorf("%d messages with\n%v, want %d with\n%v", len(topic.Originals()), got, sent, want)
	}
	if _, err := importAll(t.Context(), from, 0, topic); !errors.Is(err, ingest.ErrBadInput) {
		t.Errorf("one partition again: %v", err)
	}
	for _, s := range []CopySettings{{To: c.create(7, forever), Read: readerlib.Options{View: readerlib.Compacted}}, {To: c.create(5, forever)}} {
		if c.copy(topic, s); !maps.Equal(c.cleaned(s.To), want) {
			t.Errorf("the copy of view %d has other values", s.Read.View)
		}
	}
}

func TestAnOpenTransactionHoldsBackLaterRecordsOfAllPartitions(t *testing.T) {
	c := newCluster(t, kfake.NumBrokers(1)) // which has written the marker when a commit returns
	from, topic := c.create(2, forever), testtopic.New(t)
	open := c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID(from.Topic))
	c.must(open.BeginTransaction())
	c.put(open, from, "0 2 b open")
	c.put(nil, from, "0 8000000000000 z ahead", "0 3 a old", "1 1 c early", "1 4 a new")
	c.must(c.merge(from, topic.Topic, ingest.Settings{}, MergeSettings{}))
	c.wantValues(topic, "c:early")
	c.must(open.EndTransaction(t.Context(), kgo.TryCommit))
	c.must(c.merge(from, topic.Topic, ingest.Settings{}, MergeSettings{}))
	c.wantValues(topic, "a:new b:open c:early z:ahead")
}

func TestATruncateClearsAllPartitions(t *testing.T) {
	c := newCluster(t)
	from, topic := c.create(3, forever), testtopic.New(t)
	event := func(place, op string, order int) string {
		return fmt.Sprintf(`%s {"op":%q,"after":{},"ts_ns":%d}`, place, op, order)
	}
	c.put(nil, from, event("0 1 1", "c", 1), event("1 1 2", "c", 2), event("2 5 3", "c", 3), event("1 5 -", "t", 4), event("0 5 4", "c", 5), event("2 9 5", "c", 7))
	c.must(c.merge(from, topic.Topic, ofEvents, MergeSettings{}))
	c.wantValues(topic, "4:{} 5:{}")
	c.put(nil, from, event("1 8 -", "t", 6)) // it reaches Kafka after a later row
	c.must(c.merge(from, topic.Topic, ofEvents, MergeSettings{}))
	c.wantValues(topic, "5:{}")
	back := c.create(3, forever)
	if c.copy(topic, CopySettings{To: back}); fmt.Sprint(c.cleaned(back)) != "map[5:{}]" {
		t.Error("the copy has rows that were truncated")
	}
}

func TestAMergeChecksEachPartition(t *testing.T) {
	c := newCluster(t, kfake.NumBrokers(1)) // which cleans on request
	const row = ` {"op":"c","after":{}}`
	for _, tt := range []struct {
		change func(Address, *testtopic.Topic)
		want   error
		text   string
	}{
		{func(a Address, _ *testtopic.Topic) { c.put(nil, a, "1 5 b wrong") }, ingest.ErrBadRecord, "partition 1, offset 1"},
		{func(a Address, _ *testtopic.Topic) {
			c.put(nil, a, "0 5 b"+row, "0 6 b"+row)
			_, err := c.connectAdmin().DeleteRecords(t.Context(), offsetsOf(a, 2))
			c.must(err)
		}, ErrRemoved, "offsets 1 to 1"},
		{func(a Address, _ *testtopic.Topic) {
			_, err := c.admin.DeleteTopic(t.Context(), a.Topic)
			c.must(err)
			c.createAt(a, 1, nil)
		}, ErrLost, "created again"},
		{func(a Address, topic *testtopic.Topic) {
			c.put(nil, a, "1 5 x"+row, "1 6 x"+row, "1 7 y"+row)
			c.fake.Compact()
			topic.Now = topic.Now.Add(25 * time.Hour)
		}, ingest.ErrBadInput, "partition 1: the broker has deleted records from offset 1 on"},
	} {
		from, topic := c.create(2, map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "-1"}), testtopic.New(t)
		c.put(nil, from, "0 1 a"+row, "1 2 b"+row)
		c.must(c.merge(from, topic.Topic, ofEvents, MergeSettings{}))
		tt.change(from, topic)
		if err := c.merge(from, topic.Topic, ofEvents, MergeSettings{}); !errors.Is(err, tt.want) || !strings.Contains(err.Error(), tt.text) {
			t.Errorf("got %v, want %s", err, tt.text)
		}
		if lag := topic.Head().Merged[0].Lag; lag.Failing.IsZero() || len(topic.Originals()) != 2 {
			t.Errorf("%s: %d messages, %+v", tt.text, len(topic.Originals()), lag)
		}
	}
}

// TestTopicsOfPartitionsShareACopyByKey if Kafka has another number of partitions now.
func TestTopicsOfPartitionsShareACopyByKey(t *testing.T) {
	c := newCluster(t)
	from, to := c.create(2, forever), c.create(3, forever)
	c.put(nil, from, "0 1 a 1", "0 1 b 1", "0 1 c 1", "1 1 d 1", "1 1 e 1", "1 1 f 1")
	first := testtopic.New(t)
	second, err := manifest.Create(t.Context(), first.Store, manifest.NewTopic{Name: "second"}, manifest.Env{})
	c.must(err)
	siblings := []*manifest.Topic{first.Topic, second}
	for i := range 4 {
		topic := &testtopic.Topic{Topic: siblings[i%2]}
		_, err := importAll(t.Context(), from, int32(i%2), topic)
		c.must(err)
		c.copy(topic, CopySettings{To: to, Siblings: siblings})
	}
	for _, key := range "abcde" {
		c.must(c.client.ProduceSync(t.Context(), &kgo.Record{Topic: to.Topic, Key: []byte{byte(key)}}).FirstErr())
	}
	if got := fmt.Sprint(c.cleaned(to)); got != "map[f:1]" {
		t.Errorf("after deletes by a producer: %s", got)
	}
}

func TestADoubtNamesTheOffsetOfItsRecord(t *testing.T) {
	c := newCluster(t)
	from, topic := c.create(2, forever), testtopic.New(t)
	c.put(nil, from, "0 1 a 1", "1 2 b 2", "0 3 c 3", "1 4 - 4")
	c.must(c.merge(from, topic.Topic, ingest.Settings{Format: format.Settings{NeedsKeys: true}}, MergeSettings{}))
	if got := fmt.Sprint(topic.Head().Doubts); !strings.Contains(got, "partition 1, offset 1: a record has no key") {
		t.Errorf("the doubts are %s", got)
	}
}
