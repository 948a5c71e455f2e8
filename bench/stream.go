package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/localstack/s3server"
)

// stream has the servers of runStream.
type stream struct {
	dir, brokers, compact string
	rows                  int
	server                *s3server.Server
}

// runStream measures compact sync from a real Kafka to a table on an S3 server, beside a consumer that only reads. If
// LEDGERFOLD_BENCH_BEFORE is the path of an older compact, that does the same with ingest, run and publish. The ratio is
// the highest of the times of sync against those of the consumer.
func runStream(ctx context.Context, dir string, rows int) (r report, err error) {
	s := &stream{dir: dir, rows: rows, brokers: os.Getenv("LEDGERFOLD_TEST_KAFKA")}
	if s.brokers == "" {
		return r, errors.New("set LEDGERFOLD_TEST_KAFKA to the address of a broker; bench/peers/README.md starts one")
	}
	if s.compact, err = build(ctx, dir, "cmd/compact"); err != nil {
		return r, err
	}
	if s.server, err = s3server.Start(ctx, s3server.Options{}); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.server.Stop()) }()
	registry := httptest.NewServer(http.HandlerFunc(serveOrderSchemas))
	defer registry.Close()
	r.columns = []string{"records", "program", "messages/s", "time", "processor", "memory", "against the consumer"}
	if err := s.measure(ctx, &r, "JSON", orderChange.asJSON, nil); err != nil {
		return r, err
	}
	err = s.measure(ctx, &r, "Debezium in Avro", orderChange.asEvent, map[string]string{"value": "debezium", "registry": registry.URL})
	return r, err
}

// measure fills a topic of Kafka, and lets the programs read it in turn. It reports the medians of three rounds.
func (s *stream) measure(ctx context.Context, r *report, kind string, encode func(orderChange) *kgo.Record, options map[string]string) error {
	topic := fmt.Sprint("bench", time.Now().UnixNano())
	client, err := s.connect(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(64<<10)) // with Snappy
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 6, -1, nil, topic); err != nil {
		return err
	}
	defer func() { _, _ = admin.DeleteTopic(context.WithoutCancel(ctx), topic) }()
	sent, keys := kgo.AbortingFirstErrPromise(client), 0
	for o := range orderChanges(s.rows) {
		if client.Produce(ctx, encode(o), sent.Promise()); o.isNew {
			keys++
		}
	}
	if err := sent.Err(); err != nil {
		return err
	}

	from, file := "kafka://"+s.brokers+"/"+topic, filepath.Join(s.dir, "sync.yaml")
	text, ingest := "sources:\n  - topic: orders\n    from: "+from+"\n", []string{"ingest", "orders", "--from", from, "--create", "--merge-partitions"}
	for name, value := range options {
		text, ingest = text+"    "+name+": "+value+"\n", append(ingest, "--"+name, value)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	sync := []string{"sync", file}
	if folder := os.Getenv("LEDGERFOLD_BENCH_PROFILES"); folder != "" {
		sync = append(sync, "--cpuprofile", filepath.Join(folder, strings.Fields(kind)[0]+".pprof"))
	}
	type program struct {
		name string
		run  func() (usage, error)
	}
	programs := []program{
		{"franz-go, only reading", func() (usage, error) { return s.consume(ctx, topic) }},
		{"compact sync", func() (usage, error) { return s.load(ctx, keys, s.compact, sync) }},
	}
	if before := os.Getenv("LEDGERFOLD_BENCH_BEFORE"); before != "" {
		programs = append(programs, program{"before", func() (usage, error) {
			return s.load(ctx, keys, before, ingest, []string{"run", "orders"}, []string{"publish", "orders"})
		}})
	}
	used := make([][]usage, len(programs))
	for i := range 3 * len(programs) {
		n := i % len(programs)
		u, err := programs[n].run()
		if err != nil {
			return err
		}
		used[n] = append(used[n], u)
	}
	wall := func(n int) seconds { return median(used[n], func(u usage) seconds { return u.wall }) }
	for n, p := range programs {
		r.add(kind, p.name, int(float64(s.rows)/time.Duration(wall(n)).Seconds()), wall(n), median(used[n], func(u usage) seconds { return u.cpu }),
			median(used[n], func(u usage) size { return u.peak }), ratio(wall(n), wall(0)))
	}
	r.ratio = max(r.ratio, float64(ratio(wall(1), wall(0))))
	return nil
}

func (s *stream) connect(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(s.brokers, ",")...))...)
}

// consume reads all records in this process, and decodes none. Its memory is not measured.
func (s *stream) consume(ctx context.Context, topic string) (usage, error) {
	t, err := measure(func() error {
		client, err := s.connect(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		if err != nil {
			return err
		}
		defer client.Close()
		for read := 0; read < s.rows && err == nil; {
			fetches := client.PollFetches(ctx)
			read, err = read+fetches.NumRecords(), fetches.Err()
		}
		return err
	})
	return usage{wall: t.wall, cpu: t.cpu}, err
}

// load runs commands on a new store, and checks that they have left a table with a row for each key.
func (s *stream) load(ctx context.Context, keys int, program string, commands ...[]string) (sum usage, _ error) {
	env := append(s.server.Env(), "LEDGERFOLD_STORE="+s.server.PrefixURL(fmt.Sprint(time.Now().UnixNano())))
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = append(os.Environ(), env...)
		return cmd
	}
	if _, err := finish(command("create", "unused")); err != nil { // the first write checks the store
		return sum, err
	}
	for _, args := range commands {
		u, err := finish(command(args...))
		if err != nil {
			return sum, err
		}
		sum = usage{peak: max(sum.peak, u.peak), wall: sum.wall + u.wall, cpu: sum.cpu + u.cpu}
	}
	out, err := command("publish", "orders", "-o", "json").Output()
	if !bytes.Contains(out, []byte("already_published")) || !bytes.Contains(out, fmt.Appendf(nil, `"rows":%d,`, keys)) {
		return sum, cmp.Or(err, fmt.Errorf("the table is not that of %d keys: %s", keys, out))
	}
	return sum, nil
}
