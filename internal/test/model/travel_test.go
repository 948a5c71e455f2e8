package model_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// checkWholePast collects all earlier versions, and travels to the time of each.
func (w *world) checkWholePast(d dice) {
	w.takeCollect(manifest.Keep{Since: w.Now}, false, true)
	for _, v := range w.versions {
		if w.asOf(v.Time) == v {
			w.checkTravel(d, v.Time)
		}
	}
}

// checkSomePast travels to one collected version, before later trims and expiries can make it unknown.
func (w *world) checkSomePast(d dice) {
	if w.expired > 0 {
		w.checkTravel(d, w.versions[d.IntN(int(w.expired))].Time)
	}
}

// checkTravel reads the state of a time, one other view, one key, and the changes since.
func (w *world) checkTravel(d dice, at time.Time) {
	for _, vw := range []model.View{{Latest: true}, pick(d, views...)} {
		w.travel(vw.String(), at, vw.Uncommitted, vw.Latest, func(at time.Time) error { return w.readAsOf(at, vw) })
	}
	key := []byte(keys[d.IntN(w.nature.keys)])
	w.travel("a key", at, false, true, func(at time.Time) error { return w.getAsOf(at, key) })

	until := pick(d, w.versions[w.asOf(at).number:]...).Time
	err := w.applyChanges(at, until)
	isErased := errors.Is(err, readerlib.ErrUnknownState) && strings.Contains(err.Error(), "keys were erased")
	switch {
	case isErased:
		same("an erasure follows the start of refused changes", w.Head().ErasedIn > w.asOf(at).number, true)
	case err != nil:
		w.wantReason(err, w.asOf(at), false, true)
	}
}

// travel wants a read to be right, or to be refused for a good reason with a later time for which it is right.
func (w *world) travel(what string, at time.Time, isUncommitted, isState bool, read func(time.Time) error) {
	err := read(at)
	if err == nil {
		w.reach(fmt.Sprintf("time travel: %s, version kept: %v", what, w.kept(w.asOf(at).number)))
		if b := w.Head().Base(); b != nil && isState && w.asOf(at).number >= b.Since && !w.kept(w.asOf(at).number) {
			w.reach("time travel from a base")
			w.reach(fmt.Sprintf("time travel from a base: fold=%s, by event time: %v, with expiries: %v", w.asOf(at).Settings.Fold, w.asOf(at).Settings.EventTimeOrder, w.hasExpired))
		}
		return
	}
	refusal := w.wantReason(err, w.asOf(at), isUncommitted, isState)
	same("the time that a refusal names is later", refusal.Earliest.After(at), true)
	must(read(refusal.Earliest))
	w.reach("refused: time travel")
	if b := w.Head().Base(); b != nil && isState && !isUncommitted && w.asOf(at).number >= b.Since {
		w.reach("refused: time travel from a base")
	}
	w.reach("refused: time travel: " + positions.ReplaceAllString(refusal.Reason, "P"))
}

var positions = regexp.MustCompile(`\d+(:\d+)+`)

// noteTrim works out from the model alone which versions a trim must leave to time travel: those that have had all trimmed messages,
// and have folded them as they are folded now. It may also give up the versions that were replaced before the retention.
func (w *world) noteTrim(lostPast string) {
	hadEvents := slices.ContainsFunc(w.versions, func(v *version) bool { return v.KeepsAll() })
	if lostPast != "" {
		same("a trim loses the past only for a reason: "+lostPast, w.hasExpired || w.isRebuiltByEvent || hadEvents, true)
		w.reach("a trim that loses the past")
	}
	head, lackedBase := w.Head(), w.lacksBase
	w.lacksBase = head.Base() == nil && !w.t.Trimmed.IsNone()
	if w.lacksBase && !lackedBase {
		same("a trim keeps a base unless the topic is in format 1", len(head.Features()) == 0 || hadEvents, true)
	}
	if w.lacksBase || lackedBase {
		w.promised = w.newest().number
	}
	for i, v := range w.versions[1:] {
		before := w.versions[i]
		lacksMessages := before.MaxRead().Before(w.t.Trimmed)
		changesFold := before.Horizon.Before(w.t.Trimmed) && !v.Settings.FoldsAs(before.Settings)
		isTooOld := w.t.Settings.Retention != manifest.Forever && w.Now.Sub(v.Time) >= time.Duration(w.t.Settings.Retention)
		if lacksMessages || changesFold || isTooOld || v.number <= w.rebuiltIn || lostPast != "" {
			w.promised = max(w.promised, v.number)
		}
	}
}

// mayBeTrimmed reports whether trims may have taken what a read of a version needs. isState says that it reads only the values of keys.
// Without a base, even a version after the last trim needs rows that a later compaction can remove.
func (w *world) mayBeTrimmed(v *version, isState bool) bool {
	hadEvents := slices.ContainsFunc(w.versions, func(v *version) bool { return v.KeepsAll() })
	return !w.t.Trimmed.IsNone() && (!isState || w.lacksBase || v.number < w.promised || hadEvents)
}

func (w *world) wantReason(err error, v *version, isUncommitted, isState bool) *readerlib.UnknownStateError {
	refusal, isRefusal := errors.AsType[*readerlib.UnknownStateError](err)
	hasEvents := func(v *version) bool { return v.Settings.Fold == manifest.FoldAll }
	switch {
	case !isRefusal, v.number >= w.expired:
	case w.mayBeTrimmed(v, isState), w.hasExpired, w.isRebuiltByEvent, isUncommitted && v.Last() != v.MaxRead():
		return refusal
	case slices.ContainsFunc(w.versions, hasEvents) && (w.rebuiltIn > 0 || !w.Head().IsFoldedAsSet()):
		return refusal
	}
	fail("time travel to version %d: %v", v.number, err)
	return nil
}

// listAsOf returns what a view has shown at a time, without what was erased since.
func (w *world) listAsOf(at time.Time, vw model.View) []segments.Message {
	return slices.DeleteFunc(slices.Clone(w.asOf(at).list(vw)), func(m segments.Message) bool {
		through, isErased := w.t.Erasures[string(m.Key)]
		return m.Key != nil && isErased && !m.Position.EntryPosition().After(through)
	})
}

func (w *world) readAsOf(at time.Time, vw model.View) error {
	o := optionsOf(vw)
	o.Version = readerlib.AsOf(at)
	r, err := readerlib.Open(ctx, w.Topic.Topic, o)
	if err != nil {
		return err
	}
	same("the version of a time", r.Snapshot().Version, w.asOf(at).number)
	compare(fmt.Sprintf("%s as of version %d", vw, w.asOf(at).number), collect(r.Messages(ctx)), w.listAsOf(at, vw))
	return nil
}

func (w *world) getAsOf(at time.Time, key []byte) error {
	r, err := readerlib.Open(ctx, w.Topic.Topic, readerlib.Options{View: readerlib.ByKey, Version: readerlib.AsOf(at)})
	if err != nil {
		return err
	}
	m, isFound, err := r.Get(ctx, key)
	if err != nil {
		return err
	}
	var got []segments.Message
	if isFound {
		got = append(got, m)
	}
	want := slices.DeleteFunc(w.listAsOf(at, model.View{Latest: true}), func(m segments.Message) bool { return string(m.Key) != string(key) })
	compare(fmt.Sprintf("key %q as of version %d", key, w.asOf(at).number), got, want)
	return nil
}

func (w *world) applyChanges(from, to time.Time) error {
	r, err := readerlib.Open(ctx, w.Topic.Topic, readerlib.Options{View: readerlib.ByKey, Version: readerlib.AsOf(from)})
	if err != nil {
		return err
	}
	got := stateOf(w.listAsOf(from, model.View{Latest: true}))
	for c, err := range r.ChangesUntil(ctx, readerlib.AsOf(to)) {
		if err != nil {
			return err
		}
		if c.Message.Kind == segments.KindTombstone {
			c.Message.Value = nil
		}
		got.set(c.Message.Key, c.Message.Value)
	}
	what := fmt.Sprintf("version %d with the changes until version %d", w.asOf(from).number, w.asOf(to).number)
	stateOf(w.listAsOf(to, model.View{Latest: true})).is(what, got)
	return nil
}
