package kafka

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// importAll imports a partition as far as it goes now.
func importAll(ctx context.Context, from Address, partition int32, t *testtopic.Topic, change ...func(*ingest.Settings)) (ingest.Result, error) {
	client, err := Connect(ctx, from, nil)
	if err != nil {
		return ingest.Result{}, err
	}
	defer client.Close()
	ends, err := client.Ends(ctx, t.Now)
	if err != nil {
		return ingest.Result{}, err
	}
	var s ingest.Settings
	for _, f := range change {
		f(&s)
	}
	return client.Import(ctx, t.Topic, partition, ends[partition], s)
}

// state is the latest view of a topic, as a consumer of Kafka would have it.
func state(c *cluster, t *testtopic.Topic) (all []string) {
	c.Helper()
	r, err := readerlib.Open(c.Context(), t.Topic, readerlib.Options{View: readerlib.Latest})
	c.must(err)
	for m, err := range r.Messages(c.Context()) {
		c.must(err)
		all = append(all, fmt.Sprint(m.Position.Entry, " ", textOf((&Restore{client: &Client{}}).record(&m))))
	}
	return all
}

// difference lists what only one of two lists has.
func difference(a, b []string) string {
	var lines []string
	for _, text := range a {
		if !slices.Contains(b, text) {
			lines = append(lines, "- "+text)
		}
	}
	for _, text := range b {
		if !slices.Contains(a, text) {
			lines = append(lines, "+ "+text)
		}
	}
	return strings.Join(lines, "\n")
}

func texts(records []*kgo.Record) (all []string) {
	for _, r := range records {
		all = append(all, fmt.Sprint(r.Offset, " ", textOf(r)))
	}
	return all
}

// TestATopicHasWhatAConsumerHas imports again and again while producers of all kinds write, and both sides
// compact. Then it restores the topic into another one, and imports that.
func TestATopicHasWhatAConsumerHas(t *testing.T) {
	tier.Slow(t)
	t.Run("with a fake broker", func(t *testing.T) { importWhileProducing(t, newCluster(t, kfake.NumBrokers(1))) })
	t.Run("with Kafka", func(t *testing.T) {
		tier.Second(t)
		importWhileProducing(t, newCluster(t))
	})
}

func importWhileProducing(t *testing.T, c *cluster) {
	from := c.create(2, map[string]string{
		"cleanup.policy": "compact", "retention.ms": "-1", "delete.retention.ms": "9000000000000",
		"segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01",
	})
	p := c.produce(from, rand.New(rand.NewPCG(5, 6)))
	records := 5000
	if c.fake == nil {
		records = tier.Depth(t, 20_000, 100_000)
		p.keys = records / 20
	}
	for partition := range int32(2) { // a log of kfake begins with the first record that is left of it
		c.must(p.plain[0].ProduceSync(t.Context(), &kgo.Record{Topic: from.Topic, Partition: partition, Key: []byte("first"), Value: []byte("v")}).FirstErr())
	}

	topics := []*testtopic.Topic{testtopic.New(t, "segment_bytes=4KiB"), testtopic.New(t, "segment_bytes=4KiB")}
	imports, compactions := 0, 0
	var importing errgroup.Group
	written := make(chan struct{})
	importing.Go(func() error {
		for isLast := false; !isLast; {
			select {
			case <-written:
				isLast = true
			default:
			}
			for partition, topic := range topics {
				r, err := importAll(t.Context(), from, int32(partition), topic)
				if err != nil {
					return fmt.Errorf("import %d: %w", imports, err)
				}
				if imports++; r.State == ingest.Ingested && imports%3 == 0 {
					if _, err := compactor.Run(t.Context(), topic.Topic, compactor.Job{}); err != nil {
						return err
					}
					compactions++
				}
			}
		}
		return nil
	})
	for partition := int32(0); p.sent < records; partition = 1 - partition {
		p.write(partition, 100)
		if c.fake != nil && !slices.Contains(p.isOpen, true) {
			c.fake.Compact() // it would clean open transactions, which Kafka does not
		}
	}
	p.end(0)
	p.end(1)
	close(written)
	c.must(importing.Wait())

	back := c.create(2, map[string]string{"retention.ms": "-1"})
	for partition, topic := range topics {
		r, err := OpenRestore(t.Context(), back, nil, RestoreSettings{Topic: topic.ID(), View: "latest", Partition: segments.Some(int32(partition)), Now: time.Now()})
		c.must(err)
		view, err := readerlib.Open(t.Context(), topic.Topic, readerlib.Options{View: readerlib.Latest})
		c.must(err)
		for m, err := range view.Messages(t.Context()) {
			c.must(err)
			c.must(r.Write(t.Context(), 1, &m))
		}
		c.must(r.Commit(t.Context()))
		r.Close()
	}
	consumed := c.consume(from)
	for partition, topic := range topics {
		records := lastValues(consumed[int32(partition)])
		t.Logf("partition %d: %d offsets, of which a consumer gets %d records, with %d keys", partition, topic.Head().Last.Entry+1, len(consumed[int32(partition)]), len(records))
		if differs := difference(state(c, topic), texts(records)); differs != "" {
			t.Errorf("partition %d: the topic and a consumer differ:\n%s", partition, differs)
		}
		again := testtopic.New(t)
		_, err := importAll(t.Context(), back, int32(partition), again)
		c.must(err)
		if !slices.Equal(withoutOffsets(state(c, again)), withoutOffsets(texts(records))) {
			t.Errorf("partition %d: a topic that was restored and imported again differs", partition)
		}
	}
	t.Logf("%d records, %d imports, %d compactions", p.sent, imports, compactions)
}

func withoutOffsets(all []string) (rest []string) {
	for _, text := range all {
		rest = append(rest, text[strings.Index(text, " "):])
	}
	return rest
}

// TestAnImportReportsWhatKafkaHasLost has nothing to fetch each time.
func TestAnImportReportsWhatKafkaHasLost(t *testing.T) {
	c := newCluster(t)
	begin := func(settings map[string]string) (Address, *testtopic.Topic, *kgo.Client) {
		from, topic := c.create(1, settings), testtopic.New(t)
		client := c.connect()
		for i := range 10 {
			c.must(client.ProduceSync(t.Context(), &kgo.Record{Topic: from.Topic, Key: fmt.Append(nil, i), Value: []byte("v")}).FirstErr())
		}
		r, err := importAll(t.Context(), from, 0, topic)
		if err != nil || r.Messages != 10 {
			t.Fatalf("%+v, %v", r, err)
		}
		return from, topic, client
	}
	wantError := func(what string, from Address, topic *testtopic.Topic, want error, offsets string) {
		t.Helper()
		if _, err := importAll(t.Context(), from, 0, topic); !errors.Is(err, want) || !strings.Contains(fmt.Sprint(err), offsets) {
			t.Errorf("%s: %v", what, err)
		}
	}
	send := func(client *kgo.Client, from Address, n int) {
		for range n {
			c.must(client.ProduceSync(t.Context(), &kgo.Record{Topic: from.Topic, Key: []byte("new"), Value: []byte("v")}).FirstErr())
		}
	}

	from, topic, client := begin(nil)
	send(client, from, 5)
	_, err := c.admin.DeleteRecords(t.Context(), offsetsOf(from, 13))
	c.must(err)
	wantError("records removed before they were read", from, topic, ErrRemoved, "offsets 10 to 12")
	r, err := importAll(t.Context(), from, 0, topic, func(s *ingest.Settings) { s.Format.AllowIncomplete = true })
	if err != nil || r.Messages != 2 {
		t.Errorf("without the removed records: %+v, %v", r, err)
	}

	for _, n := range []int{0, 20} {
		from, topic, _ = begin(nil)
		_, err = c.admin.DeleteTopic(t.Context(), from.Topic)
		c.must(err)
		c.createAt(from, 1, nil)
		send(c.connect(), from, n)
		wantError("a topic that was made anew", from, topic, ErrLost, "offsets 0 to 9")
		r, err = importAll(t.Context(), from, 0, topic, func(s *ingest.Settings) { s.Source = "new" })
		if err != nil || r.Messages != int64(n) {
			t.Errorf("as a new source: %+v, %v", r, err)
		}
	}

	if c.fake == nil {
		return // no broker truncates its log on request
	}
	for _, wasRead := range []bool{false, true} {
		from, topic, client = begin(map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "3600000"})
		if wasRead { // which changes nothing else
			topic.Now = topic.Now.Add(50 * time.Minute)
			r, err = importAll(t.Context(), from, 0, topic)
			if err != nil || r.State != ingest.AlreadyIngested {
				t.Errorf("nothing new: %+v, %v", r, err)
			}
		}
		c.must(client.ProduceSync(t.Context(), &kgo.Record{Topic: from.Topic, Key: []byte("5"), Timestamp: time.Now().Add(-2 * time.Hour)}).FirstErr())
		send(client, from, 1)
		c.fake.Compact()
		topic.Now = topic.Now.Add(50 * time.Minute)
		if !wasRead {
			topic.Now = topic.Now.Add(50 * time.Minute)
			wantError("deletes that Kafka may have removed", from, topic, ingest.ErrBadInput, "from offset 10 on")
		} else if _, err := importAll(t.Context(), from, 0, topic); err != nil {
			t.Errorf("deletes that Kafka cannot have removed: %v", err)
		}
	}

	from, topic, _ = begin(nil)
	c.fake.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		reply := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
		p.LeaderEpoch, p.EndOffset = 0, 7
		t := kmsg.NewOffsetForLeaderEpochResponseTopic()
		t.Topic, t.Partitions = from.Topic, append(t.Partitions, p)
		reply.Topics = append(reply.Topics, t)
		return reply, nil, true
	})
	wantError("a broker that has lost its end", from, topic, ErrLost, "offsets 7 to 9")
}

// TestAnEmptyFetchIsNotTheEnd if its leader is new, or applies a quota.
func TestAnEmptyFetchIsNotTheEnd(t *testing.T) {
	c := newCluster(t, kfake.NumBrokers(1))
	from := c.create(1, nil)
	for i := range 10 {
		c.must(c.client.ProduceSync(t.Context(), &kgo.Record{Topic: from.Topic, Key: fmt.Append(nil, i), Value: []byte("v")}).FirstErr())
	}
	for _, empty := range []struct {
		watermark int64
		throttle  int32
	}{{0, 0}, {9, 0}, {10, 1}} {
		c.fake.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			reply := r.ResponseKind().(*kmsg.FetchResponse)
			reply.ThrottleMillis = empty.throttle
			reply.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{HighWatermark: empty.watermark}}}}
			return reply, nil, true
		})
		if r, err := importAll(t.Context(), from, 0, testtopic.New(t)); err != nil || r.Messages != 10 {
			t.Errorf("%+v: %d messages, %v", empty, r.Messages, err)
		}
	}
}

func offsetsOf(a Address, at int64) kadm.Offsets {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: a.Topic, At: at, LeaderEpoch: -1})
	return offsets
}
