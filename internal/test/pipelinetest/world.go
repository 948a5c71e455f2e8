// Package pipelinetest runs the cycles of a sync file on a store in memory, and checks their results. The tests of package
// pipeline share it with those that need Postgres.
package pipelinetest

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

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// World is a store, a bucket with inputs at s3://in, and a clock.
type World struct {
	*testing.T
	Store, In *mem.Store
	ahead     atomic.Int64 // of the clock, in nanoseconds
	Text      string       // of the file
	Variables map[string]string
	Logged    bytes.Buffer
	Runner    *jobs.Runner
}

// NewWorld returns an empty world whose sync file has a text.
func NewWorld(t *testing.T, text string) *World {
	w := &World{T: t, In: new(mem.Store), Text: text, Variables: map[string]string{}}
	w.Store, w.Runner = &mem.Store{Now: w.Now}, &jobs.Runner{Log: slog.New(slog.NewTextHandler(&w.Logged, nil))}
	return w
}

// Now returns the time of the world.
func (w *World) Now() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }

// Advance moves the clock. A test may do that within one request while others are running.
func (w *World) Advance(d time.Duration) { w.ahead.Add(int64(d)) }

// Must ends the test after an error.
func (w *World) Must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// Equal ends the test unless two values print the same.
func (w *World) Equal(what string, got, want any) {
	w.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// Try runs a cycle. The zero Env is that of the world.
func (w *World) Try(ctx context.Context, env pipeline.Env) (pipeline.Report, error) {
	f, env, err := w.Open(env)
	if err != nil {
		return pipeline.Report{}, err
	}
	return f.Sync(ctx, env)
}

// Open parses the file, and completes an Env.
func (w *World) Open(env pipeline.Env) (*pipeline.File, pipeline.Env, error) {
	f, err := pipeline.Parse("f.yaml", []byte(w.Text), pipeline.ParseOptions{Getenv: func(name string) string { return w.Variables[name] }})
	if err != nil {
		return nil, env, err
	}
	env.Store, env.Jobs, env.Topics.Now = cmp.Or[objstore.Store](env.Store, w.Store), &jobs.Runner{Log: f.Logger(w.Runner.Log)}, w.Now
	if env.Bucket == nil {
		env.Bucket = w.Bucket
	}
	return f, env, nil
}

// Bucket opens the bucket with the inputs, whatever the address.
func (w *World) Bucket(context.Context, string) (objstore.Store, error) { return w.In, nil }

// Sync runs a cycle, whose topics must have some states.
func (w *World) Sync(want string) []pipeline.Result {
	w.Helper()
	return w.SyncWith(pipeline.Env{}, want)
}

// SyncWith is Sync with an Env, as for Try. An empty want accepts any states, but no error.
func (w *World) SyncWith(env pipeline.Env, want string) []pipeline.Result {
	w.Helper()
	report, err := w.Try(w.Context(), env)
	w.Must(err)
	if want == "" {
		w.Must(errors.Join(report.Errors()...))
		return report.Results
	}
	var states []string
	for _, r := range report.Results {
		states = append(states, r.Topic+":"+string(r.State))
	}
	w.Equal(fmt.Sprint("states, with the errors ", report.Errors()), strings.Join(states, " "), want)
	return report.Results
}

// Topic opens a topic that must exist.
func (w *World) Topic(name string) *manifest.Topic {
	w.Helper()
	t, err := manifest.Open(w.Context(), w.Store, name, manifest.Env{Now: w.Now})
	w.Must(err)
	return t
}

// Latest returns the newest version of a topic.
func (w *World) Latest(name string) *manifest.Manifest {
	w.Helper()
	m, err := w.Topic(name).Latest(w.Context())
	w.Must(err)
	return m
}

// Has checks the state of a topic, as id=n for each row, and that its table has all of it.
func (w *World) Has(name, want string) {
	w.Helper()
	r, err := readerlib.Open(w.Context(), w.Topic(name), readerlib.Options{View: readerlib.Latest})
	w.Must(err)
	var rows []string
	for m, err := range r.Messages(w.Context()) {
		var row struct{ ID, N any }
		w.Must(cmp.Or(err, json.Unmarshal(m.Value, &row)))
		rows = append(rows, fmt.Sprintf("%v=%v", row.ID, row.N))
	}
	slices.Sort(rows)
	w.Equal("the state of "+name, strings.Join(rows, " "), want)
	table, err := w.Runner.Publish(w.Context(), w.Topic(name), jobs.PublishOptions{})
	w.Must(err)
	w.Equal("its table", []any{table.State, table.Rows}, []any{publish.StateAlreadyPublished, len(rows)})
}

// Objects returns those of the store below a prefix.
func (w *World) Objects(prefix string) map[string][]byte {
	all := make(map[string][]byte)
	for e, err := range w.Store.List(w.Context(), prefix, "") {
		w.Must(err)
		all[e.Key], err = w.Store.Get(w.Context(), e.Key, 1<<30)
		w.Must(err)
	}
	return all
}

// Replace puts objects in place of those below a prefix.
func (w *World) Replace(prefix string, objects map[string][]byte) {
	for key := range w.Objects(prefix) {
		w.Must(w.Store.Delete(w.Context(), key))
	}
	for key, body := range objects {
		w.Must(w.Store.Put(w.Context(), key, bytes.NewReader(body)))
	}
}

// DoubtsOf checks the kinds of the doubts of a topic.
func (w *World) DoubtsOf(topic string, want ...manifest.DoubtKind) {
	w.Helper()
	var kinds []manifest.DoubtKind
	for _, d := range w.Suspicions(topic) {
		kinds = append(kinds, d.Kind)
	}
	w.Equal(fmt.Sprint("the doubts ", w.Latest(topic).Doubts), kinds, want)
}

// Suspicions returns the doubts that make a topic suspect.
func (w *World) Suspicions(topic string) []health.Doubt {
	return health.DoubtsOf(w.Latest(topic), commandline.Sync{})
}
