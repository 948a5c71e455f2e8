package kafka

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// cluster is the one of a test: a broker in this process, or a real one in the second tier and with
// LEDGERFOLD_TEST_KAFKA. A test with options for the broker always gets the former.
type cluster struct {
	*testing.T
	fake   *kfake.Cluster // nil: a real one
	seeds  []string
	client *kgo.Client
	admin  *kadm.Client
}

func newCluster(t *testing.T, options ...kfake.Opt) *cluster {
	t.Helper()
	c := &cluster{T: t}
	if (tier.IsSecond(t) || os.Getenv("LEDGERFOLD_TEST_KAFKA") != "") && len(options) == 0 {
		c.seeds = peers.Kafka(t)
	} else {
		c.fake = kfake.MustCluster(append(options, kfake.NumBrokers(1))...)
		t.Cleanup(c.fake.Close)
		c.seeds = c.fake.ListenAddrs()
	}
	c.client = c.connect()
	c.admin = kadm.NewClient(c.client)
	return c
}

func (c *cluster) connect(options ...kgo.Opt) *kgo.Client {
	c.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.seeds...))...)
	c.must(err)
	c.Cleanup(client.Close)
	return client
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// create makes a topic with a new name.
func (c *cluster) create(partitions int32, settings map[string]string) Address {
	c.Helper()
	name := fmt.Sprintf("%s-%d", strings.ToLower(c.Name()), time.Now().UnixNano())
	name = strings.ReplaceAll(name, "/", "-")
	a := Address{Brokers: c.seeds, Topic: name}
	c.createAt(a, partitions, settings)
	return a
}

// createAt makes a topic, and waits until all brokers know it. One of this name may have been deleted.
func (c *cluster) createAt(a Address, partitions int32, settings map[string]string) {
	c.Helper()
	values := make(map[string]*string)
	for setting, value := range settings {
		values[setting] = &value
	}
	for isCreated := false; ; {
		if !isCreated {
			_, err := c.admin.CreateTopic(c.Context(), partitions, 1, values, a.Topic)
			isCreated = err == nil
		}
		topics, err := c.admin.ListTopics(c.Context(), a.Topic)
		c.must(err)
		if isCreated && topics[a.Topic].Err == nil && len(topics[a.Topic].Partitions) == int(partitions) {
			return
		}
	}
}

// consume returns what a consumer of committed records gets of each partition. It recognizes the end by
// a record that it writes there. So no transaction may be open.
func (c *cluster) consume(a Address) map[int32][]*kgo.Record {
	c.Helper()
	topics, err := c.admin.ListTopics(c.Context(), a.Topic)
	c.must(err)
	ends := make(map[int32]int64)
	from := make(map[int32]kgo.Offset)
	writer := c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, p := range topics[a.Topic].Partitions.Numbers() {
		end, err := writer.ProduceSync(c.Context(), &kgo.Record{Topic: a.Topic, Partition: p, Key: []byte("the end")}).First()
		c.must(err)
		ends[p], from[p] = end.Offset, kgo.NewOffset().AtStart()
	}
	client := c.connect(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{a.Topic: from}))
	found := make(map[int32][]*kgo.Record)
	for len(ends) > 0 {
		fetches := client.PollFetches(c.Context())
		c.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			switch end, ok := ends[r.Partition]; {
			case ok && r.Offset < end:
				found[r.Partition] = append(found[r.Partition], r)
			case ok:
				delete(ends, r.Partition)
			}
		})
	}
	return found
}
