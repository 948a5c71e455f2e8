package compactor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Errors of Do and Finish.
var (
	// ErrNoPlan says that no plan with this id is saved, or no longer.
	ErrNoPlan = exit.New(exit.NotFound, "no such plan",
		"nothing was changed. If the plan was committed, `compact status TOPIC` shows the result. Otherwise make another with `compact plan TOPIC --save`")
	// ErrVoid says that the topic has changed so that a plan can't be committed any
	// more. It comes with manifest.ErrConflict.
	ErrVoid = exit.New(exit.Conflict, "the plan is void",
		"no data is lost: another run compacted the topic, or its settings have changed. Make another plan with `compact plan TOPIC --save`")
	// ErrNoTask says that a plan has no task with this number.
	ErrNoTask = exit.New(exit.Usage, "no such task", "")
	// ErrNotDone says that other tasks must be done first.
	ErrNotDone = exit.New(exit.Retryable, "tasks are not done yet",
		"no data is lost. Run these tasks with `compact task PLAN INDEX`, then run the same command again")
)

// checkpoint is a plan in the store, with the results of its tasks. A run that was
// killed is resumed from it by the next run, and several processes can do the tasks of
// one plan.
//
// A checkpoint is neither a lock nor a promise. Each process that finds it, and sees
// that the plan is still valid, may do what is not done yet. If two do the same task,
// the result that is saved first counts. All objects are put below the id of the job
// that made the plan, and committed for it, so a collection that shuts out this job
// shuts out all processes.
type checkpoint struct {
	topic *manifest.Topic
	job   manifest.JobID
	saved savedPlan
	done  map[string]bool // results that there were when the checkpoint was opened
}

type savedPlan struct {
	Job manifest.JobID `json:"job"`

	// ID is a digest of the plan, and a part of the names of its results: a job may
	// make a second plan while another process still works on the first one.
	ID    string `json:"id"`
	Basis string `json:"basis"` // digest of what the plan depends on
	Plan  *Plan  `json:"plan"`
}

// basisOf is a digest of all that the results of p depend on: the originals, the
// compacted segments with their deletion vectors, and the settings. Transactions below
// a horizon that was possible once do not change.
func basisOf(m *version, p *Plan) (string, error) {
	type segment struct {
		Object    string
		Deletions *manifest.DeletionVector
	}
	var list []segment
	for _, c := range m.compacted {
		list = append(list, segment{c.Object, c.Deletions})
	}
	for _, s := range overlapping(m.originals, p.Range()) {
		list = append(list, segment{Object: s.Object})
	}
	settings := m.Manifest.Settings // those of the version depend on the memory of this process
	basis := []any{m.Topic, m.Horizon, p.To, list, m.Quarantined, settings.AsStored()}
	if p.isShuffled() {
		basis = append(basis, "shuffle 2") // so the plan is void for a release that would misread its results
	}
	return digestOf(basis)
}

func digestOf(v any) (string, error) {
	body, err := json.Marshal(v)
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:16]), err
}

// isValid reports whether the plan can still be committed to m.
func (s *savedPlan) isValid(m *version) bool {
	if s.Job < m.MinJob {
		return false
	}
	basis, err := basisOf(m, s.Plan)
	return err == nil && basis == s.Basis
}

// newCheckpoint saves a plan of m for a job. It is nil if the job has saved another
// plan before.
func newCheckpoint(ctx context.Context, t *manifest.Topic, job manifest.JobID, m *version, p *Plan) (*checkpoint, error) {
	basis, err := basisOf(m, p)
	id, idErr := digestOf(p)
	if err := errors.Join(err, idErr); err != nil {
		return nil, err
	}
	c := &checkpoint{topic: t, job: job, saved: savedPlan{job, id, basis, p}}
	first, err := t.SavePlan(ctx, job, c.saved)
	if err != nil {
		return nil, fmt.Errorf("save the plan: %w", err)
	}
	if !first {
		return nil, nil
	}
	return c, nil
}

// openCheckpoint opens the saved plan of a job, or returns nil if there is none.
func openCheckpoint(ctx context.Context, t *manifest.Topic, job manifest.JobID) (*checkpoint, error) {
	c := &checkpoint{topic: t, job: job}
	found, err := t.LoadPlan(ctx, job, &c.saved)
	if err != nil || !found || c.saved.Job != job {
		return nil, err
	}
	names, err := t.Checkpoints(ctx, job)
	c.done = set(names)
	return c, err
}

// name is the name of a result in the store.
func (c *checkpoint) name(result string) string { return c.saved.ID + "-" + result }

// The results are those of the tasks, and the division of the writing.
const divisionResult = "ranges"

func taskResult(index int) string { return strconv.Itoa(index) }

// has reports whether there is a result of a task.
func (c *checkpoint) has(index int) bool { return c != nil && c.done[c.name(taskResult(index))] }

// load reads a result into v.
func (c *checkpoint) load(ctx context.Context, result string, v any) error {
	found, err := c.topic.LoadCheckpoint(ctx, c.job, c.name(result), v)
	if err == nil && !found {
		err = errEnded(c.job)
	}
	return err
}

func errEnded(job manifest.JobID) error {
	return fmt.Errorf("%w: job %s has ended", manifest.ErrConflict, job)
}

// agree saves a result, and returns the one that counts: if another process was faster, it is
// that one's, and mine is false.
func agree[T any](ctx context.Context, c *checkpoint, result string, v *T) (counts *T, mine bool, err error) {
	mine, err = c.topic.SaveCheckpoint(ctx, c.job, c.name(result), v)
	if err != nil {
		return nil, false, fmt.Errorf("save the result of %s: %w", result, err)
	}
	if mine {
		return v, true, nil
	}
	other := new(T)
	return other, false, c.load(ctx, result, other)
}

// check reads all results that there are.
func (c *checkpoint) check(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(16)
	for name := range c.done {
		if strings.HasSuffix(name, exchangeSuffix) {
			continue // a run makes its own
		}
		g.Go(func() error {
			_, err := c.topic.LoadCheckpoint(ctx, c.job, name, new(struct{}))
			return err
		})
	}
	return g.Wait()
}

// resume takes over the newest saved plan of another job that is still valid, if there
// is one. A checkpoint only saves work. One that can't be read, or that a newer program
// has made, is ignored.
func (w *worker) resume(ctx context.Context) error {
	jobs, err := w.topic.SavedPlans(ctx)
	if err != nil {
		return err
	}
	for _, job := range jobs {
		c, err := openCheckpoint(ctx, w.topic, job)
		if err == nil && c != nil && c.saved.isValid(w.m) && w.canAfford(c.saved.Plan) {
			if err = c.check(ctx); err == nil {
				w.takeOver(c)
				w.resizeShuffle()
				return nil
			}
		}
		if err != nil && !errors.Is(err, segments.ErrCorrupt) && !errors.Is(err, manifest.ErrUnsupported) {
			return err
		}
	}
	return nil
}

// canAfford reports whether w can do a saved plan in place of its own. What killed the other run may have been a plan that goes too far
// for the memory.
func (w *worker) canAfford(p *Plan) bool {
	switch {
	case p.To.After(w.plan.To):
		return false
	case p.isShuffled():
		return !w.job.Policy.takesSteps()
	}
	return !p.To.After(memory(w.m, w.job.Policy.withDefaults(w.m)).Through)
}

// resizeShuffle fits the batches and the parts of a plan that was taken over into the memory. No result of a write task depends on them.
func (w *worker) resizeShuffle() {
	if p := *w.plan; p.isShuffled() {
		p.sizeShuffle(overlapping(w.m.originals, p.Range()), w.m.Settings, w.policy)
		w.plan = &p
	}
}

// takeOver makes w the work on the plan of a checkpoint.
func (w *worker) takeOver(c *checkpoint) {
	w.objects.begin(c.job, string(w.job.ID))
	w.plan, w.checkpoint, w.resumed = c.saved.Plan, c, true
	w.policy = w.job.Policy.forPlan(w.m, w.plan)
}

// savedVerdict is the result of a resolve task.
type savedVerdict struct {
	Rows  [][]byte `json:"rows"`            // bitmaps, by source
	Links []byte   `json:"links,omitempty"` // see appendLinks
	Dirty losses   `json:"dirty"`
	Older losses   `json:"older"`
	Won   []int64  `json:"won,omitempty"`

	WinnerFiles  []string `json:"winner_files,omitempty"`
	HasOlderRows bool     `json:"older_rows,omitempty"`
}

func (c *checkpoint) saveVerdict(ctx context.Context, index int, v *verdict) error {
	saved := savedVerdict{Links: appendLinks(nil, v.links), Dirty: v.dirty, Older: v.older, Won: v.won}
	saved.WinnerFiles, saved.HasOlderRows = v.winnerFiles, v.hasOlderRows
	for i := range v.rows {
		body, err := v.rows[i].bitmap().ToBytes()
		if err != nil {
			return err
		}
		saved.Rows = append(saved.Rows, body)
	}
	_, _, err := agree(ctx, c, taskResult(index), &saved)
	return err
}

func (c *checkpoint) loadVerdict(ctx context.Context, index int, sources []*source) (*verdict, error) {
	var saved savedVerdict
	if err := c.load(ctx, taskResult(index), &saved); err != nil {
		return nil, err
	}
	v := newVerdict(sources)
	v.links, v.dirty, v.older = linksOf(saved.Links), saved.Dirty, saved.Older
	v.won, v.winnerFiles = saved.Won, saved.WinnerFiles
	if len(saved.Rows) != len(sources) {
		return nil, fmt.Errorf("%w: task %d is about %d segments, want %d", manifest.ErrInvariant, index, len(saved.Rows), len(sources))
	}
	for i, body := range saved.Rows {
		rows := roaring.New()
		if err := rows.UnmarshalBinary(body); err != nil {
			return nil, fmt.Errorf("the result of task %d: %w", index, err)
		}
		rows.Iterate(func(row uint32) bool {
			v.rows[i].add(row)
			return true
		})
	}
	return v, nil
}

// division says how the write tasks divide their work. Only the resolve tasks know what is left to write.
type division struct {
	Ranges []segments.Range `json:"ranges"`           // of positions, by task
	Spared []string         `json:"spared,omitempty"` // objects, in a shuffle; see spare.go
}

// agreeOn returns the division that counts: the first process that gets here saves its own for all others.
func (w *worker) agreeOn(ctx context.Context, own *division) (*division, error) {
	if w.checkpoint == nil {
		return own, nil
	}
	d, _, err := agree(ctx, w.checkpoint, divisionResult, own)
	return d, err
}

// divide cuts what p folds into even ranges for its write tasks, or fewer if there is
// little to write. Reading takes the time of a task, so a range is measured by the
// blocks that have a row which is left. Files that are moved are not read. Ranges end
// where blocks do, so that no block is read by two tasks.
//
//	originals   | 9 of 10 deleted | 9 of 10 | 7 of 10 | 5 of 10 | moved | moved |
//	ranges      (                    1                |            2            ]
func (f *folded) divide(p *Plan, settings manifest.Settings) *division {
	type end struct {
		at   segments.Position
		read float64 // bytes up to here
	}
	var ends []end
	var read, written float64
	for i, s := range f.sources {
		if s.older || s.moves(f.left[i], p.Range(), settings) {
			continue
		}
		blocks := s.file.Blocks()
		for b, block := range blocks {
			first := uint64(block.FirstRow)
			if f.left[i].IntersectsWithInterval(first, first+uint64(block.Rows)) {
				read += float64(block.Bytes)
			}
			at := block.Last.EntryPosition()
			if b == len(blocks)-1 {
				at = s.segment.Range.Through
			} else if blocks[b+1].First.EntryPosition() == at {
				continue // the entry goes on in the next block
			}
			ends = append(ends, end{at, read})
		}
		written += float64(s.segment.Info.Bytes) * float64(f.left[i].GetCardinality()) / float64(s.rows())
	}
	n := p.writeRanges(written)
	var ranges []segments.Range
	rest := p.Range()
	for i := 1; i < n; i++ {
		// The end that is nearest to an even share.
		share := read * float64(i) / float64(n)
		at, _ := slices.BinarySearchFunc(ends, share, func(e end, share float64) int { return cmp.Compare(e.read, share) })
		if at > 0 && (at == len(ends) || share-ends[at-1].read < ends[at].read-share) {
			at--
		}
		if at < len(ends) && ends[at].at.After(rest.After) && ends[at].at.Before(rest.Through) {
			ranges = append(ranges, segments.Range{After: rest.After, Through: ends[at].at})
			rest.After = ends[at].at
		}
	}
	return &division{Ranges: append(ranges, rest)}
}

// rangeWriter makes the compacted segments of a range. If the plan has a checkpoint, it has put all their objects when it returns.
type rangeWriter func(context.Context, segments.Range) (*written, error)

func (w *worker) writerOf(f *folded) rangeWriter {
	return func(ctx context.Context, r segments.Range) (*written, error) {
		one, err := w.write(ctx, f, r)
		if err == nil && w.checkpoint != nil {
			err = w.flushPuts(ctx, f)
		}
		return one, err
	}
}

// writeTask does write task i, unless a checkpoint has its result. A plan may have more write
// tasks than ranges; they have nothing to do.
func (w *worker) writeTask(ctx context.Context, i int, ranges []segments.Range, write rangeWriter) (*written, error) {
	index, one := w.plan.of(TaskResolve)+i, new(written)
	if w.checkpoint.has(index) {
		return one, w.checkpoint.load(ctx, taskResult(index), one)
	}
	var err error
	if i < len(ranges) {
		one, err = write(ctx, ranges[i])
	}
	if err != nil || w.checkpoint == nil {
		return one, err
	}
	put := w.objects.keep() // from now on another process may commit them
	one, mine, err := agree(ctx, w.checkpoint, taskResult(index), one)
	if err == nil && !mine {
		_ = w.topic.Discard(ctx, put) // what is left is deleted by a collection
	}
	return one, err
}

// Save saves a plan of m, so that Do and Finish can be called for its id, on any
// machine. A plan that is empty is refused.
func (p *Plan) Save(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (manifest.JobID, error) {
	if p.IsEmpty() {
		return "", fmt.Errorf("plan %q: there is nothing to do", t.Name())
	}
	v, err := segmentsOf(ctx, m, Policy{})
	if err != nil {
		return "", err
	}
	job := t.NewJobID(m)
	c, err := newCheckpoint(ctx, t, job, v, p)
	if err == nil && c == nil {
		err = fmt.Errorf("%w: job %s has a plan", manifest.ErrInvariant, job)
	}
	if err != nil {
		return "", fmt.Errorf("plan %q: %w", t.Name(), err)
	}
	return job, nil
}

// Done is the result of Do.
type Done struct {
	Topic string         `json:"topic"`
	Plan  manifest.JobID `json:"plan"`
	Index int            `json:"index"`
	Kind  TaskKind       `json:"kind"`  // empty if the plan was committed
	State string         `json:"state"` // done, or already_done
}

// Do does one task of a saved plan, and saves the result. Several processes may do it,
// at the same time and again; the first result counts. Errors are ErrNoPlan, ErrNoTask,
// ErrNotDone for a write task before all resolve tasks are done, and
// manifest.ErrConflict if the plan can't be committed any more.
func Do(ctx context.Context, t *manifest.Topic, plan manifest.JobID, index int, job Job) (Done, error) {
	w, err := openPlan(ctx, t, plan, job)
	if err != nil {
		if _, err := committed(ctx, t, plan, err); err != nil {
			return Done{}, err
		}
		return Done{Topic: t.Name(), Plan: plan, Index: index, State: "already_done"}, nil
	}
	if tasks := len(w.plan.Tasks) + w.plan.HashTasks; index < 0 || index >= tasks {
		return Done{}, fmt.Errorf("plan %s: task %d: %w: its tasks are 0 to %d", plan, index, ErrNoTask, tasks-1)
	}
	done := Done{Topic: t.Name(), Plan: plan, Index: index, Kind: TaskHash, State: "done"}
	if index < len(w.plan.Tasks) {
		done.Kind = w.plan.Tasks[index].Kind
	}
	if w.checkpoint.has(index) {
		done.State = "already_done"
	} else if err := w.doTask(ctx, index); err != nil {
		w.objects.discard(ctx)
		return Done{}, fmt.Errorf("plan %s: task %d: %w", plan, index, err)
	}
	return done, nil
}

// Outcome is for the backfills of this module. It returns what a task of a saved plan has found, whichever process has done it.
func Outcome(ctx context.Context, t *manifest.Topic, plan manifest.JobID, index int) (TaskOutcome, error) {
	var outcome TaskOutcome
	c := &checkpoint{topic: t, job: plan}
	isFound, err := t.LoadPlan(ctx, plan, &c.saved)
	if err != nil {
		return outcome, err
	}
	if !isFound {
		return outcome, errEnded(plan)
	}
	err = c.load(ctx, taskResult(index), &outcome)
	return outcome, err
}

// TaskOutcome is a part of the result of a task.
type TaskOutcome struct {
	HasOlderRows bool               `json:"older_rows"` // of a resolve task: a row replaces one with a newer event time
	Segments     []manifest.Segment `json:"segments"`   // the compacted segments of a write task
}

func (w *worker) doTask(ctx context.Context, index int) error {
	defer w.pages.Close()
	resolves := w.plan.of(TaskResolve)
	switch {
	case w.plan.isShuffled():
		return w.newShuffle().doTask(ctx, index)
	case index >= len(w.plan.Tasks):
		return nil // a plan with a given number of tasks has its hash tasks even if it does not need them
	case index < resolves:
		return w.doResolveTask(ctx, index)
	}
	if err := w.checkpoint.needs(ctx, resolves); err != nil {
		return err
	}
	f, err := w.fold(ctx)
	if err != nil {
		return err
	}
	d, err := w.agreeOn(ctx, f.divide(w.plan, w.m.Settings))
	if err != nil {
		return err
	}
	_, err = w.writeTask(ctx, index-resolves, d.Ranges, w.writerOf(f))
	return err
}

// doResolveTask does one resolve task, for which it makes only the pages of its own digests.
func (w *worker) doResolveTask(ctx context.Context, index int) error {
	sources := w.sources()
	if err := w.openAll(ctx, sources, false); err != nil {
		return err
	}
	all := newVerdict(sources)
	err := inParts(ctx, sources, w.plan.Tasks[index].Digests, w.policy, func(part segments.DigestRange) error {
		v, err := resolve(ctx, sources, part, w.m.Settings, w.policy.reading(1))
		if err == nil {
			all.add(v)
		}
		return err
	})
	if err != nil {
		return err
	}
	return w.checkpoint.saveVerdict(ctx, index, all)
}

// needs returns an error unless the first n tasks are done.
func (c *checkpoint) needs(ctx context.Context, n int) error {
	var missing []int
	for index := range n {
		if !c.has(index) {
			missing = append(missing, index)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	found, err := c.topic.LoadPlan(ctx, c.job, new(savedPlan))
	switch {
	case err != nil:
		return err
	case !found:
		return ErrNoPlan // it was committed, and all results are deleted
	}
	return fmt.Errorf("%w: %v", ErrNotDone, missing)
}

// Finish commits a saved plan when all its tasks are done. Its errors are those of Do.
// It can be called again: for one of the topic's last 16 plans, whoever has committed
// it, the result is StateAlreadyCompacted with the latest version.
func Finish(ctx context.Context, t *manifest.Topic, plan manifest.JobID, job Job) (Result, error) {
	result, err := finishOnce(ctx, t, plan, job)
	if err == nil {
		return result, nil
	}
	m, err := committed(ctx, t, plan, err)
	if err != nil {
		return Result{}, err
	}
	_ = t.DeleteCheckpoints(ctx, plan) // the process that has committed may have been killed
	return Result{
		Topic: m.Name, State: StateAlreadyCompacted, Version: m.Version, Horizon: m.Horizon, Stop: StopEnd,
		Quarantined: m.Quarantined, Manifest: m,
	}, nil
}

// committed returns the latest version if work on a plan has failed because the plan is committed.
// Else it returns the failure.
func committed(ctx context.Context, t *manifest.Topic, plan manifest.JobID, failure error) (*manifest.Manifest, error) {
	if !errors.Is(failure, ErrNoPlan) && !errors.Is(failure, ErrNotDone) && !errors.Is(failure, manifest.ErrConflict) {
		return nil, failure
	}
	m, err := t.Latest(ctx)
	if err != nil || !slices.Contains(m.Plans, plan) {
		return nil, cmp.Or(err, failure)
	}
	return m, nil
}

func finishOnce(ctx context.Context, t *manifest.Topic, plan manifest.JobID, job Job) (Result, error) {
	w, err := openPlan(ctx, t, plan, job)
	if err != nil {
		return Result{}, err
	}
	w.resumed = false
	if err = w.checkpoint.needs(ctx, len(w.plan.Tasks)); err == nil {
		err = w.finish(ctx, ctx)
	}
	if err != nil {
		return Result{}, fmt.Errorf("plan %s: %w", plan, err)
	}
	return w.result, nil
}

// openPlan is the work on a saved plan that is still valid.
func openPlan(ctx context.Context, t *manifest.Topic, plan manifest.JobID, job Job) (*worker, error) {
	r, err := newRun(t, job)
	if err != nil {
		return nil, err
	}
	latest, err := r.latest(ctx)
	if err != nil {
		return nil, err
	}
	m, err := segmentsOf(ctx, latest, job.Policy)
	if err != nil {
		return nil, err
	}
	c, err := openCheckpoint(ctx, t, plan)
	switch {
	case err != nil:
		return nil, err
	case c == nil:
		return nil, fmt.Errorf("plan %s: %w", plan, ErrNoPlan)
	case !c.saved.isValid(m):
		return nil, fmt.Errorf("plan %s: %w: %w", plan, ErrVoid, manifest.ErrConflict)
	}
	w := &worker{run: r, m: m, budget: unlimited, isShared: true}
	w.takeOver(c)
	return w, nil
}
