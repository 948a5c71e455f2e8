package pipelinetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Plan plans a backfill.
func (w *World) Plan(topic string, tasks int) backfill.Plan {
	w.Helper()
	results := w.SyncWith(pipeline.Env{Only: topic, PlansBackfill: true, Tasks: tasks}, "")
	if results[0].Backfill == nil {
		w.Fatalf("there is no plan: %+v", results)
	}
	return *results[0].Backfill
}

// WithBackfill calls work as a process of its own would.
func (w *World) WithBackfill(ctx context.Context, store objstore.Store, topic string, p backfill.Plan, work func(*pipeline.Backfill, pipeline.Env) error) error {
	f, env, err := w.Open(pipeline.Env{Store: store})
	w.Must(err)
	t, err := manifest.Open(ctx, env.Store, topic, env.Topics)
	if err != nil {
		return err
	}
	b, err := f.OpenBackfill(ctx, env, t, p.ID)
	if err != nil {
		return err
	}
	defer b.Close()
	return work(b, env)
}

// TryTask does one task. A nil store is that of the world.
func (w *World) TryTask(ctx context.Context, store objstore.Store, topic string, p backfill.Plan, index int) error {
	return w.WithBackfill(ctx, store, topic, p, func(b *pipeline.Backfill, _ pipeline.Env) error {
		_, err := b.Do(ctx, index)
		return err
	})
}

// TryCommit commits a plan, and publishes its table. A nil store is that of the world.
func (w *World) TryCommit(ctx context.Context, store objstore.Store, topic string, p backfill.Plan) (report pipeline.Report, _ error) {
	err := w.WithBackfill(ctx, store, topic, p, func(b *pipeline.Backfill, env pipeline.Env) (err error) {
		if err = b.Commit(ctx); err == nil {
			report, err = b.Publish(ctx, env)
		}
		return errors.Join(append(report.Errors(), err)...)
	})
	return report, err
}

// Tasks does the tasks of some rounds.
func (w *World) Tasks(topic string, p backfill.Plan, rounds ...int) {
	w.Helper()
	for _, round := range rounds {
		for _, index := range p.Rounds()[round] {
			w.Must(w.TryTask(w.Context(), nil, topic, p, index))
		}
	}
}

// Commit is TryCommit for a plan that must succeed.
func (w *World) Commit(topic string, p backfill.Plan) pipeline.Result {
	w.Helper()
	report, err := w.TryCommit(w.Context(), nil, topic, p)
	w.Must(err)
	return report.Results[0]
}

// KilledAt calls work with a store whose requests fail from the nth on, and whose context ends then.
func (w *World) KilledAt(n int64, work func(context.Context, objstore.Store)) {
	ctx, kill := context.WithCancel(w.Context())
	defer kill()
	work(ctx, fault.New(w.Store, Killed(n, kill)))
}

// TableRows returns the rows of a Delta table without the columns that have positions and publish times.
func (w *World) TableRows(name string) []string {
	w.Helper()
	return w.rowsIn(objstore.Below(w.Store, manifest.TableFolder(manifest.PlaceDelta, name)))
}

// TableVersions is TableRows for each version of a table, the newest first. None of their files may have been deleted.
func (w *World) TableVersions(name string) (versions [][]string) {
	w.Helper()
	folder := objstore.Below(w.Store, manifest.TableFolder(manifest.PlaceDelta, name))
	copied := new(mem.Store)
	var commits []string
	for e, err := range folder.List(w.Context(), "", "") {
		w.Must(err)
		isInLog, isCommit := strings.HasPrefix(e.Key, "_delta_log/"), strings.HasSuffix(e.Key, ".json")
		if isInLog && isCommit {
			commits = append(commits, e.Key)
		}
		if isCommit || !isInLog { // a checkpoint would bring later versions along
			body, err := folder.Get(w.Context(), e.Key, e.Bytes)
			w.Must(errors.Join(err, objstore.PutOnce(w.Context(), copied, e.Key, body)))
		}
	}
	for _, commit := range slices.Backward(commits) {
		versions = append(versions, w.rowsIn(copied))
		w.Must(copied.Delete(w.Context(), commit))
	}
	return versions
}

func (w *World) rowsIn(folder objstore.Store) (rows []string) {
	w.Helper()
	snapshot, err := publish.NewDeltaLog(folder).Latest(w.Context())
	w.Must(err)
	for _, f := range snapshot.Files {
		deleted := roaring64.New()
		if v := f.Vector; v.Key != "" {
			const sizeAndMagic = 8
			body := make([]byte, v.Bytes-sizeAndMagic)
			w.Must(folder.ReadAt(w.Context(), v.Key, body, v.Offset+sizeAndMagic))
			w.Must(deleted.UnmarshalBinary(body))
		}
		body, err := folder.Get(w.Context(), f.Path, f.Size)
		w.Must(err)
		file := parquet.NewReader(bytes.NewReader(body))
		for i := range uint64(f.Rows) {
			row := make(map[string]any)
			w.Must(file.Read(&row))
			maps.DeleteFunc(row, func(column string, value any) bool {
				return value == nil || (column[0] == '_' && column != "_key" && column != "_op")
			})
			if !deleted.Contains(i) {
				rows = append(rows, fmt.Sprint(row))
			}
		}
	}
	slices.Sort(rows)
	return rows
}

// Killed returns a hook that fails the requests from the nth on, and calls kill then.
func Killed(n int64, kill func()) fault.Hook {
	return func(op fault.Op) fault.Fault {
		if op.N < n {
			return fault.None
		}
		kill()
		return fault.Before
	}
}
