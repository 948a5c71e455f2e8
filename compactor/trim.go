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

	// LostPast says why the trim could not keep the state at its boundary. Deleted versions from before the trim may then be unknown.
	LostPast string `json:"lost_past,omitempty"`
}

// Trim removes the originals that planTrim finds from the next version of a topic. Earlier
// versions keep their files, and a collection deletes files that no kept version names. The state at the
// boundary stays as the base of replays, so time travel reaches all versions that have had the trimmed messages.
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
	edit, loss, err := r.trimEdit(ctx, m, plan.Trim)
	if err != nil {
		return TrimResult{}, err
	}
	if plan.Through != m.RetainedAfter {
		state = StateTrimmed
	}
	if edit != nil {
		r.commit = r.topic.NewCommitID()
		m, err = r.edit(ctx, edit)
		if hasLost(err) {
			r.objects.discard(ctx)
		}
		r.objects.keep()
		if err != nil {
			return TrimResult{}, err
		}
		r.events.emit(Event{Kind: Committed, Commit: r.commit}, "trimmed through %s", plan.Through)
	}
	result := TrimResult{
		Topic:         m.Name,
		State:         state,
		Version:       m.Version,
		FirstRetained: m.FirstRetained,
		Through:       m.RetainedAfter,
		LostPast:      loss,
	}
	if plan.waitsForHistory {
		result.WaitsForHistory = m.HistoryName()
	}
	return result, nil
}

// trimEdit writes what must outlive the originals of a planned trim, and returns the edit to commit, or nil. loss is TrimResult.LostPast.
func (r *run) trimEdit(ctx context.Context, m *manifest.Manifest, trim manifest.Trim) (_ manifest.Edit, loss string, err error) {
	if trim.Through == m.RetainedAfter {
		base, loss, err := r.baseForIdleTopic(ctx, m)
		if base == nil {
			return nil, "", err
		}
		return *base, loss, err
	}
	if err := saveRenewals(ctx, r.topic, m); err != nil {
		return nil, "", err
	}
	trim.Was = m
	trim.Base, loss, err = r.baseForTrim(ctx, m, trim.Through)
	return trim, loss, err
}
