package compactor

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
	"github.com/ledgerfold/ledgerfold/internal/topic/preview"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Job says how a run works. The zero value is ready to use.
type Job struct {
	ID      manifest.JobID // names the folder of all objects that the run writes; "": a new id
	Writer  string         // program and version, kept in segments: "ledgerfold 1.2.3"
	Policy  Policy
	Observe func(Event) // is called with one event at a time, and must not block; nil: nothing

	// ChecksOrder is for the backfills of this module. It makes NewPlan return a plan whose resolve tasks set TaskOutcome.HasOlderRows.
	ChecksOrder bool

	// Preview is for the jobs of this module. It gets the segments that the run is about to commit, and can be nil.
	Preview *preview.Channel

	// MaxTries is how often in a row a run may lose against other writers before it
	// gives up. 0: 5.
	MaxTries int

	// Until ends the run early, without an error, when it ends: the run drops what it
	// is working on, and keeps what it has committed. If Until has a deadline, the run
	// commits in small steps, so that there is something to keep. A commit that has
	// begun is completed, so Until should end some seconds before the program has to.
	Until context.Context
}

// State is what a run has come to.
type State string

// The states of a run.
const (
	StateCompacted        State = "compacted"         // the horizon or the live rows have changed
	StateAlreadyCompacted State = "already_compacted" // the horizon was the last position
	StateNothingToDo      State = "nothing_to_do"     // the topic is empty, or a transaction or the lag holds the horizon
	StateQuarantined      State = "quarantined"       // a segment that can't be read holds the horizon
)

// Result is what a run has done.
type Result struct {
	Topic           string            `json:"topic"`
	State           State             `json:"state"`
	Version         manifest.Version  `json:"version,string"` // that the run made, or found
	Horizon         segments.Position `json:"horizon"`
	manifest.Report                   // of all steps together

	Moved   Moved `json:"moved"`
	Wrote   Wrote `json:"wrote"`             // without manifests
	Resumed bool  `json:"resumed,omitempty"` // it completed the plan of a run that was killed
	Stop    Stop  `json:"stop"`              // which limit holds the horizon
	Left    *Left `json:"left,omitempty"`    // if time or memory was the limit

	Quarantined []manifest.Quarantined `json:"quarantined,omitempty"`

	Manifest  *manifest.Manifest `json:"-"` // of Version
	Planned   Cost               `json:"-"` // sum of Plan.Cost of the steps that were committed
	Overtaken int                `json:"-"` // how often another writer was faster
}

// Run compacts a topic as far as its limits allow. Any number of runs and appends may
// work on a topic at the same time. A run that loses against another one deletes what
// it has written and plans again; after MaxTries its error is manifest.ErrConflict.
//
// Most runs commit once. Keys that do not fit into the memory go to a temporary file. A run
// that lacks the time, or the room for that file, commits in steps, each with a horizon of its own. After an error, the steps before it stay, and
// the topic is as they left it; but after manifest.ErrUnknown the last step may have
// been committed, too. The next run finds out by itself.
//
// A segment that can't be read is no error. It is quarantined, and the topic is
// compacted up to it.
func Run(ctx context.Context, t *manifest.Topic, job Job) (Result, error) {
	r, err := newRun(t, job)
	if err == nil {
		err = r.run(ctx)
	}
	if err != nil {
		return Result{}, fmt.Errorf("compact %q: %w", t.Name(), err)
	}
	return r.result, nil
}

// run is a run, or the work of one process on a plan that several share.
type run struct {
	topic   *manifest.Topic
	job     Job
	now     time.Time // for lag and retention, the same in all steps
	objects objects
	events  emitter
	damage

	commit manifest.CommitID // of the step
	goal   *Reach            // where the run would end with enough time and memory; nil before the first step
	pace   float64           // bytes of work in a second

	hasRead bool // a version
	changed bool // a step was committed
	result  Result
}

const (
	firstPace = 16 << 20          // a wrong guess costs one more commit, or a step that is dropped
	unlimited = math.MaxInt64 / 4 // bytes of work
	forever   = time.Duration(math.MaxInt64)
)

func newRun(t *manifest.Topic, job Job) (*run, error) {
	if job.MaxTries == 0 {
		job.MaxTries = 5
	}
	r := &run{topic: t, job: job, now: t.Now(), pace: firstPace}
	r.objects.topic, r.events.observe = t, job.Observe
	r.result, r.checked = Result{Topic: t.Name()}, make(map[string]bool)
	return r, job.Policy.Validate()
}

// latest reads the latest version of the topic.
func (r *run) latest(ctx context.Context) (*manifest.Manifest, error) {
	read := r.topic.Latest
	if !r.hasRead { // later reads must show who has overtaken the run
		read, r.hasRead = r.topic.Recent, true
	}
	m, err := read(ctx)
	if err == nil && r.job.ID == "" {
		r.job.ID = r.topic.NewJobID(m)
	}
	return m, err
}

// retry repeats work of a single commit after each conflict, as often as the job allows.
func (r *run) retry(ctx context.Context, work func() error) error {
	return conflict.Policy{On: []error{manifest.ErrConflict}, MaxTries: r.job.MaxTries}.Retry(ctx, conflict.AtOnce, work)
}

// errTimeUp ends the work of a run when its time is up.
var errTimeUp = errors.New("time is up")

// run takes steps until it is at its goal or out of time. What is appended meanwhile
// lies behind the goal, so the run ends.
func (r *run) run(ctx context.Context) error {
	work, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if r.job.Until != nil {
		defer context.AfterFunc(r.job.Until, func() { cancel(errTimeUp) })()
	}
	lost := 0
	for work.Err() == nil && r.timeLeft() > 0 {
		done, err := r.step(ctx, work)
		err = r.topic.Diagnose(work, err)
		switch {
		case err == nil && done:
			return nil
		case err == nil:
			lost = 0
		case errors.Is(err, errAgain):
		case errors.Is(err, errNoDisk): // it cannot happen again
			r.job.Policy.lacksDisk = true
		case errors.Is(err, manifest.ErrConflict):
			lost++
			r.result.Overtaken++
			r.events.emit(Event{Kind: Overtaken, Commit: r.commit}, "overtaken in try %d: %v", lost, err)
			if lost == r.job.MaxTries {
				return fmt.Errorf("%d tries: %w", lost, err)
			}
			if !r.changed {
				r.goal = nil // another run may be there already
			}
		case errors.Is(err, manifest.ErrUnknown), context.Cause(work) != errTimeUp, !errors.Is(err, context.Canceled):
			return err
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return r.topic.Diagnose(ctx, r.outOfTime(ctx))
}

// timeLeft is how long the run may still work.
func (r *run) timeLeft() time.Duration {
	if r.job.Until != nil {
		if end, ok := r.job.Until.Deadline(); ok {
			return time.Until(end)
		}
	}
	return forever
}

// outOfTime completes the result of a run that did not get to its goal.
func (r *run) outOfTime(ctx context.Context) error {
	latest, err := r.topic.Latest(ctx)
	if err != nil {
		return err
	}
	m, err := segmentsOf(ctx, latest, r.job.Policy)
	if err != nil {
		return err
	}
	r.found(latest, StopDeadline)
	through := m.MaxRead
	if r.goal != nil {
		through = r.goal.Through
	}
	left := leftOf(m, segments.Range{After: m.Horizon, Through: through})
	r.result.Left = left
	r.events.emit(Event{Kind: OutOfTime}, "out of time: %d originals through %s are left, with %d rows in %d bytes",
		left.Segments, left.Through, left.Rows, left.Bytes)
	return nil
}

// step moves the horizon as far as the limits allow, by one commit, and reports whether the
// run is at its goal. Its work ends with work, but a commit only with ctx.
func (r *run) step(ctx, work context.Context) (done bool, err error) {
	m, err := r.latest(work)
	if err != nil {
		return false, err
	}
	r.commit = r.topic.NewCommitID()
	if err := r.lift(ctx, work, m); err != nil {
		return false, err
	}
	done, err = r.compact(ctx, work, m)
	if err != nil {
		err = r.quarantine(ctx, work, m, err)
	}
	return done, err
}

// compact plans a step, does it, and commits the result.
func (r *run) compact(ctx, work context.Context, latest *manifest.Manifest) (done bool, err error) {
	if err := latest.CheckCompactable(); err != nil {
		return false, err
	}
	m, err := segmentsOf(work, latest, r.job.Policy)
	if err != nil {
		return false, err
	}
	if r.goal == nil {
		goal, err := goalOf(work, r.topic, m, r.now)
		if err != nil {
			return false, err
		}
		r.goal = &goal
	}
	began := r.timeLeft()
	budget := int64(min(r.pace*began.Seconds()/2, unlimited))
	to, policy := r.job.Policy.forStep(m, reach(m, *r.goal, quarantined(m), timeLimit(m, budget)))
	to = preferPoint(m, to)
	expired, err := findExpired(work, r.topic, m, to.Through, r.now)
	if err != nil {
		return false, err
	}
	w := &worker{run: r, m: m, plan: newPlan(m, to, *r.goal, expired, r.now, policy), policy: policy, budget: budget, cost: costOfStep(m, to)}
	if w.plan.IsEmpty() {
		r.found(latest, to.Stop)
		return true, nil
	}
	r.objects.begin(r.job.ID, "")
	if w.canResume() {
		if err := w.resume(work); err != nil {
			return false, err
		}
	}
	r.events.emit(Event{Kind: Planned, Commit: r.commit, Steps: w.plan.events()},
		"planned from version %d: fold %s (%s), %d originals, %d tasks",
		m.Version, w.plan.Range(), w.plan.Stop, len(w.plan.Inputs), len(w.plan.Tasks))
	if err := w.finish(ctx, work); err != nil {
		return false, err
	}
	if took := began - r.timeLeft(); took > 0 {
		r.pace = float64(w.cost) / took.Seconds()
	}
	return !w.resumed && to.Stop != StopMemory && to.Stop != StopDeadline, nil
}

// events returns Event.Steps for a plan.
func (p *Plan) events() int {
	if p.isShuffled() {
		return 2*len(p.Inputs) + p.of(TaskResolve)*p.Parts + p.of(TaskWrite) + 1
	}
	return len(p.Inputs) + len(p.Tasks) + 1
}

// found updates the result with what is true in m.
func (r *run) found(m *manifest.Manifest, stop Stop) {
	res := &r.result
	res.Manifest, res.Version, res.Horizon, res.Quarantined, res.Stop = m, m.Version, m.Horizon, m.Quarantined, stop
	switch {
	case len(m.Quarantined) > 0:
		res.State = StateQuarantined
	case r.changed:
		res.State = StateCompacted
	case m.Horizon == m.Last && !m.Last.IsNone():
		res.State = StateAlreadyCompacted
	default:
		res.State = StateNothingToDo
	}
}

// worker is one process that works on a plan.
type worker struct {
	*run
	m      *version // for which the plan is valid
	plan   *Plan
	policy Policy

	budget, cost int64 // bytes of work that the step may take, and that it takes

	checkpoint *checkpoint // nil: none is kept
	isShared   bool        // the plan's tasks are done one at a time, by any processes
	isDraft    bool        // the plan is a step of a rebuild, which commits only segments
	resumed    bool        // the plan is that of a job that was killed
	moved      Moved
	pages      keypages.Store
	lookups    []*lookup
}

// canResume reports whether the plan is worth a checkpoint. A run with a deadline has small
// plans.
func (w *worker) canResume() bool { return w.timeLeft() == forever && w.plan.of(TaskWrite) > 1 }

// finish does the tasks of the plan that are not done yet, and commits the result.
func (w *worker) finish(ctx, work context.Context) error {
	edit, err := w.do(work)
	if err != nil {
		w.objects.discard(ctx) // no commit was tried
		return err
	}
	return w.commitPlan(ctx, edit)
}

// do does the tasks of the plan that are not done yet, and returns what is to be committed.
func (w *worker) do(ctx context.Context) (*manifest.Compact, error) {
	defer w.pages.Close()
	if w.plan.isShuffled() {
		return w.newShuffle().do(ctx)
	}
	f, err := w.fold(ctx)
	if err != nil {
		return nil, err
	}
	if err := w.beginCheckpoint(ctx); err != nil {
		return nil, err
	}
	d, err := w.agreeOn(ctx, f.divide(w.plan, w.m.Settings))
	if err != nil {
		return nil, err
	}
	all, err := w.writeAll(ctx, d.Ranges, w.writerOf(f))
	if err != nil {
		return nil, err
	}
	return w.edit(ctx, f, all)
}

// beginCheckpoint saves the plan if that is worth it.
func (w *worker) beginCheckpoint(ctx context.Context) (err error) {
	if w.checkpoint == nil && w.canResume() {
		w.checkpoint, err = newCheckpoint(ctx, w.topic, w.job.ID, w.m, w.plan)
	}
	return err
}

// writeAll does the write tasks that are not done yet, and joins the results of all.
func (w *worker) writeAll(ctx context.Context, ranges []segments.Range, write rangeWriter) (*written, error) {
	all := new(written)
	for i := range ranges {
		one, err := w.writeTask(ctx, i, ranges, write)
		if err != nil {
			return nil, err
		}
		all.join(one)
	}
	w.job.Preview.Offer(all.Segments)
	return all, nil
}

// fold finds which rows are left of all segments that the plan is about.
func (w *worker) fold(ctx context.Context) (*folded, error) {
	sources, err := w.open(ctx)
	if err != nil {
		return nil, err
	}
	return w.foldSources(ctx, sources)
}

// foldSources is fold for segments that are open.
func (w *worker) foldSources(ctx context.Context, sources []*source) (*folded, error) {
	v, err := w.resolveAll(ctx, sources)
	if err != nil {
		return nil, err
	}
	f, err := w.settleSources(ctx, sources, v)
	if err != nil {
		return nil, err
	}
	f.spare(w.plan.Range(), w.m)
	if w.policy.Frequent {
		w.stopSparingSparse(f)
	}
	return f, checkAccount(f.report.Rows)
}

// settleSources finds which rows are left of some sources, after the verdict on them.
func (w *worker) settleSources(ctx context.Context, sources []*source, v *verdict) (*folded, error) {
	var changed []*source
	expire := set(slices.Concat(w.plan.Expire, w.plan.ExpireValues))
	for i, s := range sources {
		if s.older && (v.rows[i].bits != nil || expire[s.segment.Object]) {
			changed = append(changed, s)
		}
	}
	if err := loadAll(ctx, changed); err != nil {
		return nil, err
	}
	if err := w.loadExpired(ctx, changed); err != nil {
		return nil, err
	}
	if err := w.spareRenewed(ctx, sources, v); err != nil {
		return nil, err
	}
	return settle(sources, v, w.plan, w.m.Settings), nil
}

// edit puts the results of the write tasks together, reclaims, rolls up, and writes the deletion
// vectors of older segments. The retention of tombstones begins now, however long ago
// their segments were written.
func (w *worker) edit(ctx context.Context, f *folded, all *written) (*manifest.Compact, error) {
	if all.Rows != f.report.Rows.Kept {
		return nil, fmt.Errorf("%w: %d rows are kept, but the new segments have %d", manifest.ErrInvariant, f.report.Rows.Kept, all.Rows)
	}
	for i := range all.Segments {
		all.Segments[i].CompactedAt = w.now
	}
	reclaims, err := w.reclaim(ctx, f)
	if err != nil {
		return nil, err
	}
	deletions, err := w.writeDeletions(ctx, f)
	if err != nil {
		return nil, err
	}
	rolled := all.RolledUp
	if !w.plan.isShuffled() {
		if rolled, err = w.rollUp(ctx, manifest.All, f.sources); err != nil {
			return nil, err
		}
	}
	locators, err := w.relocate(ctx, w.compactedAfter(reclaims, all.Segments, f.rewritten))
	if err != nil {
		return nil, err
	}
	w.moved = all.Moved
	return &manifest.Compact{
		Was: w.m.Manifest, From: w.plan.From, To: w.plan.To, Inputs: w.plan.Inputs, Outputs: all.Segments,
		Deletions: deletions, Reclaims: reclaims, Locators: locators, Report: f.report,
		RollUps: rolled.Done, RolledUp: rolled.through(w.m), ValuesSince: w.plan.ValuesSince, IsSaved: w.checkpoint != nil,
		TombstonesExpired: tombstonesExpired(w.m, w.plan),
	}, nil
}

// tombstonesExpired returns the entry through which a plan drops all tombstones, which time travel needs to know. There is
// none if the plan keeps a tombstone before one that it drops, as after clocks that disagreed.
func tombstonesExpired(m *version, p *Plan) segments.Null[segments.Position] {
	through, keepsSome := segments.None, false
	for _, s := range m.compacted {
		switch {
		case s.LiveTombstones == 0:
		case !slices.Contains(p.Expire, s.Object):
			keepsSome = true
		case keepsSome:
			return segments.Null[segments.Position]{}
		default:
			through = s.Range.Through
		}
	}
	if p.ExpireNew {
		return segments.Null[segments.Position]{V: p.To, Valid: !keepsSome}
	}
	return segments.Some(through)
}

// commitPlan makes the next version, and completes the result.
func (w *worker) commitPlan(ctx context.Context, edit *manifest.Compact) error {
	next, err := w.topic.Recent(ctx)
	if err == nil {
		next, err = w.topic.Commit(ctx, manifest.Change{Commit: w.commit, Job: w.objects.job, Base: next, Edit: *edit})
	}
	if err != nil {
		if hasLost(err) {
			w.objects.discard(ctx)
		}
		return err
	}
	w.objects.keep()
	w.changed = true
	w.found(next, w.plan.Stop)
	w.result.Left, w.result.Wrote = w.plan.Left, w.objects.wrote
	w.result.Resumed = w.result.Resumed || w.resumed
	w.result.Moved.add(w.moved)
	w.result.Planned.add(w.plan.Cost)
	addReport(&w.result.Report, edit.Report)
	w.events.emit(Event{Kind: Committed, Commit: w.commit}, "committed version %d: horizon %s, %d rows in, %d kept",
		next.Version, next.Horizon, edit.Report.Rows.In, edit.Report.Rows.Kept)
	if w.checkpoint != nil {
		_ = w.topic.DeleteCheckpoints(ctx, w.checkpoint.job) // what is left is deleted by a collection
	}
	return nil
}

// hasLost reports whether a commit with this error has certainly lost. Only then may its objects be deleted: if the
// outcome is unknown, a version may name them.
func hasLost(err error) bool {
	return errors.Is(err, manifest.ErrConflict) || errors.Is(err, manifest.ErrFenced) || errors.Is(err, manifest.ErrTopicNotFound)
}

// addReport adds the account of the next step to sum.
func addReport(sum *manifest.Report, next manifest.Report) {
	addAccount(&sum.Rows, next.Rows)
	sum.Older.Superseded += next.Older.Superseded
	sum.Older.Deleted += next.Older.Deleted
	sum.Older.Expired += next.Older.Expired
}

func addAccount(a *manifest.RowAccount, b manifest.RowAccount) {
	a.In += b.In
	a.Kept += b.Kept
	a.Superseded += b.Superseded
	a.Deleted += b.Deleted
	a.Aborted += b.Aborted
	a.Markers += b.Markers
	a.Expired += b.Expired
	a.KeylessDropped += b.KeylessDropped
}

// Event is something that a run has done.
type Event struct {
	Kind   EventKind
	Text   string            // a line for the log
	Steps  int               // of Planned: how many events Scanned, Resolved, SegmentWritten and SegmentMoved to expect, about
	Left   int               // of Resolved: how many ranges of keys are left
	Commit manifest.CommitID // of Planned, Overtaken and Committed
}

// EventKind is what has happened.
type EventKind int

// The kinds of events.
const (
	Planned          EventKind = iota
	Scanned                    // a new original is open
	Resolved                   // a range of keys is resolved
	SegmentWritten             // a compacted segment is stored
	SegmentMoved               // an original became a compacted segment as it is
	Rewritten                  // neighbouring segments were reclaimed or rolled up
	DeletionsWritten           // an older segment got a new deletion vector
	Overtaken                  // another writer was faster, and the run plans again
	Quarantined                // a segment can't be read
	Lifted                     // quarantined segments can be read again
	OutOfTime
	Committed
)

// emitter passes on one event at a time.
type emitter struct {
	mu      sync.Mutex
	observe func(Event)
}

func (e *emitter) emit(event Event, format string, args ...any) {
	if e.observe == nil {
		return
	}
	event.Text = fmt.Sprintf(format, args...)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.observe(event)
}
