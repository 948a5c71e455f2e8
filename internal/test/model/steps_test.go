package model_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// drawAgain is an input that was sent before: whole, the first lines of it, or
// with more behind.
func (w *world) drawAgain(d dice) input {
	if len(w.inputs) == 0 {
		return input{}
	}
	in := pick(d, w.inputs...)
	in.lines = slices.Clone(in.lines)
	switch d.IntN(4) {
	case 0:
		in.lines = in.lines[:d.IntN(len(in.lines)+1)]
	case 1:
		n := w.nature
		n.withIDs = 0
		if slices.ContainsFunc(in.lines, func(l model.Line) bool { return l.ID.Valid }) {
			n.withIDs = 1
		}
		in.lines = append(in.lines, drawLines(d, n, w.t, w.Now, &w.values)...)
	}
	return in
}

func (w *world) takeIngest(s *step, in input) {
	in.lines = s.thin(in.lines)
	w.inputs = append(w.inputs, in)
	w.tell("ingest, source %q\n%s", in.source, model.Text(in.lines))

	result, cuts, err := w.ingest(model.Text(in.lines), in.source)
	if w.isChanged(in, err) {
		return
	}
	base := w.t
	defer func() {
		if n := w.t.Sources[in.source].Lines; n > base.Sources[in.source].Lines {
			w.counted[in.source] = in.lines[:n]
		}
	}()
	after := base.Clone()
	sum, bad := after.Ingest(in.lines, in.source, w.Now)

	// Segments are cut where the product likes it, but between entries, and
	// each is a version of its own.
	if w.t.Settings.SegmentBytes >= 64<<20 && len(cuts) > 1 {
		fail("a small input came in as %d segments", len(cuts))
	}
	if len(cuts) > 1 {
		w.reach("an input in several segments")
	}
	for i, c := range cuts {
		t := base.Clone()
		if _, bad := t.Ingest(in.lines[:c.Lines], in.source, w.Now); bad > 0 {
			fail("a segment brings line %d, which is bad", bad)
		}
		if c.Range.After != w.t.Last() || c.Range.Through != t.Last() || int(c.Rows) != len(t.Rows)-len(w.t.Rows) {
			fail("segment %d of the input covers %s with %d rows, want (%s, %s] with %d",
				i, c.Range, c.Rows, w.t.Last(), t.Last(), len(t.Rows)-len(w.t.Rows))
		}
		w.commit(t)
	}
	if bad > 0 {
		w.wantRefused(err, bad, after, in.lines[bad-1])
		if len(cuts) > 0 {
			w.reach("an input refused after a segment")
		}
		return
	}
	if len(cuts) == 0 && after.Sources[in.source].Lines > base.Sources[in.source].Lines {
		w.commit(after)
	}
	want := ingest.Result{
		State: ingest.AlreadyIngested, First: segments.None, Last: segments.None,
		Messages: sum.Messages, Duplicates: sum.Duplicates, Gaps: sum.Gaps, Ahead: sum.Ahead, Version: w.newest().number, Lines: result.Lines, Lacks: sum.Lacks,
	}
	if !slices.ContainsFunc(in.lines, func(l model.Line) bool { return !l.Blank }) {
		want.State = ingest.Empty
	}
	if n := len(base.Rows); len(after.Rows) > n {
		want.State, want.First, want.Last = ingest.Ingested, after.Rows[n].Entry(), after.Last()
	}
	if err != nil || result != want || len(w.t.Rows) != len(after.Rows) {
		fail("ingest came to %+v, %v, want %+v", result, err, want)
	}
	w.reach(string(want.State))
	w.reachIngest(base, after, sum)
}

// isChanged reports whether an input differs from the lines that its source has counted. It adds nothing then, and
// is refused unless it is shorter.
func (w *world) isChanged(in input, err error) bool {
	counted, lines := w.counted[in.source], in.lines
	for len(lines) > 0 && lines[len(lines)-1].Blank {
		lines = lines[:len(lines)-1]
	}
	n := min(len(counted), len(lines))
	if model.Text(counted[:n]) == model.Text(lines[:n]) || lines[slices.IndexFunc(lines, func(l model.Line) bool { return !l.Blank })].ID.Valid {
		return false
	}
	if !errors.Is(err, ingest.ErrBadInput) && (err != nil || n == len(counted)) {
		fail("a changed source came to %v, want it refused", err)
	}
	w.reach("refused: source")
	return true
}

// reachIngest counts what an ingest has made of a topic.
func (w *world) reachIngest(base, after *model.Topic, sum model.Sum) {
	if sum.Duplicates > 0 {
		w.reach("duplicates")
	}
	for _, r := range after.Rows[len(base.Rows):] {
		if got := after.Count(func(o *model.Row) bool { return o.Entry() == r.Entry() }); got < int(r.BatchSize) {
			w.reach("a batch in part")
			break
		}
	}
	if aborted := func(r *model.Row) bool { return r.Aborted }; after.Count(aborted) > base.Count(aborted) {
		w.reach("a transaction aborted")
	}
	if len(after.OpenTransactions()) > 1 {
		w.reach("several transactions open")
	}
}

// wantRefused holds an error to the line that is bad. after is the model in the
// midst of it.
func (w *world) wantRefused(err error, bad int, after *model.Topic, l model.Line) {
	var at *format.Error
	if !errors.As(err, &at) || !errors.Is(err, ingest.ErrBadInput) || at.Place != fmt.Sprintf("line %d", bad) {
		fail("ingest came to %v, want line %d to be bad", err, bad)
	}
	if !errors.Is(err, txnfilter.ErrTransactionEnded) {
		w.reach("refused: " + regexp.MustCompile(`[a-z ]*[a-z]`).FindString(at.Err.Error()))
		return
	}
	w.reach("refused: transaction has ended")
	for _, m := range l.Messages {
		words := fmt.Sprintf("line %d: transaction (%s) has ended; start a new transaction", bad, m.Txn.V)
		if m.Txn.Valid && after.Ended(m.Txn.V) && strings.HasPrefix(err.Error(), words) {
			return
		}
	}
	fail("ingest came to %v, and no such transaction has ended", err)
}

// compacted compacts the model.
func (w *world) compacted() (state string, account map[string]int64) {
	w.learnPoints()
	t := w.t.Clone()
	if state, account = w.fold(t, w.Now); state == "compacted" {
		w.commit(t)
	}
	w.hasExpired = w.hasExpired || account["expired"]+account["older expired"] > 0
	if t.Count(func(r *model.Row) bool {
		return r.Live && r.Kind == segments.KindMessage && r.PublishTime < t.ValuesSince
	}) > 0 {
		w.reach("an old value that stays")
	}
	return state, account
}

func (w *world) takeRun() {
	w.tell("run, %+v", w.policy)
	result, err := w.jobs.Run(ctx, w.Topic.Topic, jobs.RunOptions{Policy: w.policy})
	must(err)
	state, account := w.compacted()
	if state != "compacted" && result.Version == w.newest().number+1 {
		w.commit(w.t) // the run has rewritten segments, which changes no answer
	}
	got := map[string]int64{
		"in": result.Rows.In, "kept": result.Rows.Kept, "superseded": result.Rows.Superseded, "deleted": result.Rows.Deleted,
		"aborted": result.Rows.Aborted, "markers": result.Rows.Markers, "expired": result.Rows.Expired, "keyless dropped": result.Rows.KeylessDropped,
		"older superseded": result.Older.Superseded, "older deleted": result.Older.Deleted, "older expired": result.Older.Expired,
	}
	maps.DeleteFunc(got, func(_ string, n int64) bool { return n == 0 })
	if string(result.State) != state || result.Version != w.newest().number || result.Horizon != w.t.Horizon {
		fail("run came to %s, version %d, horizon %s, want %s, %d, %s",
			result.State, result.Version, result.Horizon, state, w.newest().number, w.t.Horizon)
	}
	if account != nil && !maps.Equal(got, account) {
		fail("run accounts for %v, want %v", got, account)
	}
	w.reach("run: " + state)
	if w.t.Settings.Publish {
		w.published("")
	}
	if result.Moved.Segments > 0 {
		w.reach("run that moves an original")
	}
	for name := range account {
		w.reach("run with rows " + name)
	}
}

func (w *world) takeTrim() {
	w.tell("trim")
	originals := testtopic.Tier(w.Head().Originals).All()
	result, err := w.jobs.Trim(ctx, w.Topic.Topic)
	must(err)
	want := "nothing_to_do"
	t := w.t.Clone()
	t.Copied = w.historyLimit()
	if result.WaitsForHistory != "" {
		same("a trim that waits could go further", t.Trimmable(w.Now).Before(w.t.Trimmable(w.Now)), true)
		w.reach("a trim that waits")
	}
	must(t.Trim(w.Now, result.Through))
	if ledger := t.FirstRetained().Ledger; w.continued[ledger] { // it has no end, so its segments go one by one
		next := originals[slices.IndexFunc(originals, func(s *manifest.Segment) bool { return s.Range.Through.After(t.Trimmed) })].Range.Through
		isInside := t.Count(func(r *model.Row) bool { return r.Position.Ledger == ledger && r.Entry().After(next) }) > 0
		if isInside && !next.After(t.Trimmable(w.Now)) && next.Before(t.LastMessage()) && len(t.Erasures) == 0 {
			fail("trimmed through %s, and the segment through %s is old, too", t.Trimmed, next)
		}
		if t.Trimmed.Ledger == ledger && w.t.LastMessage().Ledger >= ledger {
			same("the last message after a trim by segments", t.LastMessage(), w.t.LastMessage())
			w.reach("a trim by segments")
		}
	}
	t.Copied.Valid = false
	if t.Trimmed != w.t.Trimmed {
		w.commit(t)
		want = "trimmed"
	} else if head := w.Head(); head.Kind == "rebase" && head.Version == w.newest().number+1 {
		w.commit(w.t) // which changes no answer
		w.reach("the base of an idle topic moves")
	}
	w.noteTrim(result.LostPast)
	if string(result.State) != want || result.Version != w.newest().number || result.Through != w.t.Trimmed {
		fail("trim came to %s, version %d, through %s, want %s, %d, %s",
			result.State, result.Version, result.Through, want, w.newest().number, w.t.Trimmed)
	}
	w.reach("trim: " + want)
	w.reachTrimmed()
}

// reachTrimmed counts originals that are trimmed, and whose files compacted segments
// still use.
func (w *world) reachTrimmed() {
	m, err := w.Latest(ctx)
	must(err)
	for _, s := range testtopic.Tier(m.Compacted).All() {
		if s.Moved && !slices.ContainsFunc(testtopic.Tier(m.Originals).All(), func(o *manifest.Segment) bool { return o.Object == s.Object }) {
			w.reach("a moved original that is trimmed")
			if s.Info.Counts.Aborts > 0 {
				w.reach("a moved original that is trimmed, with an aborted transaction")
			}
			return
		}
	}
}

func (w *world) takeSet(assignment string) {
	if len(w.t.Erasures) > 0 && strings.HasPrefix(assignment, "min_lag=") {
		return // see takeErase
	}
	w.tell("set %s", assignment)
	s, err := w.t.Settings.With(assignment)
	must(err)
	leavesEvents := w.t.Unfolded && s.Fold != manifest.FoldAll
	cannotLeave := leavesEvents && !w.t.Trimmed.IsNone()
	if cannotLeave {
		w.reach("refused: leaving fold=all after a trim")
	}
	if s.EventTimeOrder && s.Fold != manifest.FoldLast || s.DropKeyless && s.Fold == manifest.FoldAll || cannotLeave || w.historyTopic != nil && !allowsHistory(s) {
		if _, err := w.Commit(ctx, manifest.Change{Edit: manifest.Set{Was: w.t.Settings, Now: s}}); !errors.Is(err, manifest.ErrSetting) {
			fail("set came to %v, want it refused", err)
		}
		w.reach("refused: settings that can't be used together")
		return
	}
	w.Set(assignment)
	if s != w.t.Settings {
		t := w.t.Clone()
		t.Settings = s
		w.commit(t)
	}
	if leavesEvents {
		w.leaveEvents()
	}
}

// takeCollect collects. What it expires is the product's business, within what
// it was told to keep; that nothing else can be told apart from before is ours.
func (w *world) takeCollect(keep manifest.Keep, shutOut, whole bool) {
	if shutOut { // all jobs so far are done
		keep.MinJob = manifest.JobID(w.NewID())
	}
	w.tell("collect, keep the last %d and those since %s, shut out %v, whole %v", keep.Versions, keep.Since.Format(time.RFC3339), shutOut, whole)
	expired, err := w.collect(keep, whole)
	must(err)
	if !keep.PinsSince.IsZero() {
		clear(w.pins)
	}
	most := manifest.Version(0) // that may expire
	for _, v := range w.versions {
		if !v.Time.After(keep.Since) {
			most = v.number
		}
	}
	most = max(w.expired, min(most, manifest.Version(max(0, len(w.versions)-max(keep.Versions, 1)))))
	if expired < w.expired || expired > most {
		fail("versions before %d are expired, want %d to %d", expired, w.expired, most)
	}
	if expired > w.expired {
		w.reach("a collection that expires versions")
	}
	w.expired = expired
	w.catchUp() // it makes one version before and one after it deletes
	if !whole {
		return
	}
	for v := range w.expired {
		if !w.kept(v) {
			w.gone[v] = true
			w.reach("a version gone")
		}
	}
	again, err := w.PlanCollection(ctx, manifest.Keep{MinJob: keep.MinJob})
	must(err)
	for g, err := range again.Garbage(ctx) {
		must(err)
		fail("a collection has left %s", g.Key)
	}
}

// takeHold tags a version, moves a tag, or pins and unpins a version.
func (w *world) takeHold(d dice) {
	v := w.expired + manifest.Version(d.IntN(len(w.versions)-int(w.expired)))
	switch pinned, ok := w.pins[v]; {
	case d.oneIn(2):
		name, move := pick(d, "x", "y"), d.oneIn(2)
		w.tell("tag %q version %d, move %v", name, v, move)
		err := w.Tag(ctx, name, v, move)
		if was, taken := w.tags[name]; taken && was != v && !move {
			if !errors.Is(err, manifest.ErrTagExists) {
				fail("tag came to %v", err)
			}
			w.reach("refused: tag is taken")
			return
		}
		must(err)
		w.tags[name] = v
	case ok:
		w.tell("unpin version %d", v)
		must(w.Unpin(ctx, v, pinned))
		delete(w.pins, v)
	default:
		w.tell("pin version %d", v)
		w.pins[v] = w.NewID()
		must(w.Pin(ctx, v, w.pins[v]))
	}
}

// takeErase erases a key. The horizon of a topic with min_lag may then stop before or after entries of which
// nothing is left, so such a topic has none from then on.
func (w *world) takeErase(key []byte) {
	w.takeSet("min_lag=0s")
	w.tell("erase %q", key)
	r, err := w.jobs.Erase(ctx, w.Topic.Topic, [][]byte{key}, jobs.EraseOptions{Exact: true})
	if errors.Is(err, erase.ErrTagged) && len(w.tags) > 0 {
		w.reach("refused: a tag keeps the key")
		return
	}
	if !errors.Is(err, erase.ErrHeld) {
		must(err)
	}
	isShown := func(m *model.Row) bool { return bytes.Equal(m.Key, key) && m.Key != nil }
	if r.Time.IsZero() {
		for _, v := range views {
			if slices.ContainsFunc(w.t.List(v), isShown) {
				fail("erase came to %+v, and the %s has the key", r, v)
			}
		}
	} else {
		t := w.t.Clone()
		t.Erase(key)
		w.commit(t)
		w.expired = w.newest().number
		w.reach("a key erased")
		w.heldAtErasure = w.held()
	}
	for v := range w.expired {
		if !w.kept(v) {
			w.gone[v] = true
		}
	}
	w.catchUp()
	w.mayBePublished()
	waitsForKilledJob := slices.ContainsFunc(r.Held, func(h erase.Held) bool { return w.killedJobs[h.Job] })
	if err == nil {
		w.erasedInTables(key)
	} else if w.reach("an erasure that waits"); len(w.held()) == 0 && w.tables[lake] == nil && !waitsForKilledJob {
		fail("erase came to %+v, %v", r, err)
	}
	w.verify(err != nil && !w.isPublishing) // of a publish, verify sees only what it has written
}

// verify wants a topic without findings. isHeld says that a place still has an erased key.
func (w *world) verify(isHeld bool) {
	v, err := w.jobs.Verify(ctx, w.Topic.Topic, jobs.VerifyOptions{})
	if err == nil && isHeld || err != nil && !errors.Is(err, erase.ErrHeld) {
		fail("verify came to %+v, %+v, %v; a key is held: %v", v, v.Erased, err, isHeld)
	}
	if err == nil {
		return
	}
	for _, h := range v.Erased.Held {
		isRight := false
		switch h.By {
		case "tag", "reader":
			isRight = slices.Contains(w.held(), h.Version) && slices.Contains(w.heldAtErasure, h.Version)
		case "version": // its hold has ended, and no collection has deleted it yet
			isRight = slices.Contains(w.heldAtErasure, h.Version) && !w.gone[h.Version]
		case "job":
			isRight = w.killedJobs[h.Job]
			w.reach("an erasure that waits for a killed job")
		case string(manifest.PlaceDelta):
			isRight = w.tables[lake] != nil && w.reached["an erasure that waits"] > 0
		}
		if !isRight {
			fail("verify says that %+v has an erased key", h)
		}
	}
}
