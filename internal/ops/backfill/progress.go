package backfill

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Progress says how far the tasks of an unfinished backfill are.
type Progress struct {
	Plan
	SplitsDone int `json:"splits_done"`

	// Round is the first one that has tasks left, and TasksDone counts the others of it. After the last round it is "commit".
	Round     Round `json:"round"`
	TasksDone int   `json:"tasks_done"`
	TasksLeft []int `json:"tasks_left,omitempty"` // their numbers, in order

	// EndsEarly says at which split, and why, the backfill leaves the rest of its source to one machine. It is "" if no task has found that.
	EndsEarly string `json:"ends_early,omitempty"`

	// UpdatedAt is when a task has last saved a result, or else when the plan was made, by the store's clock.
	UpdatedAt time.Time `json:"updated_at"`

	Commands commandline.Sync `json:"-"` // that the plan was made with
}

// ProgressOf returns the progress of the unfinished backfill of a version, or nil if it has none. Otherwise it costs a GET and a LIST.
func ProgressOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (*Progress, error) {
	id := m.UnfinishedBackfill()
	if id == "" {
		return nil, nil
	}
	var s saved
	if isFound, err := t.LoadPlan(ctx, id, &s); !isFound || err != nil {
		return nil, err
	}
	if basis, err := basisOf(ctx, m); basis != s.Basis || err != nil {
		return nil, err
	}
	p := &Progress{Plan: s.Plan, Round: "commit", Commands: commandline.Sync{Program: s.Program, File: s.File}}
	done := make(map[string]bool)
	for e, err := range t.Objects().List(ctx, string(t.ID())+"/"+manifest.CheckpointKey(id, ""), "") {
		if err != nil {
			return nil, err
		}
		done[path.Base(e.Key)] = true
		if e.Modified.After(p.UpdatedAt) {
			p.UpdatedAt = e.Modified.UTC()
		}
	}
	for i := range p.Splits {
		if done[splitName(i)] {
			p.SplitsDone++
		}
	}
	if done[cutName] {
		var c cut
		if _, err := t.LoadCheckpoint(ctx, id, cutName, &c); err != nil {
			return nil, err
		}
		p.EndsEarly = c.text(p.Plan)
	}
	hasResolved := false // which needs no hash tasks
	for round, tasks := range slices.Backward(s.Plan.Rounds()) {
		left := slices.DeleteFunc(tasks, func(index int) bool { return done[taskName(index)] })
		if len(left) > 0 && !(rounds[round] == Hash && hasResolved) {
			p.Round, p.TasksDone, p.TasksLeft = rounds[round], p.Tasks-len(left), left
		}
		hasResolved = hasResolved || (rounds[round] == Resolve && len(left) < p.Tasks)
	}
	return p, nil
}

// Spare returns a Keep that does not shut out an unfinished backfill whose tasks have saved a result since a time.
// So a backfill may take longer than other jobs, and one that was abandoned is still collected.
func Spare(ctx context.Context, t *manifest.Topic, keep manifest.Keep, since time.Time) (manifest.Keep, error) {
	m, err := t.Recent(ctx)
	if err != nil || m.Backfill.Plan >= keep.MinJob {
		return keep, err
	}
	p, err := ProgressOf(ctx, t, m)
	if p != nil && !p.UpdatedAt.Before(since) {
		keep.MinJob = p.ID
	}
	return keep, err
}
