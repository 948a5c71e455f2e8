// Package pipeline keeps a topic and a table for each source that a file names. It is "compact sync".
//
// A cycle finds the matches of each source (cycle.go), and looks at each match and its topic without changing
// anything (look.go). A dry run ends there. Topics with work then take turns within the limits of time and
// memory (queue.go): ingest, compact and publish (turn.go), and trim, collect and verify when that is due
// (upkeep.go). The history of a topic follows in the same turn (history.go).
//
// Each of these steps is a job that can be killed, repeated, and run by several processes at once. So a cycle needs no
// lock, and no result depends on what it remembers (mark.go).
package pipeline

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// Env connects a cycle with its program. Store and Jobs are required.
type Env struct {
	Store  objstore.Store
	Jobs   *jobs.Runner // its Log should come from File.Logger
	Topics manifest.Env
	Shard  Shard
	DryRun bool

	// Resync names a topic that is reconciled with its source; see package resync. The cycle then leaves out all others.
	Resync  string
	Missing resync.Missing

	// Only names the one topic that the cycle takes, or is empty. With PlansBackfill, the cycle imports nothing, and plans a backfill
	// with so many Tasks in each round; see backfill.New.
	Only          string
	PlansBackfill bool
	Tasks         int
	isTask        bool            // of a backfill, which only notes its failure
	committed     backfill.Result // by the caller, just before the cycle

	// IsByHand says that a person runs the cycle, so it proves nothing about the schedule.
	IsByHand bool

	// IsMeasured says that the caller publishes the problems of the report as metrics.
	IsMeasured bool

	// HasMistake says that the sync file was edited since it was read, and that the edit was refused.
	HasMistake bool

	// ChecksTables makes the cycle look for lost files in each table, as otherwise only the upkeep does. That costs a few requests for each.
	ChecksTables bool

	// Confirm is resync.Options.Confirm.
	Confirm func(resync.Result) error

	// ConfirmUndo is source.Env.ConfirmUndo for a topic. Several goroutines may call it at once. It can be nil.
	ConfirmUndo func(topic string) error

	// Catalog names the catalog that has the tables; "": they are in their folders.
	Catalog string

	// Lifetime ends the cycle early, as the end of its time does. Nil never ends.
	Lifetime context.Context

	// Every says that the next cycle is due so long after this one began. A topic with a long backlog then gets one
	// turn of about this length. With 0 it gets turns until it is done, or the time is over.
	Every time.Duration

	// Bucket opens a bucket with inputs. Nil takes credentials from the environment.
	Bucket func(ctx context.Context, address string) (objstore.Store, error)

	// Progress starts the display of an ingest; see source.Env. Jobs shows the other steps. It can be nil.
	Progress func(topic string, bytes int64) (add func(bytes int64), stop func())

	// AuditProgress is the same for the steps of an audit.
	AuditProgress func(topic string, bytes int64) (add func(bytes int64), stop func())

	// Done gets each result when it is known, one at a time. It can be nil.
	Done func(*Result)
}

// State is what a cycle came to for a topic.
type State string

// The states.
const (
	Synced   State = "synced"     // the topic or its table has changed
	UpToDate State = "up_to_date" // nothing was new
	Behind   State = "behind"     // time was over; the next cycle continues
	Waiting  State = "waiting"    // a pattern has no match, or a folder no file
	Gone     State = "gone"       // the source was dropped or renamed, or a pattern does not find it any more; the topic and its table stay
	Planned  State = "planned"    // a dry run has found work
	Failed   State = "failed"
)

// Result is what a cycle has done for a topic, or for a source without topics. It has no secrets.
type Result struct {
	Topic  string `json:"topic,omitempty"`
	Source string `json:"source"` // its from, as the file has it
	State  State  `json:"state"`
	Table  string `json:"table,omitempty"` // its address

	// HistoryOf names the topic whose history this one is. Messages then counts the rows that were added.
	HistoryOf string `json:"history_of,omitempty"`

	// Health is that of the topic after the cycle, as "compact status" shows it, but the cycle does not look for missing
	// objects. It is empty if the topic does not exist or could not be read. A dry run adds the doubts that it finds.
	Health string         `json:"health,omitempty"`
	Doubts []health.Doubt `json:"doubts,omitempty"`

	// Cause names the kind and the place of a failure that makes the topic failing. Unlike Err, it never quotes data.
	Cause string `json:"cause,omitempty"`

	Backlog Backlog  `json:"backlog,omitzero"` // before the cycle
	Steps   []string `json:"steps,omitempty"`  // that were due: create, set, ingest, compact, publish, history, trim, gc, verify, audit
	Set     []string `json:"set,omitempty"`    // settings that are changed, as name=value

	Messages  int64  `json:"messages"`
	Rejected  int64  `json:"rejected,omitempty"`
	Rows      *int64 `json:"rows,omitempty"`             // of the table, if it was opened
	Collected int64  `json:"collected_bytes,omitempty"`  // by gc
	Repaired  int    `json:"repaired_objects,omitempty"` // of the table, that were missing or damaged

	// Decoded counts the records that were read in column batches, and those that took the slower path one by one. Its reason is for
	// people, and may change.
	Decoded record.PathCounts `json:"decoded,omitzero"`

	// SourcePosition is the LSN of Postgres, or the GTID set of MySQL, at which the topic stands after the cycle. It is the same for all topics of
	// the source, and empty for one that is behind or has failed.
	SourcePosition string `json:"source_position,omitempty"`

	// Repair says why the cycle has begun or continued to compare the topic with its database table, or is empty.
	// Messages includes the differences. The text is for people, and may change.
	Repair string `json:"repair,omitempty"`

	// ScannedRows is how many rows the Postgres table of a source with the method select has. Each cycle scans all of them.
	ScannedRows int64 `json:"scanned_rows,omitempty"`

	// RetainedWAL is how many bytes of its log Postgres keeps for the replication slot of the source. All topics of the source have it.
	RetainedWAL int64 `json:"retained_wal_bytes,omitempty"`

	Resync *resync.Result `json:"resync,omitempty"` // what a resync has done, or would do

	Audit *audit.Result `json:"audit,omitempty"` // if one was due, and is complete

	Backfill *backfill.Plan    `json:"-"` // that the cycle has planned, or nil
	estimate backfill.Estimate // of Backfill

	facts *health.Facts // only if the cycle isWatched, and has learned them

	Actual jobs.Actual `json:"actual"`
	Err    error       `json:"-"`
}

// Backlog is what a topic lacks of its source.
type Backlog struct {
	Records int64 `json:"records,omitempty"` // offsets of Kafka, or entries of Pulsar
	Files   int64 `json:"files,omitempty"`   // that are new or have changed
	Bytes   int64 `json:"bytes,omitempty"`   // of these files
}

// Report is what a cycle has done.
type Report struct {
	Results []Result // by topic
	Sources []lag.Source
	Judged  []health.Judged // empty unless the file has alarms, or Env.IsMeasured
}

// Errors returns the failures of the cycle. One that several topics share is there once.
func (r Report) Errors() (list []error) {
	seen := make(map[string]bool)
	for _, result := range r.Results {
		if result.Err != nil && !seen[result.Err.Error()] {
			list, seen[result.Err.Error()] = append(list, result.Err), true
		}
	}
	return list
}

// cycle is one call of Sync.
type cycle struct {
	Env
	file *File
	log  *slog.Logger

	// All work ends with the context that is passed on. Marks and the lag are stored with this one, which ends later.
	closing context.Context
	total   time.Duration // for work
	isAudit bool          // it only finds and reads the source of the topic Only

	shared  source.Shared
	listing manifest.Listing
	marks   map[string]marks
	board   func() *lag.Board

	indexes     *indexCache // nil unless cycles follow each other
	cachedBytes int64       // that it can have

	mu     sync.Mutex
	owners map[string]*spec // by topic

	origins map[string]string // of the histories; only Audit sets it
	groups  []readGroup

	surveying sync.Mutex
	survey    erase.Survey
}

// Sync runs one cycle, which ends before the deadline of ctx. The error is about the cycle as a whole, as when the
// store cannot be listed. The failures of sources are in the report.
func (f *File) Sync(ctx context.Context, env Env) (report Report, _ error) {
	if err := f.checkLoops(env.Jobs.Address); err != nil {
		return report, err
	}
	env.Lifetime = cmp.Or(env.Lifetime, ctx)
	limit := cmp.Or(manifest.Duration(f.Limits.Duration), manifest.Forever)
	if end, ends := ctx.Deadline(); ends {
		limit = min(limit, manifest.Duration(time.Until(end)))
	}
	closing, work, stop := jobs.Deadline(ctx, env.Lifetime, limit)
	defer stop()
	c, err := f.newCycle(closing, work, env)
	defer c.close()
	if err != nil {
		f.RaiseStoreAlarm(ctx, env, err)
		return report, f.HideIn(jobs.WithCause(closing, err))
	}
	if c.Every > 0 {
		f.indexes = cmp.Or(f.indexes, new(indexCache))
		c.indexes = f.indexes
		c.cachedBytes = c.indexes.begin(c.listing.Names(), f.Limits.Memory)
	}
	results := newResults(c.Done)
	var audited []*task
	c.takeTurns(work, c.lookAtAll(work), func(t *task) {
		if t.isAuditDue() {
			audited = append(audited, t)
		} else {
			results.add(t)
		}
	})
	c.acknowledge(closing, results.add)
	for _, t := range audited {
		c.shared.Close() // a database would keep the snapshot of the cycle
		t.auditAsUpkeep(work)
		results.add(t)
	}
	return c.conclude(work, results)
}

// conclude stores what the cycle has seen, and raises the alarms.
func (c *cycle) conclude(work context.Context, results *results) (report Report, _ error) {
	var saveErr error
	hasWritten := !c.DryRun && (c.Only == "" || results.count > 0)
	if hasWritten {
		if health.HasStoreAlarm(c.file.notifier(c.Env).recall(nil)) { // only a write shows that it has ended
			c.board().Touch()
		}
		report.Sources, saveErr = c.board().Save(file.WithReserve(c.closing), c.Topics.Now())
	}
	if saveErr != nil {
		c.log.Warn("the lag of the sources is not stored", "err", saveErr)
	}
	report.Results = results.all()
	if c.Only != "" && len(report.Results) == 0 {
		return report, fmt.Errorf("%w: no source of %s has the topic %q", manifest.ErrTopicNotFound, c.file.Name, c.Only)
	}
	if hasWritten {
		c.warnOfRemoved()
		c.warnOfDisplaced()
		report.Judged = c.raiseAlarms(c.closing, report.Results, saveErr) // after the board, so that a slow server cannot keep a failure out of the store
		c.forgetDeleted(work)
		_ = c.board().Forget(work, c.listing.Names(), c.Topics.Now()) // or the next cycle does
	}
	return report, nil
}

// newCycle lists the store. The caller closes the result, also after an error.
func (f *File) newCycle(closing, work context.Context, env Env) (*cycle, error) {
	c := &cycle{Env: env, file: f, log: cmp.Or(env.Jobs.Log, f.Logger(nil)), closing: closing, total: timeLeft(work), owners: make(map[string]*spec)}
	c.Only = cmp.Or(c.Resync, c.Only)
	if c.Topics.Now == nil {
		c.Topics.Now = time.Now
	}
	c.Topics.RecentFor = 5 * time.Second // each turn opens its topic, and its jobs follow each other
	c.Topics.MaxMemory = f.Limits.Memory
	c.shared.MaxMemory = f.Limits.Memory
	c.shared.OpenBucket = c.Bucket
	c.Bucket = c.shared.Bucket
	return c, c.list(closing)
}

func (c *cycle) close() {
	c.board()
	c.shared.Close()
}

// takes reports whether a topic of a source is a part of the cycle. All topics of a group belong to one shard.
func (c *cycle) takes(s *spec, topic string) bool {
	return c.Shard.has(cmp.Or(s.Group, topic)) && (c.Only == "" || c.Only == topic)
}

// marksFolder has the marks of all topics, by the kind of their tables.
const marksFolder = "sync/"

func (c *cycle) markFolder(topic string) string {
	return path.Join(marksFolder, string(cmp.Or(c.Jobs.Tables.Kind, manifest.PlaceDelta)), manifest.EscapeName(topic)) + "/"
}

// list reads what the store knows of all topics. The lag is still being read when it returns; see board.
func (c *cycle) list(ctx context.Context) error {
	id := fmt.Sprint(c.Shard, c.markFolder(""))
	for _, s := range c.file.sources {
		id += fmt.Sprintln(s.id(), s.excluded)
	}
	c.board = inBackground(func() *lag.Board { return lag.Open(ctx, c.Store, id, c.schedule()) })
	var marksErr, topicsErr error
	var listing sync.WaitGroup
	listing.Go(func() { c.marks, marksErr = listMarks(ctx, c.Store, c.markFolder("")) })
	c.listing, topicsErr = manifest.List(ctx, c.Store)
	listing.Wait()
	return cmp.Or(marksErr, topicsErr)
}

// schedule describes the cycles of the file for the board.
func (f *File) schedule(env Env) lag.Schedule {
	s := lag.Schedule{Program: f.commands(env).Program, StaleAfter: f.staleAfter, IsPartial: env.Only != "", HasMistake: env.HasMistake}
	s.IsByHand = env.IsByHand || env.PlansBackfill || env.isTask
	if info, err := os.Stat(f.Name); err == nil && info.Mode().IsRegular() {
		s.File, _ = filepath.Abs(f.Name) // or it stays unknown
	}
	for _, source := range f.sources {
		if source.Slot != "" && !slices.Contains(s.Slots, source.Slot) {
			s.Slots = append(s.Slots, source.Slot)
		}
	}
	if env.Shard.Count > 0 {
		s.Shard = fmt.Sprintf("%d/%d", env.Shard.Index, env.Shard.Count)
		for _, source := range f.sources {
			s.Froms = append(s.Froms, source.from)
		}
	}
	return s
}

func (c *cycle) schedule() lag.Schedule { return c.file.schedule(c.Env) }

// commands says how the commands that a cycle advises are written.
func (f *File) commands(env Env) commandline.Sync {
	return commandline.Sync{Program: commandline.ProgramFor(env.Jobs.Tables.Kind), File: f.Name, Store: env.Jobs.Caller.Store, FileHasStore: true}
}

func (c *cycle) commands() commandline.Sync { return c.file.commands(c.Env) }

// inBackground begins to compute a value, and returns a function that waits for it.
func inBackground[T any](compute func() T) func() T {
	var value T
	var computing sync.WaitGroup
	computing.Go(func() { value = compute() })
	return func() T {
		computing.Wait()
		return value
	}
}

// forgetDeleted deletes the marks of deleted topics. A mark without a topic may also be that of one which was created during the
// listings, so the topics are listed again.
func (c *cycle) forgetDeleted(ctx context.Context) {
	keep := func(topics []string) {
		for _, topic := range topics {
			delete(c.marks, c.markFolder(topic))
		}
	}
	keep(slices.AppendSeq(c.listing.Names(), maps.Keys(c.owners)))
	if len(c.marks) == 0 {
		return
	}
	now, err := manifest.List(ctx, c.Store)
	if err != nil {
		return // the next cycle tries again
	}
	keep(now.Names())
	for _, m := range c.marks {
		for _, key := range m.keys {
			_ = c.Store.Delete(ctx, key) // or the next cycle does
		}
	}
}

// maxLooks is how many topics are looked at at a time. The matches of one source get half of that, so that
// one that does not answer leaves room for the others.
const maxLooks = 32

// lookAtAll sends a task for each topic when it is known what it needs, and closes the channel after the last.
func (c *cycle) lookAtAll(ctx context.Context) <-chan *task {
	looked, room := make(chan *task), make(chan struct{}, maxLooks)
	look := func(tasks []*task) {
		var g errgroup.Group
		g.SetLimit(maxLooks / 2)
		for _, i := range rand.Perm(len(tasks)) { // time may end before the last ones
			g.Go(func() error {
				room <- struct{}{}
				tasks[i].look(ctx)
				<-room
				looked <- tasks[i]
				return nil
			})
		}
		_ = g.Wait()
	}
	for _, s := range c.file.sources {
		if s.isSingle() {
			c.owners[s.topicFor(s.Name)] = s
		}
	}
	go func() {
		defer close(looked)
		var wg sync.WaitGroup
		finds := make([]find, len(c.file.sources))
		for _, together := range c.file.passes() {
			wg.Go(func() {
				var tasks []*task
				for _, i := range together {
					finds[i] = c.find(ctx, c.file.sources[i])
				}
				for _, i := range together {
					c.followFormer(ctx, c.file.sources[i], &finds[i])
					tasks = append(tasks, finds[i].tasks...)
				}
				look(c.readGroup(ctx, c.file.sources[together[0]], tasks))
			})
		}
		wg.Wait()
		c.warnOfUnknownExcludes(finds)
		for i, s := range c.file.sources {
			if !s.isSingle() {
				look(c.withoutMatches(s, finds[i]))
			}
		}
	}()
	return looked
}

// find is what a source stands for in a cycle.
type find struct {
	tasks  []*task
	topics map[string]bool // of all its matches, also of those that it leaves out
	names  []string        // of all its matches, with and without the default prefix
	err    error
}

func (c *cycle) find(ctx context.Context, s *spec) find {
	f := find{topics: make(map[string]bool)}
	if s.isSingle() && !c.takes(s, s.topicFor(s.Name)) || s.Group != "" && !c.Shard.has(s.Group) {
		return f
	}
	if c.Every > 0 && s.IsBroker { // the next cycle of the others must not wait long for dead brokers
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, max(c.Every, 5*time.Second))
		defer cancel()
	}
	var matches []*source.Match
	matches, f.err = drivers.For(&s.options).Discover(ctx, s.options, &c.shared)
	f.err = orTimeout(ctx, f.err)
	if f.err != nil && s.isSingle() {
		f.tasks = append(f.tasks, c.newTask(s, s.topicFor(s.Name), nil, f.err))
	}
	for _, match := range matches {
		topic := s.topicFor(match.Name)
		if !match.IsFirstPartition() || !c.wasOnlyPartition(s, topic, match.Suffix) {
			topic += match.Suffix
		}
		topic = c.besideHistory(ctx, s, topic)
		f.topics[topic] = true
		f.names = append(f.names, match.Name, strings.TrimPrefix(match.Name, s.DefaultPrefix))
		if !s.takes(match.Name) || c.file.yields(s, match.Name) || !c.takes(s, topic) {
			continue
		}
		if err := c.claim(s, topic); err != nil {
			f.tasks = append(f.tasks, c.newTask(s, "", nil, fmt.Errorf("%s: %w", match.Name, err)))
		} else {
			s.identify(match, c.marks[c.markFolder(topic)].mark)
			f.tasks = append(f.tasks, c.newTask(s, topic, match, nil))
		}
	}
	return f
}

// wasOnlyPartition reports whether a source has filled a topic without a suffix. If Kafka gets more partitions, the
// first one goes on there.
func (c *cycle) wasOnlyPartition(s *spec, topic, suffix string) bool {
	return c.wasOf(s, topic) && c.marks[c.markFolder(topic+suffix)].source == 0
}

// claim gives a topic to one match. Of two services that have a match of the same name, the one that had it keeps it.
func (c *cycle) claim(s *spec, topic string) error {
	if s.isSingle() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	owner := c.owners[topic]
	for _, other := range c.file.sources {
		if owner == nil && other.id() == c.marks[c.markFolder(topic)].source && other.Service != s.Service {
			owner = other
		}
	}
	if owner != nil {
		return fmt.Errorf("%w: the source in line %d has the topic %q; name another with topic, or use exclude", ErrFile, owner.line, topic)
	}
	c.owners[topic] = s
	return manifest.CheckName(topic)
}

// withoutMatches returns tasks for the topics that a source had, and has not found now: what they have is still
// published and trimmed. A source without any topic gets a task that only reports that.
func (c *cycle) withoutMatches(s *spec, f find) (tasks []*task) {
	for _, topic := range c.listing.Names() {
		isUnread := c.wasOf(s, topic) && c.owners[topic] == nil && c.takes(s, topic)
		switch {
		case !isUnread:
		case f.topics[topic], s.excludes(topic) && f.err != nil: // it is left out, so nothing about its source is an alarm
			c.board().Exclude(topic, s.from, c.Topics.Now())
		default:
			tasks = append(tasks, c.newTask(s, topic, nil, f.err))
		}
	}
	isOfShard := s.Group == "" || c.Shard.has(s.Group)
	if len(tasks)+len(f.tasks)+len(f.topics) == 0 && isOfShard && (c.Only == "" || f.err != nil) {
		tasks = append(tasks, c.newTask(s, "", nil, f.err))
	}
	return tasks
}

// warnOfUnknownExcludes reports the names in exclude that leave nothing out, since they may be misspelt. That is no error: an excluded
// table can be dropped. A name counts as known if any source has it, because several can share it through defaults.
func (c *cycle) warnOfUnknownExcludes(finds []find) {
	isKnown, isFound := make(map[string]bool), make(map[string]bool)
	for _, f := range finds {
		for _, name := range f.names {
			isKnown[name] = true
		}
		maps.Copy(isFound, f.topics)
	}
	for i, s := range c.file.sources {
		if s.exclude == nil || !s.isPattern() || len(finds[i].names) == 0 {
			continue
		}
		for _, topic := range c.listing.Names() {
			if !isFound[topic] { // exclude also ends the alarm of a topic that is gone
				isKnown[topic], isKnown[strings.TrimPrefix(topic, s.DefaultPrefix)] = true, true
			}
		}
		for _, name := range s.exclude {
			if !names.IsPattern(name) && !isKnown[name] {
				c.log.Warn("a name in exclude matches nothing; check its spelling", "name", name, "source", s.from)
				isKnown[name] = true
			}
		}
	}
}

// orTimeout replaces the error of a source, which can be nil, if the time for its answer is over or the cycle was interrupted.
func orTimeout(ctx context.Context, err error) error {
	switch {
	case err == nil || ctx.Err() == nil:
		return err
	case ctx.Err() == context.Canceled:
		return fmt.Errorf("the cycle was interrupted: %w", ctx.Err())
	}
	return fmt.Errorf("it did not answer in time: %w", ctx.Err())
}
