package model_test

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// addRebuilds puts rebuilds between the steps of some histories. Most of these keep their originals.
func (h *history) addRebuilds() {
	d := newDice(^h.seed)
	if !d.oneIn(3) {
		return
	}
	if !d.oneIn(4) {
		h.settings = append(h.settings, "retention=forever")
	}
	for range 1 + d.IntN(4) {
		h.steps = slices.Insert(h.steps, 2+d.IntN(len(h.steps)-1), step{kind: "rebuild", seed: d.Uint64()})
	}
}

// takeRebuild rebuilds the topic, often after a change of its fold or order.
func (w *world) takeRebuild(d dice) {
	w.policy = drawPolicy(d)
	if d.oneIn(2) {
		w.takeRun()
		w.wantNoOrphans()
		w.policy.FoldBytes = pick[int64](d, 0, 1) // a step for each original
	}
	if d.oneIn(2) {
		rule := pick(d, []string{"order=position", "fold=last"}, []string{"order=position", "fold=first"},
			[]string{"order=position", "fold=partial"}, []string{"fold=last", "order=event_time"})
		for _, assignment := range rule {
			w.takeSet(assignment)
		}
	}
	if w.t.Horizon != w.t.Last() {
		w.policy.FoldBytes = 0 // the model compacts in one version
	}
	hasHad := func(is func(manifest.Settings) bool) bool {
		return slices.ContainsFunc(w.versions, func(v *version) bool { return is(v.Settings) })
	}
	isPlain := !hasHad(func(s manifest.Settings) bool { return s.Fold != manifest.FoldLast || s.EventTimeOrder })
	hasOneRule := !hasHad(func(s manifest.Settings) bool { return !s.FoldsAs(w.t.Settings) })
	isMixed := slices.ContainsFunc(w.versions[max(w.rebuiltIn, 1):], func(v *version) bool {
		hasFolded := v.number == w.rebuiltIn || v.Horizon != w.versions[v.number-1].Horizon
		return hasFolded && !v.Settings.FoldsAs(w.t.Settings)
	})
	isTrimmed := !w.t.Trimmed.IsNone()
	isRestored := w.foldDoubtRestoredIn > w.rebuiltIn
	maySettle := isRestored && slices.ContainsFunc(w.versions[w.foldDoubtRestoredIn:], func(v *version) bool { return !v.Settings.FoldsAs(w.t.Settings) })
	if isMixed || !maySettle { // a return to the rule of all compacted rows settles a restored doubt, too
		same("the topic has a doubt about its fold", w.Head().HasDoubt(manifest.DoubtFold), isMixed || isRestored)
	}

	w.tell("rebuild, %+v", w.policy)
	result, err := w.jobs.Rebuild(ctx, w.Topic.Topic, w.policy)
	w.policy.FoldBytes = 0
	if isMixed && isTrimmed {
		same("a rebuild without all originals is refused", errors.Is(err, compactor.ErrCannotRebuild), true)
		w.reach("refused: a rebuild after a trim")
		return
	}
	isRefused := errors.Is(err, compactor.ErrCannotRebuild)
	if !isRefused {
		must(err)
	}
	if state, _ := w.compacted(); state == "compacted" {
		m, err := w.At(ctx, w.newest().number)
		must(err)
		maps.Copy(w.named, testtopic.ObjectsOf(m))
	}
	same("a rebuild is refused for the columns of change events", isRefused, !isTrimmed && w.wouldChangeColumns())
	if isRefused {
		w.catchUp()
		if w.t.Settings.Publish {
			w.takeRun()
		}
		return
	}
	same("there is nothing to rebuild", result.State == compactor.StateNothingToRebuild, isPlain || isTrimmed || w.t.Horizon.IsNone())
	same("the doubt about the fold is left", result.Manifest.HasDoubt(manifest.DoubtFold), false)
	if result.State == compactor.StateRebuilt {
		w.rebuilt(result.RebuildResult, hasOneRule)
	}
	w.catchUp()
	if w.t.Settings.Publish {
		w.published("")
	}
}

// wouldChangeColumns reports whether a rebuild would take columns from a change event of a topic that has had fold=partial,
// or merge others into it.
func (w *world) wouldChangeColumns() bool {
	memory, err := reading.Of(ctx, w.Head())
	must(err)
	if !memory.HasEvents() || !slices.ContainsFunc(w.versions, func(v *version) bool { return v.Settings.Fold == manifest.FoldPartial }) {
		return false
	}
	values := func(t *model.Topic) map[string]*model.Row {
		byKey := map[string]*model.Row{}
		for _, r := range t.List(model.View{Compacted: true}) {
			if r.Kind == segments.KindTombstone && !r.Entry().After(t.Horizon) {
				delete(byKey, string(r.Key))
			}
			if r.Key != nil && r.Kind == segments.KindMessage && !r.Entry().After(t.Horizon) {
				byKey[string(r.Key)] = r
			}
		}
		return byKey
	}
	lacks := func(r, other *model.Row) bool {
		return slices.ContainsFunc(partial.Names(other.Value), func(name []byte) bool {
			return !slices.ContainsFunc(partial.Names(r.Value), func(own []byte) bool { return bytes.Equal(own, name) })
		})
	}
	rebuilt := w.t.Clone()
	if rebuilt.KeepsAll() {
		rebuilt.RebuildEvents(true)
	} else {
		rebuilt.Rebuild(w.Now, true)
	}
	shown := values(w.t)
	for key, now := range values(rebuilt) {
		switch was := shown[key]; {
		case was == nil, was.Position != now.Position && w.t.Settings.Fold != manifest.FoldLast:
		case w.t.Settings.Fold == manifest.FoldPartial:
			if lacks(was, now) {
				return true
			}
		case lacks(now, was):
			return true
		}
	}
	return false
}

// rebuilt rebuilds the model. hasOneRule says that the fold and the order have never changed.
func (w *world) rebuilt(result compactor.RebuildResult, hasOneRule bool) {
	memory, err := reading.Of(ctx, result.Manifest)
	must(err)
	before, t := w.newest().state(), w.t.Clone()
	if t.KeepsAll() {
		t.RebuildEvents(memory.HasEvents())
		w.reach("a rebuild into an event table")
	} else {
		t.Rebuild(w.Now, memory.IsChangeStream())
	}
	if result.Rows.Expired > 0 {
		t.NoteExpiry(w.Now)
		w.reach("a rebuild that leaves out what has expired")
	}
	w.commit(t)
	same("the version of a rebuild", result.Version, w.newest().number)
	same("the rows that a rebuild has read", int(result.Rows.In), t.Count(func(r *model.Row) bool { return !r.Erased && !r.Entry().After(t.Horizon) }))
	w.rebuiltIn = result.Version
	w.isRebuiltByEvent = w.isRebuiltByEvent || t.Settings.EventTimeOrder

	// In order of event time, a tombstone that has expired deletes its key again.
	if hasOneRule && !(t.Settings.EventTimeOrder && (w.hasExpired || memory.IsChangeStream())) {
		before.is("a topic that is rebuilt under its only rule", w.newest().state())
	}
	if !maps.Equal(before, w.newest().state()) {
		w.reach("a rebuild that changes values")
	}
}
