package model_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// takeRestore restores a version, which may be deleted. Which messages that takes is the product's business:
// the model gets them, and must then have the state that it had.
func (w *world) takeRestore(d dice) {
	if w.t.MaxRead() != w.t.Last() && !d.oneIn(4) {
		w.takeIngest(new(step), input{lines: drawEnds(d, w.t)})
	}
	to := w.versions[max(d.IntN(len(w.versions)), d.IntN(len(w.versions)))]
	if d.oneIn(4) { // an old dump replaces many values by mistake
		w.replaceValues(d, model.ByClock)
		to, w.Now = w.newest(), w.Now.Add(time.Minute)
		w.replaceValues(d, segments.MillisOf(w.Now.Add(-20*time.Minute)))
	}
	if d.oneIn(3) {
		w.takeCollect(manifest.Keep{Since: w.Now}, false, !d.oneIn(4))
	}
	before := w.newest()
	o := jobs.RestoreOptions{Version: readerlib.Numbered(to.number)}
	if !w.kept(to.number) || d.oneIn(2) {
		o.At = to.Time.Add(pick(d, 0, time.Millisecond))
		to = w.asOf(o.At)
	}
	w.tell("restore version %d of %d, which is kept: %v", to.number, before.number, w.kept(to.number))
	want := stateOf(slices.DeleteFunc(slices.Clone(to.list(model.View{Latest: true})), func(m segments.Message) bool {
		through, isErased := w.t.Erasures[string(m.Key)]
		return isErased && !m.Position.EntryPosition().After(through)
	}))
	hadFoldDoubt := w.kept(to.number) && w.open(readerlib.Options{Version: readerlib.Numbered(to.number)}).Snapshot().HasDoubt(manifest.DoubtFold)
	dry := o
	dry.DryRun = true
	plan, _ := w.jobs.Restore(ctx, w.Topic.Topic, dry)
	result, err := w.jobs.Restore(ctx, w.Topic.Topic, o)

	var added []model.Line
	all := readerlib.Options{Isolation: readerlib.ReadUncommitted, Start: readerlib.After(before.end(model.View{Uncommitted: true}))}
	for _, m := range collect(w.open(all).Messages(ctx)) {
		added = append(added, model.Line{ID: segments.Some(m.Position), Messages: []segments.Message{m}})
	}
	w.appended(added)
	if hadFoldDoubt && len(added) > 0 { // the doubt comes back with the rows that it was about
		same("a restored doubt about the fold", w.Head().HasDoubt(manifest.DoubtFold), true)
		w.foldDoubtRestoredIn = w.newest().number
	}
	for _, v := range w.versions[before.number+1:] {
		was, now := before.state(), v.state()
		for _, key := range keys {
			if now[key] != was[key] && now[key] != want[key] {
				fail("amid a restore from %.90q to %.90q, key %q is %.90q", was[key], want[key], key, now[key])
			}
		}
	}
	switch {
	case w.t.KeepsAll():
		same("a restore of an event table is refused", err != nil && len(added) == 0, true)
		w.reach("refused: a restore of an event table")
	case errors.Is(err, manifest.ErrConflict) && before.MaxRead() != before.Last():
		w.reach("refused: a restore behind an open transaction")
	case errors.Is(err, restore.ErrUnknownState) && !w.kept(to.number) && (w.hasExpired || w.isRebuiltByEvent || w.mayBeTrimmed(to, true)):
		w.reach("refused: a restore of a state that is not known")
	case errors.Is(err, manifest.ErrSetting) && w.t.Settings.EmptyIsTombstone && slices.Contains(slices.Collect(maps.Values(want)), ""):
		w.reach("refused: a restore of an empty value")
	default:
		must(err)
		want.is("a restored topic", w.newest().state())
		same("the keys of a dry run", [2]int64{plan.Values, plan.Deletes}, [2]int64{result.Values, result.Deletes})
		w.reach(fmt.Sprintf("restore: %s, version kept: %v", result.State, w.kept(to.number)))
		if w.newest().number > before.number+1 {
			w.reach("a restore in several segments")
		}
	}
}

// replaceValues gives some keys long new values.
func (w *world) replaceValues(d dice, published segments.Millis) {
	var in input
	for _, key := range keys[:5] {
		w.values++
		m := segments.Message{BatchSize: 1, Key: []byte(key), PublishTime: published}
		if w.t.Settings.Fold == manifest.FoldFirst {
			in.lines = append(in.lines, model.Line{Messages: []segments.Message{m}})
		}
		m.Value = fmt.Appendf(nil, `{"a":%d,"c":"%s"}`, w.values, strings.Repeat("x", pick(d, 280, 760)))
		in.lines = append(in.lines, model.Line{Messages: []segments.Message{m}})
	}
	w.takeIngest(new(step), in)
}
