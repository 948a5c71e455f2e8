package model_test

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

var eventSettings = []string{"order=position", "keyless=keep", "fold=all"}

// newEventHistory returns a history whose topic has fold=all from the start, or gets it on the way.
func newEventHistory(seed uint64) *history {
	h, d := newHistory(seed), newDice(seed<<32)
	if d.oneIn(3) {
		h.steps = slices.Insert(h.steps, 1+d.IntN(len(h.steps)), step{kind: "keep all"}, step{kind: pick(d, "run", "rebuild"), seed: d.Uint64()})
	} else {
		h.settings = append(h.settings, eventSettings...)
	}
	h.steps = append(h.steps, step{kind: "publish", seed: d.Uint64()})
	return h
}

func TestHistoriesOfEventTables(t *testing.T) {
	tier.Slow(t)
	count, reached := cmp.Or(*histories, tier.Rounds(t, 2, 12, 120)), map[string]int{}
	for i := 0; i < count && (*keepGoing || !t.Failed()); i++ {
		h := newEventHistory(*firstSeed + uint64(i))
		o := lead(h, nil)
		if o.failure != "" {
			t.Errorf("%s\nto see it again: go test ./internal/test/model -run %s -histories 1 -seed %d", report(h, nil), t.Name(), h.seed)
		}
		maps.Copy(reached, o.reached)
	}
	for _, name := range []string{
		"a rebuild into an event table", "a rebuild of an event table into a state", "refused: leaving fold=all after a trim",
		"refused: a restore of an event table", "a null that repeats a delete", "run with rows older expired", "an erasure in a table",
	} {
		if count >= 120 && !t.Failed() && reached[name] == 0 {
			t.Errorf("no history has come to %q", name)
		}
	}
}

func (w *world) takeKeepAll() {
	for _, assignment := range eventSettings {
		w.takeSet(assignment)
	}
}

// leaveEvents follows the change of an event table to another fold. Readers have the new rule at once, and compactions
// wait for a rebuild.
func (w *world) leaveEvents() {
	d := newDice(uint64(w.newest().number))
	w.check(d, false)
	w.follow(d)
	_, err := compactor.Run(ctx, w.Topic.Topic, compactor.Job{})
	same("a run before the rebuild is refused", errors.Is(err, manifest.ErrSetting), true)
	if d.oneIn(3) || w.wouldChangeColumns() {
		w.takeSet("fold=all")
		return
	}
	w.tell("rebuild")
	result, err := w.jobs.Rebuild(ctx, w.Topic.Topic, compactor.Policy{})
	must(err)
	result.Version = w.newest().number + 1 // a compaction may follow
	m, err := w.At(ctx, result.Version)
	must(err)
	maps.Copy(w.named, testtopic.ObjectsOf(m))
	w.rebuilt(result.RebuildResult, false)
	w.compacted()
	w.catchUp()
	if w.t.Settings.Publish {
		w.published("")
	}
	w.wantNoOrphans()
	w.reach("a rebuild of an event table into a state")
}
