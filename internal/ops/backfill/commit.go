package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/append/heldrejects"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Result is what the commit of a backfill has added. It is zero if an earlier one has done that.
type Result struct {
	Messages, Rejected int64
	Cut                string // why some splits are left to an ordinary import, or ""
}

// Commit appends the messages of the backfill, and commits their compaction. The next publish adds the table files. Commit can be
// repeated. Its errors are compactor.ErrNotDone and ErrVoid.
func (w *Work) Commit(ctx context.Context) (r Result, err error) {
	if !w.IsCommitted() {
		r, err = w.commitMessages(ctx)
		if err = w.explain(ctx, err); err != nil {
			return Result{}, fmt.Errorf("plan %s: %w", w.Plan.ID, err)
		}
	}
	if w.joined == nil {
		w.joined = new(joined)
		if _, err := w.topic.LoadCheckpoint(ctx, w.Plan.ID, joinedName, w.joined); err != nil {
			return r, err
		}
	}
	if w.joined.Compaction == "" {
		return r, nil
	}
	_, err = compactor.Finish(ctx, w.topic, w.joined.Compaction, w.env.Job)
	if errors.Is(err, manifest.ErrConflict) || errors.Is(err, compactor.ErrNoPlan) || errors.Is(err, compactor.ErrNotDone) {
		return r, nil // another run has compacted meanwhile, and the next one does the rest
	}
	return r, err
}

func (w *Work) commitMessages(ctx context.Context) (Result, error) {
	for _, round := range []Round{Import, Resolve, Write} {
		if err := w.needs(round); err != nil {
			return Result{}, err
		}
	}
	all := new(joined)
	if err := w.load(ctx, joinedName, all); err != nil {
		return Result{}, err
	}
	w.joined = all
	if err := w.addCursors(ctx, &all.part); err != nil {
		return Result{}, err
	}
	edit := all.edit(w.base)
	hasOlderRows, err := w.hasOlderRows(ctx)
	if err != nil {
		return Result{}, err
	}
	if hasOlderRows {
		reason := "a row of the backfill has replaced one with a newer event time, because the topic orders by position"
		edit.Doubts = append(edit.Doubts, manifest.Doubt{Kind: manifest.DoubtOlderRow, Reason: reason})
	}
	if err := w.keepRejects(ctx, all.HeldRejects); err != nil {
		return Result{}, err
	}
	m, err := w.topic.Commit(ctx, manifest.Change{Job: w.Plan.ID, Edit: edit})
	if err != nil {
		return Result{}, err
	}
	w.base = m
	return Result{all.Messages, all.Rejected, all.Cut}, nil
}

// addCursors adds the sources in the CursorLists of a part to it.
func (w *Work) addCursors(ctx context.Context, to *part) error {
	type loaded struct {
		cursorList
		err error
	}
	reads := ahead.Reader[string, loaded]{MaxJobs: 4, Do: func(ctx context.Context, name string) (l loaded) {
		l.err = w.load(ctx, name, &l.cursorList)
		return l
	}}
	for list := range reads.Run(ctx, slices.Values(to.CursorLists)) {
		if list.err != nil {
			return list.err
		}
		for _, s := range list.Sources {
			to.putSource(s)
		}
	}
	return ctx.Err()
}

// keepRejects adds the rejects of the splits to their topic or file. As in any import, that comes before the commit which counts their
// lines. A checkpoint marks each list that is kept, so a commit that is repeated adds one list again at most.
func (w *Work) keepRejects(ctx context.Context, lists []heldRejects) error {
	for _, held := range lists {
		keptName := "kept-" + held.Name
		if w.done[keptName] {
			continue
		}
		messages, err := heldrejects.Load(ctx, w.topic, w.Plan.ID, held.Name, held.Shift)
		if err == nil && messages == nil {
			err = errOvertaken
		}
		if err := cmp.Or(err, w.openSource(ctx)); err != nil {
			return err
		}
		if err := w.match.KeepRejects(ctx, w.env.Inputs, w.topic, messages); err != nil {
			return err
		}
		if _, err := w.store(ctx, keptName, struct{}{}); err != nil {
			return err
		}
	}
	return nil
}

// hasOlderRows reports whether a resolve task has found a row that replaces a newer one.
func (w *Work) hasOlderRows(ctx context.Context) (bool, error) {
	if !w.joined.HasTimedRows {
		return false, nil
	}
	var isFound atomic.Bool
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(smallRequests)
	for _, index := range w.Plan.Rounds()[slices.Index(rounds, Resolve)] {
		reads.Go(func() error {
			var result taskResult
			err := w.load(ctx, taskName(index), &result)
			if result.HasOlderRows {
				isFound.Store(true)
			}
			return err
		})
	}
	err := reads.Wait()
	return isFound.Load(), err
}

// Forget deletes the checkpoints of a committed backfill. Call it once the table is published, because they list its files.
func (w *Work) Forget(ctx context.Context) error { return w.topic.DeleteCheckpoints(ctx, w.Plan.ID) }
