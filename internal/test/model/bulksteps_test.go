package model_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// takeBulkImport imports a file as a named source. The file lies in a bucket, because standard input has no batches.
func (w *world) takeBulkImport(d dice) {
	undo := w.allowBatches(d)
	f := w.drawBulkFile(d, true)
	key := fmt.Sprintf("%04d.%s", w.bulkFiles, f.name)
	o := source.Options{From: "s3://single/" + key, Format: f.format(f.name), Source: fmt.Sprint("bulk ", w.bulkFiles), Rejects: "rejects"}
	want := w.load(d, "import", f, func(store objstore.Store, rows int, progress progressFunc) error {
		bucket := func(ctx context.Context, _ string) (objstore.Store, error) {
			single := new(mem.Store)
			return single, single.Put(ctx, key, bytes.NewReader(f.encode(rows)))
		}
		err := drivers.Ingest(ctx, w.Name(), o, source.Env{
			Store: store, Topics: w.Env(), Bucket: bucket, Progress: progress, Log: slog.New(slog.DiscardHandler),
		})
		if errors.Is(err, ingest.ErrRejected) {
			return nil
		}
		return err
	})
	w.appended(want)
	undo()
}

// takeBulkSync puts a file into the bucket, and runs a cycle. That imports, compacts and publishes in one process.
func (w *world) takeBulkSync(d dice) {
	undo := w.allowBatches(d)
	f, to := w.drawBulkFile(d, false), pick(d, "", "", lake)
	must(w.bucket.Put(ctx, fmt.Sprintf("%04d.%s", w.bulkFiles, f.name), bytes.NewReader(f.encode(len(f.rows)))))
	entry := "from: s3://bulk/, " + f.syncKeys()
	w.tell("the next cycle publishes to %q", to)
	if to != "" {
		entry += ", to: " + to
	}
	// See takeSync for keep-age.
	text := fmt.Appendf(nil, "{keep-age: forever, verify-every: 1h, sources: [{topic: %s, %s}]}", w.Name(), entry)
	bucket := func(context.Context, string) (objstore.Store, error) { return &w.bucket, nil }
	before := w.newest().number
	want := w.load(d, "cycle", f, func(store objstore.Store, _ int, progress progressFunc) error {
		file, err := pipeline.Parse("f.yaml", text, pipeline.ParseOptions{})
		if err != nil {
			return err
		}
		runner := &jobs.Runner{OpenStore: w.jobs.OpenStore}
		report, err := file.Sync(ctx, pipeline.Env{Store: store, Jobs: runner, Topics: w.Env(), Bucket: bucket, Progress: progress})
		return errors.Join(append(report.Errors(), err)...)
	})
	w.synced(want)
	w.published(to)
	if w.t.Horizon == w.t.Last() && w.hasAddedWithoutPages(before) {
		w.reach("a cycle that hands key pages over")
	}
	undo()
}

// hasAddedWithoutPages reports whether an original whose key index has no pages was appended after a version. A cycle passes these
// pages from its import to its compaction.
func (w *world) hasAddedWithoutPages(after manifest.Version) bool {
	return slices.ContainsFunc(w.versions[after+1:], func(v *version) bool {
		m, err := w.At(ctx, v.number)
		must(err)
		originals := testtopic.Tier(m.Originals).All()
		return m.Kind == "append" && len(originals) > 0 && originals[len(originals)-1].Info.Index.HasNoPages
	})
}

// allowBatches changes the settings so that a small file has batches, unless it leaves layout=rows as it is.
func (w *world) allowBatches(d dice) (undo func()) {
	if !d.oneIn(4) {
		w.takeSet("layout=columns")
	}
	was := w.t.Settings
	// A batch has at most an eighth of segment_bytes. batch_bytes is also the size of the first chunk, which is no batch.
	small, large := []string{"segment_bytes=8KiB", "batch_bytes=1KiB"}, []string{"segment_bytes=64MiB", "batch_bytes=1KiB"}
	dense := []string{"segment_bytes=64MiB", "batch_bytes=16KiB", "compression=lz4"} // the key index gets no pages
	for _, assignment := range pick(d, small, small, small, small, large, dense) {
		w.takeSet(assignment)
	}
	return func() {
		w.takeSet(fmt.Sprint("segment_bytes=", was.SegmentBytes))
		w.takeSet(fmt.Sprint("batch_bytes=", was.BatchBytes))
	}
}

type progressFunc = func(topic string, bytes int64) (add func(int64), stop func())

// loadFunc is a process that loads the first rows of a file. It may run on any goroutine, so it must not panic.
type loadFunc func(store objstore.Store, rows int, progress progressFunc) error

// load loads a file. The first process may be killed, or overtaken by another one. load returns the lines that the model has
// yet to get.
func (w *world) load(d dice, job string, f *bulkFile, run loadFunc) []model.Line {
	w.tell("bulk %s of %s with %+v\n%s", job, f.name, *f.bulkShape, model.Text(linesOf(f.messages(model.ByClock))))

	var batches atomic.Int64
	counting := func(string, int64) (func(int64), func()) {
		return func(int64) {
			if testtopic.IsAfterBatch() {
				batches.Add(1)
			}
		}, func() {}
	}
	store := &interrupted{Store: w.Store, appends: int64(d.IntN(3))}
	var rivalErr error
	switch d.IntN(4) {
	case 0:
		isCommitted := d.oneIn(2)
		w.tell("it is killed at append %d, which is made: %v", store.appends, isCommitted)
		store.killAt(isCommitted)
	case 1:
		rows := pick(d, len(f.rows), 1+d.IntN(len(f.rows)))
		w.tell("before append %d, a second one runs; an import has %d of the rows", store.appends, rows)
		store.interrupt = func(put func() error) error {
			rivalErr = run(w.Store, rows, counting)
			return put()
		}
	}
	err := run(store.orDead(), len(f.rows), counting)
	switch {
	case store.isDead.Load():
		if added := w.Head().Last; added != w.t.Last() && int(added.Entry) < len(f.rows)-1 {
			w.reach("a bulk " + job + " is killed between segments")
		}
		w.acceptOrphans(store)
		err = run(w.Store, len(f.rows), counting)
	case store.interrupt != nil && store.wasInterrupted():
		w.reach("a bulk " + job + " is overtaken")
	}
	must(errors.Join(err, rivalErr))

	if w.t.Settings.Layout == segments.LayoutRows {
		same("the number of batches with layout=rows", batches.Load(), 0)
	} else if batches.Load() > 0 {
		w.reachBatches(job, f)
	}
	lines := w.placed(f.messages(segments.MillisOf(w.Now)))
	if f.hasDeletes && !f.hasEventTimes && w.t.Settings.EventTimeOrder {
		w.timeDeletes(lines)
	}
	return lines
}

// timeDeletes gives each delete the event time of the row that it deletes, as a change stream does.
func (w *world) timeDeletes(lines []model.Line) {
	t := w.t.Clone()
	for i := range lines {
		if m := &lines[i].Messages[0]; m.Value == nil {
			m.EventTime, m.EventNanos = t.TimeOfDelete(m.Key)
		}
		t.Ingest(lines[i:i+1], "", w.Now)
	}
}

func (w *world) reachBatches(job string, f *bulkFile) {
	w.reach("batches of " + f.name)
	w.reach("batches under fold=" + cmp.Or(string(w.t.Settings.Fold), "last"))
	for what, is := range map[string]bool{
		"in a cycle":                 job == "cycle",
		"in order of event time":     w.t.Settings.EventTimeOrder && f.hasEventTimes,
		"with deletes":               f.hasDeletes,
		"around a rejected line":     bytes.Contains(f.encode(len(f.rows)), []byte("{oops")),
		"behind an open transaction": w.t.MaxRead() != w.t.Last(),
	} {
		if is {
			w.reach("batches " + what)
		}
	}
}

func linesOf(list []segments.Message) (lines []model.Line) {
	for _, m := range list {
		lines = append(lines, model.Line{Messages: []segments.Message{m}})
	}
	return lines
}

// placed gives messages their positions. The product decides how many each new version adds. They follow each other, and each
// process begins a ledger.
func (w *world) placed(list []segments.Message) []model.Line {
	lines, last, n := linesOf(list), w.t.Last(), 0
	var writer manifest.JobID
	for v := w.newest().number + 1; v <= w.Head().Version; v++ {
		m, err := w.At(ctx, v)
		must(err)
		if m.Last == last {
			continue
		}
		next := last.NextEntry()
		if m.Job != writer {
			next, writer = segments.At(last.Ledger+1, 0), m.Job
		}
		for ; n < len(lines) && !next.After(m.Last); n, next = n+1, next.NextEntry() {
			lines[n].ID, last = segments.Some(next), next
		}
		same(fmt.Sprintf("the last position of version %d, after %d of %d rows,", v, n, len(lines)), m.Last, last)
	}
	same("the number of rows that were added", n, len(lines))
	return lines
}

// acceptOrphans accepts the objects that a killed process has put, although no version may name them.
func (w *world) acceptOrphans(of *interrupted) {
	for _, key := range of.putKeys() {
		name := strings.TrimPrefix(key, string(w.ID())+"/")
		if job, isOfJob := manifest.JobOf(name); isOfJob {
			w.named[name], w.killedJobs[job] = true, true
		}
	}
}
