package drivers

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
)

// changesIn starts a broker, and returns the options that import its change events. send gives the topic so many
// partitions, and changes so many rows, one partition after the other.
func (w *world) changesIn() (o source.Options, send func(partitions, rows int)) {
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "db"))
	w.Cleanup(broker.Close)
	o.From, o.Format.Value = "kafka://"+broker.ListenAddrs()[0]+"/db", format.Debezium
	return o, func(partitions, rows int) {
		client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		w.ok(err)
		defer client.Close()
		_, err = kadm.NewClient(client).UpdatePartitions(w.Context(), partitions, "db")
		w.ok(err)
		var records []*kgo.Record
		for i := range rows {
			records = append(records, &kgo.Record{
				Topic: "db", Partition: int32(i % partitions), Timestamp: w.now,
				Key: fmt.Appendf(nil, `{"id":%d}`, i), Value: fmt.Appendf(nil, `{"op":"u","after":{"n":%d}}`, rows),
			})
		}
		w.ok(client.ProduceSync(w.Context(), records...).FirstErr())
	}
}

func TestANewPartitionIsLikeTheOthers(t *testing.T) {
	w := newWorld(t)
	o, send := w.changesIn()
	_, err := manifest.Create(t.Context(), w.store, manifest.NewTopic{Name: "p-partition-0", Set: []string{"fold=first"}}, w.env.Topics)
	w.ok(err)
	send(2, 2)
	w.ok(Ingest(t.Context(), "p", o, w.env))
	w.warned("")
	send(3, 3)
	w.ok(Ingest(t.Context(), "p", source.Options{From: o.From}, w.env))
	w.warned("keys have moved")
	w.topic, err = w.env.OpenTopic(t.Context(), "p-partition-2", false)
	w.ok(err)
	if got, fold := w.state(), w.latest().Settings.Fold; got != "{id:2}={n:3}" || fold != manifest.FoldFirst {
		t.Errorf("got %s with the fold %q", got, fold)
	}
}

// TestMergedPartitionsTakeFewRequests to go from Kafka to a table.
func TestMergedPartitionsTakeFewRequests(t *testing.T) {
	w := newWorld(t, "publish=true")
	o, send := w.changesIn()
	store := count.New(w.store)
	o.MergePartitions, w.env.Store = true, store
	var topic *manifest.Topic
	w.env.Each = func(ctx context.Context, names []string, work source.Work) (err error) {
		if topic, err = w.env.OpenTopic(ctx, names[0], false); err == nil {
			_, err = work(topic)
		}
		return err
	}
	for _, cycle := range []struct{ rows, most int }{{1000, 60}, {240, 60}, {240, 60}, {0, 5}} {
		send(12, cycle.rows)
		before := store.Snapshot()
		w.ok(Ingest(t.Context(), "t", o, w.env))
		imported := store.Snapshot().Sub(before).Requests()
		if cycle.rows > 0 {
			r, err := new(jobs.Runner).Run(t.Context(), topic, jobs.RunOptions{})
			if w.ok(err); r.Published == nil {
				t.Fatal("no table was published")
			}
		}
		cost := store.Snapshot().Sub(before)
		if t.Logf("%d changes: %d requests, %d of them for the import", cycle.rows, cost.Requests(), imported); int(cost.Requests()) > cycle.most {
			t.Errorf("want at most %d: %+v", cycle.most, cost)
		}
	}
}
