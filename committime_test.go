package ledgerfold_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// slowShop is a shop whose jobs take a minute for each segment that they store. In the middle of that minute, a
// reader looks at the topic.
type slowShop struct {
	*shop
	store   *ledgerfold.Store
	watched *ledgerfold.Topic // orders, without the delay

	mu        sync.Mutex
	clock     time.Time
	sightings []sighting
}

// sighting is what a reader has seen at a time.
type sighting struct {
	at      time.Time
	version manifest.Version
	ann     string
}

func newSlowShop(t *testing.T) *slowShop {
	s := &slowShop{shop: &shop{T: t}, clock: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	s.objects = &mem.Store{Now: s.now}
	env := manifest.Env{Now: s.now}
	var err error
	s.watched, err = ledgerfold.New(s.objects, env).Create(t.Context(), "orders", "max_dead_share=0")
	s.ok(nil, err)
	s.store = ledgerfold.New(fault.New(s.objects, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && strings.HasSuffix(op.Key, ".arrow") {
			s.look()
		}
		return fault.None
	}), env)
	s.orders, err = s.store.Topic(t.Context(), "orders")
	s.ok(nil, err)
	return s
}

func (s *slowShop) now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clock
}

func (s *slowShop) look() {
	m, err := s.watched.Manifest().Latest(s.Context())
	if err != nil {
		s.Error(err)
		return
	}
	value, _ := s.watched.Get(s.Context(), ann[0]) // there is none at first
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sightings = append(s.sightings, sighting{s.clock.Add(30 * time.Second), m.Version, string(value.Value)})
	s.clock = s.clock.Add(time.Minute)
}

// during runs a job, and returns what a reader has seen last before its commit. Time travel must agree with each look.
func (s *slowShop) during(job string, run func() (any, error)) sighting {
	s.Helper()
	s.sightings = nil
	s.ok(run())
	if len(s.sightings) == 0 {
		s.Fatalf("%s has stored no segment", job)
	}
	for _, seen := range s.sightings {
		r, err := readerlib.Open(s.Context(), s.watched.Manifest(), readerlib.Options{View: readerlib.ByKey, Version: readerlib.AsOf(seen.at)})
		s.ok(nil, err)
		if got := r.Snapshot().Version; got != seen.version {
			s.Errorf("during %s a reader saw version %d, but that time has version %d", job, seen.version, got)
		}
	}
	return s.sightings[len(s.sightings)-1]
}

func (s *slowShop) ingest(lines ...string) sighting {
	s.Helper()
	return s.during("an import", func() (any, error) {
		return s.orders.IngestReader(s.Context(), strings.NewReader(strings.Join(lines, "\n")+"\n"))
	})
}

func (s *slowShop) wantChanges(from, to time.Time, want string) {
	s.Helper()
	var got []string
	for c, err := range s.watched.AsOf(from).Changes(s.Context(), to) {
		s.ok(nil, err)
		got = append(got, fmt.Sprintf("%s=%s", c.Message.Key, c.Message.Value))
	}
	if strings.Join(got, " ") != want {
		s.Errorf("the changes from %s to %s are %q, want %q", from, to, got, want)
	}
}

func TestATimeDuringAJobHasWhatAReaderSawThen(t *testing.T) {
	s, ctx := newSlowShop(t), t.Context()
	began := s.now()
	s.ingest(`{"key":"ann","value":"old"}`, `{"key":"ann","value":"good"}`, `{"key":"bob","value":"kept"}`, `{"key":"cy","value":"erased"}`)
	seen := s.ingest(`{"key":"ann","value":"bad"}`)
	if seen.ann != "good" {
		t.Fatalf("a reader saw %+v", seen)
	}
	s.during("a compaction", func() (any, error) { return s.orders.Compact(ctx) })

	for _, hasCollected := range []bool{false, true} {
		if hasCollected {
			s.ok(s.orders.GC(ctx, ledgerfold.GCOptions{Ages: &ledgerfold.Ages{}}))
			if _, err := s.watched.Manifest().At(ctx, seen.version); err == nil {
				t.Fatalf("version %d is still kept", seen.version)
			}
		} else {
			s.wantChanges(began, seen.at, "ann=old ann=good bob=kept cy=erased")
		}
		if m, err := s.watched.AsOf(seen.at).Get(ctx, ann[0]); err != nil || string(m.Value) != "good" {
			t.Errorf("collected: %v; ann was %q: %v", hasCollected, m.Value, err)
		}
		s.wantChanges(seen.at, s.now(), "ann=bad")
	}

	s.during("a restore", func() (any, error) { return s.orders.Restore(ctx, ledgerfold.RestoreOptions{At: seen.at}) })
	if m, err := s.watched.Get(ctx, ann[0]); err != nil || string(m.Value) != "good" {
		t.Errorf("after the restore, ann is %q: %v", m.Value, err)
	}
	s.during("an erasure", func() (any, error) { return s.orders.Erase(ctx, [][]byte{[]byte("cy")}, ledgerfold.EraseOptions{}) })
}

func TestAPollDuringASyncMissesNoChange(t *testing.T) {
	s, dir := newSlowShop(t), t.TempDir()
	s.ok(nil, os.WriteFile(filepath.Join(dir, "orders.ndjson"), []byte(`{"id":"ann"}`+"\n"), 0o600))
	s.during("a sync", func() (any, error) {
		return s.store.Sync(t.Context(), filepath.Join(dir, "f.yaml"), ledgerfold.SyncOptions{Text: []byte("sources: [{from: orders.ndjson, topic: orders, key: id}]")})
	})
	s.wantChanges(s.sightings[0].at, s.now(), `ann={"id":"ann"}`)
}
