package compactor

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TrimState is what a trim has come to.
type TrimState string

// The states of a trim.
const (
	StateTrimmed       TrimState = "trimmed"
	StateNothingToTrim TrimState = "nothing_to_do"
)

// TrimResult is what a trim has done.
type TrimResult struct {
	Topic         string            `json:"topic"`
	State         TrimState         `json:"state"`
	Version       manifest.Version  `json:"version,string"` // that the trim made, or found
	FirstRetained segments.Position `json:"first_retained"`
	Through       segments.Position `json:"through"` // all through this entry is trimmed

	// WaitsForHistory names the history of the topic if originals stay only because it has not copied them yet.
	WaitsForHistory string `json:"waits_for_history,omitempty"`
}

// Trim removes the originals that planTrim finds from the next version of a topic. Earlier
// versions keep their files, and a collection deletes files that no kept version names.
func Trim(ctx context.Context, t *manifest.Topic, job Job) (TrimResult, error) {
	r, err := newRun(t, job)
	var result TrimResult
	if err == nil {
		err = r.retry(ctx, func() (err error) {
			result, err = r.trim(ctx)
			return t.Diagnose(ctx, err)
		})
	}
	if err != nil {
		return TrimResult{}, fmt.Errorf("trim %q: %w", t.Name(), err)
	}
	return result, nil
}

func (r *run) trim(ctx context.Context) (TrimResult, error) {
	m, err := r.latest(ctx)
	if err != nil {
		return TrimResult{}, err
	}
	state := StateNothingToTrim
	plan, err := planTrim(ctx, r.topic, m, r.now)
	if err != nil {
		return TrimResult{}, err
	}
	edit := plan.Trim
	if edit.Through != m.RetainedAfter {
		if err := saveRenewals(ctx, r.topic, m); err != nil {
			return TrimResult{}, err
		}
		state = StateTrimmed
		edit.Was = m
		r.commit = r.topic.NewCommitID()
		if m, err = r.edit(ctx, edit); err != nil {
			return TrimResult{}, err
		}
		r.events.emit(Event{Kind: Committed, Commit: r.commit}, "trimmed through %s", edit.Through)
	}
	result := TrimResult{
		Topic:         m.Name,
		State:         state,
		Version:       m.Version,
		FirstRetained: m.FirstRetained,
		Through:       m.RetainedAfter,
	}
	if plan.waitsForHistory {
		result.WaitsForHistory = m.HistoryName()
	}
	return result, nil
}
