package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Each store call of a commit fails in turn, in each way. Then the same change is committed
// again. In the end it is in the topic once, and each error was true. A failed Put, and a
// lost answer to it, are no errors.
func TestACommitIsAppliedOnceWhateverFails(t *testing.T) {
	for _, f := range []fault.Fault{fault.Before, fault.After, fault.Late, fault.Short, fault.Denied} {
		for n := int64(0); ; n++ {
			base := new(mem.Store)
			topic := newTopic(t, base)
			m := latest(t, topic)
			verb := fault.Verb("")
			faulty := fault.New(base, func(op fault.Op) fault.Fault {
				if op.N != n {
					return fault.None
				}
				verb = op.Verb
				return f
			})
			c := attempt("1", appendTo(m, "J1", at(0, 4)))
			_, firstErr := through(topic, faulty).Commit(t.Context(), c)
			if verb == "" {
				break
			}
			committed := slices.Contains(commitsOf(t, topic), "C1")
			switch {
			case firstErr == nil && !committed, errors.Is(firstErr, ErrConflict),
				firstErr != nil && !errors.Is(firstErr, ErrUnknown) && committed,
				firstErr != nil && verb == fault.Put && f != fault.Denied:
				t.Errorf("fault %d of call %d, %s: Commit = %v, and it is committed: %v", f, n, verb, firstErr, committed)
			}
			if err := faulty.Deliver(t.Context()); err != nil && !errors.Is(err, objstore.ErrExists) {
				t.Fatal(err)
			}
			if _, err := topic.Commit(t.Context(), c); err != nil {
				t.Errorf("fault %d of call %d, %s: the second Commit = %v", f, n, verb, err)
			}
			if got, want := commitsOf(t, topic), []CommitID{"C0", "C1"}; !slices.Equal(got, want) {
				t.Errorf("fault %d of call %d, %s: the commits are %v, want %v", f, n, verb, got, want)
			}
		}
	}
}

// The answer to the write is lost, and the version can't be read back.
func TestAnOutcomeThatCannotBeFoundOutIsErrUnknown(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	c := attempt("1", appendTo(latest(t, topic), "J1", at(0, 0)))
	faulty := fault.New(base, func(op fault.Op) fault.Fault {
		if op.Verb != fault.List && op.Key == versionKey(topic, 1) {
			return fault.After
		}
		return fault.None
	})
	if _, err := through(topic, faulty).Commit(t.Context(), c); !errors.Is(err, ErrUnknown) {
		t.Fatalf("Commit = %v, want ErrUnknown", err)
	}
	mustCommit(t, topic, "2", appendTo(latest(t, topic), "J2", at(1, 0)))
	if m, err := topic.Commit(t.Context(), c); err != nil || m.Version != 1 {
		t.Errorf("the second Commit = %v, %v, want version 1", m, err)
	}
}

// The first write may have taken effect, so it proves nothing that later calls are denied.
func TestADeniedRetryIsErrUnknown(t *testing.T) {
	for first, want := range map[fault.Fault]error{fault.Late: ErrUnknown, fault.Twice: ErrUnknown, fault.Denied: objstore.ErrDenied} {
		topic := newTopic(t, new(mem.Store))
		m := latest(t, topic)
		written := false
		topic.store = fault.New(topic.store, func(op fault.Op) fault.Fault {
			switch {
			case written:
				return fault.Denied
			case op.Verb == fault.Put:
				written = true
				return first
			}
			return fault.None
		})
		_, err := topic.Commit(t.Context(), attempt("1", appendTo(m, "J1", at(0, 4))))
		if !errors.Is(err, want) || want != ErrUnknown && errors.Is(err, ErrUnknown) {
			t.Errorf("Commit after fault %d = %v, want %v", first, err, want)
		}
	}
}

// A store answers "exists" to the writer's own version, and then returns damaged bytes.
func TestDamagedBytesDoNotMeanAnotherWriter(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	reads := 0
	faulty := fault.New(base, func(op fault.Op) fault.Fault {
		switch {
		case op.Key != versionKey(topic, 1):
		case op.Verb == fault.Put && reads == 0:
			return fault.Twice
		case op.Verb == fault.Get:
			if reads++; reads < 3 {
				return fault.Wrong
			}
		}
		return fault.None
	})
	got, err := through(topic, faulty).Commit(t.Context(), attempt("1", appendTo(latest(t, topic), "J1", at(0, 4))))
	if err != nil || got.Commit != "C1" || reads != 3 {
		t.Errorf("Commit = %+v, %v, after %d reads", got, err, reads)
	}
}

func TestAnAppendIsAppliedToTheResultOfACompaction(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	m := mustCommit(t, topic, "1", appendTo(latest(t, topic), "J1", at(0, 4)))
	slower := through(topic, before(base, fault.Put, versionKey(topic, 2), func() {
		mustCommit(t, topic, "2", Compact{From: segments.None, To: at(0, 4), Outputs: []Segment{stretch("J2/0", segments.None, at(0, 4))}})
	}))
	got := mustCommit(t, slower, "3", appendTo(m, "J3", at(1, 0)))
	if got.Version != 3 || got.Horizon != at(0, 4) || got.Last != at(1, 0) {
		t.Errorf("got %+v", got)
	}
}

func TestEachTryOfACommitReadsTheClockAndTimesNeverGoBack(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	now := epoch.Add(2 * time.Hour)
	overtaken := through(topic, before(base, fault.Put, versionKey(topic, 1), func() {
		mustCommit(t, topic, "1", appendTo(latest(t, topic), "J1", at(0, 4)))
		now = epoch.Add(3 * time.Hour)
	}))
	overtaken.env.Now = func() time.Time { return now }
	for _, want := range []Version{2, 3} {
		m, err := overtaken.Commit(t.Context(), Change{Job: "J2", Edit: ResetTypes{}})
		if err != nil || m.Version != want || !m.Time.Equal(epoch.Add(3*time.Hour)) {
			t.Fatalf("want version %d at the time of the second try, got %+v, %v", want, m, err)
		}
		now = epoch
	}
}

// A commit that stored its nodes again for each try would take so long that steady ingests
// always overtook it.
func TestAnOvertakenCommitStoresNoNodeTwice(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	m := latest(t, topic)
	var all []Segment
	last := segments.None
	for i := range 40 {
		all = append(all, stretch(fmt.Sprintf("J1/%d", i), last, at(0, int64(i))))
		last = at(0, int64(i))
	}
	e := appendTo(m, "J1", at(0, 39))
	e.Segments = all
	m = mustCommit(t, topic, "1", e)
	overtaken, nodes := 0, make(map[string]int)
	var mu sync.Mutex // of nodes, which are put at the same time
	slow := through(topic, fault.New(base, func(op fault.Op) fault.Fault {
		switch {
		case op.Verb == fault.Put && strings.Contains(op.Key, "/p/"):
			mu.Lock()
			defer mu.Unlock()
			nodes[op.Key]++
		case op.Verb == fault.Put && strings.Contains(op.Key, "/m/") && overtaken < 3:
			overtaken++
			m = mustCommit(t, topic, fmt.Sprint("x", overtaken), appendTo(m, fmt.Sprint("K", overtaken), at(int64(overtaken), 0)))
		}
		return fault.None
	}))
	mustCommit(t, slow, "2", Compact{From: segments.None, To: at(0, 39), Outputs: all})
	for key, n := range nodes {
		if n > 1 {
			t.Errorf("%s was put %d times", key, n)
		}
	}
	if len(nodes) == 0 || overtaken != 3 {
		t.Errorf("it has %d nodes and was overtaken %d times", len(nodes), overtaken)
	}
}

func TestOfTwoAppendsTheSlowerConflicts(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	m := latest(t, topic)
	slower := through(topic, before(base, fault.Put, versionKey(topic, 1), func() {
		mustCommit(t, topic, "1", appendTo(m, "J1", at(0, 4)))
	}))
	if _, err := slower.Commit(t.Context(), attempt("2", appendTo(m, "J2", at(0, 9)))); !errors.Is(err, ErrConflict) {
		t.Errorf("Commit = %v, want ErrConflict", err)
	}
}

func TestTwentyWritersLoseNothing(t *testing.T) {
	base := new(mem.Store)
	newTopic(t, base)
	const writers = 20
	done := make(chan error, writers)
	for w := range writers {
		go func() {
			topic, err := Open(t.Context(), base, "orders", Env{Pause: func(ctx context.Context, _ int) error { return ctx.Err() }})
			for try := 0; err == nil; try++ {
				var m *Manifest
				if m, err = topic.Latest(t.Context()); err != nil {
					break
				}
				id := fmt.Sprintf("%d.%d", w, try)
				_, err = topic.Commit(t.Context(), attempt(id, appendTo(m, "J"+id, at(m.Last.Ledger+1, 0))))
				if !errors.Is(err, ErrConflict) {
					break
				}
				err = nil
			}
			done <- err
		}()
	}
	for range writers {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	topic, err := Open(t.Context(), base, "orders", env())
	if err != nil {
		t.Fatal(err)
	}
	if m := latest(t, topic); m.Version != writers || m.OriginalTotals().Items != writers {
		t.Errorf("the latest version is %d with %d originals, want %d of each", m.Version, m.OriginalTotals().Items, writers)
	}
}

// The tests below are about writers that stall. Meanwhile other writers commit, and a
// collection frees the number that the writer wants to use.

// setAndCollect commits n versions and deletes all but the last.
func setAndCollect(t *testing.T, topic *Topic, n int) {
	t.Helper()
	m := latest(t, topic)
	for i := range n {
		now := m.Settings
		now.MinLag++
		m = mustCommit(t, topic, fmt.Sprint("x", m.Version, i), Set{Was: m.Settings, Now: now})
	}
	// Another collection may run. Then this one plans again, as the command does.
	err := collect(t, topic, keepLatest)
	for try := 1; errors.Is(err, ErrConflict) && try < 10; try++ {
		err = collect(t, topic, keepLatest)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestAVersionAtAFreedNumberDoesNotCount(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	c := attempt("1", appendTo(latest(t, topic), "J1", at(0, 4)))
	stalled := through(topic, before(base, fault.Put, versionKey(topic, 1), func() { setAndCollect(t, topic, 4) }))
	if _, err := stalled.Commit(t.Context(), c); !errors.Is(err, ErrConflict) {
		t.Errorf("Commit = %v, want ErrConflict", err)
	}
	if m := latest(t, topic); m.contains("C1") || m.Kind != "collect" {
		t.Errorf("the latest version is %+v", m)
	}
}

// The first write takes effect, and its answer is lost. When the writer tries again, the
// number is free, or another stalled writer has used it. A false ErrConflict would make the
// writer delete objects that the topic's versions name.
func TestAWriterThatStallsAfterItsCommitHasCommitted(t *testing.T) {
	for _, isTaken := range []bool{false, true} {
		for _, c := range []struct {
			versions int
			want     error
		}{
			{4, nil},
			{maxRecent - 2, nil}, // with that of the collection, the commit is the oldest that is remembered
			{maxRecent - 1, ErrUnknown},
			{maxRecent + 1, ErrUnknown},
		} {
			base := new(mem.Store)
			topic := newTopic(t, base)
			first := attempt("1", appendTo(latest(t, topic), "J1", at(0, 4)))
			stalled := through(topic, fault.New(base, func(op fault.Op) fault.Fault {
				if op.Key == versionKey(topic, 1) && op.N <= 4 { // LIST, GET, PUT, GET: the last two fail
					return fault.After
				}
				return fault.None
			}))
			pauses := 0
			stalled.env.Pause = func(context.Context, int) error {
				if pauses++; pauses > 1 && isTaken {
					return errors.New("no more tries")
				}
				if pauses > 1 {
					return nil
				}
				setAndCollect(t, topic, c.versions)
				if isTaken {
					body, err := encode(latest(t, topic))
					if err == nil {
						err = base.Put(t.Context(), versionKey(topic, 1), bytes.NewReader(body))
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				return nil
			}
			_, err := stalled.Commit(t.Context(), first)
			if !errors.Is(err, c.want) || (err == nil) != (c.want == nil) || errors.Is(err, ErrConflict) {
				t.Errorf("number taken: %v, after %d versions: Commit = %v, want %v", isTaken, c.versions, err, c.want)
			}
			if m := latest(t, topic); pauses == 0 || m.Last != at(0, 4) || len(m.Recent) > maxRecent {
				t.Errorf("after %d pauses the topic ends at %v and remembers %d commits", pauses, m.Last, len(m.Recent))
			}
		}
	}
}

// deleteAllVersions deletes a topic that has only version 0 as release 0.3.0 did, which left no last version.
func deleteAllVersions(t *testing.T, topic *Topic) {
	t.Helper()
	mustDelete(t, topic)
	if err := topic.store.Delete(t.Context(), versionKey(topic, 1)); err != nil {
		t.Fatal(err)
	}
}

// A stalled writer creates a version of a deleted topic and is killed. Another process, which
// has the topic open, takes that for the latest version. Its commit must not succeed.
func TestACommitAfterAVersionOfADeletedTopicFails(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	c := attempt("1", appendTo(latest(t, topic), "J1", at(0, 4)))
	other := through(topic, base)
	killed := false
	stalled := through(topic, before(fault.New(base, func(op fault.Op) fault.Fault {
		if killed = killed || strings.HasSuffix(op.Key, "/floor/"); killed {
			return fault.Before
		}
		return fault.None
	}), fault.Put, versionKey(topic, 1), func() { deleteAllVersions(t, topic) }))
	if _, err := stalled.Commit(t.Context(), c); !errors.Is(err, ErrUnknown) {
		t.Errorf("the stalled Commit = %v, want ErrUnknown", err)
	}
	left := latest(t, other)
	if left.Commit != "C1" {
		t.Fatalf("%+v is left", left)
	}
	if _, err := other.Commit(t.Context(), attempt("3", appendTo(left, "J3", at(1, 0)))); !errors.Is(err, ErrTopicNotFound) {
		t.Errorf("the other Commit = %v, want ErrTopicNotFound", err)
	}
}

// The same, but the other process commits before the stalled writer reads the floor. So the
// latest version has the stalled commit among its recent ones, which proves nothing.
func TestAVersionOfADeletedTopicDoesNotCountIfAnotherFollows(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	c := attempt("1", appendTo(latest(t, topic), "J1", at(0, 4)))
	// It can't delete its version when it finds out that it does not count.
	other := through(topic, fault.New(base, fault.Rule{Verb: fault.Delete, Fault: fault.Before}.Hook()))
	s := before(base, fault.Put, versionKey(topic, 1), func() { deleteAllVersions(t, topic) })
	s = before(s, fault.List, "/floor/", func() {
		if _, err := other.Commit(t.Context(), attempt("3", appendTo(latest(t, other), "J3", at(1, 0)))); !errors.Is(err, ErrTopicNotFound) {
			t.Errorf("the other Commit = %v, want ErrTopicNotFound", err)
		}
	})
	if _, err := through(topic, s).Commit(t.Context(), c); !errors.Is(err, ErrTopicNotFound) {
		t.Errorf("the stalled Commit = %v, want ErrTopicNotFound", err)
	}
}

// Another process finishes a delete before the writer of the last version reads the floor. The
// last version must stay: without it the topic would exist again, and could neither be written
// nor deleted.
func TestTheLastVersionOfATopicStays(t *testing.T) {
	base := new(mem.Store)
	topic := newTopic(t, base)
	m := latest(t, topic)
	s := before(base, fault.List, "/floor/", func() {
		if err := topic.raiseFloor(t.Context(), floorOfDeleted); err != nil {
			t.Fatal(err)
		}
	})
	if _, err := through(topic, s).Commit(t.Context(), attempt("1", Delete{})); err != nil && !errors.Is(err, ErrTopicNotFound) {
		t.Fatal(err)
	}
	_, latestErr := topic.Latest(t.Context())
	_, commitErr := topic.Commit(t.Context(), attempt("2", appendTo(m, "J2", at(0, 4))))
	for _, err := range []error{latestErr, commitErr} {
		if !errors.Is(err, ErrTopicNotFound) {
			t.Errorf("got %v, want ErrTopicNotFound", err)
		}
	}
	if _, err := create(base, t, "orders", "T2"); err != nil {
		t.Errorf("Create = %v, and the name is free", err)
	}
}
