package jobs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

var ctx = context.Background()

// viewsOf returns what all views show, but for one key.
func viewsOf(t *testtopic.Topic, without string) (all [][]segments.Message) {
	for _, v := range []readerlib.View{readerlib.Raw, readerlib.Compacted, readerlib.Latest} {
		r, err := readerlib.Open(ctx, t.Topic, readerlib.Options{View: v, Isolation: readerlib.ReadUncommitted})
		t.Must(err)
		var list []segments.Message
		for m, err := range r.Messages(ctx) {
			t.Must(err)
			if string(m.Key) != without {
				list = append(list, m.Clone())
			}
		}
		all = append(all, list)
	}
	return all
}

// After any appends, compactions and trims, no object has a key that was erased, and all views show the
// same messages of the other keys as before.
func TestAnErasedKeyIsInNoObject(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		topic := testtopic.New(t, "retention=0s", "compression=none", []string{"segment_bytes=1KiB", "segment_bytes=1MiB"}[random.IntN(2)],
			[]string{"max_dead_share=0.5", "max_dead_share=1"}[random.IntN(2)], "tombstone_retention=1h")
		for range 3 + random.IntN(12) {
			topic.Now = topic.Now.Add(time.Minute)
			var lines []string
			for range 1 + random.IntN(6) {
				key := fmt.Sprint("key", random.IntN(4))
				line := fmt.Sprintf(`{"key":%q,"value":"value of %s %s"}`, key, key, strings.Repeat("-", random.IntN(200)))
				if random.IntN(4) == 0 {
					line = fmt.Sprintf(`{"key":%q,"value":null}`, key)
				}
				lines = append(lines, line)
			}
			_, err := ingest.Run(ctx, topic.Topic, strings.NewReader(strings.Join(lines, "\n")), ingest.Settings{Writer: "test"})
			topic.Must(err)
			if random.IntN(2) == 0 {
				_, err := compactor.Run(ctx, topic.Topic, compactor.Job{})
				topic.Must(err)
			}
			if random.IntN(4) == 0 {
				_, err := compactor.Trim(ctx, topic.Topic, compactor.Job{})
				topic.Must(err)
			}
		}
		want := viewsOf(topic, "key0")
		r, err := erase.Keys(ctx, topic.Topic, [][]byte{[]byte("key0")}, erase.Settings{})
		topic.Must(err)
		if r.State != erase.Erased {
			t.Fatalf("seed %d: %+v", seed, r)
		}
		if got := viewsOf(topic, ""); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: the views are\n%v\nwant\n%v", seed, got, want)
		}
		wantNoText(t, topic, "key0")
		proof, err := compactor.Verify(ctx, topic.Topic, topic.Head())
		topic.Must(err)
		if len(proof.Findings) > 0 {
			t.Fatalf("seed %d: %v", seed, proof.Findings)
		}
	}
}

// The names of members become shapes and names of columns, and repeated strings a dictionary.
func TestAnErasureReachesShapesAndDictionaries(t *testing.T) {
	topic := testtopic.New(t, "compression=none")
	var lines []string
	for i := range 400 {
		lines = append(lines, fmt.Sprintf(`0:%d k%d={"town":"Bergen"}`, 2*i, i), fmt.Sprintf(`0:%d eve={"town":"Secretville","Secretname":1}`, 2*i+1))
	}
	topic.Add(lines...)
	_, err := compactor.Run(ctx, topic.Topic, compactor.Job{})
	topic.Must(err)
	original := testtopic.Tier(topic.Head().Originals).All()[0]
	body, err := topic.Store.Get(ctx, string(topic.ID())+"/"+original.Object, original.Info.Bytes)
	topic.Must(err)
	if n := bytes.Count(body, []byte("Secretville")); n != 1 {
		t.Fatalf("the segment has the town %d times, want it once in a dictionary", n)
	}
	want := viewsOf(topic, "eve")
	_, err = erase.Keys(ctx, topic.Topic, [][]byte{[]byte("eve")}, erase.Settings{})
	topic.Must(err)
	wantNoText(t, topic, "Secret")
	if !reflect.DeepEqual(viewsOf(topic, ""), want) {
		t.Error("the other keys have changed")
	}
}

func wantNoText(t *testing.T, topic *testtopic.Topic, text string) {
	t.Helper()
	for e, err := range topic.Store.List(ctx, "", "") {
		topic.Must(err)
		body, err := topic.Store.Get(ctx, e.Key, e.Bytes)
		topic.Must(err)
		if bytes.Contains(body, []byte(text)) {
			t.Errorf("%s has %q", e.Key, text)
		}
	}
}

// What still has the key is named until it is gone, and a second call finishes the work.
func TestAnErasureSaysWhatStillHasTheKey(t *testing.T) {
	topic := testtopic.New(t, "compression=none")
	topic.Add("0:0 eve17=1", "0:1 b=2")
	topic.Must(topic.Tag(ctx, "old", 1, false))
	keys := [][]byte{[]byte("eve17")}
	if _, err := erase.Keys(ctx, topic.Topic, keys, erase.Settings{}); !errors.Is(err, erase.ErrTagged) {
		t.Fatalf("with a tag: %v", err)
	}
	topic.Must(topic.Pin(ctx, 1, "reader"))
	_, err := topic.Untag(ctx, "old")
	topic.Must(err)
	killed := topic.NewJobID(topic.Head())
	object, _ := manifest.SegmentKeys(killed, "0", segments.None)
	topic.Must(topic.Put(ctx, object, strings.NewReader("eve17")))

	want := func(state erase.State, held ...string) {
		t.Helper()
		r, err := erase.Keys(ctx, topic.Topic, keys, erase.Settings{MinJob: topic.Head().MinJob})
		topic.Must(err)
		var by []string
		for _, h := range r.Held {
			by = append(by, h.By)
		}
		if r.State != state || !slices.Equal(by, held) {
			t.Errorf("the state is %s, held by %v, want %s, %v", r.State, by, state, held)
		}
	}
	want(erase.Waiting, "reader", "job")
	want(erase.Waiting, "reader", "job")
	topic.Must(topic.Unpin(ctx, 1, "reader"))
	want(erase.Waiting, "job")
	r, err := erase.Keys(ctx, topic.Topic, keys, erase.Settings{MinJob: topic.NewJobID(topic.Head())})
	topic.Must(err)
	if r.State != erase.Erased {
		t.Errorf("in the end: %+v", r)
	}
	wantNoText(t, topic, "eve17")

	// A later message with the key is new.
	topic.Add("1:0 eve17=3")
	proof, err := erase.Check(ctx, topic.Topic, topic.Head())
	topic.Must(err)
	if len(proof.Found) > 0 || len(proof.Held) > 0 {
		t.Errorf("a new message is taken for an old one: %+v", proof)
	}
	want(erase.Erased)
	wantNoText(t, topic, "eve17")
}

// A collection that is killed after its commit leaves segments that only expired versions name.
func TestWhatAKilledCollectionLeavesIsNoUnfinishedJob(t *testing.T) {
	topic := testtopic.New(t, "retention=0s")
	topic.Add("0:0 a=1", "0:1 b=1")
	topic.Add("1:0 eve17=1")
	topic.Add("2:0 a=2", "2:1 b")
	_, err := erase.Keys(ctx, topic.Topic, [][]byte{[]byte("eve17")}, erase.Settings{})
	topic.Must(err)
	topic.Now = topic.Now.Add(time.Hour)
	_, err = compactor.Run(ctx, topic.Topic, compactor.Job{})
	topic.Must(err)
	for range 2 { // the second trim moves the base of replays past the replaced values
		_, err = compactor.Trim(ctx, topic.Topic, compactor.Job{})
		topic.Must(err)
	}
	c, err := topic.PlanCollection(ctx, manifest.Keep{Since: topic.Now})
	topic.Must(err)
	topic.Must(c.Commit(ctx, manifest.Change{}))

	left := 0
	for _, err := range topic.Leftovers(ctx, topic.NewJobID(topic.Head())) {
		topic.Must(err)
		left++
	}
	if r, err := erase.Check(ctx, topic.Topic, topic.Head()); left == 0 || err != nil || len(r.Held) > 0 {
		t.Errorf("with %d segments left, the check comes to %+v, %v", left, r, err)
	}
}
