package pipeline

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// world is a store, a bucket with inputs at s3://in, and a clock.
type world struct {
	*testing.T
	store, in *mem.Store
	ahead     atomic.Int64 // of the clock, in nanoseconds
	text      string       // of the file
	variables map[string]string
	log       bytes.Buffer
	runner    *jobs.Runner
}

const stock = "{from: s3://in/stock/, key: id, delete-when: Op=D}"

func newWorld(t *testing.T, text string) *world {
	w := &world{T: t, in: new(mem.Store), text: text, variables: map[string]string{}}
	w.store, w.runner = &mem.Store{Now: w.now}, &jobs.Runner{Log: slog.New(slog.NewTextHandler(&w.log, nil))}
	return w
}

func (w *world) now() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }

// advance moves the clock. A test may do that within one request while others are running.
func (w *world) advance(d time.Duration) { w.ahead.Add(int64(d)) }

func (w *world) ok(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) equal(what string, got, want any) {
	w.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// put writes a CSV file of the bucket, whose rows are separated by spaces.
func (w *world) put(key, rows string) {
	w.ok(w.in.Delete(w.Context(), key))
	w.ok(w.in.Put(w.Context(), key, strings.NewReader("Op,id,n\n"+strings.ReplaceAll(rows, " ", "\n")+"\n")))
}

// try runs a cycle. The zero Env is that of the world.
func (w *world) try(ctx context.Context, env Env) (Report, error) {
	f, env, err := w.open(env)
	if err != nil {
		return Report{}, err
	}
	return f.Sync(ctx, env)
}

// open parses the file, and completes an Env.
func (w *world) open(env Env) (*File, Env, error) {
	f, err := Parse("f.yaml", []byte(w.text), ParseOptions{Getenv: func(name string) string { return w.variables[name] }})
	if err != nil {
		return nil, env, err
	}
	env.Store, env.Jobs, env.Topics.Now = cmp.Or[objstore.Store](env.Store, w.store), &jobs.Runner{Log: f.Logger(w.runner.Log)}, w.now
	if env.Bucket == nil {
		env.Bucket = w.bucket
	}
	return f, env, nil
}

func (w *world) bucket(context.Context, string) (objstore.Store, error) { return w.in, nil }

// sync runs a cycle, whose topics must have some states.
func (w *world) sync(want string) []Result {
	w.Helper()
	return w.syncWith(Env{}, want)
}

func (w *world) syncWith(env Env, want string) []Result {
	w.Helper()
	report, err := w.try(w.Context(), env)
	w.ok(err)
	if want == "" {
		w.ok(errors.Join(report.Errors()...))
		return report.Results
	}
	var states []string
	for _, r := range report.Results {
		states = append(states, r.Topic+":"+string(r.State))
	}
	w.equal(fmt.Sprint("states, with the errors ", report.Errors()), strings.Join(states, " "), want)
	return report.Results
}

func (w *world) topic(name string) *manifest.Topic {
	w.Helper()
	t, err := manifest.Open(w.Context(), w.store, name, manifest.Env{Now: w.now})
	w.ok(err)
	return t
}

func (w *world) latest(name string) *manifest.Manifest {
	w.Helper()
	m, err := w.topic(name).Latest(w.Context())
	w.ok(err)
	return m
}

// has checks the state of a topic, as id=n for each row, and that its table has all of it.
func (w *world) has(name, want string) {
	w.Helper()
	r, err := readerlib.Open(w.Context(), w.topic(name), readerlib.Options{View: readerlib.Latest})
	w.ok(err)
	var rows []string
	for m, err := range r.Messages(w.Context()) {
		var row struct{ ID, N any }
		w.ok(cmp.Or(err, json.Unmarshal(m.Value, &row)))
		rows = append(rows, fmt.Sprintf("%v=%v", row.ID, row.N))
	}
	slices.Sort(rows)
	w.equal("the state of "+name, strings.Join(rows, " "), want)
	table, err := w.runner.Publish(w.Context(), w.topic(name), jobs.PublishOptions{})
	w.ok(err)
	w.equal("its table", []any{table.State, table.Rows}, []any{publish.StateAlreadyPublished, len(rows)})
}

func (w *world) messages(name string) int64 { return w.latest(name).OriginalTotals().Counts.Rows() }

// objects returns those of the store below a prefix.
func (w *world) objects(prefix string) map[string][]byte {
	all := make(map[string][]byte)
	for e, err := range w.store.List(w.Context(), prefix, "") {
		w.ok(err)
		all[e.Key], err = w.store.Get(w.Context(), e.Key, 1<<30)
		w.ok(err)
	}
	return all
}

// replace puts objects in place of those below a prefix.
func (w *world) replace(prefix string, objects map[string][]byte) {
	for key := range w.objects(prefix) {
		w.ok(w.store.Delete(w.Context(), key))
	}
	for key, body := range objects {
		w.ok(w.store.Put(w.Context(), key, bytes.NewReader(body)))
	}
}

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
	w.variables[variable] = cluster.ListenAddrs()[0]
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
	w.ok(err)
	w.Cleanup(client.Close)
	return broker{cluster, w, client, kadm.NewClient(client)}
}

func (b broker) create(partitions int32, topics ...string) {
	_, err := b.admin.CreateTopics(b.w.Context(), partitions, 1, nil, topics...)
	b.w.ok(err)
}

// send gives n to the rows with the ids below a number, as change events. A negative n deletes them.
func (b broker) send(topic string, rows, n int) {
	var records []*kgo.Record
	b.w.advance(time.Millisecond)
	for id := range rows {
		r := &kgo.Record{Topic: topic, Timestamp: b.w.now(), Key: fmt.Appendf(nil, `{"id":%d}`, id)}
		if records = append(records, r); n >= 0 {
			r.Value = fmt.Appendf(nil, `{"op":"u","after":{"id":%d,"n":%d}}`, id, n)
		}
	}
	b.w.ok(b.client.ProduceSync(b.w.Context(), records...).FirstErr())
}
