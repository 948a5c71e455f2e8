package changes_test

import (
	"strings"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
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
	case names("compact rebuild"):
		if names("order=event_time") {
			w.order = "event_time"
			w.cycle(ledgerfold.SyncOptions{})
		}
		w.rebuild()
	case names("--resync"):
		if resends {
			w.feed.resend()
		}
		w.resync(advice)
	case names("use a new `source`"):
		w.entry["source"] = w.newName()
	case resends:
		w.feed.resend()
	default:
		w.fail("the advice names no remedy: %s", advice)
	}
}

func (w *world) rebuild() {
	_, err := w.topic().Rebuild(w.Context(), ledgerfold.RebuildOptions{})
	w.tell("rebuild: %v", err)
	if err != nil && strings.Contains(err.Error(), "--resync") {
		w.resync(err.Error())
		return
	}
	w.must(err)
}

// resync runs one, perhaps after one that was killed. If it is refused, the source first gets back what it lacks. Then the
// user knows that it is complete, and may say that the other rows are deleted.
func (w *world) resync(advice string) {
	o := ledgerfold.SyncOptions{Resync: "t"}
	if strings.Contains(advice, "--resync t --missing delete") {
		o.Missing = "delete"
	}
	if w.oneIn(3) {
		w.kill(o)
	}
	r := w.cycle(o)
	failsWith := func(text string) bool { return r.Err != nil && strings.Contains(r.Err.Error(), text) }
	if failsWith("`newest: true`") {
		w.entry["newest"] = "true"
		r = w.cycle(o)
	}
	if failsWith("new snapshot") || failsWith("send all rows again") || failsWith("there are no such files") {
		w.feed.resend()
		r = w.cycle(o)
	}
	if failsWith("--missing delete") {
		o.Missing = "delete"
		w.cycle(o)
	} else if failsWith("--missing keep") {
		// A partition that retention has emptied does not tell that the snapshot is later than its records.
		o.Missing = "keep"
		w.cycle(o)
	}
}
