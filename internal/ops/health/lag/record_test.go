package lag

import (
	"fmt"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func (w *world) status(topic string) Status {
	reports, err := Read(w.Context(), &w.store)
	if err != nil {
		w.Fatal(err)
	}
	var m manifest.Manifest
	m.Name = topic
	return reports.StatusOf(&m, w.now)
}

func TestTheRecordIsBoundedAndKeepsTheLastError(t *testing.T) {
	for topics, most := range map[int]int{1: 21, 100: 5, 1000: 2} {
		w := &world{T: t, now: start}
		for i := range 30 {
			w.cycle(time.Minute, "file", func(b *Board) {
				for n := range topics {
					c := Cycle{At: w.now, Added: 1, Requests: Requests{Gets: 2, Puts: 3}}
					if i == 1 {
						c.Cause = "bad input"
					}
					b.Imported(fmt.Sprint(n), "k", w.now, source.NoLag, nil)
					b.Record(fmt.Sprint(n), c)
				}
			})
		}
		st := w.status("0")
		if len(st.Cycles) != most || !st.Cycles[0].At.Equal(w.now) || st.LastError() == nil || st.Usage.Puts != 3*29 {
			t.Errorf("%d topics: %+v, want %d cycles", topics, st, most)
		}
	}
}

func TestAFailureThatGoesOnIsOneEntryUntilItHasEnded(t *testing.T) {
	w := &world{T: t, now: start}
	fail := func(b *Board) {
		b.Imported("orders", "k", w.now, source.Lag{}, Cause{Text: "down"})
		b.Record("orders", Cycle{At: w.now, Cause: "down"})
	}
	for range 25 {
		w.cycle(time.Minute, "file", fail)
	}
	if st := w.status("orders"); len(st.Cycles) != 1 || st.Cycles[0].Until.Sub(st.Cycles[0].At) != 20*time.Minute {
		t.Errorf("got %+v, want one entry that was last written after 20 minutes", st.Cycles)
	}
	w.cycle(time.Minute, "file", w.imports("k", source.NoLag, nil))
	w.cycle(time.Minute, "file", fail)
	if st := w.status("orders"); len(st.Cycles) != 2 {
		t.Errorf("got %+v, want a second entry", st.Cycles)
	}
}

func TestWhenASourceIsStale(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		gaps       []time.Duration
		staleAfter time.Duration
		fresh      time.Duration // for so long after the last cycle
	}{
		"a single cycle":                  {nil, 0, time.Hour},
		"a daily schedule":                {[]time.Duration{day, day}, 0, 2 * day},
		"a cycle by hand in between":      {[]time.Duration{day, day, time.Hour}, 0, 2 * day},
		"a cycle by hand after an outage": {[]time.Duration{10 * time.Minute, 10 * time.Minute, 3 * day}, 0, time.Hour},
		"a longer limit":                  {nil, 3 * day, 3 * day},
		"a shorter limit":                 {[]time.Duration{time.Minute, time.Minute}, 5 * time.Minute, 5 * time.Minute},
	} {
		w := &world{T: t, now: start, schedule: Schedule{StaleAfter: c.staleAfter}}
		for _, gap := range append([]time.Duration{0}, c.gaps...) {
			w.cycle(gap, "file", w.imports("k", source.NoLag, nil))
		}
		w.now = w.now.Add(c.fresh)
		before := w.status("orders").Sources[0].State
		w.now = w.now.Add(time.Second)
		if after := w.status("orders").Sources[0].State; before != OK || after != Stale {
			t.Errorf("%s: it is %s after %s, and then %s", name, before, c.fresh, after)
		}
	}
}

func TestATopicThatHasLeftItsSyncFileIsStaleUntilItIsRetired(t *testing.T) {
	for file, isRemoved := range map[string]bool{"/a.yaml": true, "/b.yaml": false} {
		w := &world{T: t, now: start, schedule: Schedule{File: "/a.yaml"}}
		w.cycle(0, "before", w.imports("k", source.NoLag, nil))
		w.schedule.File = file
		w.cycle(2*time.Hour, "after", func(b *Board) { b.Imported("other", "k", w.now, source.NoLag, nil) })
		w.want("k stale 0 7200")
		if st := w.status("orders"); st.Sources[0].IsRemoved != isRemoved || !st.Synced.Equal(start) {
			t.Errorf("after a cycle of %s: %+v", file, st)
		}
		hasRetired, err := Retire(t.Context(), &w.store, "orders", w.now)
		if !hasRetired || err != nil || len(w.status("orders").Sources) != 0 || len(w.status("other").Sources) != 1 {
			t.Errorf("Retire: %t, %v, %+v", hasRetired, err, w.status("orders"))
		}
	}
}

func TestARepairDoesNotPassForTheSchedule(t *testing.T) {
	w := &world{T: t, now: start}
	for range 4 {
		w.cycle(24*time.Hour, "file", w.imports("k", source.NoLag, nil))
	}
	w.schedule.IsByHand = true
	for _, gap := range []time.Duration{3 * time.Hour, time.Second, time.Second} {
		w.cycle(gap, "file", w.imports("k", source.Lag{IsKnown: true, HasMoved: true}, nil))
	}
	w.now = w.now.Add(40 * time.Hour)
	w.want("k ok 0 0")
}

func TestAnUnrelatedFileAtTheSamePathHidesNoStoppedSync(t *testing.T) {
	w := &world{T: t, now: start, schedule: Schedule{File: "/app/ledgerfold.yaml"}}
	w.cycle(0, "one", w.imports("k", source.NoLag, nil))
	w.cycle(2*time.Hour, "another", func(b *Board) { b.Imported("other", "p", w.now, source.NoLag, nil) })
	w.want("k stale 0 7200")
}
