package pipeline

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/publish"
)

// turn is one slice of a cycle's time for one topic. It goes through these phases, and each phase returns the next:
//
//	begin -> [resync, backfill or catch up] -> [ingest] -> update -> [upkeep] -> [refresh] -> end
//
// An update compacts, publishes, and fills the history. A failed ingest still leads to the update, so that what the topic has is published,
// and a failed catch-up still leads to the ingest, so that a broken table does not stop the import.
type turn struct {
	*task
	topic      *manifest.Topic
	began      instant
	ingestTime time.Duration // about how long the ingest may take
	endPreload func()
	planning   sync.WaitGroup // of the preloads; a compaction that began earlier would read their objects, too

	catchUp   updateState // of the update that an earlier turn left pending
	update    updateState // of the update after the ingest
	refreshed updateState // of the update after the upkeep

	backfilled *backfill.Work // that the turn has committed, or nil

	isHistoryBehind bool // the last fill of the history was not complete
}

// phase is a state of a turn.
type phase int

const (
	phaseBegin phase = iota
	phasePlan
	phaseBackfill
	phaseResync
	phaseCatchUp
	phaseIngest
	phaseUpdate
	phaseUpkeep
	phaseRefresh
	phaseEnd
)

// importState says how much of its source's backlog a topic has. It lasts from one turn of a cycle to the next.
type importState int

const (
	importPending  importState = iota // not tried yet, or failed
	importPaused                      // it has used up the time of its turn
	importWaiting                     // complete but for an unfinished last line, so the lag must keep growing
	importComplete                    // the topic has the whole backlog
)

// updateState is what an update has come to.
type updateState int

const (
	updateSkipped  updateState = iota
	updateFailed               // by an error, or by the deadline
	updatePartial              // the compaction has committed a part before its deadline
	updateComplete             // the topic is compacted and published
)

// turnOutcome tells the queue what to do with a task after its turn.
type turnOutcome int

const (
	turnFinished   turnOutcome = iota // another turn in this cycle would be of no use
	turnHasBacklog                    // work is left, and nothing has failed
)

// takeTurn does what the topic needs, and ingests for about ingestTime.
func (t *task) takeTurn(ctx context.Context, ingestTime time.Duration) turnOutcome {
	defer t.clock()()
	defer t.store.bypass()
	t.hasHadTurn = true
	t.awaitNotes()
	current := &turn{task: t, ingestTime: ingestTime}
	if !t.step(ctx, "the store", func() error { return current.prepare(ctx) }) {
		return turnFinished
	}
	current.endPreload = func() {}
	if t.needs.ingest && !t.wasEmpty && !t.PlansBackfill {
		current.endPreload = sync.OnceFunc(current.preload(ctx))
	}
	defer current.endPreload()
	t.pages.Reserve(t.memory)
	defer t.pages.Clear()
	earlierFailures := len(t.errs)
	for p := phaseBegin; p != phaseEnd; {
		p = current.run(ctx, p)
	}
	current.end(ctx)
	current.endPreload()
	historyOutcome := current.takeHistoryTurn(ctx)
	hasBacklog := historyOutcome == turnHasBacklog || t.imported == importPaused || current.update == updatePartial || current.refreshed == updatePartial
	if hasBacklog && len(t.errs) == earlierFailures {
		return turnHasBacklog
	}
	return turnFinished
}

// run does the work of a phase, and returns the next one.
func (t *turn) run(ctx context.Context, p phase) phase {
	switch p {
	case phaseBegin:
		wasPending := t.mark.settled == updatePending
		t.begin(ctx)
		switch {
		case t.needs.resync:
			return phaseResync
		case !t.needs.ingest:
			return phaseUpdate
		case t.PlansBackfill:
			return phasePlan
		case t.hasBackfill:
			return phaseBackfill
		case wasPending:
			return phaseCatchUp // further imports would make the pending update ever larger
		}
		return phaseIngest

	case phasePlan:
		t.step(ctx, "the plan", func() error { return t.planBackfill(ctx) })
	case phaseBackfill:
		return t.joinBackfill(ctx)
	case phaseResync:
		if !t.step(ctx, "the resync", func() error { return t.resync(ctx, t.topic) }) {
			return phaseUpdate
		}
		return phaseIngest

	case phaseCatchUp:
		t.catchUp = t.compactAndPublish(ctx)
		return phaseIngest

	case phaseIngest:
		t.step(ctx, "the import", func() error { return t.ingest(ctx) })
		return phaseUpdate

	case phaseUpdate:
		if t.needs.update || t.result.Messages > 0 {
			t.update = t.compactAndPublish(ctx)
		}
		if t.update != updateComplete {
			return phaseEnd
		}
		if t.backfilled != nil && t.source.Group == "" { // the table of a database waits for the next cycle, which needs its files
			_ = t.backfilled.Forget(ctx) // or a collection does
		}
		return phaseUpkeep

	case phaseUpkeep:
		if t.needs.collect {
			t.awaitNotes()
			t.endPreload()
			t.store.bypass() // checks must read the store
			t.keepUp(ctx, t.topic)
		}
		if t.imported == importPaused {
			return phaseEnd
		}
		return phaseRefresh

	case phaseRefresh:
		// Publishing and upkeep can make versions, and the mark should be of the last one.
		m, err := t.topic.Recent(ctx)
		if err == nil && uint64(m.Version) > t.mark.version || t.result.Collected > 0 {
			t.refreshed = t.compactAndPublish(ctx)
		}
	}
	return phaseEnd
}

// prepare opens or creates the topic, and gives it the settings of the file.
func (t *turn) prepare(ctx context.Context) (err error) {
	name := t.result.Topic
	switch {
	case t.needs.create:
		t.topic, err = manifest.Create(ctx, t.store, manifest.NewTopic{Name: name, Set: t.source.settings}, t.topicEnv())
		sawConflict := errors.Is(err, manifest.ErrTopicExists)
		if sawConflict {
			t.topic, err = manifest.Open(ctx, t.store, name, t.topicEnv())
		}
		t.needs.set = sawConflict
		t.mark.mark = mark{kept: instantOf(t.Topics.Now())}
		t.isNew = true
		t.result.State = Synced
	case t.opened != nil: // it knows the latest version, unless the turn has had to wait
		t.topic = t.opened
	default:
		t.topic, err = t.open(ctx)
	}
	t.opened = nil
	if err == nil {
		err = t.stopHistory(ctx) // the new settings may not allow one
	}
	if err == nil && t.needs.set {
		var m *manifest.Manifest
		var changes []string
		m, changes, err = t.Jobs.Set(ctx, t.topic, t.source.settings)
		if len(changes) > 0 {
			t.changed()
			t.log.Warn("applied the sync file's settings to the topic", "topic", name, "set", strings.Join(changes, " "))
			t.warnOfExpired(m, changes)
		}
	}
	if err == nil && t.result.HistoryOf == "" {
		err = t.noteSettings(ctx)
	}
	if err == nil {
		err = t.startHistory(ctx)
	}
	t.needs.create = false
	t.needs.set = false
	return err
}

// begin notes the turn in the mark. A turn that begins late in a cycle does not count, so its topic keeps its
// place in the queue of the next cycle.
func (t *turn) begin(ctx context.Context) {
	t.began = instantOf(t.Topics.Now())
	t.mark.source = t.source.id()
	t.mark.settled = 0
	t.mark.verified = cmp.Or(t.mark.verified, t.began)
	if !t.hasTime(ctx) {
		return
	}
	t.mark.turn = t.began
	if t.memory > 2*jobs.SmallMemory && t.total != forever {
		t.saveMark() // others go first also if the process does not survive this turn
		t.awaitNotes()
	}
}

// end stores the mark. If the deadline came before the update was complete, the next turn catches up first. But not
// after a catch-up that failed although it had time: a table that does not answer must not stop the import.
func (t *turn) end(ctx context.Context) {
	hadTime := t.mark.turn == t.began
	hasCatchUpFailed := hadTime && (t.catchUp == updateFailed || t.catchUp == updatePartial)
	switch {
	case t.update == updateComplete:
		t.mark.turn = t.began
	case ctx.Err() != nil && !hasCatchUpFailed:
		t.mark.settled = updatePending
	}
	t.saveMark()
	if t.update != updateComplete { // the import may have stored doubts
		m, _ := t.topic.Recent(t.closing) // after an error, the health is that of the last version that was read
		t.see(t.closing, m)
	}
}

// saveMark begins to store the mark, which must not be used before awaitNotes.
func (t *turn) saveMark() {
	t.notes.Go(func() {
		err := t.mark.save(file.WithReserve(t.closing), t.store, t.markFolder(t.result.Topic))
		if t.closing.Err() == nil {
			t.markErr = err
		}
	})
}

func (t *turn) ingest(ctx context.Context) error {
	env := t.inputsWithin(t.memory, t.Progress)
	stop := stopper{began: time.Now(), least: t.ingestTime, most: timeLeft(ctx) / 3}
	if t.ingestTime != forever {
		env.Stop = stop.isOver
	}
	env.Paths = new(record.Paths)
	r, err := t.match.Import(ctx, env, t.topic)

	t.result.Decoded.Add(env.Paths.Counts())
	t.result.Messages += r.Messages
	t.result.Rejected += r.Rejected
	t.result.ScannedRows = max(t.result.ScannedRows, r.ScannedRows)
	t.result.Repair = cmp.Or(t.result.Repair, r.Repair)
	if r.Messages > 0 {
		t.changed()
	} else if r.Waits {
		t.result.State = Behind
	}
	t.importErr = err
	if r.Lag.IsKnown {
		t.remaining = r.Lag
		t.remaining.CutFile = t.file.Hide(r.Lag.CutFile)
	}

	hasSucceeded := err == nil || errors.Is(err, ingest.ErrRejected) && !t.source.options.Snapshot
	switch {
	case stop.hasStopped:
		t.imported = importPaused
	case !hasSucceeded, r.IsUnfinished:
		t.imported = importPending
	case r.Waits:
		t.imported = importWaiting
	default:
		t.imported = importComplete
	}
	t.needs.ingest = t.imported == importPending || t.imported == importPaused
	t.needs.update = hasSucceeded || !t.wasEmpty // a source that never worked makes no table
	if isCut(ctx, err) && r.Messages > 0 {
		return errLater
	}
	return err
}

// stopper ends an import that has had its time. The time counts from the first question, because a file that is
// continued is first read up to where the last turn has stopped. A turn adds for at least as long as that took.
type stopper struct {
	began       time.Time
	least, most time.Duration
	limit       time.Duration // since began; 0: not asked yet
	hasStopped  bool
}

func (s *stopper) isOver() bool {
	passed := time.Since(s.began)
	if s.limit == 0 {
		s.limit = min(passed+max(passed, s.least), s.most)
	}
	s.hasStopped = passed >= s.limit
	return s.hasStopped
}

// compactAndPublish is an update. When it is complete, the mark gets the version that it has published.
func (t *turn) compactAndPublish(ctx context.Context) updateState {
	state := updateFailed
	t.step(ctx, "compacting and publishing", func() error {
		t.awaitNotes()
		t.planning.Wait()
		o := jobs.PublishOptions{To: t.source.tableFor(t.topic.Name()), Check: t.tableCheck(), Later: t.notes.Go}
		o.Policy.Memory = t.memory
		o.Policy.Frequent = true
		if t.total != forever {
			var cancel func()
			o.Until, cancel = context.WithTimeout(ctx, timeLeft(ctx)/2) // the rest is for the table
			defer cancel()
		}
		publishes, err := t.mayPublish(ctx)
		if err != nil {
			return err
		}
		r, err := t.Jobs.Update(ctx, t.topic, o, publishes)
		if errors.Is(err, compactor.ErrQuarantined) && t.store.preloaded() != nil { // the wrong bytes may be only those in memory
			t.endPreload()
			t.store.bypass()
			t.indexes.keep(t.result.Topic, nil)
			t.awaitNotes()
			r, err = t.Jobs.Update(ctx, t.topic, o, publishes)
		}
		t.note(r)
		switch {
		case err != nil:
			return err
		case r.Stop == compactor.StopDeadline && r.State == compactor.StateCompacted:
			state = updatePartial
			return errLater
		case r.Stop == compactor.StopDeadline:
			return errNoStep
		}
		state = updateComplete
		t.needs.check = false
		t.checked = max(t.checked, o.Check)
		t.mark.version = uint64(r.Version)
		t.mark.settled = t.settledDigest(r.Manifest)
		if t.imported == importComplete {
			t.mark.read = t.readDigest(r.Manifest, t.backlog.State)
		}
		return nil
	})
	t.needs.update = state != updateComplete
	if state != updateFailed {
		t.fillHistory(ctx)
	}
	return state
}

// note adds what a run has done to the result.
func (t *task) note(r jobs.RunResult) {
	t.see(t.closing, r.Manifest)
	t.mark.due = 0
	if r.State == compactor.StateCompacted {
		t.changed()
	}
	table := r.Published
	if table == nil {
		return
	}
	t.result.Table = table.Table
	if table.State != publish.StateAwaitingSnapshot {
		t.result.Rows = &table.Rows
	}
	t.result.Repaired += table.Repaired
	if t.hadTable && t.checksTable() && table.State == publish.StatePublished && table.TableVersion == 0 && table.Repaired == 0 {
		t.result.Repaired++
		t.log.Warn("the table was missing, and is written again from the topic", "topic", t.result.Topic)
	}
	t.hadTable = false
	t.mark.due = instantOf(table.Due)
	t.mark.table = uint64(table.LogVersion + 1)
	if table.State == publish.StatePublished {
		t.changed()
		t.published = t.Topics.Now()
	}
}

func (t *task) changed() {
	if t.result.State == UpToDate {
		t.result.State = Synced
	}
}
