package files

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// testingT is what *testing.T and *rapid.T have in common.
type testingT interface {
	Helper()
	Fatal(...any)
	Context() context.Context
}

func must(t testingT, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inputs is a bucket with input files. Each file that it writes is a minute younger than the one before.
type inputs struct {
	objstore.Store // only for the methods that are not needed

	t     testingT
	local string // a folder that gets the same files, or ""
	texts map[string]string
	times map[string]time.Time
	clock time.Time
}

func newInputs(t testingT, local string) *inputs {
	return &inputs{t: t, local: local, texts: make(map[string]string), times: make(map[string]time.Time), clock: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
}

func (in *inputs) names() []string { return slices.Sorted(maps.Keys(in.texts)) }

// address returns the address of the files.
func (in *inputs) address() string {
	if in.local != "" {
		return in.local
	}
	return testRoot
}

// put writes a file, with a line end for each |.
func (in *inputs) put(name, text string) {
	in.clock = in.clock.Add(time.Minute)
	in.texts[name], in.times[name] = strings.ReplaceAll(text, "|", "\n"), in.clock
	if in.local != "" {
		file := filepath.Join(in.local, name)
		must(in.t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(in.t, os.WriteFile(file, []byte(in.texts[name]), 0o600))
		must(in.t, os.Chtimes(file, in.clock, in.clock))
	}
}

func (in *inputs) remove(name string) {
	delete(in.texts, name)
	if in.local != "" {
		must(in.t, os.Remove(filepath.Join(in.local, name)))
	}
}

func (in *inputs) List(_ context.Context, prefix, _ string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		for _, name := range in.names() {
			text := in.texts[name]
			e := objstore.Entry{Key: "in/" + name, Bytes: int64(len(text)), Modified: in.times[name], Tag: fmt.Sprint(xxhash.Sum64String(text))}
			if strings.HasPrefix(e.Key, prefix) && !yield(e, nil) {
				return
			}
		}
	}
}

func (in *inputs) ReadAt(_ context.Context, key string, p []byte, off int64) error {
	copy(p, in.texts[strings.TrimPrefix(key, "in/")][off:])
	return nil
}

// syncedTopic is a topic in memory that follows some inputs, as in a sync.
type syncedTopic struct {
	t     testingT
	match source.Match
	env   source.Env
	topic *manifest.Topic // nil until the first import

	// What the last job has reported.
	doubts   []string
	warnings []string
}

func newSyncedTopic(t testingT, in *inputs, o source.Options, settings ...string) *syncedTopic {
	o.From = in.address()
	s := &syncedTopic{t: t, match: source.Match{Options: o, Source: Driver{}}}
	s.env = source.Env{
		Store: new(mem.Store), Log: s, NewSettings: append(settings, "compression=none"),
		Topics:  manifest.Env{Now: func() time.Time { return time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC) }},
		Bucket:  func(context.Context, string) (objstore.Store, error) { return in, nil },
		Doubted: func(d manifest.Doubt) { s.doubts = append(s.doubts, string(d.Kind)+": "+d.Reason) },
	}
	return s
}

func (s *syncedTopic) Info(string, ...any)        {}
func (s *syncedTopic) Warn(text string, _ ...any) { s.warnings = append(s.warnings, text) }

// latest returns the latest version, or nil if there is no topic yet.
func (s *syncedTopic) latest() *manifest.Manifest {
	if s.topic == nil {
		return nil
	}
	m, err := s.topic.Latest(s.t.Context())
	must(s.t, err)
	return m
}

func (s *syncedTopic) backlog() source.Backlog {
	b, err := s.match.Backlog(s.t.Context(), s.env, s.latest(), func(string) bool { return false })
	must(s.t, err)
	return b
}

// cycle imports the backlog, if there is one.
func (s *syncedTopic) cycle() (source.Result, error) {
	s.doubts, s.warnings = nil, nil
	if !s.backlog().HasWork {
		return source.Result{}, nil
	}
	if s.topic == nil {
		var err error
		s.topic, err = manifest.Create(s.t.Context(), s.env.Store, manifest.NewTopic{Name: "t", Set: s.env.NewSettings}, s.env.Topics)
		must(s.t, err)
	}
	return s.match.Import(s.t.Context(), s.env, s.topic)
}

// dryRun returns the files from which a dry run expects rows, and its error.
func (s *syncedTopic) dryRun() (adds []*File, _ error) {
	s.doubts, s.warnings = nil, nil
	match := s.match
	match.Source = dryRunSpy{adds: &adds}
	err := match.DryRun(s.t.Context(), s.env, s.topic, s.backlog())
	return adds, err
}

// dryRunSpy is the Driver, and keeps what its dry run would add.
type dryRunSpy struct {
	Driver
	adds *[]*File
}

func (d dryRunSpy) DryRun(ctx context.Context, job *source.Job, to *source.Import) (err error) {
	if to == nil {
		to, err = job.BeginEmpty(ctx)
	}
	if err == nil {
		*d.adds, err = (&target{Import: to}).dryRun(ctx)
	}
	return err
}

// classOf returns the first of some errors that err is, or else err.
func classOf(err error, classes ...error) error {
	if i := slices.IndexFunc(classes, func(class error) bool { return errors.Is(err, class) }); i >= 0 {
		return classes[i]
	}
	return err
}
