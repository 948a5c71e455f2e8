package compactor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A trim moves the base of replays (see manifest.Base) past what it deletes, in the same commit. Package replay finds the rows of the
// next base, and basefiles.go stores them.

// needsBase reports whether trims keep a base. The compacted view of an event table has its whole past, unless events expire. A topic that
// is kept in format 1 stays so, because its oldest readers could no longer open it.
func needsBase(m *manifest.Manifest) bool {
	hasWholePast := m.IsEventTable() && m.Settings.ValueRetention == manifest.Forever && m.ValuesSince <= 0
	staysInFormat1 := m.Settings.Layout != segments.LayoutColumns && len(m.Features()) == 0
	return !hasWholePast && !staysInFormat1
}

// baseForTrim returns the change of the base for a trim through an entry, or nil if it needs none. loss is as of moveBase.
func (r *run) baseForTrim(ctx context.Context, m *manifest.Manifest, through segments.Position) (edit *manifest.ReplaceBase, loss string, _ error) {
	old := m.Base()
	switch {
	case !needsBase(m) || (old != nil && !old.Through.Before(through)):
		return nil, "", nil
	case old == nil && !m.RetainedAfter.IsNone():
		edit, err := restartBase(ctx, m)
		return edit, "", err
	}
	keepsRenewals := fold.Of(m.Settings).Keeps() && m.Settings.ValueRetention != manifest.Forever // see saveRenewals
	since := r.now.Add(-time.Duration(m.Settings.Retention))
	return r.moveBase(ctx, m, replay.BaseGoal{Through: through, Since: since, KeepsRenewals: keepsRenewals})
}

// baseForIdleTopic returns the change of a base that no trim is going to move, or nil. Without it, a topic that gets no more messages
// would keep replaced and expired values for good.
func (r *run) baseForIdleTopic(ctx context.Context, m *manifest.Manifest) (edit *manifest.ReplaceBase, loss string, _ error) {
	old := m.Base()
	if old == nil || m.Settings.Retention == manifest.Forever || !old.Time.Before(m.CompactedAt) {
		return nil, "", nil
	}
	since := r.now.Add(-time.Duration(m.Settings.Retention))
	if m.CompactedAt.After(since) || m.CheckCompactable() != nil {
		return nil, "", nil
	}
	return r.moveBase(ctx, m, replay.BaseGoal{Through: old.Through, Since: since})
}

// moveBase replays and stores the next base. A trim must also work on a damaged topic and on a full disk. The base then begins again,
// and loss says why earlier versions cannot be replayed any more.
func (r *run) moveBase(ctx context.Context, m *manifest.Manifest, goal replay.BaseGoal) (edit *manifest.ReplaceBase, loss string, _ error) {
	r.objects.begin(r.job.ID, "")
	next, err := replay.PlanBase(ctx, r.topic, m, goal)
	if err == nil {
		edit = &manifest.ReplaceBase{Was: m, Base: &next.Base}
		edit.Segments, err = r.storeBase(ctx, m, next)
	}
	if err == nil {
		return edit, "", nil
	}
	r.objects.discard(ctx)
	err = r.topic.Diagnose(ctx, err)
	isFull := errors.Is(err, objstore.ErrFull) || errors.Is(err, syscall.ENOSPC)
	if !errors.Is(err, replay.ErrUnknown) && !isUnreadable(err) && !isFull {
		return nil, "", fmt.Errorf("move the base of replays: %w", err)
	}
	loss = manifest.CauseOf(m, err)
	edit, err = restartBase(ctx, m)
	return edit, loss, err
}

// restartBase returns the edit that makes the compacted view of m the base. It reads and writes no segment.
func restartBase(ctx context.Context, m *manifest.Manifest) (*manifest.ReplaceBase, error) {
	edit := &manifest.ReplaceBase{Was: m, Base: &manifest.Base{
		Since: m.Version, Time: m.Time, Horizon: m.Horizon, Through: m.Horizon, IsEvents: m.IsEventTable(),
		UnsureTombstones: segments.None, Renewed: replay.LatestRenewal(m),
	}}
	for s, err := range m.Compacted(ctx, manifest.All) {
		if err != nil {
			return nil, err
		}
		edit.Segments = append(edit.Segments, asBase(s, s.Deletions))
	}
	return edit, nil
}

// asBase returns the segment of the base that has the file of s.
func asBase(s *manifest.Segment, hidden *manifest.DeletionVector) manifest.Segment {
	return manifest.Segment{Range: s.Range, Object: s.Object, Index: s.Index, Info: s.Info, RowBytes: s.RowBytes, Deletions: hidden}
}

// repairBase lets the base begin again if one of its own objects is damaged, and returns that object. Time travel then starts anew,
// but the topic passes its checks again.
func repairBase(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) ([]Repaired, error) {
	own, err := manifest.Collect(m.BaseOnly(ctx))
	if err != nil {
		return nil, err
	}
	for s, err := range m.BaseSegments(ctx, manifest.All) {
		if err != nil {
			return nil, err
		}
		var wrong error
		if slices.ContainsFunc(own, func(o *manifest.Segment) bool { return o.Object == s.Object }) {
			wrong = inspect(ctx, t, s)
		} else {
			_, wrong = t.Deletions(ctx, s)
		}
		if wrong = t.Diagnose(ctx, wrong); wrong == nil {
			continue
		}
		if !isDamage(wrong) {
			return nil, wrong
		}
		edit, err := restartBase(ctx, m)
		if err == nil {
			_, err = t.Commit(ctx, manifest.Change{Edit: *edit})
		}
		return []Repaired{{s.Object, wrong.Error() + "; time travel begins again with the current version"}}, err
	}
	return nil, nil
}
