package compactor

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrQuarantined says that a segment can't be read, and holds the horizon.
var ErrQuarantined = exit.New(exit.Corrupt, "segment quarantined",
	"messages before the segment are compacted, and other data is not affected. Restore the object from a backup; the next run continues by itself")

// errAgain ends a step after which the run has to plan again, because the list of
// quarantined segments has changed, or the store has sent wrong bytes.
var errAgain = errors.New("plan again")

// maxWrongAnswers is how often a run plans again after the store has sent wrong bytes.
const maxWrongAnswers = 2

// damage is what a run knows of segments that can't be read. It reads such a segment once
// more, as a whole. If that fails too, the run quarantines the segment by an edit, and
// compacts what lies before it. If the segment is whole, the store has once sent wrong bytes.
//
// Each later run reads the quarantined segments again, and lifts the quarantine of those that
// are whole. A segment never changes, and the manifest has its digest, so one with the right
// digest is the one that was written, wherever it was restored from.
type damage struct {
	checked      map[string]bool // quarantined segments that this run has read
	wrongAnswers int
}

// lift lifts the quarantine of segments that are whole again. Its error is errAgain if there
// is any.
func (r *run) lift(ctx, work context.Context, m *manifest.Manifest) error {
	var whole []string
	for _, q := range m.Quarantined {
		if r.checked[q.Object] {
			continue
		}
		r.checked[q.Object] = true
		s, err := m.ToFold(work, q.Object)
		if err == nil {
			err = inspect(work, r.topic, &s)
		}
		if err == nil {
			whole = append(whole, q.Object)
		} else if !isDamage(err) {
			return err
		}
	}
	if len(whole) == 0 {
		return nil
	}
	if _, err := r.edit(ctx, manifest.Lift{Objects: whole}); err != nil {
		return err
	}
	r.events.emit(Event{Kind: Lifted}, "lifted the quarantine of %v", whole)
	return errAgain
}

func (r *run) edit(ctx context.Context, e manifest.Edit) (*manifest.Manifest, error) {
	return r.topic.Commit(ctx, manifest.Change{Commit: r.commit, Job: r.job.ID, Edit: e})
}

// quarantine handles the error of a step. If it is about a segment of m that can't be read,
// the segment is quarantined, and the error is errAgain. If the segment is not needed any
// more, because the topic was deleted, or because other runs have trimmed or replaced it, the
// run was overtaken. All other errors are returned as they are.
func (r *run) quarantine(ctx, work context.Context, m *manifest.Manifest, err error) error {
	bad, badErr := m.Damaged(work, err)
	if bad == nil || badErr != nil {
		return err
	}
	latest, latestErr := r.topic.Latest(work)
	if errors.Is(latestErr, manifest.ErrTopicNotFound) {
		return latestErr
	}
	if latestErr != nil {
		return err
	}
	s, goneErr := latest.ToFold(work, bad.Object)
	if goneErr != nil {
		return fmt.Errorf("%w: %v", goneErr, err) // not wrapped, since a segment that is not needed is no damage
	}
	wrong := inspect(work, r.topic, &s)
	switch {
	case wrong == nil && r.wrongAnswers == maxWrongAnswers:
		return err
	case wrong == nil:
		r.wrongAnswers++
		return errAgain
	case !isDamage(wrong):
		return fmt.Errorf("%w (and then: %w)", err, wrong)
	}
	edit := manifest.Quarantine{Object: s.Object, Deletions: s.Deletions, Cause: manifest.CauseOf(latest, wrong)}
	_, editErr := r.edit(ctx, edit)
	if errors.Is(editErr, manifest.ErrConflict) {
		return editErr
	}
	if editErr != nil {
		return fmt.Errorf("%w (and then: quarantine it: %w)", err, editErr)
	}
	r.events.emit(Event{Kind: Quarantined}, "quarantined %s: %s", s.Object, edit.Cause)
	r.checked[s.Object] = true
	return errAgain
}

// isDamage reports whether an error is about an object, and not about the store.
func isDamage(err error) bool { return isUnreadable(err) || errors.Is(err, manifest.ErrInvariant) }

// isUnreadable reports whether an error says that an object is missing, or is not as it was written.
func isUnreadable(err error) bool {
	return errors.Is(err, segments.ErrCorrupt) || errors.Is(err, manifest.ErrMissing)
}

// LiftResult is the result of Lift.
type LiftResult struct {
	Topic   string                 `json:"topic"`
	Version manifest.Version       `json:"version,string"`
	Lifted  []string               `json:"lifted"`
	Left    []manifest.Quarantined `json:"quarantined"`
}

// Lift reads quarantined segments of a topic, and lifts the quarantine of those that are
// whole. If others of them are not, its error is ErrQuarantined, beside a result. Segments
// that are not quarantined are ignored.
func Lift(ctx context.Context, t *manifest.Topic, job Job, objects []string) (LiftResult, error) {
	r, err := newRun(t, job)
	if err != nil {
		return LiftResult{}, err
	}
	named := set(objects)
	var m *manifest.Manifest
	err = r.retry(ctx, func() (err error) {
		if m, err = r.latest(ctx); err != nil {
			return err
		}
		r.checked = make(map[string]bool)
		for _, q := range m.Quarantined {
			r.checked[q.Object] = !named[q.Object] // it is to be left as it is
		}
		return r.lift(ctx, ctx, m)
	})
	if err != nil && !errors.Is(err, errAgain) {
		return LiftResult{}, fmt.Errorf("lift %q: %w", t.Name(), err)
	}
	return lifted(ctx, t, m, named)
}

// lifted is the result of a lift that began with m.
func lifted(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, named map[string]bool) (LiftResult, error) {
	now, err := t.Latest(ctx)
	if err != nil {
		return LiftResult{}, err
	}
	result := LiftResult{Topic: now.Name, Version: now.Version, Lifted: []string{}, Left: append([]manifest.Quarantined{}, now.Quarantined...)}
	left := make(map[string]bool)
	for _, q := range now.Quarantined {
		left[q.Object] = true
		if named[q.Object] {
			err = errors.Join(err, fmt.Errorf("%w: %s", ErrQuarantined, q.Cause))
		}
	}
	for _, q := range m.Quarantined {
		if named[q.Object] && !left[q.Object] {
			result.Lifted = append(result.Lifted, q.Object)
		}
	}
	return result, err
}
