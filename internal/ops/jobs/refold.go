package jobs

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// prepareSet returns the edit that gives version m other settings.
//
// Stored change events are whole rows only under the fold under which they were added (see compactor/wholerows.go). So
// they are compacted before their topic begins or ceases to merge. After that, fold=last and fold=partial mean the same
// for them, and the change between the two is no doubt.
func (j *Runner) prepareSet(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, next manifest.Settings) (manifest.Set, error) {
	edit := manifest.Set{Was: m.Settings, Now: next}
	was, now := fold.Of(m.Settings), fold.Of(next)
	if was.Merges() == now.Merges() {
		return edit, nil
	}
	memory, err := reading.Of(ctx, m)
	if err != nil || !memory.HasEvents() {
		return edit, t.Diagnose(ctx, err)
	}
	edit.KeepsRows = !was.Keeps() && !now.Keeps()
	if m.Horizon == m.Last {
		return edit, nil
	}
	compacted, err := j.compact(ctx, t, RunOptions{})
	if err != nil {
		return edit, err
	}
	if horizon := compacted.Manifest.Horizon; horizon.Before(m.Last) {
		return edit, fmt.Errorf("%w: the change events after %s must be compacted before the fold changes, or their rows could lose or regain columns. "+
			"They wait for min_lag, an open transaction or a quarantined segment; try again later, or set min_lag=0s first", manifest.ErrSetting, horizon)
	}
	return edit, nil
}
