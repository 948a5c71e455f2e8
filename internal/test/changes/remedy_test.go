package changes_test

import (
	"context"
	"errors"
	"strings"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/repair"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// repair does what a cycle has advised, as a user would who reads nothing but its text. It acknowledges only erased_rows
// and removed_file, which nothing else settles.
func (w *world) repair(r ledgerfold.Synced, round int) {
	var advice string
	if r.Err != nil {
		advice = r.Err.Error()
	} else {
		doubt := r.Doubts[round%len(r.Doubts)] // a marked row that the new source lacks goes only with the remedy of other_source
		advice = doubt.Remedy
		if _, asked, ok := strings.Cut(doubt.Reason, "; let it "); ok {
			advice += "; " + asked
		}
	}
	names := func(text string) bool { return strings.Contains(advice, text) }
	resends := names("send all rows again") || names("new snapshot")
	switch {
	case names("`newest: true`"):
		w.entry["newest"] = "true"
	case names("compact acknowledge t erased_rows"):
		w.acceptLeftOutRows()
		w.feed.resend()
		w.cycle(ledgerfold.SyncOptions{})
		_, err := w.topic().Acknowledge(w.Context(), manifest.DoubtErasedRows)
		w.must(err)
		w.tell("acknowledge erased_rows")
	case names("compact acknowledge t removed_file"):
		w.feed.resend()
		w.cycle(ledgerfold.SyncOptions{})
		_, err := w.topic().Acknowledge(w.Context(), manifest.DoubtRemovedFile)
		w.must(err)
		w.tell("acknowledge removed_file")
	case names("compact repair"), names("--resync"):
		if names("order=event_time") {
			w.order = "event_time"
		} else if resends {
			w.feed.resend()
		}
		w.runRemedy(advice)
	case names("use a new `source: NAME`"):
		w.entry["source"] = w.newName()
	case resends:
		w.feed.resend()
	default:
		w.fail("the advice names no remedy: %s", advice)
	}
}

// runRemedy runs the command that an advice names, perhaps after one that was killed. If it is refused, the source first gets back what it
// lacks. Then the user knows that it is complete, and may say that the other rows are deleted.
func (w *world) runRemedy(advice string) {
	missing := ""
	if strings.Contains(advice, "--missing delete`") {
		missing = "delete"
	}
	run := func() error {
		if strings.Contains(advice, "compact repair") {
			return w.runRepair(w.Context(), w.store, missing)
		}
		return w.cycle(ledgerfold.SyncOptions{Resync: "t", Missing: missing}).Err
	}
	if w.oneIn(3) {
		w.dieWithin(150, func(ctx context.Context, store objstore.Store) { _ = w.runRepair(ctx, store, missing) })
	}
	err := run()
	failsWith := func(text string) bool { return err != nil && strings.Contains(err.Error(), text) }
	if failsWith("`newest: true`") {
		w.entry["newest"] = "true"
		err = run()
	}
	if failsWith("new snapshot") || failsWith("send all rows again") || failsWith("give the source back") || failsWith("there are no such files") {
		w.feed.resend()
		err = run()
	}
	if failsWith("--missing delete") {
		missing = "delete"
		_ = run() // the next cycle shows what is left
	} else if failsWith("--missing keep") {
		// A partition that retention has emptied does not tell that the snapshot is later than its records.
		missing = "keep"
		_ = run()
	}
}

// runRepair is compact repair --yes.
func (w *world) runRepair(ctx context.Context, store objstore.Store, missing string) error {
	file, err := pipeline.Parse(w.path("sync.yaml"), []byte(w.syncFile()), pipeline.ParseOptions{})
	w.must(err)
	job := repair.Job{
		File: file, Env: pipeline.Env{Store: store, Jobs: new(jobs.Runner), Missing: resync.Missing(missing)},
		Announce: func(string, repair.Step) {}, Confirm: func(string) error { return nil }, Choose: func(*resync.Undecided) resync.Missing { return "" },
	}
	var result repair.Result
	err = job.Run(ctx, "t", func(r repair.Result) { result = r })
	w.tell("repair %s with %s: %+v %v", missing, w.syncFile(), result, err)
	return errors.Join(err, result.Err)
}
