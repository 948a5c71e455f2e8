package ledgerfold_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

func texts(t *rapid.T, messages func(func(ledgerfold.Message, error) bool)) (list []string) {
	for m, err := range messages {
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, fmt.Sprintf("%s=%s", m.Key, m.Value))
	}
	return list
}

// TestATopicIsAListAndAMap appends random messages, compacts at random times, and compares
// all that a topic answers with a list and a map.
func TestATopicIsAListAndAMap(t *testing.T) {
	tier.FirstChecks(t, 20)
	rapid.Check(t, func(t *rapid.T) {
		store := ledgerfold.New(new(mem.Store), manifest.Env{})
		topic, err := store.Create(ctx, "orders", "segment_bytes=1KiB", "compression=none")
		if err != nil {
			t.Fatal(err)
		}
		var list []string
		state := map[string]string{}
		for range rapid.IntRange(1, 6).Draw(t, "steps") {
			var messages []ledgerfold.Message
			for range rapid.IntRange(0, 20).Draw(t, "messages") {
				m := ledgerfold.Message{Key: []byte(rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "key"))}
				delete(state, string(m.Key))
				if n := rapid.IntRange(0, 200).Draw(t, "value"); n > 20 {
					m.Value = fmt.Appendf(nil, "%0*d", n, n)
					state[string(m.Key)] = string(m.Value)
				}
				list = append(list, fmt.Sprintf("%s=%s", m.Key, m.Value))
				messages = append(messages, m)
			}
			if err := topic.Append(ctx, messages...); err != nil {
				t.Fatal(err)
			}
			if rapid.Bool().Draw(t, "compact") {
				if _, err := topic.Compact(ctx); err != nil {
					t.Fatal(err)
				}
			}
			if got := texts(t, topic.Read(ctx, ledgerfold.Earliest())); !slices.Equal(got, list) {
				t.Fatalf("got %q, want %q", got, list)
			}
			var want []string
			for _, key := range slices.Sorted(maps.Keys(state)) {
				want = append(want, key+"="+state[key])
			}
			if got := slices.Sorted(slices.Values(texts(t, topic.Latest(ctx)))); !slices.Equal(got, want) {
				t.Fatalf("the latest messages are %q, want %q", got, want)
			}
			rows := 0
			for b, err := range topic.Batches(ctx) {
				if err != nil {
					t.Fatal(err)
				}
				rows += int(b.NumRows())
			}
			if rows != len(want) {
				t.Fatalf("batches have %d rows, want %d", rows, len(want))
			}
			for _, key := range []string{"a", "b", "c", "d", "e"} {
				m, err := topic.Get(ctx, []byte(key))
				if value, ok := state[key]; string(m.Value) != value || ok != (err == nil) || !ok && !errors.Is(err, ledgerfold.ErrKeyNotFound) {
					t.Fatalf("the value of %s is %q, %v, want %q", key, m.Value, err, value)
				}
			}
		}
	})
}

// TestAFollowerGetsWhatIsAppended runs in the time of synctest.
func TestAFollowerGetsWhatIsAppended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic, err := ledgerfold.New(new(mem.Store), manifest.Env{}).Create(ctx, "orders")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for i := range 3 {
				time.Sleep(time.Minute)
				if err := topic.Append(ctx, ledgerfold.Message{Value: []byte{byte(i)}}); err != nil {
					t.Error(err)
				}
			}
		}()
		short, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		n := byte(0)
		for m, err := range topic.Follow(short, ledgerfold.End()) {
			if err != nil {
				if !errors.Is(err, context.DeadlineExceeded) || n != 3 {
					t.Errorf("after %d messages: %v", n, err)
				}
				break
			}
			if m.Value[0] != n {
				t.Errorf("message %d is %d", n, m.Value[0])
			}
			n++
		}
	})
}

func TestAnAppendIsRefusedWhole(t *testing.T) {
	topic, err := ledgerfold.New(new(mem.Store), manifest.Env{}).Create(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	inTransaction := ledgerfold.Message{Value: []byte("v"), Txn: segments.Some(segments.TxnID{Least: 1})}
	if err := topic.Append(ctx, ledgerfold.Message{Value: []byte("v")}, inTransaction); !errors.Is(err, ingest.ErrBadInput) {
		t.Errorf("a message of a transaction: %v", err)
	}
	for m := range topic.Read(ctx, ledgerfold.Earliest()) {
		t.Errorf("%s was appended", m.Position)
	}
}
