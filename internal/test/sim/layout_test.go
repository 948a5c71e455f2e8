package sim

import (
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// withLayouts chooses the layout. In some worlds it changes, and old segments are rewritten.
func (n *profile) withLayouts(d dice) {
	n.settings.Layout = pick(d, segments.LayoutRows, segments.LayoutColumns, segments.LayoutColumns)
	if d.oneIn(3) {
		weight := 1 + len(n.jobs)/15
		n.do("relayout", weight)
		n.do("rewrite", weight*d.IntN(3))
	}
}

// relayout changes the layout.
func (a *actor) relayout() {
	a.change(func(s *manifest.Settings) { s.Layout = pick(a.dice, segments.LayoutRows, segments.LayoutColumns) })
}

func (a *actor) rewrite() {
	t, m, err := a.open()
	if err == nil {
		_, err = compactor.Rewrite(a.ctx, t, a.job(m))
	}
	if !a.dead {
		a.done(err)
	}
}

// setLayoutRows makes a rewrite necessary.
func (h *process) setLayoutRows(t *manifest.Topic) (string, error) {
	m, err := t.Latest(h.ctx)
	if err != nil {
		return "", err
	}
	now := m.Settings
	now.Layout = segments.LayoutRows
	_, err = t.Commit(h.ctx, h.change(manifest.Set{Was: m.Settings, Now: now}))
	return "", err
}
