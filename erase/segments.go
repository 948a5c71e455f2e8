package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eraseSegments erases what f finds from all versions of its topic.
func eraseSegments(ctx context.Context, f *finder, s Settings) (r Result, err error) {
	err = conflict.Policy{On: []error{manifest.ErrConflict}, MaxTries: 5}.Retry(ctx, f.topic, func() error {
		r, err = (&eraser{topic: f.topic, settings: s, finder: f}).run(ctx)
		return err
	})
	return r, err
}

// eraser is one try.
type eraser struct {
	topic    *manifest.Topic
	settings Settings
	finder   *finder

	m     *manifest.Manifest // the newest version
	found []*hit             // in m
	job   manifest.JobID

	next    int      // number of the next object
	pending []string // objects that are not committed
}

// find looks for the keys in the newest version, and for those that it lacks in the older ones and in what
// jobs have left.
func (e *eraser) find(ctx context.Context) (err error) {
	f := e.finder
	if e.m, err = e.topic.Latest(ctx); err != nil {
		return err
	}
	if err := f.load(ctx, e.m); err != nil {
		return err
	}
	if !e.settings.DryRun {
		f.inherit()
	}
	if e.found, err = f.inNewest(ctx, e.m); err != nil || f.isCheck() {
		return err
	}
	for _, h := range e.found {
		f.see(h.rows)
	}
	for i, erasure := range f.erasures {
		if erasure.Job != "" && erasure.LeavesOtherKeys != e.leavesOtherKeys(i) && !f.onlyErased {
			f.seen[i], f.isNew = true, true // only the record changes
		}
	}
	if err := f.inOlder(ctx, e.m); err != nil {
		return err
	}
	if err := f.inHeld(ctx, e.m); err != nil {
		return err
	}
	return f.inUnfinished(ctx)
}

// plan returns what run would do after find, and what it would leave.
func (e *eraser) plan(ctx context.Context) (r Result, err error) {
	r = Result{Topic: e.m.Name, State: NothingToDo, Version: e.m.Version, Receipt: e.receipt(e.found)}
	if r.Held, err = e.left(ctx); e.finder.isNew || len(r.Held) > 0 {
		r.State = Planned
	}
	return r, err
}

func (e *eraser) run(ctx context.Context) (r Result, err error) {
	if err := e.find(ctx); err != nil {
		return r, err
	}
	if err := e.m.CheckWritable(); err != nil {
		return r, err
	}
	if r, err = e.plan(ctx); err != nil {
		return r, err
	}
	if e.finder.isNew {
		if err := tagged(r.Held); err != nil {
			return r, err
		}
		if err := e.commit(ctx, e.found, &r.Receipt); err != nil {
			return r, err
		}
		e.finder.isNew = false
	}
	if err := e.collect(ctx, &r); err != nil {
		return r, err
	}
	return r, e.look(ctx, &r)
}

// tagged returns an error if a tag keeps one of the keys.
func tagged(held []Held) error {
	var tags []string
	for _, h := range held {
		if h.Tag != "" {
			tags = append(tags, fmt.Sprintf("%q (version %d)", h.Tag, h.Version))
		}
	}
	if tags == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrTagged, strings.Join(tags, ", "))
}

// receipt describes what was found.
func (e *eraser) receipt(found []*hit) Receipt {
	r := Receipt{Through: e.m.Last, Keys: []Key{}, Objects: []string{}}
	counts := make([]int64, len(e.finder.digests))
	for _, h := range found {
		r.Objects = append(r.Objects, h.object, h.index)
		if h.compacted != nil && h.compacted.LiveIndex != nil {
			r.Objects = append(r.Objects, h.compacted.LiveIndex.Object)
		}
		if h.original == nil && (h.compacted == nil || h.compacted.Range.Through.After(e.m.RetainedAfter)) {
			continue // the originals have these messages, too, or no view has them
		}
		for i, rows := range h.rows {
			counts[i] += int64(len(rows))
		}
	}
	slices.Sort(r.Objects)
	for i, n := range counts {
		if n > 0 {
			r.Keys = append(r.Keys, Key{e.finder.digests[i], n})
			r.Messages += n
		}
	}
	return r
}

// commit replaces the segments that have a key, and expires all versions that had one.
func (e *eraser) commit(ctx context.Context, found []*hit, r *Receipt) error {
	e.job = e.topic.NewJobID(e.m)
	edit, err := e.rewrite(ctx, found, r)
	if err == nil {
		r.Time = e.topic.Now().UTC().Truncate(time.Millisecond)
		stored := storedReceipt{Receipt: *r, Ahead: e.finder.ahead.stored()}
		for _, text := range slices.SortedFunc(maps.Keys(e.finder.mentions), segments.Digest.Compare) {
			stored.Mentions = append(stored.Mentions, storedMention{text, e.finder.digests[e.finder.mentions[text]]})
		}
		stored.Cells, err = e.finder.cellsOf().stored(ctx, e.m)
		if err == nil {
			err = e.topic.PutReceipt(ctx, e.job, stored)
		}
	}
	if err != nil {
		e.discard(ctx)
		return err
	}
	e.m, err = e.topic.Commit(ctx, manifest.Change{Job: e.job, Edit: edit})
	if errors.Is(err, manifest.ErrConflict) || errors.Is(err, manifest.ErrFenced) || errors.Is(err, manifest.ErrTopicNotFound) {
		e.discard(ctx)
	}
	return err
}

// discard deletes what was written for a commit that has certainly not been made.
func (e *eraser) discard(ctx context.Context) {
	if ctx.Err() == nil {
		_ = e.topic.Discard(ctx, append(e.pending, manifest.ReceiptKey(e.job))) // a collection deletes what is left
	}
}

// collect deletes what only expired versions have, and what jobs have left that have ended.
func (e *eraser) collect(ctx context.Context, r *Result) error {
	c, err := e.topic.PlanCollection(ctx, manifest.Keep{MinJob: e.settings.MinJob, PinsSince: e.settings.PinsSince})
	if err == nil {
		err = c.Commit(ctx, manifest.Change{})
	}
	if err != nil {
		return err
	}
	for _, u := range e.uploads(ctx) {
		if c.Abandons(u) {
			if err := e.settings.Uploads.Abort(ctx, u); err != nil {
				return err
			}
		}
	}
	return c.Delete(ctx, func(manifest.Garbage) { r.Deleted++ })
}
