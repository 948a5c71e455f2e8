package tabletest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
)

// run publishes the topic with options to a store that has the table.
func (w *world) run(to objstore.Store, o publish.Options) (publish.Result, error) {
	o.Log = w.format.Log(to, Address)
	return publish.Run(context.Background(), w.Topic.Topic, to, o)
}

// health checks the table as compact verify does.
func (w *world) health(in objstore.Store) publish.Health {
	w.Helper()
	h, err := publish.Check(context.Background(), w.Topic.Topic, in, w.format.Checked(in), publish.CheckPages)
	w.Must(err)
	return h
}

// contentOf returns all objects of a store.
func (w *world) contentOf(s objstore.Store) map[string][]byte {
	all := make(map[string][]byte)
	for e, err := range s.List(context.Background(), "", "") {
		w.Must(err)
		all[e.Key], err = s.Get(context.Background(), e.Key, 1<<30)
		w.Must(err)
	}
	return all
}

// storeOf returns a new store with some objects.
func (w *world) storeOf(objects map[string][]byte) *mem.Store {
	s := &mem.Store{Now: w.table.Now}
	for key, body := range objects {
		w.Must(s.Put(context.Background(), key, bytes.NewReader(body)))
	}
	return s
}

// restore makes the store of the topic one with the objects of a backup.
func (w *world) restore(backup map[string][]byte) {
	w.Store = w.storeOf(backup)
	w.Topic.Topic = w.Through(w.Store)
}

// newMarkedWorld returns a world whose table has several files, and after some updates deletion vectors.
func newMarkedWorld(t *testing.T, format Format, updates int) *world {
	w := newWorld(t, format, "max_dead_share=1")
	w.add("a=1", "b=1", "c=1", "d=1", "e=1")
	w.mustPublish()
	for i := range updates {
		w.add(fmt.Sprint("a=", i+2), fmt.Sprintf("k%d=1", i))
		w.mustPublish()
	}
	return w
}

// DamageIsFoundAndRepaired deletes and cuts each object of a table in turn. Either engines do not need it, or a check
// finds it and the next run repairs the table.
func DamageIsFoundAndRepaired(t *testing.T, format Format) {
	for _, isPurged := range []bool{false, true} {
		w := newMarkedWorld(t, format, 1)
		if isPurged {
			w.purge() // which writes a checkpoint
		}
		whole, found := w.objects(), 0
		for _, key := range slices.Sorted(maps.Keys(whole)) {
			body := whole[key]
			for _, size := range []int{-1, 0, len(body) / 2, bytes.IndexByte(body, '\n') + 1} {
				left := maps.Clone(whole)
				left[key] = body[:max(0, size)]
				if size < 0 {
					delete(left, key)
				}
				w.table = w.storeOf(left)
				what := fmt.Sprintf("%s with %d bytes", key, size)
				isDamaged := len(w.health(w.table).Damage) > 0
				if isDamaged {
					found++
				} else {
					w.check(what + ", which looks healthy")
				}
				r, err := w.run(w.table, publish.Options{Check: publish.CheckSizes})
				if err != nil || (r.Repaired > 0) != isDamaged {
					t.Fatalf("%s: damaged %v; the run came to %+v, %v", what, isDamaged, r, err)
				}
				w.check(what + ", after the run")
				if h := w.health(w.table); len(h.Damage) > 0 {
					t.Fatalf("%s: the run has left %v", what, h.Damage)
				}
				if isDamaged && size == 0 {
					w.purge()
				}
			}
		}
		if found < 16 {
			t.Errorf("only %d cases were damage", found)
		}
	}

	w := newMarkedWorld(t, format, 1)
	changed := w.objects()
	for key, body := range changed {
		if strings.HasPrefix(key, "d/") {
			changed[key] = slices.Clone(body)
			clear(changed[key][4:40])
		}
	}
	w.table = w.storeOf(changed)
	found := len(w.health(w.table).Damage)
	if r, err := w.run(w.table, publish.Options{Check: publish.CheckPages}); err != nil || found == 0 || r.Repaired != found {
		t.Errorf("%d files with changed pages were found; the run came to %+v, %v", found, r, err)
	}
	w.check("after pages were changed")

	w = newMarkedWorld(t, format, 1)
	w.add("later=1")
	w.mustPublish()
	files := w.objects()
	maps.DeleteFunc(files, func(key string, _ []byte) bool { return !strings.HasPrefix(key, "d/") })
	w.table = w.storeOf(files)
	if len(w.health(w.table).Damage) == 0 {
		t.Error("a table that has lost its whole log looks healthy")
	}
	w.mustPublish()
	w.check("after the loss of the log")
}

// ATableWithoutItsLogIsWrittenAgain tests a folder that has only data files and vectors left.
func ATableWithoutItsLogIsWrittenAgain(t *testing.T, format Format) {
	w := newMarkedWorld(t, format, 3)
	left := w.objects()
	maps.DeleteFunc(left, func(key string, _ []byte) bool { return !strings.HasPrefix(key, "d") })
	w.table = w.storeOf(left)
	w.mustPublish()
	w.purge()
	w.purge() // the first had to spare the files of the version after its own
	for key := range w.objects() {
		if left[key] != nil && strings.HasPrefix(key, "d/") {
			t.Errorf("a purge has left %s, whose version is of the lost log", key)
		}
	}
}

// ABusyTableIsNotDamaged lets another run replace and purge all files before each request of a check.
func ABusyTableIsNotDamaged(t *testing.T, format Format) {
	w := newMarkedWorld(t, format, 1)
	for n, isReached := int64(0), true; isReached; n++ {
		for _, isRun := range []bool{false, true} {
			var otherErr error
			busy := fault.New(w.table, func(op fault.Op) fault.Fault {
				if op.N == n {
					_, otherErr = w.run(w.table, publish.Options{Rebuild: true, Purge: true})
				}
				return fault.None
			})
			if !isRun {
				if h := w.health(busy); len(h.Damage) > 0 || h.IsOtherHistory {
					t.Fatalf("overtaken at request %d, a check came to %+v", n, h)
				}
			} else if r, err := w.run(busy, publish.Options{Check: publish.CheckContents}); err != nil || r.Repaired > 0 {
				t.Fatalf("overtaken at request %d, a run came to %+v, %v", n, r, err)
			}
			w.Must(otherErr)
			isReached = busy.Calls() > n
		}
	}
}

// AnotherHistoryIsRefusedOrRepaired restores the store of a topic while its table stays. Both histories then delete
// one row of the same file.
func AnotherHistoryIsRefusedOrRepaired(t *testing.T, format Format) {
	for _, later := range []int{0, 120} { // so many versions make the topic forget the one that the table names
		w := newMarkedWorld(t, format, 0)
		backup := w.contentOf(w.Store)
		w.add("a=2")
		w.mustPublish()
		other, table := w.contentOf(w.Store), w.objects()
		w.restore(backup)
		w.add("b=3")
		for i := range later {
			w.Set(fmt.Sprintf("tombstone_retention=%dh", 2+i))
		}
		if later > 0 {
			w.expireVersions()
			if !w.health(w.table).IsOtherHistory {
				t.Error("a check does not see the rows that the table hides")
			}
			if r := w.mustPublish(); !r.HadOtherHistory {
				t.Errorf("the repair is silent: %+v", r)
			}
			continue
		}
		_, err := w.publish(w.table)
		if !errors.Is(err, publish.ErrOtherHistory) || !w.health(w.table).IsOtherHistory || !maps.EqualFunc(table, w.objects(), bytes.Equal) {
			t.Fatalf("got %v, want ErrOtherHistory, also from a check, and the table as it was", err)
		}
		if r, err := w.run(w.table, publish.Options{Rebuild: true}); err != nil || !r.HadOtherHistory {
			t.Fatalf("rebuild: got %+v, %v", r, err)
		}
		w.check("after a rebuild")
		w.restore(other)
		if _, err := w.publish(w.table); !errors.Is(err, publish.ErrOtherHistory) {
			t.Fatalf("the other copy: got %v, want ErrOtherHistory", err)
		}
		_, err = w.run(w.table, publish.Options{Replace: true})
		w.Must(err)
		w.check("in the folder of its own store")
	}
}

// AnotherHistoryOfAnEarlierReleaseIsRefused is for a table that names its version of the topic, but no commit.
func AnotherHistoryOfAnEarlierReleaseIsRefused(t *testing.T, format Format) {
	w := newMarkedWorld(t, format, 0)
	backup := w.contentOf(w.Store)
	w.add("later=2")
	w.mustPublish()
	withoutCommit := func() error {
		_, err := publish.Run(t.Context(), w.Topic.Topic, w.table, publish.Options{Log: forgetful{format.Log(w.table, Address)}})
		return err
	}
	w.Must(withoutCommit())
	w.restore(backup)
	w.add("b=3")
	w.add("b=4")
	if err := withoutCommit(); !errors.Is(err, publish.ErrOtherHistory) {
		t.Fatalf("got %v, want ErrOtherHistory", err)
	}
}

// forgetful is a log whose snapshots do not know the commit of their basis.
type forgetful struct{ publish.Log }

func (f forgetful) Latest(ctx context.Context) (*publish.Snapshot, error) {
	s, err := f.Log.Latest(ctx)
	if err == nil {
		s.Basis.Commit = 0
	}
	return s, err
}

func (w *world) expireVersions() {
	c, err := w.PlanCollection(context.Background(), manifest.Keep{Since: w.Now.Add(time.Hour)})
	w.Must(err)
	w.Must(c.Commit(context.Background(), manifest.Change{}))
}

// APurgeComparesNoClocks tests a store whose clock runs backward. A purge deletes what an earlier run has left, and
// nothing of a later run that is about to commit.
func APurgeComparesNoClocks(t *testing.T, format Format) {
	w := newMarkedWorld(t, format, 1)
	clock := w.Now
	w.table.Now = func() time.Time {
		clock = clock.Add(-time.Second)
		return clock
	}
	uncommitted := func() map[string][]byte {
		before := w.objects()
		_, err := w.run(fault.New(w.table, func(op fault.Op) fault.Fault {
			if op.Verb == fault.Delete || op.Verb == fault.Put && strings.HasSuffix(op.Key, ".json") {
				return fault.Denied
			}
			return fault.None
		}), publish.Options{Rebuild: true})
		left := w.objects()
		maps.DeleteFunc(left, func(key string, _ []byte) bool { return before[key] != nil })
		if err == nil || len(left) == 0 {
			t.Errorf("a run that cannot commit came to %v, and left %d objects", err, len(left))
		}
		return left
	}
	earlier := uncommitted()
	var later map[string][]byte
	_, err := w.run(fault.New(w.table, func(op fault.Op) fault.Fault {
		if op.Verb == fault.List && op.Key == "" && later == nil {
			later = uncommitted()
		}
		return fault.None
	}), publish.Options{Purge: true})
	w.Must(err)
	left := w.objects()
	for key := range earlier {
		if left[key] != nil {
			t.Errorf("%s of the earlier run is left", key)
		}
	}
	for key := range later {
		if left[key] == nil {
			t.Errorf("%s of the later run was deleted", key)
		}
	}
}

// AnOvertakenRunLeavesNoErasedKey lets an erasure and a purge pass a run before each of its writes, in a new table and
// in an old one.
func AnOvertakenRunLeavesNoErasedKey(t *testing.T, format Format) {
	runs := []int{0, 1}
	if format.Name == "delta" {
		runs = append(runs, 9) // the tenth commit has a checkpoint
	}
	for _, published := range runs {
		for n, isReached := int64(0), true; isReached; n++ {
			w := newWorld(t, format, "max_dead_share=1")
			for i := range published {
				w.add(fmt.Sprintf("k%d=1", i))
				w.mustPublish()
			}
			w.add("aaron=1", "bob=2")
			var mu sync.Mutex
			var writes int64
			var erased erase.Result
			var errs []error
			_, err := w.publish(fault.New(w.table, func(op fault.Op) fault.Fault {
				mu.Lock()
				defer mu.Unlock()
				if op.Verb != fault.Put {
					return fault.None
				}
				if writes++; writes == n+1 {
					_, publishErr := w.run(w.table, publish.Options{Rebuild: true})
					r, eraseErr := erase.Keys(t.Context(), w.Topic.Topic, [][]byte{[]byte("aaron")}, erase.Settings{})
					_, purgeErr := w.run(w.table, publish.Options{Purge: true})
					erased, errs = r, []error{publishErr, eraseErr, purgeErr}
				}
				return fault.None
			}))
			w.Must(errors.Join(append(errs, err)...))
			if isReached = writes > n; !isReached {
				break
			}
			w.check("after the run")
			begun, err := w.Publishings(t.Context())
			w.Must(err)
			if data, log := w.holders("aaron"); len(data)+len(log)+len(begun) > 0 || erased.State != erase.Waiting {
				t.Errorf("write %d after %d runs: the erasure was %s, the key is in %q and %q, and %v are announced", n, published, erased.State, data, log, begun)
			}
		}
	}
}
