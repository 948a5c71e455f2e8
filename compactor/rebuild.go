package compactor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrCannotRebuild says that a topic no longer has what a rebuild needs, so that the result could be wrong.
var ErrCannotRebuild = exit.New(exit.NotFound, "the compacted view cannot be computed again",
	"the compacted view was not replaced. Without a sync file, ingest the source into a new topic. If the rows are right as they are, and the settings are meant only for new messages, run `compact acknowledge TOPIC changed_fold`")

// RebuildOptions say how a rebuild works. The zero value is ready to use.
type RebuildOptions struct {
	Job // Until has no effect, because a rebuild commits once

	// IsChangeStream says that the messages are changes of rows. With order=event_time, a delete without an event time
	// then counts with the time of the row that it deletes, as if it had been ingested under that order.
	IsChangeStream bool

	// HasEvents says that the messages are change events, each of which stands for a whole row. The rebuild then refuses
	// to take columns from a row that fold=partial has completed, and to merge removed fields back into a row.
	HasEvents bool
}

// RebuildState is what a rebuild has come to.
type RebuildState string

// The states of a rebuild.
const (
	StateRebuilt          RebuildState = "rebuilt"
	StateNothingToRebuild RebuildState = "nothing_to_do" // the view is known to follow the current fold and order
)

// RebuildResult is what a rebuild has done.
type RebuildResult struct {
	Topic   string              `json:"topic"`
	State   RebuildState        `json:"state"`
	Version manifest.Version    `json:"version,string"` // that the rebuild made, or found
	Horizon segments.Position   `json:"horizon"`
	Rows    manifest.RowAccount `json:"rows"`  // of the originals through the horizon
	Wrote   Wrote               `json:"wrote"` // without manifests

	Manifest *manifest.Manifest `json:"-"` // of Version
}

// Rebuild compacts a topic, and then computes its compacted view again from the originals, under the current fold
// and order. It settles the doubt manifest.DoubtFold, and with order=event_time also manifest.DoubtOlderRow.
// Values and tombstones that have expired stay away. The retention of the other tombstones begins again. With fold=all, every
// message returns that is not older than value_retention.
//
// One commit replaces the whole view, so readers see either the old or the new one. A rebuild that is killed
// leaves only objects that a collection deletes, and can be repeated. Other jobs may run at the same time.
//
// The error is ErrCannotRebuild if the result could be wrong, as after a trim.
func Rebuild(ctx context.Context, t *manifest.Topic, o RebuildOptions) (RebuildResult, error) {
	result, err := rebuildTopic(ctx, t, o)
	if err != nil {
		return RebuildResult{}, fmt.Errorf("rebuild %q: %w", t.Name(), err)
	}
	return result, nil
}

func rebuildTopic(ctx context.Context, t *manifest.Topic, o RebuildOptions) (RebuildResult, error) {
	o.Until = nil
	r, err := newRun(t, o.Job)
	if err != nil {
		return RebuildResult{}, err
	}
	m, err := r.latest(ctx)
	if err != nil {
		return RebuildResult{}, err
	}
	if err := checkRebuild(m); err != nil {
		return RebuildResult{}, err
	}
	leavesEvents := m.CheckCompactable() != nil // then it can be compacted only afterwards
	if !leavesEvents {
		if err := r.run(ctx); err != nil {
			return RebuildResult{}, err
		}
	}
	var b *rebuild
	err = r.retry(ctx, func() error {
		b = &rebuild{run: r, options: o}
		return t.Diagnose(ctx, b.do(ctx))
	})
	if err != nil {
		return RebuildResult{}, err
	}
	m = b.base
	if leavesEvents {
		if err := r.run(ctx); err != nil {
			return RebuildResult{}, err
		}
		m = r.result.Manifest
	}
	return RebuildResult{Topic: m.Name, State: b.state, Version: m.Version, Horizon: m.Horizon, Rows: b.rows, Wrote: r.objects.wrote, Manifest: m}, nil
}

// checkRebuild returns why m cannot be rebuilt, or nil. A trimmed topic passes only if its view needs no change.
func checkRebuild(m *manifest.Manifest) error {
	switch {
	case len(m.Quarantined) > 0:
		return fmt.Errorf("%w: %s", ErrQuarantined, m.Quarantined[0].Cause)
	case m.MayUndoResync():
		return fmt.Errorf("%w: a resync has corrected rows under another fold or order, and the messages that it replaced could win again", ErrCannotRebuild)
	case !m.RetainedAfter.IsNone() && !m.IsFoldedAsSet():
		return fmt.Errorf("%w: the originals through %s are trimmed, and under the current fold and order they may give a key another value",
			ErrCannotRebuild, m.RetainedAfter)
	}
	return m.CheckWritable()
}

// rebuild is one try to rebuild a topic. It first selects the messages that count for their keys (see selection.go).
// Then it compacts them in ordinary steps, each as large as the memory allows, into a draft: a compacted tier that
// begins empty, and that no version names yet.
//
//	                               horizon of base   a later horizon
//	                                      v                v
//	originals   |======|======|======|====|=====|==========|=====|
//	draft       (  step  ](  step  ](step ](   catching up ]
//
// If a compaction moves the horizon meanwhile, the draft catches up by further steps. So a long rebuild is not
// starved by frequent runs.
type rebuild struct {
	*run
	options RebuildOptions

	base  *manifest.Manifest  // whose view is replaced; after the commit, the version that has the result
	draft []*manifest.Segment // in order, without gaps
	rows  manifest.RowAccount // of the originals that the draft covers
	state RebuildState
}

func (b *rebuild) do(ctx context.Context) (err error) {
	if b.base, err = b.latest(ctx); err != nil {
		return err
	}
	if err := checkRebuild(b.base); err != nil {
		return err
	}
	b.commit = b.topic.NewCommitID()
	if b.base.Horizon.IsNone() || fold.IsPlain(b.base) || !b.base.RetainedAfter.IsNone() {
		b.state = StateNothingToRebuild
		return b.settleDoubts(ctx)
	}
	b.state = StateRebuilt
	b.objects.begin(b.job.ID, "")
	selected, err := selectMessages(ctx, b.topic, b.base, b.job.Policy, b.options)
	if err != nil {
		return err
	}
	b.rows = selected.dropped
	if err := b.advance(ctx, selected); err != nil {
		b.objects.discard(ctx)
		return err
	}
	return b.commitDraft(ctx, selected.doubts())
}

// settles returns the doubts that a rebuild of the base removes.
func (b *rebuild) settles() manifest.Settle {
	return b.base.SettledBy(jobreport.Report{Job: jobreport.Rebuild})
}

// settleDoubts commits the settled doubts of a topic whose view needs no change.
func (b *rebuild) settleDoubts(ctx context.Context) (err error) {
	if s := b.settles(); len(s.Kinds) > 0 {
		b.base, err = b.edit(ctx, s)
	}
	return err
}

// undrafted is the range through the horizon of the base that the draft does not cover yet.
func (b *rebuild) undrafted() segments.Range {
	r := segments.Range{After: segments.None, Through: b.base.Horizon}
	if n := len(b.draft); n > 0 {
		r.After = b.draft[n-1].Range.Through
	}
	return r
}

// advance takes steps until the draft reaches the horizon of the base. Without a selection, all messages take part.
func (b *rebuild) advance(ctx context.Context, selected *selection) error {
	originals, err := manifest.Collect(b.base.Originals(ctx, b.undrafted()))
	if err != nil {
		return err
	}
	originals = withRows(originals)

	// Nothing expires in a step. The selection has decided that, and which messages without a key stay.
	m := *b.base
	m.Settings.TombstoneRetention = manifest.Forever
	m.Settings.ValueRetention = manifest.Forever
	m.Settings.DropKeyless = m.Settings.DropKeyless && selected == nil
	for r := b.undrafted(); !r.IsEmpty(); r = b.undrafted() {
		m.Horizon = r.After
		v := &version{Manifest: &m, Settings: m.Settings, originals: overlapping(originals, r), compacted: b.draft}
		v.Settings.SegmentBytes = b.job.Policy.SegmentBytes(m.Settings)
		if err := b.foldNext(ctx, v, selected); err != nil {
			return err
		}
	}
	return nil
}

// foldNext folds as many originals of v into the draft as the memory allows.
func (b *rebuild) foldNext(ctx context.Context, v *version, selected *selection) error {
	policy, goal := b.job.Policy.withDefaults(v), Reach{b.base.Horizon, StopEnd}
	plan := newPlan(v, reach(v, goal, memory(v, policy)), goal, nil, b.now, policy)
	b.events.emit(Event{Kind: Planned, Commit: b.commit, Steps: len(plan.Inputs) + len(plan.Tasks) + 1},
		"planned from version %d: fold %s again, %d originals", v.Version, plan.Range(), len(plan.Inputs))
	w := &worker{run: b.run, m: v, plan: plan, policy: policy, budget: unlimited, isDraft: true}
	defer w.pages.Close()
	sources, err := w.open(ctx)
	if err != nil {
		return err
	}
	for _, s := range sources {
		s.mustCopy = true
		if selected != nil && !s.older {
			selected.restrict(s)
		}
	}
	f, err := w.foldSources(ctx, sources)
	if err != nil {
		return err
	}
	written, err := w.write(ctx, f, plan.Range())
	if err != nil {
		return err
	}
	edit, err := w.edit(ctx, f, written)
	if err == nil {
		b.apply(edit)
	}
	return err
}

// apply changes the draft as the commit of a step would change a topic.
func (b *rebuild) apply(step *manifest.Compact) {
	index := func(r segments.Range) int {
		return slices.IndexFunc(b.draft, func(s *manifest.Segment) bool { return s.Range == r })
	}
	for _, d := range step.Deletions {
		s := b.draft[slices.IndexFunc(b.draft, func(s *manifest.Segment) bool { return s.Object == d.Object })]
		s.Deletions = &d.Now
		s.LiveTombstones = d.LiveTombstones
	}
	for _, r := range step.Reclaims {
		first := index(r.Inputs[0].Range)
		b.draft = slices.Replace(b.draft, first, first+len(r.Inputs), pointersTo(r.Outputs)...)
	}
	b.draft = append(b.draft, pointersTo(step.Outputs)...)

	// The older rows of a step are rows that earlier steps have kept.
	sum := manifest.Report{Rows: b.rows}
	addReport(&sum, step.Report)
	b.rows = sum.Rows
	b.rows.Kept -= sum.Older.Superseded + sum.Older.Deleted
	b.rows.Superseded += sum.Older.Superseded
	b.rows.Deleted += sum.Older.Deleted
}

func pointersTo(list []manifest.Segment) []*manifest.Segment {
	pointers := make([]*manifest.Segment, len(list))
	for i := range list {
		pointers[i] = &list[i]
	}
	return pointers
}

// commitDraft makes the draft the compacted view, after catching up with the compactions that were faster.
func (b *rebuild) commitDraft(ctx context.Context, doubts []manifest.Doubt) error {
	for try := 1; ; try++ {
		edit := manifest.Rebuild{Was: b.base, Rows: b.rows, Settles: b.settles(), Doubts: doubts}
		for _, s := range b.draft {
			edit.Outputs = append(edit.Outputs, *s)
		}
		next, err := b.edit(ctx, edit)
		if err == nil {
			b.base = next
			b.discardReplaced(ctx)
			b.events.emit(Event{Kind: Committed, Commit: b.commit}, "committed version %d: rebuilt through %s, %d rows in, %d kept",
				next.Version, next.Horizon, b.rows.In, b.rows.Kept)
			return nil
		}
		if !hasLost(err) {
			b.objects.keep() // a version may name them
			return err
		}
		if errors.Is(err, manifest.ErrConflict) {
			b.events.emit(Event{Kind: Overtaken, Commit: b.commit}, "overtaken in try %d: %v", try, err)
		}
		if next != nil && try < b.job.MaxTries {
			err = b.catchUp(ctx, next, err)
		}
		if err != nil {
			b.objects.discard(ctx)
			return err
		}
	}
}

// catchUp makes latest the base, and advances the draft to its horizon. It returns the conflict if more has happened
// to the topic than compactions, or if these may have dropped values because of their age.
func (b *rebuild) catchUp(ctx context.Context, latest *manifest.Manifest, conflict error) error {
	was := b.base
	if latest.Settings != was.Settings || latest.ErasedIn != was.ErasedIn || latest.RebuiltIn != was.RebuiltIn ||
		latest.ValuesSince != was.ValuesSince || latest.RetainedAfter != was.RetainedAfter || checkRebuild(latest) != nil {
		return conflict
	}
	for s, err := range latest.Originals(ctx, segments.Range{After: was.Horizon, Through: latest.Horizon}) {
		if err != nil {
			return err
		}
		if s.Object != "" && fold.IsOld(s.Info.MinPublish, latest.ValuesSince) {
			return conflict
		}
	}
	b.base = latest
	b.commit = b.topic.NewCommitID()
	return b.advance(ctx, nil)
}

// discardReplaced deletes, after the commit, the objects of the draft that later steps have replaced.
func (b *rebuild) discardReplaced(ctx context.Context) {
	isNamed := make(map[string]bool)
	for _, s := range b.draft {
		isNamed[s.Object] = true
		isNamed[s.Index] = true
		if s.Deletions != nil {
			isNamed[s.Deletions.Object] = true
		}
	}
	replaced := slices.DeleteFunc(b.objects.keep(), func(key string) bool { return isNamed[key] })
	_ = b.topic.Discard(ctx, replaced) // what is left is deleted by a collection
}
