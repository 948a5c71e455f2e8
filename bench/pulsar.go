package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/localstack/s3server"
)

// pulsarLoad is a kind of topic that runPulsarSync measures.
type pulsarLoad struct {
	name       string
	partitions int
	schema     *peers.PulsarSchema
	value      func(orderChange) []byte
}

var pulsarLoads = []pulsarLoad{
	{"JSON", 0, nil, orderAsJSON},
	{"JSON, 6 partitions", 6, nil, orderAsJSON},
	{"Avro", 0, &peers.PulsarSchema{Type: "AVRO", Definition: orderSchema}, orderAsAvroText},
}

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"customer","type":"long"},
	{"name":"cents","type":"long"},{"name":"updated","type":{"type":"long","logicalType":"timestamp-micros"}},
	{"name":"status","type":"string"},{"name":"note","type":"string"}]}`

func orderAsJSON(o orderChange) []byte { return o.asJSON().Value }

// orderAsAvroText returns Avro's JSON encoding, which the Java producer turns into the binary one.
func orderAsAvroText(o orderChange) []byte {
	return fmt.Appendf(nil, `{"id":%d,"customer":%d,"cents":%d,"updated":%d,"status":%q,"note":%q}`, o.id, o.customer, o.cents, o.micros, o.status, o.note)
}

// runPulsarSync measures compact sync from a real Pulsar to a table on an S3 server, beside a Java reader that only reads.
// The ratio is the highest of the times of sync against those of the reader.
func runPulsarSync(ctx context.Context, dir string, rows int) (r report, err error) {
	control := os.Getenv("LEDGERFOLD_TEST_PULSAR")
	if control == "" {
		return r, errors.New("set LEDGERFOLD_TEST_PULSAR to the control port of a cluster; bench/peers/README.md starts one")
	}
	cluster, err := peers.ConnectPulsar(ctx, control)
	if err != nil {
		return r, err
	}
	s := &stream{dir: dir, rows: rows}
	s.compact, err = build(ctx, dir, "cmd/compact")
	if err != nil {
		return r, err
	}
	s.server, err = s3server.Start(ctx, s3server.Options{})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.server.Stop()) }()
	r.columns = []string{"records", "program", "messages/s", "time", "processor", "memory", "against the reader"}
	for _, load := range pulsarLoads {
		if err := load.measure(ctx, &r, s, cluster); err != nil {
			return r, err
		}
	}
	return r, nil
}

// measure fills a topic, and lets the two programs read it in turn. It reports the median times of three rounds, and the
// highest peak of memory. The reader runs in the JVM of the broker, so only its time is known.
func (l pulsarLoad) measure(ctx context.Context, r *report, s *stream, cluster *peers.PulsarCluster) error {
	const memoryLimit = 256 << 20
	topic := fmt.Sprint("public/default/bench", time.Now().UnixNano())
	if err := cluster.Do(ctx, "create", map[string]any{"topic": topic, "partitions": l.partitions}, nil); err != nil {
		return err
	}
	defer func() { _ = cluster.Do(context.WithoutCancel(ctx), "delete", map[string]any{"topic": topic}, nil) }()
	keys, err := l.fill(ctx, cluster, topic, s.rows)
	if err != nil {
		return err
	}
	file := filepath.Join(s.dir, "sync.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "sources: [{topic: orders, from: '%s/%s'}]\n", cluster.Plain, topic), 0o600); err != nil {
		return err
	}

	var reads []times
	var syncs []usage
	var peak size
	for range 3 {
		read, err := measure(func() error { return cluster.Do(ctx, "count", map[string]any{"topic": topic, "messages": s.rows}, nil) })
		if err != nil {
			return err
		}
		used, err := s.load(ctx, keys, s.compact, []string{"sync", file, "--max-memory", fmt.Sprint(memoryLimit>>20, "MiB")})
		if err != nil {
			return err
		}
		reads = append(reads, read)
		syncs = append(syncs, used)
		peak = max(peak, used.peak)
	}
	rate := func(wall seconds) int { return int(float64(s.rows) / time.Duration(wall).Seconds()) }
	readTime, syncTime := medianTimes(reads).wall, median(syncs, func(u usage) seconds { return u.wall })
	r.add(l.name, "Java reader, only reading", rate(readTime), readTime, "", "", factor(1))
	r.add(l.name, "compact sync", rate(syncTime), syncTime, median(syncs, func(u usage) seconds { return u.cpu }), peak, ratio(syncTime, readTime))
	r.atMost("peak memory of "+l.name, int64(peak), memoryLimit)
	r.ratio = max(r.ratio, float64(ratio(syncTime, readTime)))
	return nil
}

// fill sends changes in batches of 500 with LZ4, and returns the number of their keys.
func (l pulsarLoad) fill(ctx context.Context, cluster *peers.PulsarCluster, topic string, rows int) (keys int, _ error) {
	const perRequest = 30_000
	send := peers.PulsarSend{Topic: topic, Batch: 500, Compression: "LZ4", Schema: l.schema}
	for o := range orderChanges(rows) {
		if o.isNew {
			keys++
		}
		send.Messages = append(send.Messages, peers.PulsarMessage{Key: fmt.Append(nil, o.id), Value: l.value(o)})
		if len(send.Messages) < perRequest {
			continue
		}
		if err := cluster.Do(ctx, "produce", send, nil); err != nil {
			return 0, err
		}
		send.Messages = send.Messages[:0]
	}
	return keys, cluster.Do(ctx, "produce", send, nil)
}
