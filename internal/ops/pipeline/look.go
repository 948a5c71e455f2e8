package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// task is the part of a cycle for one topic.
type task struct {
	*cycle
	source *spec
	match  *source.Match // nil: the source has none for the topic
	store  *recent
	used   func() compactor.Cost
	mark   marks
	pages  keypages.Handover

	grouped *manifest.Manifest // the version that its group or its origin has read, until the look takes it; can be nil
	looked  *manifest.Manifest // the version of the look, until a turn takes it; can be nil
	opened  *manifest.Topic    // that has read that version; nil if there is none, or if a group has read it

	absence    error // why there is no match, if its group knows
	holdsGroup bool  // it could not be asked for the source of the topic, so it must keep the topic's records

	history      *task                 // of the topic's history; nil unless that is kept
	historyState manifest.HistoryState // that the cycle gives to it
	historyName  string

	hasHadTurn bool
	notes      sync.WaitGroup // requests that store notes, and that only the next job on the topic must wait for
	markErr    error          // of these

	needs    needs
	rank     instant     // the lowest gets the next turn
	outcome  turnOutcome // of its last turn
	memory   int64       // that its turn may take, in bytes
	isNew    bool        // the topic is not in the listing of the cycle
	wasEmpty bool        // it had no messages at the look
	hadTable bool        // the last turn has left one in the place where this one publishes

	hasBackfill bool // that was unfinished at the look

	backlog   source.Backlog // at the look
	imported  importState
	remaining source.Lag    // after the last look or import
	importErr error         // of the last look or import
	published time.Time     // zero: the table has got no version
	checked   publish.Depth // how closely this cycle has checked the table

	seen     *manifest.Manifest // what the health needs of the last version that was read; nil: none was
	foreseen []manifest.Doubt   // by a dry run

	result    Result
	sourceErr error // that is not of this topic alone
	errs      []error
}

// needs are the steps that are due.
type needs struct {
	create, set, resync, ingest, update, check, collect, verify bool

	switchHistory, fill bool
}

func (n needs) any() bool { return n != needs{} }

// needsTurn reports whether the topic or its history has work.
func (t *task) needsTurn() bool { return t.needs.any() || t.history != nil && t.history.needs.any() }

func (c *cycle) newTask(s *spec, topic string, match *source.Match, sourceErr error) *task {
	t := &task{cycle: c, source: s, match: match, sourceErr: sourceErr, mark: c.marks[c.markFolder(topic)]}
	t.result = Result{Topic: topic, Source: s.from, State: UpToDate}
	if topic == c.Only && c.committed.Messages > 0 {
		t.result.State, t.result.Messages, t.result.Rejected = Synced, c.committed.Messages, c.committed.Rejected
	}
	t.store = &recent{objects: make(map[string][]byte)}
	t.store.Store, t.used = jobs.Counting(c.Store)
	return t
}

// look finds out what the topic needs. If that is nothing, it has taken four requests.
func (t *task) look(ctx context.Context) {
	defer t.clock()()
	switch {
	case t.sourceErr != nil:
		t.importErr = t.sourceErr
	case t.result.Topic == "":
		t.result.State = Waiting
		t.log.Warn("no topic matches the pattern yet", "source", t.source.from)
	case t.match == nil && t.result.HistoryOf == "":
		t.result.State = Gone
		if t.source.excludes(t.result.Topic) || t.hasOnlyBeenRefused(ctx) {
			t.remaining = source.Excluded
			break
		}
		t.remaining = source.Lag{}
		t.importErr = fs.ErrNotExist // a lost permission looks the same, and must raise the alarm
		warning := "the source of the topic is gone; the topic and its table stay."
		if t.absence != nil {
			warning = t.absence.Error()
		}
		t.log.Warn(warning+" To retire the topic instead, add `exclude: ["+t.result.Topic+"]` to its source", "topic", t.result.Topic, "source", t.source.from)
	}
	if t.result.Topic == "" {
		return
	}
	isTableSame, endCheck := t.beginTableCheck(ctx)
	defer endCheck()
	m := t.grouped
	t.grouped = nil
	if m == nil && !t.step(ctx, "the store", func() (err error) { m, err = t.latest(ctx); return err }) {
		return
	}
	if err := t.checkIsNoHistory(m); err != nil {
		t.errs = append(t.errs, err)
		return
	}
	t.see(ctx, m)
	switch {
	case t.Resync != "" && m != nil && t.result.HistoryOf == "":
		t.step(ctx, "the source", func() error { return t.lookForResync(ctx) })
	case t.match != nil:
		t.step(ctx, "the source", func() error { return t.lookAtSource(ctx, m) })
	}
	switch {
	case m != nil:
		if !t.step(ctx, "the store", func() error { return t.lookAtTopic(m, isTableSame) }) {
			t.needs = needs{}
		}
	case t.needs.ingest:
		t.needs.create = true
		t.needs.update = true
		t.result.Set = t.source.settings
	case t.backlog.IsRefused:
		t.needs.create = true
	default:
		return
	}
	t.planHistory(ctx, m)
	switch {
	case t.hasReadMuch():
		t.store.bypass()
		t.opened = nil
	case t.needs.ingest:
		t.looked = m
	default:
		t.opened = nil
	}
	t.rank = t.mark.turn
	t.wasEmpty = m == nil || m.Last.IsNone()
	t.memory = memoryFor(t.result.Backlog, &t.backlog, m)
	if t.history != nil {
		t.memory = max(t.memory, t.history.memory)
	}
	t.hasBackfill = m != nil && m.UnfinishedBackfill() != ""
	if t.needs.resync || t.hasBackfill {
		t.memory = math.MaxInt64
	}
	t.result.Steps = t.steps()
	if t.source.publishes && t.Catalog == "" {
		t.result.Table = cmp.Or(t.source.tableFor(t.result.Topic), t.Jobs.TableAddress(t.result.Topic))
	}
}

// hasOnlyBeenRefused reports whether the topic is of a table that has never been read, so that nothing is lost if that is gone.
func (t *task) hasOnlyBeenRefused(ctx context.Context) bool {
	if t.source.Group == "" {
		return false
	}
	m := t.grouped
	if m == nil {
		m, _ = t.latest(ctx) // the look reports an error
	}
	return m != nil && m.Last.IsNone() && m.Database() == nil && t.mark.table == 0
}

// hasReadMuch reports whether the task has read more than it may keep while it waits, since a thousand tasks may wait.
func (t *task) hasReadMuch() bool { return t.used().ReadBytes > 128<<10 }

func (t *task) open(ctx context.Context) (*manifest.Topic, error) {
	if t.isNew {
		return manifest.Open(ctx, t.store, t.result.Topic, t.topicEnv())
	}
	return t.listing.Open(ctx, t.store, t.result.Topic, manifest.Version(t.mark.version), t.topicEnv())
}

// latest returns the latest version, or nil if there is no such topic.
func (t *task) latest(ctx context.Context) (*manifest.Manifest, error) {
	topic, err := t.open(ctx)
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	m, err := topic.Latest(ctx)
	if err == nil && t.source.Group == "" {
		t.opened = topic
	}
	_, err = jobs.Deleted(ctx, t.store, topic.Name(), err)
	return m, err
}

// topicEnv returns the environment of the task's topic.
func (t *task) topicEnv() manifest.Env {
	env := t.Topics
	env.Pages = &t.pages
	return env
}

func (t *task) inputs() source.Env {
	return source.Env{
		Store: t.store, Topics: t.topicEnv(), Writer: t.Jobs.Writer, Log: drivers.Respelling(t.log, option.Key), Bucket: t.Bucket,
		NeedsKeys: t.source.publishes, NewSettings: t.source.settings, Doubted: t.noteDoubt, Closing: t.closing,
	}
}

// inputsWithin is inputs for an import that may take so many bytes of memory.
func (t *task) inputsWithin(memory int64, progress func(topic string, bytes int64) (func(int64), func())) source.Env {
	env := t.inputs()
	env.MaxMemory, env.MergeBytes, env.Progress = memory, min(memory/8, 64<<20), progress
	if t.ConfirmUndo != nil {
		env.ConfirmUndo = func() error { return resync.Declined(t.ConfirmUndo(t.result.Topic)) }
	}
	return env
}

func (t *task) lookAtSource(ctx context.Context, m *manifest.Manifest) error {
	b, err := t.match.Backlog(ctx, t.inputs(), m, func(state string) bool { return m != nil && t.mark.read == t.readDigest(m, state) })
	if err == nil && t.DryRun {
		err = t.dryRun(ctx, m, b)
	}
	t.backlog = b
	t.remaining = b.Lag
	t.importErr = err
	if err != nil {
		return err
	}
	t.result.Backlog = Backlog{b.Records, b.Files, b.Bytes}
	t.result.ScannedRows = b.ScannedRows
	t.needs.ingest = b.HasWork
	if !b.HasWork {
		t.imported = importComplete
	}
	if b.IsGone {
		t.result.State = Gone
	}
	if b.IsEmpty && (m == nil || t.source.options.Snapshot) { // files with changes may be deleted after they were read
		t.result.State = Waiting
		t.log.Warn(cmp.Or(b.Absence, "the source has no files"), "topic", t.result.Topic, "source", t.source.from)
	}
	return nil
}

// dryRun returns what an import would fail with, as far as that can be told without writing.
func (t *task) dryRun(ctx context.Context, m *manifest.Manifest, backlog source.Backlog) (err error) {
	var topic *manifest.Topic
	if m != nil {
		if topic, err = t.open(ctx); err != nil {
			return err
		}
	}
	return t.match.DryRun(ctx, t.inputs(), topic, backlog)
}

func (t *task) lookAtTopic(m *manifest.Manifest, isTableSame func() bool) (err error) {
	_, t.result.Set, err = jobs.Changes(m.Settings, t.source.settings)
	if err != nil {
		return err
	}
	now, n := t.Topics.Now(), &t.needs
	t.hadTable = t.mark.table > 0 && t.mark.settled == t.settledDigest(m)
	n.set = len(t.result.Set) > 0
	n.collect, n.verify = t.file.Upkeep.due(t.mark.mark, m.Settings, now)
	n.update = n.any() || t.mark.settled != t.settledDigest(m) || t.mark.source != t.source.id() ||
		t.mark.due != 0 && t.mark.due < instantOf(now) || compactor.IsDue(m, time.UnixMilli(int64(t.mark.turn)), now)
	if t.result.HistoryOf == "" && t.hasOtherSettings() {
		n.update = true
		if removed := t.removedSettings(m); removed != 0 {
			t.noteDoubt(removed.doubt())
		}
	}
	if t.checksTable() && ((t.ChecksTables && !t.DryRun) || (!n.update && !isTableSame())) {
		n.update, n.check = true, true
	}
	n.check = n.check || (n.update && t.checksTable() && t.isWatched()) // an alarm must not vouch for a table with a lost file
	return nil
}

func (t *task) checksTable() bool { return t.source.publishes && t.Catalog == "" }

// beginTableCheck returns isTableAsMarked. If most likely nothing is new, the answer will be needed, and the request begins at once.
// end cancels it, because a table that does not answer must not stop the import.
func (t *task) beginTableCheck(ctx context.Context) (isSame func() bool, end func()) {
	// A folder answers at once, but has to read the names of all commits, so there the question waits until it is needed.
	if t.mark.settled <= updatePending || !t.checksTable() || storeaddr.IsFolder(t.Jobs.Address) {
		return func() bool { return t.isTableAsMarked(ctx) }, func() {}
	}
	checking, cancel := context.WithCancel(ctx)
	isSame = inBackground(func() bool { return t.isTableAsMarked(checking) })
	return isSame, func() {
		cancel()
		isSame()
	}
}

// isTableAsMarked reports whether the log of the table ends where the last turn has left it. After an error, the turn reports it.
func (t *task) isTableAsMarked(ctx context.Context) bool {
	topic := t.result.Topic
	isSame, _ := t.Jobs.IsTableAt(ctx, t.store, topic, t.source.tableFor(topic), int64(t.mark.table)-1)
	return isSame
}

func (t *task) readDigest(m *manifest.Manifest, state string) uint64 {
	return digest(m.Commit, t.source.way, state)
}

// icebergRevision changes when Iceberg tables of earlier releases need an update although their topics have nothing new.
const icebergRevision = 1

func (t *task) settledDigest(m *manifest.Manifest) uint64 {
	if t.source.publishes && t.Jobs.Tables.Kind == manifest.PlaceIceberg {
		return digest(m.Commit, t.source.to, t.Catalog, icebergRevision)
	}
	return digest(m.Commit, t.source.publishes, t.source.to, t.Catalog)
}

// memoryFor guesses how much memory a turn can make use of, rather too much. m is nil for a new topic.
func memoryFor(b Backlog, of *source.Backlog, m *manifest.Manifest) int64 {
	const copies = 8 // of each byte: unpacked, and in the buffers of segments and tables
	bytes, record := b.Bytes, cmp.Or(of.RecordBytes, 16<<10)
	if of.IsCompressed {
		const usualRatio = 8
		bytes *= usualRatio
	}
	if m != nil {
		originals := m.OriginalTotals()
		if bytes += m.CompactedTotals().Bytes + originals.Bytes; originals.Counts.Rows() > 0 {
			record = 1 + originals.Bytes/originals.Counts.Rows()
		}
	}
	return jobs.SmallMemory + copies*(bytes+min(b.Records, 1<<28)*record)
}

func (t *task) steps() (list []string) {
	n := t.needs
	isDue := []bool{n.create, n.set, n.resync, n.ingest, n.update, n.update && t.source.publishes, n.switchHistory || n.update && t.keepsHistory(), n.collect, n.collect, n.verify}
	for i, step := range []string{"create", "set", "resync", "ingest", "compact", "publish", "history", "trim", "gc", "verify"} {
		if isDue[i] {
			list = append(list, step)
		}
	}
	return list
}

// errLater says that a step has made progress, and that time was over before its end.
var errLater = errors.New("the next turn continues")

// step reports whether do has succeeded. If time was over, the next cycle continues. But if the step had
// most of the cycle's time and has nothing to show for it, the next one would do no better: that is a failure.
func (t *task) step(ctx context.Context, what string, do func() error) bool {
	hadTime, err := t.hasTime(ctx), ctx.Err()
	if err == nil {
		err = t.diagnose(ctx, do())
	}
	switch {
	case err == nil:
		return true
	case err != errLater && !isCut(ctx, err):
		t.errs = append(t.errs, err)
	case err != errLater && hadTime && ctx.Err() != context.Canceled:
		t.errs = append(t.errs, fmt.Errorf("%s needs more time than max-duration, or does not answer: %w", what, context.DeadlineExceeded))
	default:
		t.result.State = Behind
	}
	return false
}

// diagnose is manifest.Topic.Diagnose: another cycle may have collected what a step was reading.
func (t *task) diagnose(ctx context.Context, err error) error {
	if !errors.Is(err, manifest.ErrMissing) {
		return err
	}
	topic, openErr := manifest.Open(ctx, t.Store, t.result.Topic, t.topicEnv())
	if openErr != nil {
		return err
	}
	return topic.Diagnose(ctx, err)
}

// errNoStep says that the time of a compaction was over before its first commit.
var errNoStep = errors.New("no step was completed")

// isCut reports whether an error comes from the end of the time. Libraries have many words for that.
func isCut(ctx context.Context, err error) bool {
	return err == errNoStep || err != nil && (ctx.Err() != nil || timeLeft(ctx) <= 0) && !errors.Is(err, ingest.ErrRejected)
}

// clock adds the time until its result is called to that of the task.
func (t *task) clock() func() {
	began := time.Now()
	return func() { t.result.Actual.Seconds += time.Since(began).Seconds() }
}

// noteLag tells the board what the last turn has left, and gives the result its health.
func (t *task) noteLag() {
	r, board := &t.result, t.board()
	r.RetainedWAL = t.remaining.Retained
	t.remaining.HasMoved = r.Messages > 0 || t.DryRun && t.needs.ingest // a dry run does not try, so it shows no source as stuck
	if t.checksTable() && t.mark.table > 0 && !t.remaining.IsExcluded {
		t.remaining.Table = cmp.Or(jobs.RecordedAddress(t.source.tableFor(r.Topic)), source.InStore) // as the manifest has it
	}
	t.remaining.IsGone = t.backlog.IsGone                  // the import does not report that
	if t.needs.ingest && t.importErr == nil && !t.DryRun { // the time ended before the import did
		t.importErr = context.DeadlineExceeded
	}
	failure, now := t.failure(), t.Topics.Now()
	cause, _ := errors.AsType[lag.Cause](failure)
	from := lag.Source{Cause: cause.Text}
	switch {
	case r.HistoryOf != "":
		from = board.KeepsHistory(r.Topic, r.Source, now, t.remaining.Table, cause)
	case t.needs.resync: // no import has followed it, so a source that was failing still is
		from = board.Last(r.Topic, r.Source, now)
	case r.Topic != "":
		from = board.Imported(r.Topic, r.Source, now, t.remaining, failure)
	default:
		board.Unmatched(r.Source, now, failure)
	}
	r.Cause = from.Cause
	if r.HistoryOf != "" { // the result of the main topic has the cause that a history shares
		r.Cause = cause.Text
	}
	if r.Topic == "" {
		return
	}
	r.Health, r.Doubts = t.health(from)
	switch {
	case t.seen == nil, r.HistoryOf != "":
	case t.match != nil:
		board.Uses(r.Topic, r.Source, t.hold())
		if failure == nil || r.Messages > 0 {
			board.TakesBack(r.Topic)
		}
	case t.sourceErr != nil: // its address may be wrong
		board.Needs(r.Topic, r.Source, lag.HoldIn(t.seen).ID)
	}
	if !t.published.IsZero() {
		board.Published(r.Topic, r.HistoryOf != "", t.published)
	}
	if cause.Text != "" || r.Messages > 0 || !t.published.IsZero() {
		board.Record(r.Topic, t.recorded(now, cause))
	}
	if t.historyState == manifest.HistoryOff {
		board.StopsHistory(t.historyName, r.Source)
	}
}

// recorded returns the entry for the record of recent cycles.
func (t *task) recorded(now time.Time, cause lag.Cause) lag.Cycle {
	used := t.used()
	c := lag.Cycle{
		At: now, Seconds: math.Round(t.result.Actual.Seconds*1000) / 1000, Added: t.result.Messages,
		Requests: lag.Requests{Gets: used.Gets, Puts: used.Puts}, Cause: cause.Text,
	}
	if t.result.Rows != nil {
		c.Rows = segments.Some(*t.result.Rows)
	}
	return c
}

// awaitNotes returns when the notes of the last jobs are stored.
func (t *task) awaitNotes() {
	t.notes.Wait()
	if t.markErr != nil && len(t.errs) == 0 {
		t.errs = append(t.errs, t.markErr)
	}
	t.markErr = nil
}

// finish returns the result, after noteLag.
func (t *task) finish() Result {
	t.awaitNotes()
	t.store.bypass()
	t.lookForDamage(t.closing)
	r := t.result
	if t.needs.resync && !t.DryRun && len(t.errs) == 0 {
		t.errs = append(t.errs, fmt.Errorf("the resync needs more time than max-duration: %w", context.DeadlineExceeded))
	}
	if len(t.errs) > 0 {
		r.Err = fmt.Errorf("topic %q: %w", r.Topic, errors.Join(t.errs...))
	}
	switch err := errors.Join(t.sourceErr, r.Err); {
	case err != nil:
		r.State = Failed
		err = fmt.Errorf("%s: %w", syncfile.Place(t.file.Name, t.source.line), option.Key.Respell(err))
		r.Err = t.file.HideIn(t.commands().Complete(err, r.Topic))
	case t.needs.any() && t.DryRun:
		r.State = Planned
	case t.needs.any():
		r.State = Behind
	case r.State == UpToDate && t.source.IsBroker && t.remaining.Records > 0:
		r.State = Behind
		t.log.Warn("records wait behind an open transaction of the source; they are imported when its producer commits or aborts it",
			"topic", r.Topic, "records", t.remaining.Records)
	}
	if r.State == Synced || r.State == UpToDate {
		r.SourcePosition = t.backlog.Position
	}
	r.Table = t.file.Hide(r.Table)
	r.Actual.Cost = t.used()
	r.Set = slices.Clone(r.Set)
	for i := range r.Set {
		r.Set[i] = t.file.Hide(r.Set[i])
	}
	return r
}
