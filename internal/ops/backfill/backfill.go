// Package backfill loads the backlog of a source on many machines. It is a plan in the store, whose tasks run in four rounds:
//
//	round     a task                                               leaves
//	import    imports some splits of the source                    original segments, and a result for each split
//	hash      hashes the keys of some originals                    } the checkpoints of
//	resolve   finds the winners of some keys                       } an ordinary compaction plan
//	write     writes compacted segments and their table files      a list of those files
//
// Nothing is visible before the commit. Until then the jobs work on a staged topic, whose versions exist only in memory (see
// manifest.Topic.Stage). So each round is the ordinary code: an import, the tasks of package compactor, and a publish.
//
// A plan is neither a lock nor a lease. Any process may do any task, and the first result counts. A cycle of sync that finds a plan
// works on it too, so an overlapping cycle wastes little, and an abandoned plan is completed. If anything else appends to the
// topic or erases keys, the plan is void, and a collection deletes its objects.
//
// If a split turns out to need the records before it, or its source has changed, the backfill is cut there. The tasks skip the later
// splits. The commit adds the splits before the cut, and the next import goes on from their cursors.
//
// backfill.go makes and opens plans, estimate.go says what one will cost, split.go is the import round, join.go and part.go join its
// results, tasks.go has the other rounds, commit.go the commit, and progress.go tells how far they are.
package backfill

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Env is what a process needs to work on the plans of one topic.
type Env struct {
	// Entry identifies the source and its options. A plan that was made for another entry is void.
	Entry string

	Commands commandline.Sync // that a new plan is made with

	// Match opens the source with a name. It is not called after the commit, and seldom after the import round.
	Match  func(ctx context.Context, name string) (*source.Match, error)
	Inputs source.Env

	Job compactor.Job // its Policy.Memory bounds the process

	// Prepare is publish.Prepare for the topic's table. It is nil if there is none.
	Prepare func(ctx context.Context, m *manifest.Manifest, task int, compacted []manifest.Segment) error
}

// Round is a kind of task.
type Round string

// The rounds, in order.
const (
	Import  Round = "import"
	Hash    Round = "hash"
	Resolve Round = "resolve"
	Write   Round = "write"
)

var rounds = []Round{Import, Hash, Resolve, Write}

// MaxTasks is the most that a round can have.
const MaxTasks = 1024

// Plan describes a backfill. Task i of round r has the number r*Tasks + i.
type Plan struct {
	ID     manifest.JobID `json:"plan"`
	Tasks  int            `json:"tasks_per_round"`
	Splits int            `json:"splits"`
	Bytes  int64          `json:"bytes"` // of the splits in their source

	// Importers is how many import tasks have splits, if their source cannot serve all of them at once. Otherwise it is 0.
	Importers int `json:"importers,omitempty"`
}

// Rounds returns the numbers of all tasks. Those of a round can run at the same time, once the round before has ended.
func (p Plan) Rounds() [][]int {
	all := make([][]int, len(rounds))
	for number := range len(rounds) * p.Tasks {
		all[number/p.Tasks] = append(all[number/p.Tasks], number)
	}
	return all
}

// saved is a plan in the store. It has no member "job", so compactions do not take it for one of theirs.
type saved struct {
	Plan   Plan   `json:"backfill"`
	Source string `json:"source"` // its source.Match.Name
	Entry  string `json:"entry"`
	Basis  string `json:"basis"`            // see basisOf
	Memory int64  `json:"memory,omitempty"` // that the compaction is sized for, in bytes

	Program string `json:"program,omitempty"` // see Env.Commands
	File    string `json:"file,omitempty"`

	// Seed is what the first records have shown about the way of reading, such as the spelling of keys. Each split begins with it.
	Seed manifest.Reading `json:"seed"`
}

// layout is a part of the basis, so that a plan is void for a release whose checkpoints have other contents.
const layout = 2

// basisOf is a digest of all that the import of a split depends on, apart from the topic's messages.
func basisOf(ctx context.Context, m *manifest.Manifest) (string, error) {
	reading, readingErr := m.Reading(ctx)
	binding, bindingErr := m.Binding(ctx)
	var cursor any = m.Postgres // as it is stored, since Database leaves parts of it out
	if m.DatabaseCursor != nil {
		cursor = m.DatabaseCursor
	}
	text, err := json.Marshal([]any{layout, m.Settings.AsStored(), reading, binding, cursor})
	return fmt.Sprintf("%.16x", sha256.Sum256(text)), errors.Join(readingErr, bindingErr, err)
}

// Planned is a new plan.
type Planned struct {
	Plan
	Estimate Estimate `json:"estimate"`
}

// New plans a backfill of what the topic lacks of a match, with so many tasks in each round, or with 0 one for each split. The plan
// replaces any earlier one. It is zero if the topic lacks nothing.
func New(ctx context.Context, t *manifest.Topic, env Env, match *source.Match, tasks int) (_ Planned, err error) {
	defer func() { err = t.Diagnose(ctx, err) }()
	division, after, err := match.Divide(ctx, env.Inputs, t, tasks)
	if errors.Is(err, source.ErrSplitChanged) {
		return Planned{}, source.Usagef("%w", err).WithHint("`compact sync` must import it")
	}
	if err != nil || len(division.Splits) == 0 {
		return Planned{}, err
	}
	m, err := t.Latest(ctx)
	if err != nil {
		return Planned{}, err
	}
	if m.Last != after { // the splits may have records that the topic has by now
		return Planned{}, errVoid("another import has added messages")
	}
	w := &Work{topic: t, env: env, base: m, match: match}
	w.saved = saved{
		Plan:   newPlan(t.NewJobID(m), &division, tasks),
		Source: match.Name, Entry: env.Entry, Memory: env.Job.Policy.Memory,
		Program: env.Commands.Program, File: env.Commands.File,
	}
	w.Basis, err = basisOf(ctx, m)
	if err != nil {
		return Planned{}, err
	}
	inputs := place(division.Splits, after)
	sample, err := w.sample(ctx, inputs[0])
	if err != nil {
		return Planned{}, err
	}
	w.Seed = sample.Reading
	if env.Prepare != nil {
		if err := env.Prepare(ctx, m, 0, nil); err != nil {
			return Planned{}, err
		}
	}
	if err := w.save(ctx, inputs, after); err != nil {
		return Planned{}, err
	}
	if n := w.Plan.Importers; n > 0 {
		env.Inputs.Log.Warn("the database has too few free connections for all import tasks, so the others have nothing to do",
			"topic", t.Name(), "tasks_that_import", n)
	}
	return Planned{w.Plan, w.estimate(&division, sample.Segments)}, nil
}

func newPlan(id manifest.JobID, d *source.Division, tasks int) Plan {
	p := Plan{ID: id, Tasks: cmp.Or(tasks, min(len(d.Splits), MaxTasks)), Splits: len(d.Splits)}
	for _, s := range d.Splits {
		p.Bytes += s.Bytes
	}
	if 0 < d.MaxTasks && d.MaxTasks < p.Tasks {
		p.Importers = d.MaxTasks
	}
	return p
}

// smallRequests is how many checkpoints are read or saved at a time.
const smallRequests = 16

// save stores a new plan for a topic that had a last entry when its source was divided.
func (w *Work) save(ctx context.Context, inputs []input, after segments.Position) error {
	saves, saving := errgroup.WithContext(ctx)
	saves.SetLimit(smallRequests)
	for i := range inputs {
		saves.Go(func() error {
			_, err := w.topic.SaveCheckpoint(saving, w.Plan.ID, inputName(i), inputs[i])
			return err
		})
	}
	if err := saves.Wait(); err != nil {
		return err
	}
	if _, err := w.topic.SavePlan(ctx, w.Plan.ID, w.saved); err != nil {
		return err
	}
	_, err := w.topic.Commit(ctx, manifest.Change{Job: w.Plan.ID, Edit: manifest.Append{After: after, PlansBackfill: w.Plan.ID}})
	return err
}

// Work is the work of one process on a plan. It is not safe for concurrent use.
type Work struct {
	saved
	topic *manifest.Topic
	env   Env

	base *manifest.Manifest // the latest version when the plan was opened
	done map[string]bool    // names of checkpoints that are known to exist

	// These are set when they are first needed.
	match  *source.Match
	joined *joined
}

// openSource sets w.match.
func (w *Work) openSource(ctx context.Context) (err error) {
	if w.match == nil {
		w.match, err = w.env.Match(ctx, w.Source)
	}
	return err
}

// IsBackfill reports whether a job of a topic is or was the plan of a backfill.
func IsBackfill(ctx context.Context, t *manifest.Topic, id manifest.JobID) (bool, error) {
	var s saved
	isFound, err := t.LoadPlan(ctx, id, &s)
	if isFound || err != nil {
		return s.Plan.ID == id, err
	}
	m, err := t.Latest(ctx)
	return err == nil && m.Backfill.Plan == id, err
}

// SourceOf returns the name of the source of a plan, or "" if the plan is no longer stored.
func SourceOf(ctx context.Context, t *manifest.Topic, id manifest.JobID) (string, error) {
	var s saved
	_, err := t.LoadPlan(ctx, id, &s)
	return s.Source, err
}

// ErrVoid says that a backfill can no longer be committed. It comes with manifest.ErrConflict.
var ErrVoid = exit.New(exit.Conflict, "the backfill is void",
	"no data is lost. Make another plan with `compact plan TOPIC --backfill`, or let `compact sync` import the source")

func errVoid(why string) error { return voidError{why} }

type voidError struct{ why string }

func (e voidError) Error() string   { return ErrVoid.Error() + ", because " + e.why }
func (e voidError) Unwrap() []error { return []error{ErrVoid, manifest.ErrConflict} }

// Open opens a plan that is committed, or still can be. Otherwise the error is ErrVoid.
func Open(ctx context.Context, t *manifest.Topic, id manifest.JobID, env Env) (*Work, error) {
	w := &Work{topic: t, env: env, done: make(map[string]bool)}
	isFound, err := t.LoadPlan(ctx, id, &w.saved)
	if err != nil {
		return nil, err
	}
	w.Plan.ID = id
	if err := w.refresh(ctx); err != nil || w.IsCommitted() {
		return w, err
	}
	basis, err := basisOf(ctx, w.base)
	switch {
	case err != nil:
		return nil, t.Diagnose(ctx, err)
	case !isFound:
		return nil, errVoid("its plan was deleted")
	case w.Entry != env.Entry:
		return nil, errVoid("the options of its source have changed")
	case w.Basis != basis:
		return nil, errVoid("the settings or the cursor of the topic have changed, or another release has made the plan")
	}
	return w, w.listDone(ctx)
}

// refresh reads the latest version, and returns ErrVoid if that shuts the plan out.
func (w *Work) refresh(ctx context.Context) (err error) {
	w.base, err = w.topic.Latest(ctx)
	if err != nil {
		return err
	}
	switch m := w.base; {
	case w.IsCommitted(), m.UnfinishedBackfill() == w.Plan.ID:
		return nil
	case m.Backfill.Plan != w.Plan.ID:
		return errVoid("a later plan has replaced it")
	case m.ErasedIn > m.Backfill.PlannedIn:
		return errVoid("keys were erased")
	case m.Last != m.Backfill.After:
		return errVoid("another import has added messages")
	}
	return errVoid("gc has given it up")
}

// IsCommitted reports whether the topic has the messages of the backfill.
func (w *Work) IsCommitted() bool {
	return w.base.Backfill.Plan == w.Plan.ID && w.base.Backfill.CommittedIn > 0
}

func (w *Work) listDone(ctx context.Context) error {
	names, err := w.topic.Checkpoints(ctx, w.Plan.ID)
	for _, name := range names {
		w.done[name] = true
	}
	return err
}

// errOvertaken says that a checkpoint is gone, which happens only after the commit, or if the plan is void.
var errOvertaken = fmt.Errorf("%w: a result of the backfill was deleted", manifest.ErrConflict)

// load reads a checkpoint that was there.
func (w *Work) load(ctx context.Context, name string, v any) error {
	isFound, err := w.topic.LoadCheckpoint(ctx, w.Plan.ID, name, v)
	if err == nil && !isFound {
		return errOvertaken
	}
	return err
}

// store saves a checkpoint, and reports whether it is the one that counts.
func (w *Work) store(ctx context.Context, name string, v any) (isFirst bool, err error) {
	isFirst, err = w.topic.SaveCheckpoint(ctx, w.Plan.ID, name, v)
	w.done[name] = err == nil
	return isFirst, err
}
