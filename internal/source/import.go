package source

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Import is one topic while a job adds to it. A Source gets from it how the topic is read, and leaves its result in it.
type Import struct {
	*Job
	Topic  *manifest.Topic
	Latest *manifest.Manifest // before the import
	Saved  *reading.Import    // the options that the topic remembers
	Result Result

	Listing any // see Backlog.Listing; can be nil

	// Doubts are stored by the next commit, and at the end of an import that succeeds. A dry run only tells them.
	Doubts doubt.Pending

	// Follows says that the source is read again and again, as Env.Again allows.
	Follows bool

	// IsOfDatabase says that an import outside of a sync reads a database table.
	IsOfDatabase bool

	rejects *rejects       // nil: the first record that cannot be added stops the run
	choice  reading.Choice // of the last input
	binding *bindingChange
	order   order.Checker

	schemaOrigin   string // see Match.SchemaOrigin
	hasPlainValues bool   // a value that is not Avro has passed a schemaGuard, and may not be committed yet

	hasDoubted  bool // the import has raised a doubt
	isSearching bool // see dropsearch.go

	addProgress   func(bytes int64) // nil until the display has begun
	stopProgress  func()
	expectedBytes int64
	skipped       int
	mayStop       func() // is called after a commit; nil: the import cannot stop there
}

// Into calls add for each of the topics, and reports what it has added.
func (j *Job) Into(ctx context.Context, topics []string, add func(*Import) error) error {
	return j.Env.Each(ctx, topics, func(topic *manifest.Topic) (Result, error) { return j.importInto(ctx, topic, add) })
}

func (j *Job) importInto(ctx context.Context, topic *manifest.Topic, add func(*Import) error) (Result, error) {
	result, err := j.importKnowing(ctx, topic, nil, add)
	if found, ok := errors.AsType[foundDropped](err); ok {
		return j.importKnowing(ctx, topic, found, add)
	}
	return result, err
}

// importKnowing is one try of importInto, which takes some columns to drop as found.
func (j *Job) importKnowing(ctx context.Context, topic *manifest.Topic, found foundDropped, add func(*Import) error) (Result, error) {
	t, err := j.begin(ctx, topic)
	if err != nil {
		return Result{}, err
	}
	if found != nil {
		t.Saved.Findings().Add("", found...)
	}
	t.Result.Lag = NoLag // unless add says otherwise
	err = topic.Diagnose(ctx, add(t))
	if t.stopProgress != nil {
		t.stopProgress()
	}
	if err != nil && t.Result.Lag == NoLag {
		t.Result.Lag.IsKnown = false
	}
	t.Result.Lag.HasMoved = t.Result.State == ingest.Ingested
	if err == errStopped {
		return t.Result, t.report()
	}
	if err == nil {
		err = t.keepReading(ctx)
	}
	if err == nil {
		err = t.keepBinding(ctx)
	}
	if err == nil {
		err = t.keepDoubts(ctx)
	}
	if err == nil {
		err = t.settleDeleteColumn(ctx)
	}
	if err == nil {
		err = t.listDoubts(ctx)
	}
	if err == nil {
		err = t.report()
	}
	return t.Result, err
}

// keepDoubts stores the doubts that no commit of the import has taken.
func (t *Import) keepDoubts(ctx context.Context) error {
	if !t.Doubts.Any() {
		return nil
	}
	return t.CommitState(ctx, manifest.Append{})
}

// settleDeleteColumn removes the doubt about the columns of delete-when once inputs have had them all.
func (t *Import) settleDeleteColumn(ctx context.Context) error {
	mayHaveDoubt := t.hasDoubted || t.Latest.HasDoubt(manifest.DoubtDeleteColumn)
	if !mayHaveDoubt || !t.Saved.Findings().Markers().AreFound() {
		return nil
	}
	m, err := t.Topic.Recent(ctx)
	if err != nil || !m.HasDoubt(manifest.DoubtDeleteColumn) {
		return err
	}
	return t.CommitState(ctx, manifest.Append{Settles: m.SettledBy(jobreport.Report{Job: jobreport.DeleteColumnFound})})
}

func (t *Import) noteDoubt(d manifest.Doubt) {
	t.hasDoubted = true
	if t.Env.Doubted != nil {
		t.Env.Doubted(d)
	}
}

// listDoubts gives the result the doubts of the topic. It takes no request if there can be none.
func (t *Import) listDoubts(ctx context.Context) error {
	if !t.hasDoubted && len(t.Latest.Doubts) == 0 {
		return nil
	}
	m, err := t.Topic.Recent(ctx)
	if err == nil {
		t.Result.Doubts = m.Doubts
	}
	return err
}

// ExpectBytes begins the display of progress, for an input of a known size.
func (t *Import) ExpectBytes(size int64) {
	t.expectedBytes = max(t.expectedBytes, size)
	if t.addProgress == nil {
		t.addProgress, t.stopProgress = t.Env.Progress(t.Topic.Name(), size)
	}
}

// Progress adds bytes of the input to the display.
func (t *Import) Progress(bytes int64) {
	t.ExpectBytes(0)
	t.addProgress(bytes)
}

// RepeatsRejects says that an earlier import has kept all rejects of this one. They are then only counted.
func (t *Import) RepeatsRejects() {
	if t.rejects != nil {
		t.rejects.areRepeated = true
	}
}

// NameRejects makes the rejects from now on say which file they come from.
func (t *Import) NameRejects(file string) {
	if t.rejects != nil {
		t.rejects.file = file
	}
}

// NewObserver returns the observer of one input.
func (t *Import) NewObserver() ingest.Observer { return &watch{Import: t} }

// LeftAfter returns what the latest version lacks after an import. If it cannot be read, the backlog is unknown.
func (t *Import) LeftAfter(ctx context.Context, beyond func(context.Context, *manifest.Manifest) (Lag, error)) (left Lag) {
	m, err := t.Topic.Recent(ctx)
	if err == nil {
		left, err = beyond(ctx, m)
	}
	left.IsKnown = err == nil
	return left
}

// CommitState commits an append without messages, and the pending doubts with it.
func (t *Import) CommitState(ctx context.Context, edit manifest.Append) error {
	return t.CommitStateFor(ctx, func(*manifest.Manifest) (manifest.Append, error) { return edit, nil })
}

// CommitStateFor is CommitState for an edit that depends on the latest version. After a conflict it calls editFor again.
// An error of editFor ends the call, even if it is a conflict.
func (t *Import) CommitStateFor(ctx context.Context, editFor func(base *manifest.Manifest) (manifest.Append, error)) error {
	taken := t.Doubts.Take()
	var final error // an error that another try would meet again
	err := conflict.Policy{On: []error{manifest.ErrConflict}}.Retry(ctx, t.Topic, func() error {
		base, err := t.Topic.Latest(ctx)
		if err != nil {
			return err
		}
		edit, err := editFor(base)
		if err != nil {
			final = err
			return nil
		}
		edit.After = base.Last
		edit.Doubts = slices.Concat(edit.Doubts, taken)
		_, err = t.Topic.Commit(ctx, manifest.Change{Base: base, Edit: edit})
		if errors.Is(err, manifest.ErrReserved) {
			final = err
			return nil
		}
		return err
	})
	err = cmp.Or(err, final)
	if err != nil {
		t.Doubts.PutBack(taken)
	}
	return err
}

func (j *Job) begin(ctx context.Context, topic *manifest.Topic) (t *Import, err error) {
	if j.Rejects == topic.Name() {
		return nil, Usagef("{rejects} names the topic itself, want another one or a file")
	}
	t = &Import{Job: j, Topic: topic}
	t.order.MaxMemory = j.Env.MaxMemory
	if j.Env.Doubted == nil {
		t.Doubts.Warn = func(text string) { t.Warn(strings.ReplaceAll(text, "TOPIC", shell.Quote(topic.Name()))) }
	}
	t.Doubts.Found = t.noteDoubt
	if t.Latest, err = topic.Recent(ctx); err != nil {
		return nil, err
	}
	if t.Saved, err = reading.Begin(ctx, topic, t.Latest, j.ResetReading); err != nil {
		return nil, err
	}
	t.Saved.IsAgain = j.Env.ResyncOf != nil
	if err := t.chooseSchemaStyle(ctx); err != nil {
		return nil, err
	}
	if j.Rejects != "" {
		t.rejects = &rejects{of: topic, env: &j.Env, name: j.Rejects, folder: j.folder}
		if other := j.Env.RejectsOf; other != nil {
			t.rejects.of, t.rejects.env, t.rejects.hold = other.Topic, &other.Env, other.Hold
		}
	}
	t.Result = Result{Topic: topic.Name(), Result: t.Nothing(ingest.Empty)}
	return t, nil
}

// BeginEmpty returns an import into a topic as it will be when it is created, for a dry run. That topic exists only in memory.
func (j *Job) BeginEmpty(ctx context.Context) (*Import, error) {
	defaults, err := manifest.Defaults(ctx, j.Env.Store, j.Env.Topics)
	if err != nil {
		return nil, err
	}
	empty := manifest.NewTopic{Name: "not-created-yet", Settings: defaults, Set: j.Env.NewSettings}
	topic, err := manifest.Create(ctx, new(mem.Store), empty, manifest.Env{Now: j.Env.Topics.Now, MaxMemory: j.Env.Topics.MaxMemory})
	if err != nil {
		return nil, err
	}
	return j.begin(ctx, topic)
}

// errStopped says that Env.Stop has ended an import.
var errStopped = errors.New("the import was stopped")

// Stoppable returns a context for reading that ends after a commit if Env.Stop says so. done takes the error of
// the import, which is errStopped then: the next one meets any other again.
func (t *Import) Stoppable(ctx context.Context) (_ context.Context, done func(error) error) {
	ctx, cancel := context.WithCancelCause(ctx)
	t.mayStop = func() {
		if t.Env.Stop != nil && !t.Snapshot && t.Env.Stop() {
			cancel(errStopped)
		}
	}
	return ctx, func(err error) error {
		cancel(nil)
		if err != nil && context.Cause(ctx) == errStopped {
			if !errors.Is(err, context.Canceled) && !errors.Is(err, errStopped) {
				t.Warn("the import has failed when its time was over; the next one tries again", "err", err)
			}
			return errStopped
		}
		return err
	}
}

// Nothing is the result of an input that was not read.
func (t *Import) Nothing(state ingest.State) ingest.Result {
	return ingest.Result{State: state, First: segments.None, Last: segments.None, Version: t.Latest.Version}
}

// report tells the result, and returns an error if there were rejects. A job that follows its source goes on
// after rejects, and is silent while nothing is new.
func (t *Import) report() error {
	rejected := t.rejects.errRejected(&t.Result.Result)
	switch follows := t.Follows; {
	case follows && rejected != nil:
		t.Warn(rejected.Error())
		rejected = nil
	case follows && t.Result.State == ingest.AlreadyIngested:
		return nil
	}
	return cmp.Or(t.Env.Done(&t.Result), rejected)
}

// Warn tells the user something about the topic.
func (t *Import) Warn(message string, attributes ...any) {
	t.Env.Log.Warn(message, append([]any{"topic", t.Topic.Name()}, attributes...)...)
}

// Add adds the result of one more input.
func (t *Import) Add(r *ingest.Result) {
	sum := &t.Result
	if r.State == "" { // it failed before it began
		return
	}
	if r.State == ingest.Ingested || sum.State == ingest.Empty {
		sum.State = r.State
	}
	if sum.First.IsNone() {
		sum.First = r.First
	}
	if !r.Last.IsNone() {
		sum.Last = r.Last
	}
	sum.Messages += r.Messages
	sum.Duplicates += r.Duplicates
	sum.Skipped += r.Skipped
	sum.Rejected += r.Rejected
	sum.Gaps += r.Gaps
	sum.Lines += r.Lines
	sum.Lacks += r.Lacks
	sum.Ahead = max(sum.Ahead, r.Ahead)
	sum.Waits = sum.Waits || r.Waits
	sum.Version = max(sum.Version, r.Version)
}

// watch is the ingest.Observer of one input. It turns events into log lines and progress.
type watch struct {
	*Import
	bytes int64
}

func (w *watch) Progressed(p ingest.Progress) {
	w.Progress(p.Bytes - w.bytes)
	w.bytes = p.Bytes
}

func (w *watch) SegmentCommitted(e ingest.SegmentCommitted) {
	w.Env.Log.Info(e.String(), "topic", w.Topic.Name())
	if w.mayStop != nil {
		w.mayStop()
	}
}

// shownSkips is how many messages that are skipped have a warning each.
const shownSkips = 20

func (w *watch) Skipped(e ingest.Skipped) {
	w.skipped++
	if w.skipped <= shownSkips {
		w.Warn(e.String())
	}
}

func (w *watch) Overtaken(e ingest.Overtaken) { w.Env.Log.Info(e.String(), "topic", w.Topic.Name()) }
