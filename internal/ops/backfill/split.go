package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/heldrejects"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A split is imported before the positions of the splits in front of it are known. So each split gets ledgers of its own, and begins
// behind a position that is fixed by the plan. That position is entry 0 of a ledger that never gets a message:
//
//	ledgers    0   1   2 | 3 | 4   5 | 6 | 7 ...
//	           split 0   |   | split 1 |   | split 2
//
// While a split is imported, a placeholder segment stands for all splits before it. An import that tries to read the placeholder needs
// those records, and cuts the backfill. In the commit, a segment without rows covers each gap.

// input is the checkpoint with one split, so that a task reads only its own.
type input struct {
	source.Split
	After      segments.Position `json:"after"`       // its first position follows
	NextLedger int64             `json:"next_ledger"` // the one between it and the next split
}

func inputName(i int) string { return "input-" + strconv.Itoa(i) }
func splitName(i int) string { return "split-" + strconv.Itoa(i) }

// place gives their positions to the splits that follow an entry.
func place(splits []source.Split, after segments.Position) []input {
	inputs := make([]input, len(splits))
	for i, s := range splits {
		inputs[i] = input{Split: s, After: after, NextLedger: after.Ledger + s.Ledgers + 1}
		after = segments.At(inputs[i].NextLedger, 0)
	}
	return inputs
}

// cut is the checkpoint that says that the backfill ends before a split, or even earlier.
type cut struct {
	Split  int    `json:"split"`
	Reason string `json:"reason"`
}

const cutName = "cut"

func (c cut) text(p Plan) string {
	return fmt.Sprintf("split %d of %d: %s", c.Split+1, p.Splits, c.Reason)
}

// announce saves a cut for the other tasks, and warns of it.
func (w *Work) announce(ctx context.Context, c cut) error {
	w.env.Inputs.Log.Warn("the backfill ends early, and its commit imports the rest on one machine", "topic", w.topic.Name(), "reason", c.text(w.Plan))
	_, err := w.store(ctx, cutName, c)
	return err
}

// isBehindCut reports whether split i is known not to count.
func (w *Work) isBehindCut(ctx context.Context, i int) (bool, error) {
	var c cut
	isFound, err := w.topic.LoadCheckpoint(ctx, w.Plan.ID, cutName, &c)
	return isFound && c.Split < i, err
}

// importSplits is task i of the import round. It takes every nth split, so that the backlog is done from its front.
func (w *Work) importSplits(ctx context.Context, task int) error {
	importers := cmp.Or(w.Plan.Importers, w.Plan.Tasks)
	for i := task; i < w.Plan.Splits && task < importers; i += importers {
		isDone := w.done[splitName(i)]
		if !isDone && i != task { // another process may have done it meanwhile
			var err error
			if isDone, err = w.topic.LoadCheckpoint(ctx, w.Plan.ID, splitName(i), new(struct{})); err != nil {
				return err
			}
		}
		if isDone {
			w.done[splitName(i)] = true
			continue
		}
		err := w.importSplit(ctx, i)
		if err == errBehindCut {
			w.env.Inputs.Log.Warn("the backfill ends at an earlier split, so this task skips its other splits", "topic", w.topic.Name(), "split", i+1)
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var errBehindCut = errors.New("the split does not count")

// importSplit saves the result of split i, or returns errBehindCut.
func (w *Work) importSplit(ctx context.Context, i int) error {
	if isBehind, err := w.isBehindCut(ctx, i); isBehind || err != nil {
		return cmp.Or(err, errBehindCut)
	}
	a := &attempt{Work: w, objects: &guardedStore{Store: w.topic.Objects()}}
	p, err := a.run(ctx, i)
	isCut := errors.Is(err, appender.ErrNeedsEarlier) || errors.Is(err, source.ErrSplitChanged)
	if isCut {
		p = part{Cut: err.Error(), Continues: a.in.Continues, HeadLines: a.in.HeadLines}
		p.Bad, _ = errors.AsType[*source.BadInPiece](err)
		err = nil
	}
	if err == nil {
		err = w.refresh(ctx) // nothing would delete the objects of a void plan soon
	}
	var isFirst, isKept bool
	if err == nil && !w.IsCommitted() {
		isFirst, err = w.store(ctx, splitName(i), p)
		isKept = !isCut && (isFirst || err != nil) // after an error, the result may be in the store
	}
	if !isKept {
		a.discard(ctx)
	}
	if isCut && isFirst && err == nil {
		return w.announce(ctx, cut{i, p.Cut})
	}
	return err
}

// attempt is one import of a split. Its objects have names of their own, because another process may import the same split.
type attempt struct {
	*Work
	in          input
	objects     *guardedStore
	checkpoints []string
}

// inlineCursors is how many cursors the result of a split has at most. More go into a checkpoint that only the commit reads.
const inlineCursors = 8

// cursorList is that checkpoint.
type cursorList struct {
	Sources []manifest.Source `json:"sources"`
}

// run imports split i, and saves all but the result.
func (a *attempt) run(ctx context.Context, i int) (part, error) {
	if err := cmp.Or(a.load(ctx, inputName(i), &a.in), a.openSource(ctx)); err != nil {
		return part{}, err
	}
	rejects := &heldrejects.Writer{Topic: a.topic, Plan: a.Plan.ID}
	defer func() { a.checkpoints = append(a.checkpoints, rejects.Names...) }()
	var isStopped atomic.Bool
	env := a.env.Inputs
	env.BacklogBytes = a.Plan.Bytes
	env.RejectsOf = &source.RejectsOf{Hold: rejects.Add}
	env.Stop = a.watchCut(ctx, i, &isStopped)

	staged := a.topic.Stage(a.base, manifest.SpreadFolder(a.Plan.ID, i), a.objects)
	p, err := a.stageSplit(ctx, staged, env, a.in)
	switch {
	case isStopped.Load():
		return part{}, errBehindCut
	case a.objects.wasAsked.Load():
		return part{}, errReadsEarlier // whatever the import has made of that error
	case err != nil:
		return part{}, err
	}

	if err := rejects.Flush(ctx); err != nil {
		return part{}, err
	}
	p.FirstReject = rejects.FirstPlace
	for _, name := range rejects.Names {
		p.HeldRejects = append(p.HeldRejects, heldRejects{Name: name})
	}
	if len(p.Sources) > inlineCursors {
		name := "cursors-" + string(a.topic.NewCommitID())
		a.checkpoints = append(a.checkpoints, name)
		_, err = a.topic.SaveCheckpoint(ctx, a.Plan.ID, name, cursorList{p.Sources})
		p.Sources, p.CursorLists = nil, []string{name}
	}
	return p, err
}

// watchCut returns a source.Env.Stop that looks for a cut before split i every few seconds, and sets isStopped if there is one.
func (a *attempt) watchCut(ctx context.Context, i int, isStopped *atomic.Bool) func() bool {
	const interval = 5 * time.Second
	var mu sync.Mutex
	looked := a.topic.Now()
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		if now := a.topic.Now(); now.Sub(looked) >= interval && !isStopped.Load() {
			isBehind, _ := a.isBehindCut(ctx, i) // it only saves work
			looked = now
			isStopped.Store(isBehind)
		}
		return isStopped.Load()
	}
}

// discard deletes its objects, also if ctx has ended. A collection deletes what is left.
func (a *attempt) discard(ctx context.Context) {
	const limit = 30 * time.Second // a store that throttles would hold the task for minutes
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	keys := a.objects.created()
	for _, name := range a.checkpoints {
		keys = append(keys, manifest.CheckpointKey(a.Plan.ID, name))
	}
	_ = a.topic.Discard(ctx, keys)
}

// stageSplit imports a split into a staged topic.
func (w *Work) stageSplit(ctx context.Context, staged *manifest.Topic, env source.Env, in input) (part, error) {
	if w.Seed != (manifest.Reading{}) {
		if _, err := staged.Commit(ctx, manifest.Change{Edit: manifest.Append{After: w.base.Last, Reading: w.Seed}}); err != nil {
			return part{}, err
		}
	}
	var skipped int // edits
	result, err := w.match.ImportSplit(ctx, env, staged, in.Split, func() (err error) {
		if in.After.After(w.base.Last) {
			_, err = staged.Commit(ctx, manifest.Change{Edit: placeholder(w.base.Last, in.After)})
		}
		skipped = len(staged.StagedEdits())
		return err
	})
	if err != nil && !errors.Is(err, ingest.ErrRejected) {
		return part{}, err
	}
	p := part{Messages: result.Messages, Rejected: result.Rejected, HasTimedRows: result.HasTimedRows, Reading: w.Seed, Notes: result.Notes}
	p.MaxRejects, p.BeginsInput = w.match.Options.MaxRejects, in.BeginsInput
	p.Continues, p.HeadLines = in.Continues, in.HeadLines
	for _, edit := range staged.StagedEdits()[skipped:] {
		if err := p.addEdit(edit); err != nil {
			return part{}, err
		}
	}
	if n := len(p.Ledgers); n > 0 && p.Ledgers[n-1].Ledger >= in.NextLedger {
		return part{}, fmt.Errorf("%w: they have ledgers of their own", appender.ErrNeedsEarlier)
	}
	return p, nil
}

// sample imports the first records of the first split into memory. Their Reading is what they have shown about the way of reading.
// So a plan is refused if its tasks would fail at once.
func (w *Work) sample(ctx context.Context, first input) (part, error) {
	const sampleBytes = 256 << 10
	base := *w.base
	base.Settings.SegmentBytes = min(base.Settings.SegmentBytes, sampleBytes)
	base.Settings.BatchBytes = min(base.Settings.BatchBytes, base.Settings.SegmentBytes)
	base.Backfill.After = base.Last
	sampler := *w
	sampler.base = &base

	env := w.env.Inputs
	env.Log, env.Progress, env.Doubted = nil, nil, func(manifest.Doubt) {}
	env.Stop = func() bool { return true } // after the first commit
	env.RejectsOf = new(source.RejectsOf)
	p, err := sampler.stageSplit(ctx, w.topic.Stage(&base, w.Plan.ID, &scratchStore{Store: w.topic.Objects()}), env, first)
	if errors.Is(err, source.ErrSchemaInSplit) { // release 0.5.0 has planned such a backfill, so it ends early instead
		return part{}, nil
	}
	if errors.Is(err, appender.ErrNeedsEarlier) {
		return part{}, source.Usagef("the source cannot be backfilled, because %w", err).WithHint("`compact sync` imports it in order")
	}
	p.Reading.Binding, p.Reading.IsOutOfOrder = "", false
	return p, err
}
