package model_test

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// addLayouts gives some histories the layout of rows, and puts changes of the layout between the steps of some.
func (h *history) addLayouts() {
	d := newDice(h.seed ^ 0x6c61796f7574)
	if d.oneIn(3) {
		h.settings = append(h.settings, "layout=rows")
	}
	if h.nature.objects == 0 && d.oneIn(2) {
		h.nature.objects = pick(d, 1, 4) // only these values get columns
	}
	for range pick(d, 0, 0, 1, 4) {
		h.steps = slices.Insert(h.steps, 2+d.IntN(len(h.steps)-1), step{kind: "rewrite", seed: d.Uint64()})
	}
	if d.oneIn(5) {
		h.steps = slices.Insert(h.steps, 2+d.IntN(len(h.steps)/2), step{kind: "dense", seed: d.Uint64()})
	}
}

// takeDense adds an original with so many short rows that its key index has no pages, and mostly compacts it.
func (w *world) takeDense(d dice) {
	was := w.t.Settings
	for _, assignment := range []string{"layout=columns", "compression=lz4", "segment_bytes=64MiB", "batch_bytes=4KiB", pick(d, "max_dead_share=1", "max_dead_share=0.9")} {
		w.takeSet(assignment)
	}
	var in input
	for range 30 {
		w.values++
		m := segments.Message{BatchSize: 1, Key: []byte(pick(d, keys...)), PublishTime: model.ByClock}
		if !d.oneIn(6) {
			m.Value = fmt.Appendf(nil, `{"a":%d}`, w.values)
		}
		in.lines = append(in.lines, model.Line{Messages: []segments.Message{m}})
	}
	w.takeIngest(new(step), in)
	w.wantNoOrphans() // it must see the new original, which the run may replace
	w.takeSet(fmt.Sprint("segment_bytes=", was.SegmentBytes))
	w.takeSet(fmt.Sprint("batch_bytes=", was.BatchBytes))
	if slices.ContainsFunc(w.segments(), func(s *manifest.Segment) bool { return s.Info.Index.HasNoPages }) {
		w.reach("a key index without pages")
	}
	if !d.oneIn(3) {
		w.takeRun()
	}
	if slices.ContainsFunc(w.segments(), func(s *manifest.Segment) bool { return s.LiveIndex != nil }) {
		w.reach("a live index")
	}
}

// takeRewrite changes the layout, and mostly rewrites the older segments. The model has no layout: no answer may change.
func (w *world) takeRewrite(d dice) {
	if slices.ContainsFunc(w.segments(), func(s *manifest.Segment) bool { return s.LiveIndex != nil }) {
		w.reach("a change of the layout with a live index")
	}
	w.takeSet(pick(d, "layout=rows", "layout=columns"))
	isOld := func(s *manifest.Segment) bool { return s.Object != "" && s.Info.Layout != w.t.Settings.Layout }
	isNew := func(s *manifest.Segment) bool { return s.Object != "" && !isOld(s) }
	hasOld := slices.ContainsFunc(w.segments(), isOld)
	if hasOld && slices.ContainsFunc(w.segments(), isNew) {
		w.reach("a topic with both layouts")
	}
	if d.oneIn(3) {
		return
	}
	w.tell("rewrite")
	result, err := compactor.Rewrite(ctx, w.Topic.Topic, compactor.Job{Policy: drawPolicy(d)})
	must(err)
	same("a rewrite has something to do", result.State == compactor.StateRewritten, hasOld)
	same("old segments are left", slices.ContainsFunc(w.segments(), isOld), false)
	hasColumns := w.t.Settings.Layout == segments.LayoutColumns && slices.ContainsFunc(w.segments(), isNew)
	same("readers need the feature", slices.Contains(w.Head().Features(), "column_segments"), hasColumns)
	for v := w.newest().number + 1; v <= result.Version; v++ {
		m, err := w.At(ctx, v)
		must(err)
		maps.Copy(w.named, testtopic.ObjectsOf(m))
		w.reach("a rewrite of segments")
	}
	w.catchUp()
}

// segments returns those of both tiers.
func (w *world) segments() []*manifest.Segment {
	m := w.Head()
	originals, err := manifest.Collect(m.Originals(ctx, manifest.All))
	must(err)
	compacted, err := manifest.Collect(m.Compacted(ctx, manifest.All))
	must(err)
	return append(originals, compacted...)
}
