package files

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// overlapGuard ends an import with a conflict if another import has outdated its plan. Two imports that merely add the same
// files need no guard, since the cursors keep them apart. But the other import may have
//
//   - applied a new full load, after which the older files must not be added, or
//   - read a file that was moved between the two listings, so that each import knows it under another path.
type overlapGuard struct {
	*target
	plan   *plan
	folder inputFolder

	seen        segments.Position // the last append that is this import's own, or that it has looked at
	unlisted    []*File           // stand-ins for the files that other imports have read, and that this one has not listed
	hasReloaded bool              // this import has applied its full load
}

func newOverlapGuard(t *target, p *plan) *overlapGuard {
	return &overlapGuard{target: t, plan: p, folder: t.job().inputFolder(), seen: t.Latest.Last}
}

// check returns a conflict if rows of a file must not be committed behind a version.
func (g *overlapGuard) check(ctx context.Context, after *manifest.Manifest, f *File) error {
	if after.Last != g.seen {
		if err := g.checkSameLoad(ctx, after); err != nil {
			return err
		}
		if err := g.findUnlisted(ctx, after); err != nil {
			return err
		}
		g.seen = after.Last
	}
	if len(g.unlisted) == 0 {
		return nil
	}
	at := g.folder.standIn(f.resolved)
	isFiledCopy := func(was, now *File) bool { return keepsName(was, now) && isFiledAway(was, now) }
	for _, other := range g.unlisted {
		if areSiblings(other, at) {
			continue
		}
		if isFiledCopy(other, at) || isFiledCopy(at, other) || g.job().isGone(other.ID) || g.job().isGone(at.ID) {
			return fmt.Errorf("%s: %w: another import has just read %s, which may be the same file", f.Name, manifest.ErrConflict, other.Name)
		}
	}
	return nil
}

var errReloaded = fmt.Errorf("%w: another import has just applied a new full load", manifest.ErrConflict)

// checkSameLoad returns a conflict if another import has applied a full load since this one began.
func (g *overlapGuard) checkSameLoad(ctx context.Context, now *manifest.Manifest) error {
	expected, _, err := g.Latest.Source(ctx, g.plan.set.loads())
	if err != nil {
		return err
	}
	if g.hasReloaded {
		expected.Lines++
	}
	loads, _, err := now.Source(ctx, g.plan.set.loads())
	if err == nil && loads.Lines != expected.Lines {
		err = errReloaded
	}
	return err
}

// findUnlisted sets g.unlisted for a later version.
func (g *overlapGuard) findUnlisted(ctx context.Context, now *manifest.Manifest) error {
	set := g.plan.set
	listed := make(map[string]bool)
	for i := range g.plan.steps {
		listed[set.cursor(g.plan.steps[i].id)] = true
	}
	g.unlisted = nil
	for item, err := range (versionSources{ctx, now}).scan(string(set)) {
		if err != nil {
			return err
		}
		key, isCursor := set.parse(item.Name)
		if !isCursor || key == "" || listed[item.Name] || item.Target() != "" {
			continue
		}
		was, _, err := g.Latest.Source(ctx, item.Name)
		if err != nil {
			return err
		}
		if was.Lines != item.Lines {
			g.unlisted = append(g.unlisted, g.folder.standIn(key))
		}
	}
	return nil
}

// ownCommits lets a guard tell the appends of its import from those of others.
type ownCommits struct {
	ingest.Observer
	guard *overlapGuard
}

func (o ownCommits) SegmentCommitted(e ingest.SegmentCommitted) {
	o.guard.seen = e.Range.Through
	o.Observer.SegmentCommitted(e)
}
