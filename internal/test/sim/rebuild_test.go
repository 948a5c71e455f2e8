package sim

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// withRebuilds adds changes of the fold, and rebuilds. Most such worlds keep their originals.
func (n *profile) withRebuilds(d dice) {
	weight := 1 + len(n.jobs)/10
	n.do("rebuild", 2*weight)
	n.do("refold", weight*d.IntN(2))
	n.settings.Fold = pick(d, manifest.FoldPartial, manifest.FoldFirst)
	if !d.oneIn(4) {
		n.settings.Retention = manifest.Forever
	}
}

// refold changes the fold.
func (a *actor) refold() {
	a.change(func(s *manifest.Settings) {
		s.Fold = pick(a.dice, manifest.FoldLast, manifest.FoldPartial, manifest.FoldFirst)
	})
}

// rebuild runs a rebuild, in one step or in one for each original.
func (a *actor) rebuild() {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	job := a.job(m)
	job.Policy.FoldBytes = int64(a.dice.IntN(2))
	o := &runObserver{actor: a, topic: a.truth(t)}
	job.Observe = o.observe
	_, err = compactor.Rebuild(a.ctx, t, compactor.RebuildOptions{Job: job})
	if a.dead {
		return
	}
	if over(err) && o.last != "" {
		o.topic.refused(a.w, a.name, o.last)
	}
	a.done(err, compactor.ErrCannotRebuild)
}

// folding says under which fold the messages through an entry were compacted.
type folding struct {
	through segments.Position
	fold    manifest.Fold
}

// noteFolds gives a version the foldings of its parent, and its own.
func (v *version) noteFolds(parent *version) {
	own := folding{v.Horizon, v.Settings.Fold}
	switch v.Kind {
	case "rebuild":
		v.foldings = []folding{own}
	case "compact":
		v.foldings = append(slices.Clip(parent.foldings), own)
	default:
		v.foldings = parent.foldings
	}
}

// foldAt returns the fold under which a message was compacted.
func (v *version) foldAt(p segments.Position) manifest.Fold {
	return v.foldings[slices.IndexFunc(v.foldings, func(f folding) bool { return !p.EntryPosition().After(f.through) })].fold
}

// setFoldFirst makes a rebuild necessary.
func (h *process) setFoldFirst(t *manifest.Topic) (string, error) {
	m, err := t.Latest(h.ctx)
	if err != nil {
		return "", err
	}
	now := m.Settings
	now.Fold = manifest.FoldFirst
	_, err = t.Commit(h.ctx, h.change(manifest.Set{Was: m.Settings, Now: now}))
	return "", err
}
