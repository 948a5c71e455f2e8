package model_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"testing"

	historytopic "github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TestHistoriesWithAHistoryTable leads the random histories with a history table, which is switched on at some step and
// often lags.
func TestHistoriesWithAHistoryTable(t *testing.T) {
	tier.Slow(t)
	reached := map[string]int{}
	count := cmp.Or(*histories, tier.Rounds(t, 2, 15, 100))
	for seed := *firstSeed; seed < *firstSeed+uint64(count) && (*keepGoing || !t.Failed()); seed++ {
		h, want := newHistory(seed), func(w *world) { w.wantsHistory = true }
		o := lead(h, want)
		if o.failure != "" {
			t.Errorf("%s\nto see it again: go test ./internal/test/model -run %s -histories 1 -seed %d", report(h, want), t.Name(), seed)
		}
		for name, n := range o.reached {
			reached[name] += n
		}
	}
	for _, name := range []string{"a history that equals the log", "a view that equals the state", "a late history", "a rebuilt history", "a trim that waits", "an erasure in a history"} {
		t.Logf("%9d  %s", reached[name], name)
		if reached[name] == 0 && count >= 100 {
			t.Errorf("no history has come to %q", name)
		}
	}
}

// followWithHistory switches the history on, or fills it and compares its table with the model, or lets it lag.
func (w *world) followWithHistory(d dice) {
	if d.oneIn(8) { // what a history must survive is rare among the usual steps
		for _, kind := range []string{"ingest", "ingest", "settle", "run", pick(d, "trim", "rebuild")} {
			w.take(&step{kind: kind, seed: d.Uint64()})
			w.wantNoOrphans()
		}
	}
	if w.historyTopic == nil {
		w.startHistory(d)
		return
	}
	w.wantNoErasedRows()
	if d.oneIn(2) {
		return
	}
	w.tell("fill the history")
	filled, err := historytopic.Fill(ctx, w.Topic.Topic, historytopic.Options{})
	must(err)
	if filled.IsRebuilt {
		w.reach("a rebuilt history")
	}
	_, err = w.jobs.Publish(ctx, w.historyTopic, jobs.PublishOptions{})
	must(err)
	if d.oneIn(3) {
		_, err = w.jobs.Trim(ctx, w.historyTopic)
		must(err)
		if v, err := w.jobs.Verify(ctx, w.historyTopic, jobs.VerifyOptions{}); err != nil {
			fail("verify of the history came to %+v, %+v, %v", v, v.Erased, err)
		}
	}
	w.checkHistory()
}

func (w *world) startHistory(d dice) {
	if !d.oneIn(7) {
		return
	}
	w.tell("switch the history on")
	err := historytopic.Start(ctx, w.Topic.Topic)
	if !allowsHistory(w.t.Settings) || w.Head().IsEventTable() {
		same("the settings refuse a history", errors.Is(err, manifest.ErrSetting), true)
		return
	}
	must(err)
	w.catchUp()
	lakes := map[string]objstore.Store{lake: w.lake, lake + manifest.HistorySuffix: &mem.Store{Now: w.Store.Now}}
	w.jobs.OpenStore = func(_ context.Context, address string) (objstore.Store, error) { return lakes[address], nil }
	w.historyTopic, _, err = w.OpenHistory(ctx)
	must(err)
}

func allowsHistory(s manifest.Settings) bool {
	return s.Fold == manifest.FoldLast || s.Fold != manifest.FoldAll && s.ValueRetention == manifest.Forever
}

func (w *world) historyCursor() manifest.Origin {
	m, err := w.historyTopic.Latest(ctx)
	must(err)
	return m.Origin
}

// historyLimit returns the entry after which a trim must wait.
func (w *world) historyLimit() segments.Null[segments.Position] {
	switch {
	case w.historyTopic == nil:
		return segments.Null[segments.Position]{}
	case w.historyCursor().RebuiltIn != w.rebuiltIn:
		return segments.Some(segments.None)
	}
	return segments.Some(w.historyCursor().Through)
}

func (w *world) historyTable() *table {
	return &table{Store: objstore.Below(w.Store, "tables/"+w.historyTopic.Name())}
}

// loggedAs returns the message of the log that has the position of a row.
func (w *world) loggedAs(r row) *model.Row {
	i := slices.IndexFunc(w.t.Rows, func(m model.Row) bool {
		return m.Entry().String() == r["_ledger"]+":"+r["_entry"] && fmt.Sprint(m.Position.Batch) == cmp.Or(r["_batch_index"], "-1")
	})
	if i < 0 {
		fail("the log has no message for the row %q of the history", r)
	}
	return &w.t.Rows[i]
}

// wantNoErasedRows looks at all files of the table, also at those of its old versions.
func (w *world) wantNoErasedRows() {
	if len(w.t.Erasures) == 0 {
		return
	}
	t := w.historyTable()
	for _, e := range collect(t.List(ctx, "d/", "")) {
		if slices.ContainsFunc(t.file(e.Key), func(r row) bool { return w.loggedAs(r).Erased }) {
			fail("%s of the history has an erased row", e.Key)
		}
		w.reach("an erasure in a history")
	}
}

// checkHistory compares the table with the log and its view with the state, as far as each is promised.
func (w *world) checkHistory() {
	rows := w.historyTable().rows()
	slices.SortFunc(rows, func(a, b row) int { return w.loggedAs(a).Position.Compare(w.loggedAs(b).Position) })
	s, since := w.t.Settings, w.versions[w.rebuiltIn:]
	hasOneRule := !slices.ContainsFunc(since, func(v *version) bool { return !v.Settings.FoldsAs(s) })
	hasOneOrder := !slices.ContainsFunc(since, func(v *version) bool { return v.Settings.EventTimeOrder != s.EventTimeOrder })
	hasLostValues := w.hasExpired && w.t.ValuesSince > 0
	switch {
	case !w.historyCursor().Start.IsNone():
		w.reach("a late history")
	case hasOneRule && (s.Fold == manifest.FoldLast || !hasLostValues):
		w.wantLog(rows)
	}
	// An expiry is no message, and an older event wins in the state once the delete of its key has expired.
	if hasOneOrder && !hasLostValues && !(s.EventTimeOrder && w.hasExpired) {
		w.wantState(rows)
	}
}

func (w *world) wantLog(rows []row) {
	want := messages(w.t.History())
	same("the number of rows in the history", len(rows), len(want))
	for i, m := range want {
		same("the position of a row in the history", w.loggedAs(rows[i]).Position, m.Position)
		same("a row of the history deletes", rows[i]["_op"] == "delete", m.Kind == segments.KindTombstone)
		if wrong := differs(rows[i:i+1], want[i:i+1]); wrong != "" {
			fail("the history has %s", wrong)
		}
	}
	w.reach("a history that equals the log")
}

// wantState computes the current rows as the view of docs/history.md does.
func (w *world) wantState(rows []row) {
	if w.t.Settings.EventTimeOrder {
		slices.SortStableFunc(rows, func(a, b row) int {
			return cmp.Or(cmp.Compare(eventMicros(a), eventMicros(b)), cmp.Compare(w.finerNanos(a), w.finerNanos(b)))
		})
	}
	current := map[string]row{}
	for _, r := range rows {
		current[r["_key"]] = r
	}
	maps.DeleteFunc(current, func(_ string, r row) bool { return r["_op"] == "delete" })
	if wrong := differs(slices.Collect(maps.Values(current)), messages(w.t.Table())); wrong != "" {
		fail("the view of the history: %s", wrong)
	}
	w.reach("a view that equals the state")
}

func eventMicros(r row) int64 {
	if r["_event_time"] == "" {
		return math.MinInt64
	}
	micros, err := strconv.ParseInt(r["_event_time"], 10, 64)
	must(err)
	return micros
}

// finerNanos returns the part of an event time that tables cannot store.
func (w *world) finerNanos(r row) int32 {
	m := w.loggedAs(r)
	if m.Timed.Valid {
		return m.Timed.V.Nanos % 1000
	}
	return m.EventNanos % 1000
}
