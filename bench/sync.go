package main

import (
	"cmp"
	"context"
	"crypto/sha512"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// changeLog is a Kafka in this process, with change events.
type changeLog struct {
	cluster *kfake.Cluster
	client  *kgo.Client
	random  *rand.Rand
}

func startChangeLog(topics ...kfake.Opt) (_ *changeLog, err error) {
	l := &changeLog{random: rand.New(rand.NewPCG(1, 1))}
	if l.cluster, err = kfake.NewCluster(append(topics, kfake.NumBrokers(1))...); err != nil {
		return nil, err
	}
	if l.client, err = kgo.NewClient(kgo.SeedBrokers(l.cluster.ListenAddrs()...)); err != nil {
		l.cluster.Close()
	}
	return l, err
}

func (l *changeLog) close() {
	l.client.Close()
	l.cluster.Close()
}

// file returns a sync file for some topics.
func (l *changeLog) file(pattern string) []byte {
	return fmt.Appendf(nil, "defaults: {retention: 7d}\nsources: [{from: kafka://%s/%s, value: debezium}]\n", l.cluster.ListenAddrs()[0], pattern)
}

// send changes so many random rows of a table, with about 200 bytes each. One change in twenty is a delete.
func (l *changeLog) send(ctx context.Context, topic string, changes, rows int, at time.Time) error {
	var sent kgo.FirstErrPromise
	for range changes {
		id := l.random.IntN(rows)
		r := &kgo.Record{Topic: topic, Timestamp: at, Key: fmt.Appendf(nil, `{"id":%d}`, id)}
		if l.random.IntN(20) > 0 {
			r.Value = fmt.Appendf(nil, `{"op":"u","after":{"id":%d,"amount":%d,"note":"%x"}}`, id, l.random.IntN(1e6), sha512.Sum512(fmt.Append(nil, l.random.Int())))
		}
		l.client.Produce(ctx, r, sent.Promise())
	}
	return sent.Err()
}

// runSync measures cycles against their limits. The ratio is the highest share of a limit.
func runSync(ctx context.Context, dir string, rows int) (report, error) {
	const many, memory = 200, size(512 << 20)
	r := report{columns: []string{"cycle", "measured", "limit"}}
	var tables []string
	for i := range many {
		tables = append(tables, fmt.Sprint("table", i))
	}
	program, err := build(ctx, dir, "cmd/compact")
	if err != nil {
		return r, err
	}
	l, err := startChangeLog(kfake.SeedTopics(12, "busy"), kfake.SeedTopics(many, "wide"), kfake.SeedTopics(3, tables...))
	if err != nil {
		return r, err
	}
	defer l.close()
	address, file := filepath.Join(dir, "store"), filepath.Join(dir, "sync.yaml")
	for _, load := range []struct {
		name, pattern string
		topics        []string
	}{{"one topic of 200 partitions", "wide", []string{"wide"}}, {"200 topics", "table*", tables}} {
		for _, topic := range load.topics {
			err = errors.Join(err, l.send(ctx, topic, rows/len(load.topics), rows, time.Now()))
		}
		if err := errors.Join(err, os.WriteFile(file, l.file(load.pattern), 0o600)); err != nil {
			return r, err
		}
		u, err := finish(exec.CommandContext(ctx, program, "sync", file, "--store", address, "--max-memory", "512MiB"))
		if err != nil {
			return r, err
		}
		r.add("peak memory, "+load.name, u.peak, memory)
		r.ratio = max(r.ratio, float64(ratio(u.peak, memory)))
	}
	folder, err := open.Open(ctx, address, os.Getenv)
	if err != nil {
		return r, err
	}
	counted := count.New(folder)
	if _, err := ledgerfold.New(counted, manifest.Env{}).Sync(ctx, file, ledgerfold.SyncOptions{Text: l.file("table*")}); err != nil {
		return r, err
	}
	idle := ratio(counted.Snapshot().Requests(), many)
	r.add("requests a topic, 200 idle topics", idle, 5)
	r.ratio = max(r.ratio, float64(idle)/5)
	cycles, err := l.busyCycles(ctx, folder, 300)
	if err != nil {
		return r, err
	}
	r.addCycles(cycles)
	return r, nil
}

// runSyncDays runs nothing but a cycle an hour, for some simulated days. The ratio is the most bytes in the last
// sixth of the days against the most in the sixth before.
func runSyncDays(ctx context.Context, _ string, days int) (report, error) {
	r := report{columns: []string{"through day", "most objects", "most bytes", "data", "manifests", "table", "other"}}
	l, err := startChangeLog(kfake.SeedTopics(12, "busy"))
	if err != nil {
		return r, err
	}
	defer l.close()
	now := time.Now()
	clock := func() time.Time { return now }
	objects := &mem.Store{Now: clock}
	store := ledgerfold.New(objects, manifest.Env{Now: clock})
	var before, most stored
	for hour := 1; hour <= 24*days; hour++ {
		now = now.Add(time.Hour)
		if err := l.send(ctx, "busy", 240, 2000, now); err != nil {
			return r, err
		}
		_, err := store.Sync(ctx, "sync.yaml", ledgerfold.SyncOptions{Text: l.file("busy")})
		if err := cmp.Or(err, most.raise(ctx, objects)); err != nil {
			return r, err
		}
		if hour%(4*days) == 0 {
			r.add(hour/24, most.objects, most.bytes, most.parts[0], most.parts[1], most.parts[2], most.parts[3])
			r.ratio, before, most = float64(ratio(most.bytes, before.bytes)), most, stored{}
		}
	}
	return r, nil
}

// stored is what a store has.
type stored struct {
	objects int
	bytes   size
	parts   [4]size // by storedPart
}

var storedPart = []*regexp.Regexp{regexp.MustCompile(`^\w{26}/[dxb]/`), regexp.MustCompile(`^\w{26}/[mp]/`), regexp.MustCompile(`^tables/`), regexp.MustCompile(``)}

// raise sets each figure to that of a store, if this is higher.
func (s *stored) raise(ctx context.Context, store objstore.Store) error {
	var now stored
	for e, err := range store.List(ctx, "", "") {
		if err != nil {
			return err
		}
		i := slices.IndexFunc(storedPart, func(p *regexp.Regexp) bool { return p.MatchString(e.Key) })
		now.objects, now.bytes, now.parts[i] = now.objects+1, now.bytes+size(e.Bytes), now.parts[i]+size(e.Bytes)
		s.objects, s.bytes, s.parts[i] = max(s.objects, now.objects), max(s.bytes, now.bytes), max(s.parts[i], now.parts[i])
	}
	return nil
}
