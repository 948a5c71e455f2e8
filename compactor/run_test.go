package compactor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

type (
	rows  = manifest.RowAccount
	older = manifest.OlderAccount
)

// TestFold has an example for each rule, and for mistakes that other systems made. Each
// text is appended and compacted, and the last account is compared.
func TestFold(t *testing.T) {
	for _, c := range []struct {
		name, settings string
		texts          []string
		rows           rows
		older          older
		want           string
	}{
		{
			name:  "the last value of a key stays at its position",
			texts: []string{"1:0 c=1\n1:1 a=1\n1:2 b=1\n1:3 a=2", "4:0 d=1\n4:1 b=2"},
			rows:  rows{In: 2, Kept: 2}, older: older{Superseded: 1},
			want: "1:0 c=1, 1:3 a=2, 4:0 d=1, 4:1 b=2",
		}, {
			name: "a row is accounted for by the winner of its key", settings: "tombstone_retention=0s",
			texts: []string{"1:0 a=1\n1:1 a\n1:2 b=1\n1:3 b\n1:4 a=2\n1:5 c\n1:6 c\n1:7 d=1"},
			rows:  rows{In: 8, Kept: 2, Superseded: 2, Deleted: 2, Expired: 2},
			want:  "1:4 a=2, 1:7 d=1",
		}, {
			name: "a tombstone deletes its own message of a batch, and not the batch (Pulsar #20980)", settings: "tombstone_retention=0s",
			texts: []string{"1:0:0/3 k1=v\n1:0:1/3 k2\n1:0:2/3 k3=v"},
			rows:  rows{In: 3, Kept: 2, Expired: 1},
			want:  "1:0:0/3 k1=v, 1:0:2/3 k3=v",
		}, {
			name:  "an aborted message supersedes nothing",
			texts: []string{"1:0 a=1\n1:1 b=1", "1:2 a=2 txn=1,4\n1:3 b txn=1,4\n1:4 c=2 txn=1,4\n1:5 abort txn=1,4"},
			rows:  rows{In: 4, Aborted: 3, Markers: 1},
			want:  "1:0 a=1, 1:1 b=1",
		}, {
			name:  "an open transaction holds the horizon before its whole entry",
			texts: []string{"1:0 a=1\n1:1:0/2 a=2\n1:1:1/2 b=1 txn=1,4\n2:0 c=1"},
			rows:  rows{In: 1, Kept: 1},
			want:  "1:0 a=1",
		}, {
			name: "messages without key are kept or dropped when they are first compacted", settings: "keyless=drop",
			texts: []string{"1:0 =1\n1:1 =2 txn=1,1\n1:2 abort txn=1,1\n1:3 a=1"},
			rows:  rows{In: 4, Kept: 1, Aborted: 1, Markers: 1, KeylessDropped: 1},
			want:  "1:3 a=1",
		}, {
			name: "the greatest event time wins, and then the position", settings: "order=event_time",
			texts: []string{"1:0 a=1 event=5\n1:1 a=2 event=3\n1:2 b=1\n1:3 b=2\n1:4 d=1 event=5\n1:5 d=2 event=5", "2:0 a=3 event=4\n2:1 b=3 event=0"},
			rows:  rows{In: 2, Kept: 1, Superseded: 1}, older: older{Superseded: 1},
			want: "1:0 a=1 event=5, 1:5 d=2 event=5, 2:1 b=3 event=0",
		}, {
			name: "a tombstone waits for older events behind an open transaction", settings: "order=event_time tombstone_retention=0s",
			texts: []string{"3:0 a=1 event=1\n3:1 a event=9\n4:0 b=1 txn=1,1\n4:1 a=2 event=5", "5:0 commit txn=1,1"},
			rows:  rows{In: 3, Kept: 1, Deleted: 1, Markers: 1}, older: older{Expired: 1},
			want: "4:0 b=1 txn=1,1",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, strings.Fields(c.settings)...)
			var r Result
			for _, text := range c.texts {
				w.add(text)
				r = w.run()
			}
			if r.Rows != c.rows || r.Older != c.older || r.State != StateCompacted {
				t.Errorf("%s, %+v %+v, want %+v %+v", r.State, r.Rows, r.Older, c.rows, c.older)
			}
			w.want(strings.Split(c.want, ", ")...)
			if again := w.run(); again.State == StateCompacted || again.Version != r.Version {
				t.Errorf("another run: %+v", again)
			}
		})
	}
}

// Positions alone decide if the event times of the new segments never go back.
func TestEventTimesDecideWhereverTheyGoBack(t *testing.T) {
	for name, c := range map[string]struct {
		texts []string
		want  string
	}{
		"nowhere":          {[]string{"1:0 a=1 event=1\n1:1 a=2 event=5", "2:0 a=3 event=5"}, "2:0 a=3 event=5"},
		"within a segment": {[]string{"1:0 a=1 event=5\n1:1 a=2 event=1", "2:0 a=3 event=2"}, "1:0 a=1 event=5"},
		"between segments": {[]string{"1:0 a=1 event=1\n1:1 a=2 event=5", "2:0 a=3 event=4"}, "1:1 a=2 event=5"},
		"to no time":       {[]string{"1:0 a=1 event=5", "2:0 a=2"}, "1:0 a=1 event=5"},
		"past an abort":    {[]string{"1:0 a=1 event=5", "2:0 a=2 txn=1,1 event=1\n2:1 abort txn=1,1", "3:0 a=3 event=4"}, "1:0 a=1 event=5"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "order=event_time")
			for _, text := range c.texts {
				w.add(text)
			}
			w.run()
			w.want(c.want)
		})
	}
}

// The zero Job works, and values that make no sense are refused.
func TestJobs(t *testing.T) {
	w := newWorld(t)
	w.add("1:0 a=1")
	for _, p := range []Policy{{Tasks: -1}, {Tasks: maxTasks + 1}, {Memory: -1}, {Parallel: -1}} {
		if _, err := Run(t.Context(), w.Topic.Topic, Job{Policy: p}); err == nil {
			t.Errorf("%+v was not refused", p)
		}
	}
	if r, err := Run(t.Context(), w.Topic.Topic, Job{}); err != nil || r.State != StateCompacted {
		t.Errorf("%+v, %v", r, err)
	}
	p, err := NewPlan(t.Context(), w.Topic.Topic, w.Head(), Job{})
	w.Must(err)
	if _, err := p.Save(t.Context(), w.Topic.Topic, w.Head()); err == nil || !p.IsEmpty() {
		t.Errorf("a plan with nothing to do was saved: %+v", p)
	}
}

// randomRows is the text of a segment: values and tombstones of random keys, some of them
// in batches.
func randomRows(rng *rand.Rand, ledger, entries, keys, length int) string {
	var b strings.Builder
	for entry := range entries {
		size := 1 + 2*rng.IntN(2)
		for i := range size {
			fmt.Fprintf(&b, "%d:%d", ledger, entry)
			if size > 1 {
				fmt.Fprintf(&b, ":%d/%d", i, size)
			}
			fmt.Fprintf(&b, " k%d", rng.IntN(keys))
			if rng.IntN(8) > 0 {
				fmt.Fprintf(&b, "=%d%s", entry, strings.Repeat("x", rng.IntN(length+1)))
			}
			fmt.Fprintf(&b, " event=%d\n", rng.IntN(9))
		}
	}
	return b.String()
}

// wideWorld has an older run, and then several originals to fold.
func wideWorld(t *testing.T, settings ...string) *world {
	w := newWorld(t, append([]string{"segment_bytes=8KiB", "batch_bytes=1KiB", "max_dead_share=0.2"}, settings...)...)
	rng := rand.New(rand.NewPCG(3, 0))
	for ledger := range 8 {
		w.add(randomRows(rng, ledger, 20, 40, 300))
		if ledger == 2 {
			w.run()
		}
	}
	return w
}

// TestTheSameInputsMakeTheSameBytes compares all objects of equal topics: what is done twice
// does no harm.
func TestTheSameInputsMakeTheSameBytes(t *testing.T) {
	for _, order := range []string{"position", "event_time"} {
		var want map[string]string
		for range 3 {
			w := wideWorld(t, "order="+order)
			w.policy = Policy{RangeBytes: 2000, ReadBytes: 3000, Parallel: 3}
			w.run()
			if got := w.stored(); want == nil {
				want = got
			} else if !maps.Equal(got, want) {
				t.Errorf("in order of %s, the objects are not the same", order)
			}
		}
	}
}

// A plan says at least what its run costs.
func TestAPlanCostsNoMoreThanItSays(t *testing.T) {
	w := wideWorld(t)
	p, err := NewPlan(t.Context(), w.Topic.Topic, w.Head(), w.job())
	w.Must(err)
	counted := count.New(w.Store)
	r, err := Run(t.Context(), w.Through(counted), w.job())
	w.Must(err)
	used := counted.Snapshot()
	if c := p.Cost; c.ReadBytes < used.BytesRead || c.WriteBytes < used.BytesPut || c.Puts < used.Puts || c.Gets < used.Gets+used.Reads+used.Lists {
		t.Errorf("the plan says %+v, used are %+v", c, used)
	}
	if r.Wrote.Objects >= used.Puts || r.Wrote.Bytes >= used.BytesPut || r.Wrote.Objects == 0 {
		t.Errorf("wrote %+v, used %+v", r.Wrote, used)
	}
}

// A program may give two runs the same job id by mistake. Then the second one may fail, and the
// objects that the first one has committed stay.
func TestARunDeletesNothingThatAnotherHasPut(t *testing.T) {
	w := newWorld(t, "max_dead_share=1")
	w.add("1:0 a=1\n1:1 a=2\n1:2 b=1", "1:3 c=1")
	job := Job{ID: "J1"}
	_, err := Run(t.Context(), w.Topic.Topic, job)
	w.Must(err)
	w.add("2:0 a=3", "2:1 b=2\n2:2 d=1\n2:3 d=2")
	if _, err = Run(t.Context(), w.Topic.Topic, job); err != nil && !errors.Is(err, objstore.ErrExists) {
		t.Errorf("the second run: %v, want %v", err, objstore.ErrExists)
	}
	w.verify()
	w.run()
	w.want("1:3 c=1", "2:0 a=3", "2:1 b=2", "2:3 d=2")
}

// A run that is overtaken each time gives up, and leaves nothing.
func TestARunThatIsAlwaysOvertakenGivesUp(t *testing.T) {
	w := wideWorld(t)
	overtaken, entry := 0, 0
	topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
		if puts(op, "m") {
			w.run()
			w.add(fmt.Sprintf("90:%d a=4", entry)) // so there is always something to do
			entry++
		}
		return fault.None
	})
	job := w.job()
	job.MaxTries = 3
	job.Observe = func(e Event) {
		if e.Kind == Overtaken {
			overtaken++
		}
	}
	before := w.orphans()
	if _, err := Run(t.Context(), topic, job); !errors.Is(err, manifest.ErrConflict) || overtaken != 3 {
		t.Errorf("%v after %d tries, want a conflict after 3", err, overtaken)
	}
	w.wantNoOrphans(before)
}

// A run whose topic is deleted, or whose outputs can't be put, leaves nothing.
func TestAFailedRunLeavesNothing(t *testing.T) {
	for _, folder := range []string{"d", "x", "b"} {
		for _, deleted := range []bool{false, true} {
			w := wideWorld(t, "max_dead_share=0.5")
			w.policy.InlineBytes = 1
			before := w.orphans()
			topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
				if !puts(op, folder) {
					return fault.None
				}
				if deleted {
					_ = w.Delete(context.Background(), manifest.Change{})
					return fault.None
				}
				return fault.Before
			})
			want := fault.ErrInjected
			if deleted {
				want = manifest.ErrTopicNotFound
			}
			if _, err := Run(t.Context(), topic, w.job()); !errors.Is(err, want) {
				t.Errorf("puts in %s fail: %v, want %v", folder, err, want)
			}
			if !deleted {
				w.wantNoOrphans(before)
			}
		}
	}
}

// A commit may have been made although the run could not find out. Then its objects stay.
func TestAnUnknownCommitKeepsItsObjects(t *testing.T) {
	w := wideWorld(t)
	committed := false
	topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
		switch {
		case puts(op, "m") && !committed:
			committed = true
			return fault.After
		case committed && op.Verb != fault.Delete:
			return fault.Before
		}
		return fault.None
	})
	before := w.Head().Version
	if _, err := Run(t.Context(), topic, w.job()); !errors.Is(err, manifest.ErrUnknown) || w.Head().Version != before+1 {
		t.Errorf("%v, and the topic has version %d, want %d", err, w.Head().Version, before+1)
	}
	w.verify()
}

// The run has folded by event time, and its commit finds a topic that is ordered by position. No doubt would tell of
// these rows, because nothing was compacted when the order changed.
func TestARunPlansAgainIfTheOrderChangesMeanwhile(t *testing.T) {
	w := newWorld(t, "order=event_time")
	w.add("1:0 a=1 event=9\n1:1 a=2 event=5\n1:2 b=1")
	topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
		if op.Verb == fault.Put {
			w.Set("order=position")
		}
		return fault.None
	})
	_, err := Run(t.Context(), topic, w.job())
	w.Must(err)
	w.want("1:1 a=2 event=5", "1:2 b=1")
}

// perCall is how long a store call takes, in the time of a synctest bubble.
const perCall = time.Second / 10_000

// slow is the topic through a store that takes this time.
func (w *world) slow() *manifest.Topic {
	topic, _ := w.hooked(func(int64, fault.Op) fault.Fault {
		time.Sleep(perCall)
		return fault.None
	})
	return topic
}

// TestARunEndsInTime gives runs different times. Each ends soon after its time without an
// error, what it says is true, and the next run folds the rest.
func TestARunEndsInTime(t *testing.T) {
	whole := wideWorld(t)
	whole.run()
	want := whole.rows()
	commits := make(map[manifest.Version]bool)
	for calls, done := 0, false; !done; calls += 5 {
		synctest.Test(t, func(t *testing.T) {
			w := wideWorld(t)
			w.policy.Parallel = 1
			before := w.Head()
			topic, job := w.slow(), w.job()
			began := time.Now()
			until, cancel := context.WithTimeout(context.Background(), time.Duration(calls)*perCall)
			defer cancel()
			job.Until = until
			orphans := w.orphans()
			r, err := Run(context.Background(), topic, job)
			w.Must(err)
			// A commit that has begun is completed, and what was dropped is deleted.
			if took := int(time.Since(began) / perCall); took > calls+16 {
				t.Errorf("%d calls: it took %d", calls, took)
			}
			w.wantNoOrphans(orphans)
			m := w.Head()
			commits[m.Version-before.Version] = true
			if r.Version != m.Version || r.Horizon != m.Horizon || (r.State == StateCompacted) != (m.Version > before.Version) {
				t.Errorf("%d calls: %+v, and the topic has version %d, horizon %s", calls, r, m.Version, m.Horizon)
			}
			left := overlapping(testtopic.Tier(m.Originals).All(), segments.Range{After: m.Horizon, Through: m.Last})
			done = len(left) == 0
			if done != (r.Left == nil && r.Stop == StopEnd) || !done && (r.Stop != StopDeadline || r.Left.Segments != int64(len(left))) {
				t.Errorf("%d calls: stopped by %s, left %+v, want %d", calls, r.Stop, r.Left, len(left))
			}
			w.run()
			if got := w.rows(); !slices.Equal(got, want) {
				t.Errorf("%d calls: rows\n%s\nwant\n%s", calls, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		})
	}
	if len(commits) < 3 {
		t.Errorf("the runs made these numbers of commits: %v", commits)
	}
}

// What is appended during a run is left to the next one, so that a run in steps ends.
func TestARunHasAGoal(t *testing.T) {
	w := wideWorld(t)
	goal, came := w.Head().Last, 0
	job := w.job()
	job.Policy.FoldBytes = 1
	job.Observe = func(e Event) {
		if e.Kind == Planned {
			w.add(fmt.Sprintf("90:%d z=1", came))
			came++
		}
	}
	r, err := Run(t.Context(), w.Topic.Topic, job)
	if err != nil || r.Horizon != goal || r.Left != nil || came < 3 {
		t.Errorf("%+v, %v, and %d entries came", r, err, came)
	}
}
