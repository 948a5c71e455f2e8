package jobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// After any changes, compactions, collections and other restores, a topic that is restored to a time
// has the values that it had then.
func TestARestoredTopicHasItsEarlierValues(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Rounds(t, 12, 40, 80)) {
		restoreOften(t, rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("seed ", seed))
	}
}

func restoreOften(t *testing.T, random *rand.Rand, name string) {
	ctx := t.Context()
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	check := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %s: %v", name, what, err)
		}
	}
	settings := []string{"order=position", "order=event_time", "fold=partial", "fold=first"}[random.IntN(4)]
	topic, err := ledgerfold.New(new(mem.Store), manifest.Env{Now: func() time.Time { return now }}).Create(ctx, "orders", settings)
	check("create", err)
	type past struct {
		at     time.Time
		values map[string]string
	}
	var all []past
	values := map[string]string{}
	for range 12 {
		now = now.Add(time.Minute)
		var messages []ledgerfold.Message
		for range random.IntN(6) + 1 {
			key := fmt.Sprint("k", random.IntN(8))
			m := ledgerfold.Message{Key: []byte(key), EventTime: segments.Some(segments.MillisOf(now))}
			switch was, isThere := values[key]; {
			case random.IntN(3) == 0:
				delete(values, key)
			case settings == "fold=partial":
				m.Value = fmt.Appendf(nil, `{"%c":%d}`, 'a'+rune(random.IntN(3)), random.IntN(100))
				values[key] = string(partial.Merge([]byte(was), m.Value))
			default:
				m.Value = fmt.Append(nil, random.IntN(100))
				if !isThere || settings != "fold=first" {
					values[key] = string(m.Value)
				}
			}
			messages = append(messages, m)
		}
		check("append", topic.Append(ctx, messages...))
		if random.IntN(2) == 0 {
			_, err := topic.Compact(ctx)
			check("compact", err)
		}
		all = append(all, past{now, maps.Clone(values)})
		if random.IntN(3) == 0 {
			check("collect", collect(ctx, topic.Manifest(), now))
		}
		if random.IntN(3) > 0 {
			continue
		}
		was := all[random.IntN(len(all))]
		now = now.Add(time.Minute)
		result, err := restore.ToTime(ctx, topic.Manifest(), was.at.Add(time.Second), restore.Settings{})
		check("restore", err)
		got := map[string]string{}
		for m, err := range topic.Latest(ctx) {
			check("read", err)
			got[string(m.Key)] = string(m.Value)
		}
		if !maps.Equal(got, was.values) {
			t.Fatalf("%s: %+v gave %v, want %v", name, result, got, was.values)
		}
		values = maps.Clone(was.values)
		all = append(all, past{now, maps.Clone(values)})
		again, err := restore.ToTime(ctx, topic.Manifest(), was.at.Add(time.Second), restore.Settings{})
		if err != nil || again.State != restore.NothingToDo {
			t.Fatalf("%s: the second restore came to %+v, %v", name, again, err)
		}
	}
}

// collect deletes all versions but the newest.
func collect(ctx context.Context, t *manifest.Topic, now time.Time) error {
	plan, err := t.PlanCollection(ctx, manifest.Keep{Since: now, Versions: 1, AllJobs: true})
	if err == nil {
		err = plan.Commit(ctx, manifest.Change{})
	}
	if err == nil {
		err = plan.Delete(ctx, func(manifest.Garbage) {})
	}
	return err
}

// What is not known is never guessed.
func TestAStateThatIsNotKnownIsNotRestored(t *testing.T) {
	ctx := t.Context()
	topic, err := ledgerfold.New(new(mem.Store), manifest.Env{}).Create(ctx, "orders")
	if err == nil {
		err = topic.Append(ctx, ledgerfold.Message{Key: []byte("k"), Value: []byte("v")})
	}
	if err != nil {
		t.Fatal(err)
	}
	if r, err := restore.ToTime(ctx, topic.Manifest(), time.Now().Add(-time.Hour), restore.Settings{}); !errors.Is(err, restore.ErrUnknownState) {
		t.Errorf("before the first message: %+v, %v", r, err)
	}
	if r, err := restore.ToVersion(ctx, topic.Manifest(), readerlib.Numbered(7), restore.Settings{}); !errors.Is(err, manifest.ErrVersionNotFound) {
		t.Errorf("an unknown version: %+v, %v", r, err)
	}
}

// A message that comes during a restore stays the newest one of its key.
func TestNewerMessagesAreNotReplaced(t *testing.T) {
	ctx := t.Context()
	base := new(mem.Store)
	var meanwhile func()
	store := fault.New(base, func(op fault.Op) fault.Fault {
		if do := meanwhile; do != nil && op.Verb == fault.Put {
			meanwhile = nil
			do()
		}
		return fault.None
	})
	topic, err := ledgerfold.New(store, manifest.Env{}).Create(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	add := func(to *ledgerfold.Topic, value string, keys ...string) {
		for _, key := range keys {
			if err := to.Append(ctx, ledgerfold.Message{Key: []byte(key), Value: []byte(value)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	add(topic, "good", "a", "b")
	m, err := topic.Manifest().Latest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	add(topic, "bad", "a", "b")
	meanwhile = func() {
		other, err := ledgerfold.New(base, manifest.Env{}).Topic(ctx, "orders")
		if err != nil {
			t.Fatal(err)
		}
		add(other, "new", "b")
	}
	if _, err := restore.ToVersion(ctx, topic.Manifest(), readerlib.Numbered(m.Version), restore.Settings{}); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"a": "good", "b": "new"} {
		if got, err := topic.Get(ctx, []byte(key)); err != nil || string(got.Value) != want {
			t.Errorf("%s is %q, %v, want %s", key, got.Value, err, want)
		}
	}
}

// With these folds a key gets a delete and then its value. No segment ends between them, so no
// version lacks the key.
func TestARestoreInSeveralSegmentsLosesNoKey(t *testing.T) {
	for _, fold := range []string{"fold=partial", "fold=first"} {
		topic := testtopic.New(t, fold, "segment_bytes=1KiB")
		var good, bad []string
		for i := range 40 {
			good = append(good, fmt.Sprintf(`{"key":"k%d","value":{"good":"%*s"}}`, i, 7*i, ""))
			bad = append(bad, fmt.Sprintf(`{"key":"k%d","value":null}`, i), fmt.Sprintf(`{"key":"k%d","value":{"bad":1}}`, i))
		}
		to, from := topic.Add(good...).Version, topic.Add(bad...).Version
		result, err := restore.ToVersion(t.Context(), topic.Topic, readerlib.Numbered(to), restore.Settings{})
		topic.Must(err)
		for v := from; v <= result.Version; v++ {
			if n := len(stateOf(t, topic, v)); n != len(good) {
				t.Errorf("%s: version %d has %d keys, want %d", fold, v, n, len(good))
			}
		}
		if got, want := stateOf(t, topic, result.Version), stateOf(t, topic, to); result.Version < from+5 || !maps.Equal(got, want) {
			t.Errorf("%s: %+v gave %v, want %v in several segments", fold, result, got, want)
		}
	}
}

func stateOf(t *testing.T, topic *testtopic.Topic, v manifest.Version) map[string]string {
	r, err := readerlib.Open(t.Context(), topic.Topic, readerlib.Options{View: readerlib.Latest, Version: readerlib.Numbered(v)})
	topic.Must(err)
	state := map[string]string{}
	for m, err := range r.Messages(t.Context()) {
		topic.Must(err)
		state[string(m.Key)] = string(m.Value)
	}
	return state
}

// The timeline tells that records with old publish times came later. A store that lacks it gets a warning.
func TestAnImportOfOldRecordsIsUndoneWithoutTheVersion(t *testing.T) {
	for _, hasTimeline := range []bool{true, false} {
		ctx, topic := t.Context(), testtopic.New(t)
		topic.Add("0:0 a=good")
		topic.Now = topic.Now.Add(time.Hour)
		topic.Add("1:0 a=stale at=-3600")
		topic.Must(collect(ctx, topic.Topic, topic.Now))
		for e, err := range topic.Store.List(ctx, string(topic.ID())+"/timeline/", "") {
			if topic.Must(err); !hasTimeline {
				topic.Must(topic.Store.Delete(ctx, e.Key))
			}
		}
		r, err := restore.ToTime(ctx, topic.Topic, testtopic.Start.Add(time.Minute), restore.Settings{})
		topic.Must(err)
		if got := stateOf(t, topic, r.Version)["a"]; hasTimeline && got != "good" || hasTimeline != (len(r.Warnings()) == 0) {
			t.Errorf("with a timeline: %v: a is %q after %+v", hasTimeline, got, r)
		}
	}
}
