package ledgerfold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// ErrSyncFile says that the file of a sync is wrong. The error names each line.
var ErrSyncFile = pipeline.ErrFile

// The errors of a topic that does not follow its source any more.
var (
	// ErrNeedsResync says that the topic was filled from another source, or with other keys, than the file has now.
	ErrNeedsResync = source.ErrRebound

	// ErrResyncRefused says that a resync could delete or overwrite rows that are right, and has added no differences.
	ErrResyncRefused = resync.ErrRefused
)

// SyncOptions can be empty.
type SyncOptions struct {
	DryRun bool   // try the connections, report the plan, and change nothing
	Shard  string // "I/N": only one of N parts of the topics, with I from 0

	// Resync names a topic whose source is read again with the keys that the file has now. The differences are added, and
	// all other topics are left alone. If the source is incomplete, the error is ErrResyncRefused, unless Missing says
	// what becomes of the rows that it has no record of: "keep" or "delete".
	Resync  string
	Missing string

	// MaxMemory is the memory for the cycle in bytes, in place of max-memory of the file. The limit of the Go
	// runtime is left to the program; see runtime/debug.SetMemoryLimit.
	MaxMemory int64

	Text   []byte              // of the file; nil: it is read. Its name still says where relative paths begin
	Getenv func(string) string // gives the values of ${VAR}; nil: os.Getenv
	Log    *slog.Logger        // gets warnings, without these values; it can be nil
}

// Synced is what a cycle has done for one Topic: its State, its Health and Doubts, the Messages that were added,
// the address of its Table, and Err. docs/reference/sync.md lists the states.
type Synced = pipeline.Result

// Sync runs one cycle of a file, as "compact sync" does: it keeps a compacted topic and a Delta table for each
// source. If ctx has a deadline, topics share the time, and what is complete is committed before it.
//
// A source that fails does not hold up the others. So there are results, in the order of their topics, also
// with an error, which joins all failures. Calls can overlap and be interrupted: no message is lost or added twice.
func Sync(ctx context.Context, file string, o SyncOptions) ([]Synced, error) {
	f, s, err := o.open(ctx, file)
	if err != nil {
		o.raiseFileAlarm(ctx, file, nil, err)
		return nil, err
	}
	return s.sync(ctx, f, o)
}

// open returns a file, and the store that it names.
func (o SyncOptions) open(ctx context.Context, file string) (*pipeline.File, *Store, error) {
	f, err := o.read(ctx, file)
	if err != nil {
		return nil, nil, err
	}
	if f.Flags["store"] == "" {
		return nil, nil, fmt.Errorf("%w: %s has no store", ErrSyncFile, file)
	}
	s, err := Open(ctx, f.Flags["store"])
	if err != nil {
		return nil, nil, f.HideIn(err)
	}
	return f, s, nil
}

// Sync is the function Sync with this store in place of that of the file.
func (s *Store) Sync(ctx context.Context, file string, o SyncOptions) ([]Synced, error) {
	f, err := o.read(ctx, file)
	if err != nil {
		o.raiseFileAlarm(ctx, file, s, err)
		return nil, err
	}
	return s.sync(ctx, f, o)
}

// raiseFileAlarm notifies of a sync file that has a mistake. s is nil if the store is not known.
func (o SyncOptions) raiseFileAlarm(ctx context.Context, file string, s *Store, err error) {
	if o.DryRun || o.Text != nil || o.Getenv != nil || !errors.Is(err, ErrSyncFile) {
		return
	}
	env := pipeline.Env{Jobs: &jobs.Runner{Log: o.Log}, Topics: manifest.Env{Now: time.Now}}
	if s != nil {
		env.Store, env.Jobs.Address = s.objects, s.runner.Address
	}
	pipeline.RaiseFileAlarm(ctx, file, env)
}

func (o SyncOptions) read(ctx context.Context, file string) (*pipeline.File, error) {
	if o.Text == nil {
		return pipeline.Read(ctx, file, pipeline.ParseOptions{Getenv: o.Getenv})
	}
	return pipeline.Parse(file, o.Text, pipeline.ParseOptions{Getenv: o.Getenv})
}

// prepare gives the file its memory, and returns what connects it with the store.
func (s *Store) prepare(f *pipeline.File, o SyncOptions) pipeline.Env {
	if o.MaxMemory > 0 {
		f.Limits.Memory = o.MaxMemory
	}
	return pipeline.Env{Store: s.objects, Jobs: &jobs.Runner{Address: s.runner.Address, Log: f.Logger(o.Log)}, Topics: s.env}
}

func (s *Store) sync(ctx context.Context, f *pipeline.File, o SyncOptions) ([]Synced, error) {
	shard, err := pipeline.ParseShard(o.Shard)
	if err != nil {
		return nil, err
	}
	env := s.prepare(f, o)
	env.Shard, env.DryRun, env.Resync, env.Missing = shard, o.DryRun, o.Resync, resync.Missing(o.Missing)
	if err := env.CheckResync(); err != nil {
		return nil, err
	}
	report, err := f.Sync(ctx, env)
	return report.Results, errors.Join(append(report.Errors(), cmp.Or(err, context.Cause(ctx)))...)
}
