package model_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// takeSync runs a cycle, with new records if the source of the history is a broker. Whatever the steps since the
// last cycle have done, and whatever this one skips, the topic must be compacted and published afterwards.
func (w *world) takeSync(d dice) {
	s, from, to := w.nature.source, "from: s3://empty/", pick(d, "", "", lake)
	if w.drops { // a file that lost this key would stop the topic
		from += ", drop: [row.mail]"
	}
	var want []model.Line
	isRespelled := s.has&(changes|mapped) != 0 && w.imported.IsNone() && !w.t.Last().IsNone() // as the keys that the topic has
	if s.format.Name == format.KafkaLog && !isRespelled && !d.oneIn(3) {
		var records []segments.Message
		if records, want, _ = w.drawRecords(d, s); s.has&merged != 0 {
			from = "from: " + w.produceToMerge(d, records, want).String()
		} else {
			from = "partition: 0, from: " + w.produce(records, false).String()
		}
		if w.reach("a sync of a broker"); s.has&changes != 0 {
			from += ", value: debezium"
		}
		if s.has&mapped != 0 {
			from += ", " + mappedKeys
			w.reach("a sync of envelopes")
		}
	}
	if to != "" {
		from += ", to: " + to
	}
	w.tell("sync to %q\n%s", to, model.Text(want))
	// A collection would shut out all later jobs, whose ids are no times here.
	text := fmt.Appendf(nil, "{keep-age: forever, verify-every: 1h, sources: [{topic: %s, %s}]}", w.Name(), from)
	f, err := pipeline.Parse("f.yaml", text, pipeline.ParseOptions{})
	must(err)
	empty := func(context.Context, string) (objstore.Store, error) { return new(mem.Store), nil }
	report, err := f.Sync(ctx, pipeline.Env{Store: w.Store, Jobs: &w.jobs, Topics: w.Env(), Bucket: empty})
	must(errors.Join(append(report.Errors(), err)...))
	if len(report.Results[0].Steps) == 0 {
		w.reach("a sync that skips its topic")
	}
	w.synced(want)
	w.published(to)
	if d.oneIn(2) {
		w.Now, _ = w.drawClock(d)
		w.tell("the clock is set to %s", w.Now.Format(time.RFC3339Nano))
		w.takeSync(d)
	}
}

// synced follows the versions of a cycle in the model.
func (w *world) synced(lines []model.Line) {
	hasRun := false
	for head := w.Head().Version; w.newest().number < head; {
		m, err := w.At(ctx, w.newest().number+1)
		must(err)
		for object := range testtopic.ObjectsOf(m) {
			w.named[object] = true
		}
		switch t := w.t.Clone(); m.Kind {
		case "append":
			lines = w.appendedIn(m, lines)
		case "trim":
			must(t.Trim(w.Now, m.RetainedAfter))
			w.commit(t)
			w.noteTrim("")
		case "rebase":
			w.commit(t)
			w.noteTrim("")
		case "compact":
			if state, _ := w.compacted(); state != "compacted" {
				w.commit(t)
			}
			hasRun = true
			w.joined(m)
		default:
			w.commit(t)
		}
	}
	same("the number of records that were not added", len(lines), 0)
	if state, _ := w.fold(w.t.Clone(), w.Now); state == "compacted" && !hasRun {
		fail("a sync has not compacted the topic")
	}
}

// joined accepts that the retention of tombstones begins later after their segments were joined, by less than half of it.
// With fold=all tombstones have no retention, and segments of any ages are joined.
func (w *world) joined(m *manifest.Manifest) {
	for _, s := range testtopic.Tier(m.Compacted).All() {
		for i := range w.t.Rows {
			r := &w.t.Rows[i]
			if later := s.CompactedAt.Sub(r.Compacted); r.Live && r.Kind == segments.KindTombstone && s.Range.Contains(r.Position) && later != 0 {
				isInBound := later < time.Duration(m.Settings.TombstoneRetention/2) || m.Settings.Fold == manifest.FoldAll
				same("a tombstone stays a little longer", 0 < later && isInBound, true)
				r.Compacted = s.CompactedAt
				w.newest().Rows[i].Compacted = s.CompactedAt // the version has a copy of the rows
				w.reach("tombstones of several runs in one segment")
			}
		}
	}
}
