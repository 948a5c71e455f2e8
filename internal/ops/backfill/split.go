package backfill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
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

func splitName(i int) string { return "split-" + strconv.Itoa(i) }

// startOf returns the position after which split i begins.
func (w *Work) startOf(i int) segments.Position {
	start := w.base.Backfill.After
	if i == 0 {
		return start
	}
	ledger := start.Ledger
	for _, s := range w.splits[:i] {
		ledger += s.Ledgers + 1
	}
	return segments.At(ledger, 0)
}

// openSource prepares w for the import of splits.
func (w *Work) openSource(ctx context.Context) (err error) {
	if w.backlog != nil {
		return nil
	}
	var list splitList
	if err := w.load(ctx, splitsName, &list); err != nil {
		return err
	}
	w.splits = list.Splits
	w.match, err = w.env.Match(ctx, w.Source)
	if err != nil {
		return err
	}
	w.backlog, _, err = w.match.OpenSplits(ctx, w.env.Inputs, w.topic.Stage(w.base, w.Plan.ID, w.topic.Objects()))
	return err
}

// importSplits is task i of the import round. It takes every nth split, so that the backlog is done from its front.
func (w *Work) importSplits(ctx context.Context, task int) error {
	for i := task; i < w.Plan.Splits; i += w.Plan.Tasks {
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
		if err := w.importSplit(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// importSplit saves the result of split i.
func (w *Work) importSplit(ctx context.Context, i int) error {
	store := &guardedStore{Store: w.topic.Objects()}
	staged := w.topic.Stage(w.base, w.Plan.ID, store)
	var p part
	err := w.openSource(ctx)
	if err == nil {
		env := w.env.Inputs
		env.BacklogBytes = w.Plan.Bytes
		env.RejectsOf = &source.RejectsOf{Topic: w.topic, Env: w.env.Inputs}
		p, err = w.stageSplit(ctx, staged, env, i)
	}
	if store.wasAsked.Load() {
		err = errReadsEarlier // whatever the import has made of that error
	}
	isCut := errors.Is(err, appender.ErrNeedsEarlier) || errors.Is(err, source.ErrSplitChanged)
	if isCut {
		p, err = part{Cut: err.Error()}, nil
		w.env.Inputs.Log.Warn("the backfill ends before this split, and its commit imports the rest", "topic", w.topic.Name(), "split", i+1, "reason", p.Cut)
	}
	if err == nil {
		err = w.refresh(ctx) // nothing would delete the objects of a void plan soon
	}
	isKept := false
	if err == nil && !w.IsCommitted() {
		var isFirst bool
		isFirst, err = w.store(ctx, splitName(i), p)
		isKept = !isCut && (isFirst || err != nil) // after an error, the result may be in the store
	}
	if !isKept {
		_ = w.topic.Discard(context.WithoutCancel(ctx), store.created()) // a collection deletes what is left
	}
	return err
}

// stageSplit imports split i into a staged topic.
func (w *Work) stageSplit(ctx context.Context, staged *manifest.Topic, env source.Env, i int) (part, error) {
	if w.Seed != (manifest.Reading{}) {
		if _, err := staged.Commit(ctx, manifest.Change{Edit: manifest.Append{After: w.base.Last, Reading: w.Seed}}); err != nil {
			return part{}, err
		}
	}
	var skipped int // edits
	result, err := w.match.ImportSplit(ctx, env, staged, w.backlog, w.splits[i], func() (err error) {
		if i > 0 {
			_, err = staged.Commit(ctx, manifest.Change{Edit: placeholder(w.base.Last, w.startOf(i))})
		}
		skipped = len(staged.StagedEdits())
		return err
	})
	if err != nil && !errors.Is(err, ingest.ErrRejected) {
		return part{}, err
	}
	p := part{Messages: result.Messages, Rejected: result.Rejected, HasTimedRows: result.HasTimedRows, Reading: w.Seed}
	p.MaxRejects = w.match.Options.MaxRejects
	p.Continues, p.HeadLines = w.splits[i].Continues, w.splits[i].HeadLines
	for _, edit := range staged.StagedEdits()[skipped:] {
		if err := p.addEdit(edit); err != nil {
			return part{}, err
		}
	}
	if n := len(p.Ledgers); n > 0 && p.Ledgers[n-1].Ledger >= w.startOf(i+1).Ledger {
		return part{}, fmt.Errorf("%w: they have ledgers of their own", appender.ErrNeedsEarlier)
	}
	return p, nil
}

// sample imports the first records of the backlog into memory, and returns what they have shown about the way of reading.
// So a plan is refused if its tasks would fail at once.
func (w *Work) sample(ctx context.Context) (manifest.Reading, error) {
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
	p, err := sampler.stageSplit(ctx, w.topic.Stage(&base, w.Plan.ID, &scratchStore{Store: w.topic.Objects()}), env, 0)
	if errors.Is(err, appender.ErrNeedsEarlier) {
		return manifest.Reading{}, source.Usagef("the source cannot be backfilled, because %w", err).WithHint("`compact sync` imports it in order")
	}
	p.Reading.Binding, p.Reading.IsOutOfOrder = "", false
	return p.Reading, err
}

// placeholderJob is the folder of a placeholder's objects, which do not exist.
const placeholderJob = "earlier-splits"

// placeholder returns an append that stands for the splits between two positions.
func placeholder(after, through segments.Position) manifest.Append {
	s := manifest.Segment{Range: segments.Range{After: after, Through: through}}
	s.Object, s.Index = manifest.SegmentKeys(placeholderJob, "0", after)
	s.Info = segments.Info{Bytes: 1, Counts: segments.Counts{Messages: 1}, Index: segments.IndexInfo{Bytes: 1, HeadBytes: 1}}
	return manifest.Append{After: after, Segments: []manifest.Segment{s}, Ledgers: []segments.Ledger{{Ledger: through.Ledger}}}
}

var errReadsEarlier = fmt.Errorf("%w: they take values or times from stored rows, or change keys or columns", appender.ErrNeedsEarlier)

// guardedStore is the store of a split's topic. It notices reads of the placeholder, and remembers what the import has created.
type guardedStore struct {
	objstore.Store
	wasAsked atomic.Bool

	mu   sync.Mutex
	keys []string
}

func (s *guardedStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	if strings.Contains(key, "/"+placeholderJob+"/") {
		s.wasAsked.Store(true)
		return errReadsEarlier
	}
	return s.Store.ReadAt(ctx, key, p, off)
}

func (s *guardedStore) Put(ctx context.Context, key string, body objstore.Body) error {
	err := s.Store.Put(ctx, key, body)
	_, inTopic, _ := strings.Cut(key, "/")
	if _, isOfJob := manifest.JobOf(inTopic); isOfJob && err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keys = append(s.keys, inTopic)
	}
	return err
}

// created returns the keys of the new objects, below the topic's folder.
func (s *guardedStore) created() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.keys))
}

// scratchStore reads a store, and keeps what is written in memory.
type scratchStore struct {
	objstore.Store
	written mem.Store
}

func (s *scratchStore) Put(ctx context.Context, key string, body objstore.Body) error {
	return s.written.Put(ctx, key, body)
}

func (s *scratchStore) Delete(ctx context.Context, key string) error {
	return s.written.Delete(ctx, key)
}

func (s *scratchStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	if err := s.written.ReadAt(ctx, key, p, off); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	return s.Store.ReadAt(ctx, key, p, off)
}
