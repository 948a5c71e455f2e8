package pipeline_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
)

// world adds what only the tests of this package need.
type world struct{ *pipelinetest.World }

func newWorld(t *testing.T, text string) *world { return &world{pipelinetest.NewWorld(t, text)} }

const stock = "{from: s3://in/stock/, key: id, delete-when: Op=D}"

// put writes a CSV file of the bucket, whose rows are separated by spaces.
func (w *world) put(key, rows string) {
	w.Must(w.In.Delete(w.Context(), key))
	w.Must(w.In.Put(w.Context(), key, strings.NewReader("Op,id,n\n"+strings.ReplaceAll(rows, " ", "\n")+"\n")))
}

func (w *world) messages(name string) int64 { return w.Latest(name).OriginalTotals().Counts.Rows() }

// broker is a Kafka in this process.
type broker struct {
	*kfake.Cluster
	w      *world
	client *kgo.Client
	admin  *kadm.Client
}

// startBroker starts one whose address is in a variable.
func (w *world) startBroker(variable string) broker {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	w.Cleanup(cluster.Close)
	w.Variables[variable] = cluster.ListenAddrs()[0]
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
	w.Must(err)
	w.Cleanup(client.Close)
	return broker{cluster, w, client, kadm.NewClient(client)}
}

func (b broker) create(partitions int32, topics ...string) {
	_, err := b.admin.CreateTopics(b.w.Context(), partitions, 1, nil, topics...)
	b.w.Must(err)
}

// send gives n to the rows with the ids below a number, as change events. A negative n deletes them.
func (b broker) send(topic string, rows, n int) {
	var records []*kgo.Record
	b.w.Advance(time.Millisecond)
	for id := range rows {
		r := &kgo.Record{Topic: topic, Timestamp: b.w.Now(), Key: fmt.Appendf(nil, `{"id":%d}`, id)}
		if records = append(records, r); n >= 0 {
			r.Value = fmt.Appendf(nil, `{"op":"u","after":{"id":%d,"n":%d}}`, id, n)
		}
	}
	b.w.Must(b.client.ProduceSync(b.w.Context(), records...).FirstErr())
}
