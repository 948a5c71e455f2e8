package compactor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

func (w *world) rebuild() RebuildResult {
	w.Helper()
	r, err := Rebuild(context.Background(), w.Topic.Topic, RebuildOptions{Job: w.job()})
	w.Must(err)
	return r
}

// wantValues fails unless the live rows are these, each as key=value or as the key of a tombstone.
func (w *world) wantValues(want string) {
	w.Helper()
	var got []string
	for _, m := range w.Compacted() {
		if m.Value == nil {
			got = append(got, string(m.Key))
		} else {
			got = append(got, fmt.Sprintf("%s=%s", m.Key, m.Value))
		}
	}
	if strings.Join(got, " ") != want {
		w.Fatalf("the view has %q, want %q", got, want)
	}
	w.verify()
}

// collectAll deletes all versions but the latest.
func (w *world) collectAll() {
	w.Helper()
	ctx := context.Background()
	c, err := w.PlanCollection(ctx, manifest.Keep{Since: w.Now.Add(day), MinJob: manifest.JobID(w.NewID()), AllJobs: true})
	w.Must(err)
	w.Must(c.Commit(ctx, manifest.Change{}))
	w.Must(c.Delete(ctx, func(manifest.Garbage) {}))
}

// misordered returns a topic that was compacted by position, and then set to the order of event time.
func misordered(t *testing.T, settings ...string) *world {
	w := newWorld(t, settings...)
	w.add("0:0 a=new event=5\n0:1 b=1 event=1", "1:0 a=old event=2\n1:1 c=1 event=1")
	w.run()
	w.Set("order=event_time")
	return w
}

func TestARebuildAppliesTheCurrentRuleToAllOriginals(t *testing.T) {
	tier.Slow(t)
	rules := map[string]string{
		"fold=last":        `a={"y":2} b c={"z":1}`,
		"fold=first":       `a={"x":1} b c={"z":1}`,
		"fold=partial":     `a={"y":2,"x":1} b c={"z":1}`,
		"order=event_time": `a={"x":1} b=1 c={"z":1}`,
	}
	for was := range rules {
		for now, want := range rules {
			for _, foldBytes := range []int64{0, 1} {
				t.Run(fmt.Sprint(was, " ", now, " ", foldBytes), func(t *testing.T) {
					w := newWorld(t, was)
					w.add("0:0 a={\"x\":1} event=5\n0:1 b=1 event=5", "1:0 a={\"y\":2} event=2\n1:1 b event=2", "2:0 c={\"z\":1} event=1")
					w.run()
					w.Set("fold=last", "order=position", now)
					if got := w.Head().HasDoubt(manifest.DoubtFold); got != (was != now) {
						t.Errorf("the topic has a doubt: %v", got)
					}
					w.policy.FoldBytes = foldBytes
					w.rebuild()
					w.wantValues(want)
					w.wantNoOrphans(nil)
					if doubts := w.Head().Doubts; len(doubts) > 0 {
						t.Errorf("doubts are left: %v", doubts)
					}
					w.collectAll()
					w.wantValues(want)
				})
			}
		}
	}
}

func TestARebuildSettlesOlderRowsOnlyInOrderOfEventTime(t *testing.T) {
	w := newWorld(t)
	w.add("0:0 a=new event=5\n0:1 a=old event=2")
	w.Apply(manifest.Append{After: w.Head().Last, Doubts: []manifest.Doubt{{Kind: manifest.DoubtOlderRow}, {Kind: manifest.DoubtLateFile}}})
	if r := w.rebuild(); r.State != StateNothingToRebuild || !r.Manifest.HasDoubt(manifest.DoubtOlderRow) {
		t.Errorf("by position: %s, %v", r.State, r.Manifest.Doubts)
	}
	w.Set("order=event_time")
	if doubts := w.rebuild().Manifest.Doubts; len(doubts) != 1 || doubts[0].Kind != manifest.DoubtLateFile {
		t.Errorf("by event time: %v", doubts)
	}
	w.wantValues("a=new")
}

func TestARebuildRefusesOnlyIfTrimmedOriginalsMatter(t *testing.T) {
	ctx := context.Background()
	w := newWorld(t, "retention=0s")
	w.add("0:0 a=new event=5\n0:1 b=1 event=1", "1:0 a=old event=2")
	w.run()
	_, err := Trim(ctx, w.Topic.Topic, Job{})
	w.Must(err)
	w.rebuild()
	w.wantValues("b=1 a=old")

	w.Set("order=event_time")
	before := w.Head().Version
	if _, err := Rebuild(ctx, w.Topic.Topic, RebuildOptions{}); !errors.Is(err, ErrCannotRebuild) || !strings.Contains(err.Error(), "through 0:1 are trimmed") {
		t.Errorf("got %v", err)
	}
	if m := w.Head(); m.Version != before || !m.HasDoubt(manifest.DoubtFold) {
		t.Errorf("version %d has the doubts %v", m.Version, m.Doubts)
	}

	// The return to the earlier order makes the view right again, unless a compaction has used the other one.
	w.Set("order=position")
	if doubts := w.Head().Doubts; len(doubts) > 0 || w.rebuild().State != StateNothingToRebuild {
		t.Errorf("after the return: %v", doubts)
	}
	w.Set("order=event_time")
	w.add("2:0 a=older event=1")
	w.run()
	w.Set("order=position")
	if _, err := Rebuild(ctx, w.Topic.Topic, RebuildOptions{}); !errors.Is(err, ErrCannotRebuild) || !w.Head().HasDoubt(manifest.DoubtFold) {
		t.Errorf("after both orders: %v", err)
	}
}

func TestWhatHasExpiredStaysAwayInARebuild(t *testing.T) {
	for rule, want := range map[string]string{
		"fold=partial":     `again={"y":2} late={"y":2,"x":1}`,
		"fold=first":       `again={"y":2} late={"x":1}`,
		"order=event_time": `again={"y":2} late={"x":1}`,
	} {
		t.Run(rule, func(t *testing.T) {
			w := newWorld(t, "value_retention=1h", "tombstone_retention=1h")
			w.add("0:0 gone=1 event=1\n0:1 again={\"x\":1} event=5\n0:2 deleted=1 event=1\n0:3 deleted event=2\n0:4 =keyless")
			w.run()
			w.pass(2 * hour)
			w.run()
			w.Set("value_retention=forever")

			// Without a TTL, old publish times mean nothing, also when a tombstone expires.
			w.add("1:0 again={\"y\":2} event=2\n1:1 late={\"x\":1} event=5 at=0\n1:2 other event=1")
			w.run()
			w.pass(2 * hour)
			w.run()
			w.add("2:0 late={\"y\":2} event=2 at=1")
			w.run()
			w.collectAll()
			w.Set(rule)
			for range 2 {
				w.rebuild()
				w.wantValues(want)
			}
		})
	}
}

func TestARebuildRefusesIfItCannotTellWhatHadExpired(t *testing.T) {
	ctx := context.Background()
	w := newWorld(t, "value_retention=1h", "fold=partial")
	w.add(`0:0 a={"x":1}`)
	w.pass(2 * hour)
	w.run()
	w.add(`1:0 a={"y":2}`)
	w.run()
	w.collectAll()
	for e, err := range w.Store.List(ctx, string(w.ID())+"/timeline/", "") {
		w.Must(err)
		w.Must(w.Store.Delete(ctx, e.Key))
	}
	if _, err := Rebuild(ctx, w.Topic.Topic, RebuildOptions{}); !errors.Is(err, ErrCannotRebuild) {
		t.Errorf("got %v", err)
	}
}

func TestADeleteWithoutATimeHoldsInAChangeStreamAndIsADoubtElsewhere(t *testing.T) {
	for isChangeStream, want := range map[bool]string{true: "a b=again", false: "a=1 b=again"} {
		w := newWorld(t)
		w.add("0:0 a=1 event=5\n0:1 a\n0:2 b=1 event=5\n0:3 b\n0:4 b=again event=6")
		w.run()
		w.Set("order=event_time")
		r, err := Rebuild(context.Background(), w.Topic.Topic, RebuildOptions{IsChangeStream: isChangeStream})
		w.Must(err)
		w.wantValues(want)
		if r.Manifest.HasDoubt(manifest.DoubtUntimed) == isChangeStream {
			t.Errorf("change stream %v: doubts %v", isChangeStream, r.Manifest.Doubts)
		}
	}
}

func TestTheNullAfterALateDeleteEventDeletesNothingInARebuild(t *testing.T) {
	w := newWorld(t)
	w.add("0:0 a=1 event=5\n0:1 a event=2\n0:2 a")
	w.run()
	w.Set("order=event_time")
	r, err := Rebuild(context.Background(), w.Topic.Topic, RebuildOptions{IsChangeStream: true})
	w.Must(err)
	w.wantValues("a=1")
	if len(r.Manifest.Doubts) > 0 {
		t.Errorf("the topic has the doubts %v", r.Manifest.Doubts)
	}
}

func TestARowWithoutATimeThatLosesInARebuildIsADoubt(t *testing.T) {
	for messages, want := range map[string]bool{
		"0:0 a=1 event=5\n0:1 a=2":                  true,
		"0:0 a event=5\n0:1 a=2":                    true,
		"0:0 a=1\n0:1 a=2 event=5":                  false,
		"0:0 a=1 event=5\n0:1 a=2\n0:2 a=3 event=5": false,
	} {
		w := newWorld(t)
		w.add(messages)
		w.run()
		w.Set("order=event_time")
		if got := w.rebuild().Manifest.HasDoubt(manifest.DoubtUntimed); got != want {
			t.Errorf("%q: the topic has a doubt: %v", messages, got)
		}
	}
}

func TestARebuildRefusesToChangeTheColumnsOfChangeEvents(t *testing.T) {
	const fewer, same = `{"a":2}`, `{"b":2,"a":2}`
	for _, c := range []struct {
		was, now, update string
		isRefused        bool
		want             string
	}{
		{"fold=partial", "fold=last", fewer, true, `k={"a":2,"b":1}`},
		{"fold=partial", "order=event_time", fewer, true, `k={"a":2,"b":1}`},
		{"fold=last", "fold=partial", fewer, true, `k={"a":2}`},
		{"fold=partial", "fold=partial", fewer, false, `k={"a":2,"b":1}`},
		{"fold=partial", "fold=first", fewer, false, `k={"a":1,"b":1}`},
		{"fold=last", "order=event_time", fewer, false, `k={"a":2}`},
		{"fold=partial", "fold=last", same, false, "k=" + same},
		{"fold=last", "fold=partial", same, false, "k=" + same},
	} {
		w := newWorld(t, c.was)
		w.add(`0:0 k={"a":1,"b":1} event=1`, "1:0 k="+c.update+" event=2")
		w.run()
		w.Set("fold=last", c.now)
		_, err := Rebuild(context.Background(), w.Topic.Topic, RebuildOptions{IsChangeStream: true, HasEvents: true})
		if errors.Is(err, ErrCannotRebuild) != c.isRefused || err != nil && !c.isRefused {
			t.Errorf("%+v: got %v", c, err)
		}
		w.wantValues(c.want)
	}
}

func TestARebuildThatIsKilledAtAnyRequestLeavesOneOfTheTwoViews(t *testing.T) {
	for killAt, isDone := int64(0), false; !isDone; killAt++ {
		w := misordered(t)
		topic, _ := w.hooked(func(n int64, _ fault.Op) fault.Fault {
			switch {
			case n == killAt:
				return fault.After
			case n > killAt:
				return fault.Denied
			}
			return fault.None
		})
		_, err := Rebuild(context.Background(), topic, RebuildOptions{Job: Job{Policy: Policy{FoldBytes: 1}}})
		isDone = err == nil
		if w.Head().HasDoubt(manifest.DoubtFold) {
			w.wantValues("b=1 a=old c=1")
		} else {
			w.wantValues("a=new b=1 c=1")
		}
		w.rebuild()
		w.collectAll()
		w.wantValues("a=new b=1 c=1")
		w.wantNoOrphans(nil)
	}
}

// beforeCommit returns the topic through a store that calls meanwhile before the first version is put.
func (w *world) beforeCommit(meanwhile func()) *manifest.Topic {
	hasCalled := false
	topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
		if puts(op, "m") && !hasCalled {
			hasCalled = true
			meanwhile()
		}
		return fault.None
	})
	return topic
}

func TestARebuildCatchesUpWithACompaction(t *testing.T) {
	w := misordered(t)
	topic := w.beforeCommit(func() {
		w.add("2:0 a=between event=3\n2:1 b=2 event=2")
		w.run()
	})
	var planned []string
	_, err := Rebuild(context.Background(), topic, RebuildOptions{Job: Job{Observe: func(e Event) {
		if e.Kind == Planned {
			planned = append(planned, e.Text)
		}
	}}})
	w.Must(err)
	w.wantValues("a=new c=1 b=2")
	w.wantNoOrphans(nil)
	if len(planned) != 2 || !strings.Contains(planned[1], "(1:1, 2:1]") {
		t.Errorf("the steps are %q, want the second to fold only the new messages", planned)
	}
}

func TestARebuildThatIsOvertakenByATrimOrASettingChangesNothingWrongly(t *testing.T) {
	ctx := context.Background()
	w := misordered(t, "retention=0s")
	_, err := Rebuild(ctx, w.beforeCommit(func() {
		_, err := Trim(ctx, w.Topic.Topic, Job{})
		w.Must(err)
	}), RebuildOptions{})
	if !errors.Is(err, ErrCannotRebuild) {
		t.Errorf("after a trim: %v", err)
	}
	w.wantNoOrphans(nil)

	w = misordered(t)
	_, err = Rebuild(ctx, w.beforeCommit(func() { w.Set("order=position") }), RebuildOptions{})
	w.Must(err)
	w.wantValues("b=1 a=old c=1")
	w.wantNoOrphans(nil)
}

func TestWorkThatWasPlannedBeforeARebuildConflicts(t *testing.T) {
	ctx := context.Background()
	w := misordered(t)
	w.Set("min_lag=1h")
	w.add("2:0 d=1 event=1")
	was := w.Head()
	w.pass(2 * hour)
	p, err := NewPlan(ctx, w.Topic.Topic, was, Job{})
	w.Must(err)
	plan, err := p.Save(ctx, w.Topic.Topic, was)
	w.Must(err)
	w.pass(-2 * hour) // so that the rebuild leaves the horizon where it is
	if r := w.rebuild(); r.State != StateRebuilt || r.Horizon != was.Horizon {
		t.Fatalf("the rebuild came to %+v", r)
	}
	if _, err := Do(ctx, w.Topic.Topic, plan, 0, Job{}); !errors.Is(err, ErrVoid) {
		t.Errorf("a saved plan: %v", err)
	}
	for _, e := range []manifest.Edit{
		manifest.Compact{Was: was, From: was.Horizon, To: was.Last},
		manifest.Trim{Was: was, Through: was.Horizon},
		manifest.Erase{Was: was},
		manifest.Rebuild{Was: was},
		manifest.Append{After: was.Last, Comparison: &manifest.Comparison{With: was}},
	} {
		if _, err := w.Commit(ctx, manifest.Change{Edit: e}); !errors.Is(err, manifest.ErrConflict) {
			t.Errorf("%T: %v", e, err)
		}
	}
}

func TestARebuildSortsMoreKeysThanFitIntoItsMemory(t *testing.T) {
	w := newWorld(t, "segment_bytes=16KiB", "batch_bytes=4KiB")
	const keys = 1500
	for round := range 3 {
		var lines []string
		for k := range keys {
			lines = append(lines, fmt.Sprintf(`%d:%d k%d={"m%d":%d}`, round, k, k, round, k))
		}
		w.Add(lines...)
	}
	w.run()
	w.Set("fold=partial")
	w.policy = Policy{Memory: 1 << 20, InlineBytes: 1}
	r := w.rebuild()
	var want []string
	for k := range keys {
		want = append(want, fmt.Sprintf(`k%d={"m2":%[1]d,"m1":%[1]d,"m0":%[1]d}`, k))
	}
	w.wantValues(strings.Join(want, " "))
	w.wantNoOrphans(nil)
	if want := (manifest.RowAccount{In: 3 * keys, Kept: keys, Superseded: 2 * keys}); r.Rows != want {
		t.Errorf("the account is %+v, want %+v", r.Rows, want)
	}
}

func TestAnOlderChangeDoesNotUndoADeleteThatARebuildHasTimed(t *testing.T) {
	w := newWorld(t)
	w.add("0:0 a=1 event=5\n0:1 a\n0:2 b=1 event=5\n0:3 b\n0:4 c=1\n0:5 c")
	w.run()
	w.Set("order=event_time")
	_, err := Rebuild(context.Background(), w.Topic.Topic, RebuildOptions{IsChangeStream: true})
	w.Must(err)
	w.add("1:0 a=older event=4\n1:1 b=newer event=6\n1:2 c=again")
	w.run()
	w.wantValues("a b=newer c=again")
}
